//! Makes the clones that the servers order, one at a time. Says which containers the runtime has to freeze, and starts no other
//! writer meanwhile. A clone that has failed is not tried again, because each attempt stalls the source's pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::Pod;
use bosun_proto::node::{CloneOrder, VolumeReport};
use bosun_proto::volumes::claims_of;
use bosun_runtime::{ContainerId, Runtime, VolumeCopy};

use super::Agent;
use super::claimed_volumes::{ClaimName, DirectoryResult, WORKER};
use crate::pod::PodRecord;
use crate::pod::claimed_volumes::VolumeData;
use crate::volumes::directories::{VolumeDirectories, WantedDirectory};

/// The clones of this node that the servers do not know as finished.
#[derive(Default)]
pub(super) struct Clones {
    /// By the uid of the volume.
    waiting: BTreeMap<String, OrderedClone>,
    running: Option<OrderedClone>,
    /// Why clones have failed, by the uid of the volume. A new session may repeat their orders.
    failures: BTreeMap<String, String>,
}

#[derive(Clone)]
struct OrderedClone {
    claim: ClaimName,
    target: WantedDirectory,
    order: CloneOrder,
}

impl OrderedClone {
    fn is_awaited_by(&self, record: &PodRecord) -> bool {
        let (namespace, name) = &self.claim;
        !record.stopped
            && record.pod.metadata().namespace == *namespace
            && claims_of(&record.pod).any(|claim| claim.name == *name)
    }
}

impl Clones {
    /// Notes an order. Returns what the pods of the claim get until the clone exists.
    pub(super) fn order(
        &mut self,
        claim: ClaimName,
        target: WantedDirectory,
        order: CloneOrder,
    ) -> VolumeData {
        if order.failure.is_empty() {
            let data = VolumeData::Cloning(order.source_claim.clone());
            self.waiting
                .insert(target.uid.clone(), OrderedClone { claim, target, order });
            data
        } else {
            self.forget(&target.uid);
            VolumeData::CloneFailed(order.failure)
        }
    }

    /// Drops the order for the volume with this uid.
    pub(super) fn forget(&mut self, uid: &str) {
        self.waiting.remove(uid);
        self.failures.remove(uid);
    }

    /// Whether the volume with this name is the source or the target of the running clone.
    pub(super) fn uses(&self, volume: &str) -> bool {
        self.running
            .as_ref()
            .is_some_and(|clone| clone.target.name == volume || clone.order.source_volume == volume)
    }
}

impl<R: Runtime> Agent<R> {
    /// Begins the next clone that a pod waits for. Only the full pod list of a session has all writers.
    pub(super) fn begin_clone(&mut self) {
        let clones = &mut self.claimed_volumes.clones;
        if clones.running.is_some() || !self.fencing.may_start() {
            return;
        }
        let records = &self.pods.records;
        let is_awaited =
            |_: &String, clone: &mut OrderedClone| records.values().any(|record| clone.is_awaited_by(record));
        let Some((uid, clone)) = clones.waiting.extract_if(.., is_awaited).next() else {
            return;
        };
        let known_failure = clones.failures.remove(&uid);
        clones.running = Some(clone.clone());
        let mut writers = Vec::new();
        for record in records
            .values()
            .filter(|record| self.is_held_by_clone(&record.pod))
        {
            let alive = record.containers.iter().filter(|container| container.is_alive());
            writers.extend(alive.map(|container| record.container_id(container)));
        }
        self.container_tasks.set_frozen(writers.clone());
        let volumes = &self.claimed_volumes;
        let copying = copy(
            self.host.clone(),
            Arc::clone(&self.runtime),
            Arc::clone(&volumes.directories),
            clone,
            writers,
        );
        let results = volumes.results_sender.clone();
        bosun_host::spawn_in(&mut self.request_tasks, async move {
            let files = match known_failure {
                Some(failure) => Err(failure),
                None => copying.await,
            };
            drop(results.send(DirectoryResult::Cloned(files)).await);
        });
    }

    /// Whether the pod may write to the source of the running clone.
    pub(super) fn is_held_by_clone(&self, pod: &Pod) -> bool {
        let Some(clone) = &self.claimed_volumes.clones.running else {
            return false;
        };
        pod.metadata().namespace == clone.claim.0
            && claims_of(pod).any(|claim| claim.name == clone.order.source_claim && !claim.read_only)
    }

    /// Reports the end of the running clone. Returns the pods that it has held.
    pub(super) fn handle_cloned(&mut self, files: Result<String, String>) -> BTreeSet<Arc<str>> {
        let held = self
            .pods
            .records
            .values()
            .filter(|record| self.is_held_by_clone(&record.pod));
        let held = held.map(|record| Arc::clone(&record.uid)).collect();
        self.container_tasks.set_frozen(Vec::new());
        let clones = &mut self.claimed_volumes.clones;
        if let Some(OrderedClone { target, .. }) = clones.running.take() {
            let mut report = VolumeReport {
                name: target.name,
                uid: target.uid,
                ..VolumeReport::default()
            };
            match files {
                Ok(path) => report.path = path,
                Err(failure) => {
                    tracing::warn!(volume = report.name, failure, "a clone has failed");
                    clones.failures.insert(report.uid.clone(), failure.clone());
                    report.clone_failure = failure;
                }
            }
            self.outbox.put_volume(report);
        }
        held
    }
}

/// Creates the directory of a clone, unless an earlier run of the agent has. Returns the path of its files.
async fn copy<R: Runtime>(
    host: Host,
    runtime: Arc<R>,
    directories: Arc<VolumeDirectories>,
    clone: OrderedClone,
    writers: Vec<ContainerId>,
) -> Result<String, String> {
    let OrderedClone { target, order, .. } = clone;
    let files = directories.files_of(&target.name)?.to_string_lossy().into_owned();
    let source = directories.files_of(&order.source_volume)?;
    let drafting = {
        let directories = Arc::clone(&directories);
        let target = target.clone();
        let attempt = host.entropy.next_u64();
        host.workers
            .run(WORKER, move || directories.begin_draft(&target, attempt))
    };
    let unwritable = |error: std::io::Error| format!("its directory cannot be created: {error}");
    let Some(draft) = drafting.await.flatten().map_err(unwritable)? else {
        return Ok(files);
    };
    let request = VolumeCopy {
        source,
        target: draft.files(),
        writers,
        freeze_limit: Duration::from_secs(order.freeze_seconds.into()),
    };
    let copied = runtime.copy_volume(request).await;
    let finish = move || {
        let finished = copied.and_then(|()| {
            directories
                .finish_draft(&draft, &order.source_volume, &target)
                .map_err(unwritable)
        });
        finished.inspect_err(|_| directories.discard_drafts())
    };
    host.workers.run(WORKER, finish).await.map_err(unwritable)??;
    Ok(files)
}
