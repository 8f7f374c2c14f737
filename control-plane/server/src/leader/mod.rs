//! What only the leader does: it runs the controllers and the scheduler, monitors the nodes, creates the default objects, and sends
//! notifications.

mod default_objects;
mod driver;
mod execute_plan;
mod measurements;
mod migrations;
mod network;
mod pace;
mod plan_reviews;
mod review_deletions;
mod review_plan;
mod routine_events;
mod token_secrets;
mod wrong_clock;

use std::sync::Arc;

use bosun_controllers::node_lifecycle;
use bosun_core::network::RangeSettings;
use bosun_core::state::ENTRY_FORMAT;
use bosun_host::Host;
use bosun_proto::access_v1::Invitation;
use bosun_proto::minimum_version::ENTRY_FORMAT_MIN;
use futures::FutureExt;
use tokio_util::sync::CancellationToken;

use crate::nodes::PodKeys;
use crate::nodes::heartbeats::{NodeMonitor, Sessions, TimeoutSettings};
use crate::notifications::{self, WebhookClient};
use crate::replica::Replica;
use crate::reviews::Transport;
use routine_events::RoutineEvents;

/// What the leader stores of its keyring. Empty if it has none.
pub(crate) struct FromKeyring {
    /// If it forms the cluster, the cluster begins with these.
    pub(crate) invitations: Vec<Invitation>,
    /// For token Secrets, and the certificate in each namespace.
    pub(crate) pod_keys: Option<PodKeys>,
}

/// Does the leader's work whenever this server leads, until it stops.
///
/// The work goes on while the majority does not answer, because that happens on busy machines without an election. Raft
/// then commits nothing, no agent gets a longer lease, and no node is given up.
pub(crate) async fn run(
    replica: Replica,
    sessions: Sessions,
    host: Host,
    (settings, ranges): (TimeoutSettings, RangeSettings),
    from_keyring: FromKeyring,
    (webhooks, reviews): (Option<Arc<dyn WebhookClient>>, Transport),
    stop: CancellationToken,
) {
    let pod_keys = from_keyring.pod_keys.as_ref();
    let certificate = pod_keys.map(|keys| keys.authority_certificate.as_str());
    let mut leadership = replica.leadership();
    tokio::select! {
        () = stop.cancelled() => return,
        () = replica.until_writes_are_accepted() => {}
    }
    loop {
        let term = tokio::select! {
            () = stop.cancelled() => return,
            elected = leadership.wait_for(|leadership| leadership.elected) => match elected {
                Ok(leadership) => leadership.term,
                Err(_) => return,
            }
        };
        tracing::info!(term, "leading");
        sessions.start_leading(term);
        let (routine_events, recording) = RoutineEvents::new(&replica);
        let execute_for_nodes = |plan| {
            let executing =
                execute_plan::execute(&replica, &host, &routine_events, node_lifecycle::NAME, plan);
            let log = |refused: &_| tracing::debug!(?refused, "deciding about a node again");
            executing
                .map(move |result| result.inspect_err(log).is_ok())
                .boxed()
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            _ = leadership.wait_for(|leadership| !leadership.elected || leadership.term != term) => {}
            () = NodeMonitor::new(&replica, &sessions, &*host.clock, &execute_for_nodes).run(&settings) => {}
            () = async {
                migrations::run(&replica, &host, &routine_events, ENTRY_FORMAT_MIN).await;
                // The other migrations wait for the upgrade of the last server, and the controllers must not.
                tokio::join!(
                    driver::run(&replica, &sessions, &host, &routine_events, &reviews, &from_keyring.invitations),
                    migrations::run(&replica, &host, &routine_events, ENTRY_FORMAT)
                );
            } => {}
            () = recording => {}
            () = wrong_clock::hand_over(&replica) => {}
            () = default_objects::run(&replica, &host, certificate) => {}
            () = token_secrets::run(&replica, &host, pod_keys) => {}
            () = network::run(&replica, &host, ranges) => {}
            () = notifications::run(&replica, &host, webhooks.as_ref()) => {}
        }
        // The new leader takes the sessions over, or their agents join it.
        sessions.stop_leading(term);
        tracing::info!(term, "no longer leading");
    }
}
