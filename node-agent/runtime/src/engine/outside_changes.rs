//! Reacts to changes that other programs make in the engine. If they stop a pod's sandbox, its containers have lost
//! their network and only get a new one with their next start, so they are killed. If they restart an ended
//! container, it is killed, since another run has replaced it.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use rustix::process::Signal;
use tokio::time::sleep;

use super::{Engine, EngineInventory, Shared};
use crate::container::{ContainerId, StopSignal};
use crate::journal::RunRecord;
use crate::lease_enforcement;

/// How often to check. Only people stop sandboxes.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Checks as long as the runtime exists.
pub(super) async fn watch<E: Engine>(shared: Weak<Shared<E>>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let Some(owner) = shared.owner.get() else {
            continue;
        };
        // Before the request: containers that start during it may be missing in the answer.
        let running = shared.pods_in_sandboxes();
        if shared.contents().handles.is_empty() {
            continue;
        }
        // Another part logs that the engine does not answer.
        let Ok(listing) = shared.engine.list(owner).await else {
            continue;
        };
        shared.kill_restarted(&listing).await;
        for pod_uid in running.difference(&listing.ready_sandboxes) {
            tracing::warn!(pod = %pod_uid, "another program stopped the sandbox of a pod; killing the pod's containers");
            shared.contents().ready_sandboxes.remove(pod_uid);
            for id in shared.runs.map_running(|id, _| id.clone()) {
                if id.pod_uid == *pod_uid {
                    lease_enforcement::signal(&shared, &id, StopSignal::Kill);
                }
            }
        }
    }
}

impl<E: Engine> Shared<E> {
    /// The pods with running containers whose sandbox was ready when last checked.
    fn pods_in_sandboxes(&self) -> BTreeSet<Arc<str>> {
        let mut pods = BTreeSet::from_iter(self.runs.map_running(|id, _| Arc::clone(&id.pod_uid)));
        let contents = self.contents();
        pods.retain(|pod_uid| contents.ready_sandboxes.contains(pod_uid));
        pods
    }

    /// Kills running containers whose exit is already recorded.
    async fn kill_restarted(&self, listing: &EngineInventory) {
        let is_over = |id: &ContainerId| {
            let record = self.runs.journal().and_then(|journal| journal.record(id));
            matches!(record, Some(RunRecord::Ended(_)))
        };
        for (id, _, handle) in &listing.containers {
            if listing.running.contains(id) && is_over(id) {
                let killed = self.engine.signal(handle, Signal::KILL.as_raw()).await;
                tracing::warn!(container = %id, ?killed, "another program restarted an ended container; killed it");
            }
        }
    }
}
