//! Notices that the cluster has no leader, and finds out which of its servers answer. Messages to people then say so
//! ([`crate::replica::Outage`]).

use std::sync::Arc;
use std::time::Duration;

use bosun_host::Network;
use bosun_raft::Member;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::server_client;
use crate::replica::{LATE_TIMER, Outage, Replica, Voter};

/// The pause between two looks whether there is a leader, and between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(500);

/// Keeps [`Replica::outage`] up to date until it is dropped. Logs a line when an outage begins, and one when it is over.
pub(super) async fn watch_outages(replica: Replica, network: Arc<dyn Network>, cluster_id: String) {
    let (mut is_out, mut was_led) = (false, true);
    loop {
        let asleep = Instant::now();
        sleep(PAUSE).await;
        let is_late = asleep.elapsed() >= PAUSE + LATE_TIMER;
        let is_led = replica.raft().is_led();
        // An election takes less than a pause.
        let outage = if is_led || was_led {
            None
        } else {
            find_outage(&replica, &network, &cluster_id, is_late).await
        };
        was_led = is_led;
        match &outage {
            Some(outage) if !is_out => tracing::warn!(%outage, "the cluster has no leader"),
            None if is_out => tracing::info!("the cluster has a leader again"),
            Some(_) | None => {}
        }
        is_out = outage.is_some();
        replica.set_outage(outage);
    }
}

/// Asks all servers that vote. Returns `None` if a leader was found meanwhile, or if this server does not know any server that votes,
/// because it has just joined. `is_late` says that this server is overloaded itself.
async fn find_outage(
    replica: &Replica,
    network: &Arc<dyn Network>,
    cluster_id: &str,
    is_late: bool,
) -> Option<Outage> {
    let members = replica.raft().members();
    let own = replica.raft().server_id();
    let voters = members.voters().map(|member| async move {
        let (is_prompt, sync_time) = if member.server_id == own {
            (!is_late, Some(replica.raft().sync_time()))
        } else {
            tokio::join!(
                answers(network, cluster_id, member),
                replica.raft().sync_time_of(member)
            )
        };
        Voter {
            server_id: member.server_id,
            server: member.server.to_string(),
            answers: is_prompt || sync_time.is_some(),
            is_overloaded: !is_prompt && sync_time.is_some(),
            sync_time: sync_time.unwrap_or_default(),
        }
    });
    let voters = join_all(voters).await;
    let is_over = replica.raft().is_led();
    (!is_over && !voters.is_empty()).then_some(Outage { voters })
}

/// Whether this server answers. After it was replaced, its address may belong to a server of another cluster.
async fn answers(network: &Arc<dyn Network>, cluster_id: &str, member: &Member) -> bool {
    let described = server_client::describe(network, &member.server.address).await;
    described
        .is_ok_and(|described| described.cluster_id == cluster_id && described.server_id == member.server_id)
}
