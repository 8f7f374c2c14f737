//! Removes containers, their output, sandboxes, volumes and records when a run or a pod is over.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::bind_mounts::unmount_parts;
use super::call::retry_until_answered;
use super::{Engine, Shared};
use crate::container::ContainerId;
use crate::exit::Ended;
use crate::run_table::STOP_SANDBOXES_MAX;

/// How often to check the size of the containers' output.
const ROTATE_INTERVAL: Duration = Duration::from_secs(1);

/// This file exists while the engine stops sandboxes during a shutdown. If the next start finds it, it waits for
/// the engine: otherwise containers that it starts in such a sandbox would be stopped as well.
pub(super) const STOPPING: &str = "leaving";
/// How long removing everything may take.
const REMOVE_MAX: Duration = Duration::from_mins(1);

/// Rotates the output of all containers when it has grown long. Ends with the runtime.
pub(super) async fn rotate_logs<E: Engine>(shared: Weak<Shared<E>>) {
    loop {
        sleep(ROTATE_INTERVAL).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let running = shared
            .runs
            .map_running(|id, container| (id.clone(), container.handle.clone()));
        // All at the same time, so that one slow answer does not let other output grow.
        join_all(
            running
                .iter()
                .map(|(id, handle)| shared.engine.rotate_log(handle, id)),
        )
        .await;
    }
}

/// Marks a pod as busy while one of its containers is being prepared.
pub(super) struct BusyPod<'a, E: Engine> {
    shared: &'a Arc<Shared<E>>,
    pod_uid: Arc<str>,
}

impl<E: Engine> Drop for BusyPod<'_, E> {
    fn drop(&mut self) {
        if self.shared.runs.end_preparing(&self.pod_uid) {
            self.shared.remove(&self.pod_uid);
        }
    }
}

impl<E: Engine> Shared<E> {
    /// Marks a pod whose container is being prepared. It may get a sandbox.
    pub(super) fn begin_preparing(self: &Arc<Self>, pod_uid: &Arc<str>) -> BusyPod<'_, E> {
        self.runs.begin_preparing(pod_uid);
        self.contents().sandboxes.insert(Arc::clone(pod_uid));
        BusyPod {
            shared: self,
            pod_uid: Arc::clone(pod_uid),
        }
    }

    /// Records the exit of a run ([`RunTable::end`](crate::run_table::RunTable::end)). Then removes what is
    /// left of its pod, if that was requested and nothing else of the pod is in progress.
    pub(super) fn end_run(self: &Arc<Self>, id: &ContainerId, ended: Option<&Ended>) {
        if self.runs.end(id, ended) {
            self.remove(&id.pod_uid);
        }
    }

    /// Keeps the previous run, for its output, and removes older ones.
    pub(super) fn forget_older_runs(self: &Arc<Self>, id: &ContainerId) {
        let Some(oldest) = id.run.checked_sub(1) else {
            return;
        };
        let mut contents = self.contents();
        let is_older = |known: &ContainerId| {
            known.pod_uid == id.pod_uid && known.container == id.container && known.run < oldest
        };
        let older = contents.take(is_older);
        drop(contents);
        if !older.is_empty() {
            let shared = Arc::clone(self);
            bosun_host::spawn(async move { shared.remove_containers(&older).await });
        }
    }

    async fn remove_containers(&self, containers: &[(ContainerId, String)]) {
        for (id, handle) in containers {
            if let Err(error) = retry_until_answered(|| self.engine.remove(handle, id)).await {
                tracing::warn!(container = %id, error, "cannot remove an ended container from its engine");
            }
        }
    }

    /// Stops the sandboxes of all pods. Every container has ended.
    pub(super) async fn stop_all_sandboxes(&self) {
        let pods = self.contents().sandboxes.clone();
        if pods.is_empty() {
            return;
        }
        let mark = self.directory.join(STOPPING);
        let marked = self.host.disk.write_atomically(&mark, b"");
        if self.stop_sandboxes(&pods, STOP_SANDBOXES_MAX).await {
            let unmarked = self.host.disk.remove(&mark);
            tracing::trace!(?marked, ?unmarked, "stopped all sandboxes");
        }
    }

    /// Stops the sandboxes of these pods. Returns false if the engine does not finish in time.
    pub(super) async fn stop_sandboxes(&self, pods: &BTreeSet<Arc<str>>, stop_timeout: Duration) -> bool {
        let Some(owner) = self.owner.get() else {
            return true;
        };
        let stops = pods
            .iter()
            .map(|pod_uid| self.engine.stop_sandbox(owner, pod_uid));
        let is_over = timeout(stop_timeout, join_all(stops)).await.is_ok();
        if !is_over {
            tracing::warn!("the engine did not stop all sandboxes in time");
        }
        is_over
    }

    /// Removes all pods.
    pub(super) async fn remove_all(&self) {
        let containers = self.contents().take(|_| true);
        let pods = self.contents().sandboxes.clone();
        let removed = async {
            self.remove_containers(&containers).await;
            join_all(pods.iter().map(|pod_uid| self.remove_sandbox(pod_uid))).await;
        };
        if timeout(REMOVE_MAX, removed).await.is_err() {
            tracing::warn!("the engine did not remove all containers in time; some are left");
        }
    }

    /// Stops the sandbox of an ended pod and removes its volumes. Its containers stay, for their output.
    pub(super) fn finish(self: &Arc<Self>, pod_uid: &Arc<str>) {
        let shared = Arc::clone(self);
        let pod_uid = Arc::clone(pod_uid);
        bosun_host::spawn(async move {
            if let Some(owner) = shared.owner.get()
                && shared.contents().sandboxes.contains(&pod_uid)
                && let Err(error) = retry_until_answered(|| shared.engine.stop_sandbox(owner, &pod_uid)).await
            {
                tracing::warn!(pod = %pod_uid, error, "cannot stop the sandbox of an ended pod");
            }
            shared.remove_volumes(&pod_uid);
        });
    }

    /// Removes the sandbox of a pod.
    async fn remove_sandbox(&self, pod_uid: &Arc<str>) {
        let Some(owner) = self.owner.get() else {
            return;
        };
        {
            let mut contents = self.contents();
            contents.ready_sandboxes.remove(pod_uid);
            if !contents.sandboxes.remove(pod_uid) {
                return;
            }
        }
        if let Err(error) = retry_until_answered(|| self.engine.remove_sandbox(owner, pod_uid)).await {
            tracing::warn!(pod = %pod_uid, error, "cannot remove the sandbox of a pod");
        }
    }

    /// Removes what is left of a pod: now, or as soon as nothing of it is in progress.
    pub(super) fn remove(self: &Arc<Self>, pod_uid: &Arc<str>) {
        if !self.runs.request_removal(pod_uid) {
            return;
        }
        let containers = self.contents().take(|id| id.pod_uid == *pod_uid);
        self.contents().to_forget.insert(Arc::clone(pod_uid));
        let shared = Arc::clone(self);
        let pod_uid = Arc::clone(pod_uid);
        bosun_host::spawn(async move {
            shared.remove_containers(&containers).await;
            shared.remove_sandbox(&pod_uid).await;
            shared.forget(&pod_uid);
            shared.remove_volumes(&pod_uid);
        });
    }

    /// Removes the records of a pod, unless the pod was marked as finished during its removal.
    fn forget(&self, pod_uid: &Arc<str>) {
        // Locked to the end, so that no mark is written in between.
        let mut contents = self.contents();
        if contents.to_forget.remove(pod_uid)
            && let Some(journal) = self.runs.journal()
        {
            journal.removed(pod_uid);
        }
    }

    /// Unmounts everything below the data directory, when no container runs any more.
    pub(super) fn unmount_all(&self) {
        let (parts, disk) = (self.parts(), &*self.host.disk);
        for pod_uid in disk.list(&parts).unwrap_or_default() {
            unmount_parts(&parts, disk, &pod_uid);
        }
        self.volumes.unmount_all(disk);
    }

    fn remove_volumes(&self, pod_uid: &Arc<str>) {
        unmount_parts(&self.parts(), &*self.host.disk, pod_uid);
        self.volumes.remove_in_background(&self.host, pod_uid);
    }

    /// All pods of which the runtime has anything.
    pub(super) fn known_pods(&self) -> BTreeSet<Arc<str>> {
        let mut known = self.runs.recorded_pods();
        known.extend(self.volumes.pods(&*self.host.disk).into_iter().map(Arc::from));
        let contents = self.contents();
        known.extend(contents.handles.keys().map(|id| Arc::clone(&id.pod_uid)));
        known.extend(contents.sandboxes.iter().cloned());
        known
    }
}
