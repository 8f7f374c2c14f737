//! Notices, when a server starts, that its cluster was lost and that another one goes on with a backup, or with what one server had. With
//! a majority, the servers of the lost cluster would be a second one that agents and clients take for the same.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::state::Snapshot;
use bosun_host::Network;
use bosun_proto::api;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::identity::ServerIdentity;
use super::server_client;
use crate::replica::Replica;

/// How long a server asks others that do not answer. After a power failure, they may start later. Nobody is asked after that,
/// because a restore by mistake must not stop a cluster that works.
const ASK_MAX: Duration = Duration::from_mins(1);
/// The pause between two rounds of questions.
const PAUSE: Duration = Duration::from_secs(2);

/// Finds the address of a server that belongs to the replacement of the cluster `cluster_id`, to which this server belongs. Returns
/// `None` when all of `addresses` have answered, or after [`ASK_MAX`].
pub(super) async fn find_replacement(
    replica: Replica,
    network: Arc<dyn Network>,
    cluster_id: String,
    addresses: BTreeSet<String>,
) -> Option<String> {
    let begun = Instant::now();
    while begun.elapsed() < ASK_MAX {
        let answers = addresses
            .iter()
            .map(|address| server_client::describe(&network, address));
        let answers = join_all(answers).await;
        let version = replica.snapshot().version();
        // A server that has joined just now has no state yet.
        if version > 0 {
            let restores = Snapshot::restores_at(version);
            let mut answered = addresses.iter().zip(&answers);
            let found = answered
                .find(|(_, answer)| matches!(answer, Ok(other) if replaces(other, &cluster_id, restores)));
            if let Some((address, _)) = found {
                return Some(address.clone());
            }
            if answers.iter().all(Result::is_ok) {
                return None;
            }
        }
        sleep(PAUSE).await;
    }
    None
}

/// Whether this other server belongs to a cluster that replaces the one with this id, which has begun with a backup, or with what one server
/// had, `restores` times.
pub(super) fn replaces(other: &api::DescribeResponse, cluster_id: &str, restores: u64) -> bool {
    other.cluster_id != cluster_id && Snapshot::restores_at(other.resource_version) > restores
}

/// The message for the user of a server whose cluster was replaced by that of the server at `address`.
pub(super) fn replaced_message(identity: &ServerIdentity, directory: &Path, address: &str) -> String {
    format!(
        "server {} (number {}) belongs to a cluster that was lost: the server at {address} goes on with a backup of it, or with what it had \
         itself, and agents and clients would take both clusters for the same. To let this server join the new one, move its data directory \
         {} away and start it with --servers and --keys. But if somebody has only tried out a backup there, end that server, and start this \
         one again",
        identity.name,
        identity.server_id,
        directory.display()
    )
}
