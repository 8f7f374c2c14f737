//! Creates the default roles and the first StorageClass. Also gives each namespace its ServiceAccount and the certificate of the servers.

use std::future;
use std::time::Duration;

use bosun_core::access::rbac;
use bosun_core::admission::default_account;
use bosun_core::plan::Plan;
use bosun_core::state::{Outcome, Snapshot, Write};
use bosun_core::{root_ca, volumes};
use bosun_host::Host;

use super::execute_plan::complete;
use crate::replica::Replica;

/// The pause before another attempt.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The pause between two looks at all namespaces.
const NAMESPACES_PAUSE: Duration = Duration::from_millis(200);

/// Runs until the caller drops it. A server without a keyring has no `authority_certificate`.
pub(super) async fn run(replica: &Replica, host: &Host, authority_certificate: Option<&str>) {
    tokio::join!(create_once(replica, host), async {
        let mut snapshots = replica.subscribe();
        loop {
            snapshots.mark_unchanged();
            let mut is_done = are_stored(replica, host, default_account::writes).await;
            is_done &= are_stored(replica, host, rbac::extension_authentication).await;
            if let Some(certificate) = authority_certificate {
                is_done &= are_stored(replica, host, |snapshot| root_ca::writes(snapshot, certificate)).await;
            }
            tokio::time::sleep(NAMESPACES_PAUSE).await;
            if is_done && snapshots.changed().await.is_err() {
                return;
            }
        }
    });
    future::pending::<()>().await;
}

async fn create_once(replica: &Replica, host: &Host) {
    let missing: [fn(&Snapshot) -> Vec<Write>; 2] = [rbac::bootstrap, volumes::bootstrap];
    for missing in missing {
        while !are_stored(replica, host, missing).await {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// Writes the missing objects. False if that has to be tried again.
pub(super) async fn are_stored(
    replica: &Replica,
    host: &Host,
    missing: impl FnOnce(&Snapshot) -> Vec<Write>,
) -> bool {
    let mut plan = Plan {
        writes: missing(&replica.snapshot()),
        ..Plan::default()
    };
    if plan.writes.is_empty() {
        return true;
    }
    complete(&mut plan, replica, host);
    match replica.propose(plan.writes).await {
        Ok(Outcome::Applied(_)) => true,
        Ok(Outcome::Rejected(rejection)) => {
            tracing::debug!(?rejection, "deciding about the default objects again");
            false
        }
        Err(error) => {
            tracing::debug!(%error, "cannot store the default objects yet");
            false
        }
    }
}
