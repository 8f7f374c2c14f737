//! Notices that the cluster works which this server has left to go on alone ([`super::recovery`]): the other servers were not lost, but
//! out of reach. Agents and clients take both clusters for the same, so this server ends, and does not start again beside that cluster.
//!
//! If another survivor has left that cluster as well, nobody can say which of the two is the right one. Then there is a line in the log.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::state::Snapshot;
use bosun_host::{Host, Network};
use bosun_proto::api;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::identity::{LeftCluster, ServerIdentity, Stage};
use super::{server_client, startup};
use crate::config::Config;
use crate::replica::Replica;

/// The pause between two rounds of questions.
const PAUSE: Duration = Duration::from_secs(5);
/// How long servers that were started on old data may take to find this one and to stop ([`super::replaced_cluster`]). They must not end a
/// cluster that goes on for good reason.
const OTHERS_STOP_WITHIN: Duration = Duration::from_secs(15);

/// Lets a server start that has ended because of the cluster that it had left, unless that still works.
pub(super) async fn resume(
    config: &Config,
    host: &Host,
    mut identity: ServerIdentity,
) -> Result<ServerIdentity, String> {
    if identity.stage != Stage::Yielded {
        return Ok(identity);
    }
    let directory = &config.data_directory;
    if let Some(left) = &identity.left_cluster
        && let Some((address, _)) = leader_in(left, &ask(&host.network, left).await)
    {
        return Err(yielded_message(&identity, directory, &address));
    }
    startup::save_stage(host, directory, &mut identity, Stage::Member).await?;
    Ok(identity)
}

/// Finds the address of a server of the cluster that this one has left. Returns when that cluster has had the same leader for
/// [`OTHERS_STOP_WITHIN`], because its servers will not stop by themselves then. `None` if this server has left no cluster.
/// Says in the log if another server has left it, too.
pub(super) async fn find_revival(
    replica: Replica,
    network: Arc<dyn Network>,
    identity: ServerIdentity,
) -> Option<String> {
    let left = identity.left_cluster?;
    let mut is_told = false;
    // Servers that stop, and are started again and again, have a new leader each time.
    let mut seen: Option<(u64, Instant)> = None;
    loop {
        let answers = ask(&network, &left).await;
        let restores = Snapshot::restores_at(replica.snapshot().version());
        let second = answers
            .iter()
            .find(|(_, other)| has_left_too(other, &left, &identity.cluster_id, restores));
        if let (Some((address, _)), false) = (second, is_told) {
            tracing::error!(
                %address,
                "the server there also goes on after the loss of the same cluster: agents and clients take its new cluster and this one for \
                 the same, and pods may run twice. End one of the two, and let its servers join the other one with empty data directories"
            );
            is_told = true;
        }
        let (address, term) = leader_in(&left, &answers).unzip();
        if seen.map(|(term, _)| term) != term {
            seen = term.map(|term| (term, Instant::now()));
        }
        if seen.is_some_and(|(_, since)| since.elapsed() >= OTHERS_STOP_WITHIN) {
            return address;
        }
        sleep(PAUSE).await;
    }
}

/// What the servers say about themselves that answer at the addresses of this cluster.
async fn ask(network: &Arc<dyn Network>, left: &LeftCluster) -> Vec<(String, api::DescribeResponse)> {
    let addresses = left.addresses.iter();
    let answers = addresses.map(|address| server_client::describe(network, address));
    let answers = join_all(answers).await;
    let answered = left.addresses.iter().zip(answers);
    answered
        .filter_map(|(address, answer)| Some((address.clone(), answer.ok()?)))
        .collect()
}

/// The address of a server that is still in this cluster and has a leader there, and the term of that leader.
fn leader_in(left: &LeftCluster, answers: &[(String, api::DescribeResponse)]) -> Option<(String, u64)> {
    let led = answers
        .iter()
        .filter(|(_, other)| other.cluster_id == left.cluster_id && other.leader_id != 0);
    let newest = led.max_by_key(|(_, other)| other.term);
    newest.map(|(address, other)| (address.clone(), other.term))
}

/// Whether this other server has left the same cluster as one that belongs to the cluster `own_id` now. Then both have begun equally often
/// with what one server had.
fn has_left_too(other: &api::DescribeResponse, left: &LeftCluster, own_id: &str, restores: u64) -> bool {
    let is_elsewhere = ![left.cluster_id.as_str(), own_id].contains(&other.cluster_id.as_str());
    is_elsewhere && restores > 0 && Snapshot::restores_at(other.resource_version) == restores
}

/// The message for the user of a server that has gone on alone beside a cluster that works. The server at `address` belongs to that.
pub(super) fn yielded_message(identity: &ServerIdentity, directory: &Path, address: &str) -> String {
    format!(
        "server {} (number {}) went on alone, but the other servers of its cluster were not lost: the one at {address} has a leader. Agents \
         and clients would take both clusters for the same, and pods would run twice. End all other servers that have joined this one. Then \
         move their data directories and {} away, and start them with --servers and --keys, so that they join the others. But if the others \
         run on old data by mistake, end those, and start this one again",
        identity.name,
        identity.server_id,
        directory.display()
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn another_server_that_has_left_is_told_from_the_members_of_both_clusters() {
        let left = LeftCluster {
            cluster_id: "old".to_owned(),
            addresses: BTreeSet::new(),
        };
        let mut versions = (0..63).map(|bit| 1_u64 << bit);
        let begun_again = versions.find(|version| Snapshot::restores_at(*version) == 1);
        let begun_again = begun_again.unwrap();
        for (cluster_id, resource_version, expected) in [
            ("second", begun_again, true),
            ("second", 5, false),
            ("old", begun_again, false),
            ("own", begun_again, false),
        ] {
            let other = api::DescribeResponse {
                cluster_id: cluster_id.to_owned(),
                resource_version,
                ..api::DescribeResponse::default()
            };
            let found = has_left_too(&other, &left, "own", 1);
            assert_eq!(found, expected, "{cluster_id} {resource_version}");
        }
    }
}
