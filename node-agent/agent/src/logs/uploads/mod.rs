//! Sends the last lines and the exit of every ended container to the servers, so that both outlive the pod and the
//! node.
//!
//! A container that succeeded without output is skipped, and costs nothing here.

mod last_lines;
mod pending;
mod whole_output;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::api::Tail;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Backoff, Resource as _};
use bosun_runtime::{Cleanup, Runtime};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::timeout;

use self::last_lines::LastLinesUploader;
use self::pending::PendingUploads;
use crate::pod::{ContainerState, PodRecord};
use crate::session::Sessions;

/// How many ended containers may wait for their first upload, and how many for another attempt. Of others, the
/// servers only learn how they ended, and that their output is missing.
const WAITING_MAX: usize = 4096;
/// How long to retry an upload. Until then the output, and everything else of its pod, stays on the disk, unless
/// the space is needed.
const RETRY_MAX: Duration = Duration::from_hours(24);
/// The longest pause between two attempts of an upload.
const PAUSE_MAX: Duration = Duration::from_mins(1);
/// The pauses between the attempts of an upload.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), PAUSE_MAX);
/// How long the end of a deleted pod waits for the upload of its last lines.
const BEFORE_END_MAX: Duration = Duration::from_secs(1);
/// How long a stopping agent waits for uploads.
const LAST_UPLOADS_MAX: Duration = Duration::from_secs(1);
/// The annotation that names the container to use if a request names none.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// A container that has ended.
struct EndedContainer {
    /// It may have output.
    may_have_output: bool,
    /// Everything but the output.
    tail: Tail,
}

/// Queues ended containers for upload.
pub(crate) struct LogUploads<R> {
    runtime: Arc<R>,
    queue: mpsc::Sender<EndedContainer>,
    /// The queue was full at the last attempt.
    is_full: bool,
    pending: Arc<PendingUploads>,
}

impl<R: Runtime> LogUploads<R> {
    /// Returns the queue, and the task that uploads as long as the agent runs. The agent's data directory is
    /// `directory`.
    pub(crate) fn new(
        host: &Host,
        directory: &Path,
        runtime: &Arc<R>,
        sessions: &Sessions,
    ) -> (Self, impl Future<Output = ()> + use<R>) {
        let (queue, head) = mpsc::channel(WAITING_MAX);
        // Read first, before these pods can be removed.
        let (pending, owed) = PendingUploads::open(host, directory);
        let pending = Arc::new(pending);
        let uploader = LastLinesUploader::new(host, runtime, sessions, &pending, head);
        let uploads = Self {
            runtime: Arc::clone(runtime),
            queue,
            is_full: false,
            pending,
        };
        (uploads, uploader.run(owed))
    }

    /// Queues the containers of a pod that have ended since the last call.
    pub(crate) fn take(&mut self, record: &mut PodRecord, node: &str) {
        // Servers that have lost writes may assign a removed pod again. The removal of its first copy must not hit the second.
        if self.pending.take_if_marked(&record.uid) {
            self.runtime.clean_up(Cleanup::Pod(Arc::clone(&record.uid)));
        }
        for end in new_ends(record, node) {
            if !self.pending.add(&end.tail) {
                continue;
            }
            // If the queue is closed, the agent is stopping. The next agent finds the file.
            let Err(TrySendError::Full(end)) = self.queue.try_send(end) else {
                self.is_full = false;
                continue;
            };
            self.pending.note_dropped(&end.tail);
            done(&self.pending, &*self.runtime, &end.tail);
            if !std::mem::replace(&mut self.is_full, true) {
                tracing::warn!("too many ended containers wait for upload; the output of some is lost");
            }
        }
    }

    /// Waits, for a moment at most, until the servers have the last lines of a pod. `None` if they have them already.
    pub(crate) fn sending(&self, pod_uid: &Arc<str>) -> Option<impl Future<Output = ()> + use<R>> {
        if self.pending.is_sent(pod_uid) {
            return None;
        }
        let (pending, pod_uid) = (Arc::clone(&self.pending), Arc::clone(pod_uid));
        Some(async move { drop(timeout(BEFORE_END_MAX, pending.until_sent(&pod_uid)).await) })
    }

    /// Runs [`Cleanup::Pod`] as soon as the pod's output was uploaded.
    pub(crate) fn remove(&self, pod_uid: &Arc<str>) {
        if self.pending.has_pod(pod_uid) {
            // Its ports and volumes are freed at once.
            self.runtime.clean_up(Cleanup::AllButOutput(Arc::clone(pod_uid)));
        }
        for read in self
            .pending
            .mark_for_removal(BTreeSet::from([Arc::clone(pod_uid)]))
        {
            self.runtime.clean_up(Cleanup::Pod(read));
        }
    }

    /// Runs [`Cleanup::Pod`] without waiting for the upload.
    pub(crate) fn remove_now(&self, pod_uid: &Arc<str>) {
        self.pending.forget(pod_uid);
        self.runtime.clean_up(Cleanup::Pod(Arc::clone(pod_uid)));
    }

    /// Runs [`Cleanup::AllPodsExcept`] for `known`. The other pods are removed as soon as their output was
    /// uploaded.
    pub(crate) fn retain(&self, mut known: BTreeSet<Arc<str>>) {
        let pending = self.pending.pods();
        let unknown: BTreeSet<Arc<str>> = pending.difference(&known).cloned().collect();
        for pod_uid in &unknown {
            self.runtime.clean_up(Cleanup::AllButOutput(Arc::clone(pod_uid)));
        }
        known.extend(unknown.iter().cloned());
        for read in self.pending.mark_for_removal(unknown) {
            // It was uploaded in the meantime.
            known.remove(&read);
        }
        self.runtime.clean_up(Cleanup::AllPodsExcept(known));
    }

    /// Removes pods that are kept only for the upload of their output, because their space is needed. Returns how
    /// many.
    pub(crate) fn remove_waiting_pods(&self) -> usize {
        let abandoned = self.pending.take_marked();
        for pod_uid in &abandoned {
            self.runtime.clean_up(Cleanup::Pod(Arc::clone(pod_uid)));
        }
        abandoned.len()
    }

    /// Waits a moment for uploads to finish: there may never be another agent here.
    pub(crate) async fn finish(&self) {
        if timeout(LAST_UPLOADS_MAX, self.pending.settled()).await.is_err() {
            tracing::warn!(
                "the output of some pods was not uploaded yet; the next agent on this node does that"
            );
        }
    }
}

/// The ended containers of a pod that were not returned before and have something to upload.
fn new_ends(record: &mut PodRecord, node: &str) -> Vec<EndedContainer> {
    let mut ends = Vec::new();
    for index in 0..record.containers.len() {
        let container = &mut record.containers[index];
        let ContainerState::Ended(ended) = &container.state else {
            continue;
        };
        if std::mem::replace(&mut container.progress.exit_queued, true)
            || (ended.silent && ended.exit_code == 0)
        {
            continue;
        }
        let (ended, container) = (ended.clone(), &record.containers[index]);
        let id = record.container_id(container);
        ends.push(EndedContainer {
            may_have_output: !ended.silent && ended.started_at.is_some(),
            tail: Tail {
                container: id.container.to_string(),
                run: id.run,
                node: node.to_owned(),
                exit_code: ended.exit_code,
                reason: ended.reason,
                message: ended.message,
                finished_at: Some(ended.finished_at.into()),
                ..tail_of(&record.pod)
            },
        });
    }
    ends
}

/// The fields that are the same for all containers of a pod.
fn tail_of(pod: &Pod) -> Tail {
    let metadata = pod.metadata();
    let containers = pod.spec.as_ref().map_or(&[][..], |spec| &spec.containers);
    let named = metadata.annotations.get(DEFAULT_CONTAINER);
    let default = match containers {
        [only] => Some(only),
        _ => containers.iter().find(|container| Some(&container.name) == named),
    };
    let mut owners = metadata.owner_references.iter();
    let owner = owners.find(|owner| owner.controller == Some(true)).cloned();
    let owner = owner.unwrap_or_default();
    Tail {
        namespace: metadata.namespace.clone(),
        pod: metadata.name.clone(),
        pod_uid: metadata.uid.clone(),
        default_container: default.map_or_else(String::new, |container| container.name.clone()),
        owner_kind: owner.kind,
        owner_name: owner.name,
        owner_uid: owner.uid,
        ..Tail::default()
    }
}

/// Nothing more of a container has to be uploaded.
fn done<R: Runtime>(pending: &PendingUploads, runtime: &R, tail: &Tail) {
    if pending.done(tail) {
        runtime.clean_up(Cleanup::Pod(tail.pod_uid.as_str().into()));
    }
}

#[cfg(test)]
mod tests;
