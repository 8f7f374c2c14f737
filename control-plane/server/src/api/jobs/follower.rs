//! Follows a Job and its pods in the state, has the output of the pods read, and makes the events for one client.
//!
//! | State of a pod | Kept in | Meaning | Next state |
//! |---|---|---|---|
//! | unscheduled | `tracked` | It has no node, so it has no output yet | waiting when it gets a node, finishes or is deleted |
//! | waiting | `tracked`, `waiting` | Its output could be read, and it waits for a free reader | reading when [`WaitingPods`] says that it is next |
//! | reading | `tracked`, `readers` | A [`PodOutput`] reads its output, and the follower sends that to the client | done when the reader returns |
//! | done | `done` | The client has all its output, or was told of the gaps | None |
//!
//! A pod that the follower sees for the first time begins as unscheduled or waiting. It begins as done if it has finished or was deleted,
//! and the client's cursor covers it. The Job's result is sent only when `tracked` is empty.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_core::kinds::{controller_of, job, pod};
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::api::job_event::Event;
use bosun_proto::api::{FindTailsRequest, JobEvent, JobOutputGap, JobProgress};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Resource as _, Time};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tonic::Status;

use super::cursor::Cursor;
use super::pod_output::{Piece, PodOutput, PodState};
use super::waiting_pods::WaitingPods;
use super::{deleted_pods, lookup};
use crate::api::logs::{recently_deleted, stored};
use crate::api::operations::Operations;
use crate::refusals::status_of;

/// How many pods are read at once. The output of the others waits on their nodes.
const READERS_MAX: usize = 128;
/// How many pods are asked why they do not start.
const OBSTACLES_MAX: usize = 16;
/// How many events may wait for the follower, and for the client. A slow client slows down the reading, never the containers.
const EVENTS_WAITING_MAX: usize = 4;

/// The events of a Job after a cursor. `created_at` is the version at which this request has created the Job, if it has.
pub(super) fn events(
    operations: Operations,
    cursor: Cursor,
    created_at: Option<u64>,
    warnings: Vec<String>,
) -> BoxStream<'static, Result<JobEvent, Status>> {
    let (client, events) = mpsc::channel(EVENTS_WAITING_MAX);
    let follower = Follower {
        operations: operations.clone(),
        job: cursor.job(),
        cursor,
        applied_version: created_at,
        tracked: BTreeMap::new(),
        waiting: WaitingPods::default(),
        done: BTreeSet::new(),
        readers: JoinSet::new(),
        sent_progress: None,
        warnings,
        client: client.clone(),
    };
    let following = async move {
        let ended = tokio::select! {
            biased;
            ended = follower.run() => ended,
            refusal = operations.lead_lost() => Err(refusal),
        };
        if let Err(refusal) = ended {
            drop(client.send(Err(status_of(refusal))).await);
        }
    };
    // The stream drives the follower, so that both end when the client disconnects.
    let following = following.into_stream().filter_map(async |()| None);
    stream::select(tokio_stream::wrappers::ReceiverStream::new(events), following).boxed()
}

struct Follower {
    operations: Operations,
    job: Key,
    cursor: Cursor,
    /// The follower has applied all changes of pods up to this version.
    applied_version: Option<u64>,
    /// By uid: the latest version of each pod that is not done. The pod's reader watches it.
    tracked: BTreeMap<String, watch::Sender<PodState>>,
    /// The waiting pods, in the order in which they get a reader.
    waiting: WaitingPods,
    /// The uids of the pods that are done. The cursor may be in doubt about them once they are deleted.
    done: BTreeSet<String>,
    /// One task for each pod in the state reading. Each returns the uid of its pod.
    readers: JoinSet<String>,
    /// The last progress that the client has got.
    sent_progress: Option<JobProgress>,
    warnings: Vec<String>,
    client: mpsc::Sender<Result<JobEvent, Status>>,
}

impl Follower {
    async fn run(mut self) -> Result<(), Refusal> {
        let mut snapshots = self.operations.replica().subscribe();
        let (sender, mut pieces) = mpsc::channel(EVENTS_WAITING_MAX);
        loop {
            let snapshot = snapshots.borrow_and_update().clone();
            self.apply_changes(&snapshot).await?;
            self.send_progress(&snapshot).await;
            self.start_readers(&snapshot, &sender);
            if self.tracked.is_empty()
                && let Some(result) =
                    lookup::result(&self.operations, &snapshot, &self.job, self.cursor.job_uid()).await?
            {
                self.send(Event::Result(result)).await;
                return Ok(());
            }
            let state_time = snapshot.time();
            drop(snapshot);
            tokio::select! {
                Some(piece) = pieces.recv() => self.send_piece(piece).await,
                Some(read) = self.readers.join_next() => {
                    // Its last pieces come first.
                    for _ in 0..pieces.len() {
                        if let Ok(piece) = pieces.try_recv() {
                            self.send_piece(piece).await;
                        }
                    }
                    let uid = read.map_err(|error| Refusal::Unavailable(format!("the output cannot be read: {error}")))?;
                    self.mark_done(&uid, state_time);
                }
                changed = snapshots.changed() => changed.map_err(|_| Refusal::Unavailable("the server stops: ask another one".into()))?,
            }
        }
    }

    /// Applies the changes of pods. The history also has the pods that were created and deleted since the last call.
    async fn apply_changes(&mut self, snapshot: &Snapshot) -> Result<(), Refusal> {
        let applied = self.applied_version.replace(snapshot.version());
        let changes = applied.and_then(|version| snapshot.history().since(version).ok());
        let has_changes = changes.is_some();
        for change in changes.into_iter().flatten() {
            if let Some(pod) = Pod::from_object(change.object()) {
                self.track_if_own(pod, change.new.is_none());
            }
        }
        if !has_changes {
            self.list_pods(snapshot).await?;
        }
        Ok(())
    }

    /// Finds all pods without the history: in the state and, for deleted ones, in the retained logs.
    async fn list_pods(&mut self, snapshot: &Snapshot) -> Result<(), Refusal> {
        let known: Vec<Arc<Pod>> = self
            .tracked
            .values()
            .map(|state| Arc::clone(&state.borrow().pod))
            .collect();
        for pod in &known {
            let stored = stored(snapshot, pod);
            self.track_if_own(stored.unwrap_or(pod), stored.is_none());
        }
        let uid = self.cursor.job_uid().to_owned();
        for pod in snapshot.controlled_by::<Pod>(&uid) {
            self.track_if_own(pod, false);
        }
        for pod in recently_deleted(snapshot) {
            self.track_if_own(pod, true);
        }
        let wanted = FindTailsRequest {
            namespace: self.job.namespace.to_string(),
            owner_kind: Kind::Job.to_string(),
            owner_name: self.job.name.to_string(),
            uid,
            ..FindTailsRequest::default()
        };
        let logs = self.operations.run_logs().retained_logs();
        let retained = logs.find_ends(&wanted).await;
        // The retained logs may be newer than the state.
        let newest = self.operations.replica().snapshot();
        let is_deleted = |pod: &Pod| stored(snapshot, pod).or(stored(&newest, pod)).is_none();
        let mut lacks_pods = retained.more;
        for pod in deleted_pods::pods_of(&retained.tails).filter(is_deleted) {
            let uid = &pod.metadata().uid;
            // A pod that was deleted before it finished may have had runs that its last status lacks.
            let is_finished = self
                .tracked
                .get(uid)
                .map(|known| pod::is_finished(&known.borrow().pod));
            if is_finished == Some(true) || self.done.contains(uid) {
                continue;
            }
            if is_finished.is_none() && self.cursor.is_in_doubt(&pod) {
                lacks_pods = true;
            } else {
                self.track(Arc::new(pod), true);
            }
        }
        lacks_pods |= self.may_lack_pods(snapshot).await?;
        let known = self.tracked.values().map(|state| Arc::clone(&state.borrow().pod));
        if self.cursor.forget_others(known) || lacks_pods {
            let message = "the servers cannot deliver the output of all deleted pods";
            let gap = JobOutputGap {
                source: None,
                message: message.into(),
            };
            self.send(Event::Gap(gap)).await;
        }
        Ok(())
    }

    /// Whether the Job has had pods of which nothing is left, and that may have had output which the client lacks.
    async fn may_lack_pods(&self, snapshot: &Snapshot) -> Result<bool, Refusal> {
        let uid = self.cursor.job_uid();
        let (ended, created) = lookup::ended_pods(&self.operations, snapshot, &self.job, uid).await?;
        let (done, done_before) = self.cursor.done();
        let to_read = self
            .tracked
            .values()
            .filter(|state| state.borrow().is_final())
            .count();
        let since = created.unwrap_or_default().max(done_before);
        let logs = self.operations.run_logs().retained_logs();
        Ok(ended > done.max(self.done.len()) + to_read && logs.may_have_dropped(since.into()).await)
    }

    /// Tracks a pod if it belongs to the Job or is tracked already.
    fn track_if_own(&mut self, pod: &Arc<Pod>, is_deleted: bool) {
        let metadata = pod.metadata();
        // The client has sent the uid, and its rights were checked for the namespace.
        let is_own = metadata.namespace == *self.job.namespace
            && controller_of(metadata).is_some_and(|owner| owner.uid == self.cursor.job_uid());
        if is_own || self.tracked.contains_key(&metadata.uid) {
            self.track(Arc::clone(pod), is_deleted);
        }
    }

    /// Stores the latest version of a pod. Gives a new pod its first state, and moves an unscheduled pod to waiting.
    fn track(&mut self, pod: Arc<Pod>, is_deleted: bool) {
        let uid = pod.metadata().uid.clone();
        let is_readable = |state: &PodState| state.is_final() || !pod::spec(&state.pod).node_name.is_empty();
        let state = PodState {
            pod: Arc::clone(&pod),
            is_deleted,
        };
        let is_readable_now = is_readable(&state);
        let was_readable = match self.tracked.get(&uid) {
            Some(known) => is_readable(&known.send_replace(state)),
            None if state.is_final() && self.cursor.is_done(&pod) => {
                self.done.insert(uid);
                return;
            }
            None => {
                self.tracked.insert(uid, watch::Sender::new(state));
                false
            }
        };
        if is_readable_now && !was_readable {
            // The clock of a new leader may give a pod a rank that the cursor has passed.
            if self.cursor.is_done(&pod) {
                self.cursor.begin(&pod);
            }
            self.waiting.insert(&pod);
        }
    }

    /// Moves waiting pods to reading. Reads as many pods at once as the Job runs, so that the attempts of a Job with one pod come one
    /// after the other.
    fn start_readers(&mut self, snapshot: &Snapshot, pieces: &mpsc::Sender<Piece>) {
        let job = lookup::stored(snapshot, &self.job, self.cursor.job_uid());
        let parallelism = job.and_then(|job| usize::try_from(job::spec(job).parallelism?).ok());
        while self.readers.len() < parallelism.unwrap_or(1).clamp(1, READERS_MAX)
            && let Some(uid) = self.waiting.pop()
            && let Some(state) = self.tracked.get(&uid)
        {
            let pod = Arc::clone(&state.borrow().pod);
            let start = self.cursor.begin(&pod);
            let output = PodOutput {
                operations: self.operations.clone(),
                state: state.subscribe(),
                start,
                pieces: pieces.clone(),
            };
            bosun_host::spawn_in(&mut self.readers, output.read().map(|()| uid));
        }
    }

    fn mark_done(&mut self, uid: &str, state_time: Time) {
        let Some(state) = self.tracked.remove(uid) else {
            return;
        };
        self.done.insert(uid.to_owned());
        let next = self.waiting.lowest_rank(state_time);
        self.cursor.finish(&state.borrow().pod, next);
    }

    async fn send_progress(&mut self, snapshot: &Snapshot) {
        let mut progress = JobProgress {
            namespace: self.job.namespace.to_string(),
            name: self.job.name.to_string(),
            ..JobProgress::default()
        };
        match lookup::stored(snapshot, &self.job, self.cursor.job_uid()) {
            Some(job) => {
                let status = job::status(job);
                (progress.active, progress.succeeded, progress.failed) =
                    (status.active, status.succeeded, status.failed);
                progress.completions = job::spec(job).completions.unwrap_or(0);
                let pods = snapshot.open_pods_of(self.cursor.job_uid()).take(OBSTACLES_MAX);
                let over_quota =
                    job::condition(status, job::OVER_QUOTA).filter(|condition| condition.status == "True");
                progress.obstacle = pods
                    .filter(|pod| pod::is_held_up(pod))
                    .find_map(|pod| pod::obstacle(pod))
                    .or_else(|| Some(over_quota?.message.clone()))
                    .unwrap_or_default();
            }
            None if self.sent_progress.is_some() => return,
            None => {}
        }
        if self.sent_progress.as_ref() != Some(&progress) {
            self.sent_progress = Some(progress.clone());
            progress.warnings = std::mem::take(&mut self.warnings);
            self.send(Event::Progress(progress)).await;
        }
    }

    async fn send_piece(&mut self, piece: Piece) {
        self.cursor.advance(&piece.pod, &piece.container, piece.position);
        self.send(piece.event).await;
    }

    async fn send(&self, event: Event) {
        let event = JobEvent {
            cursor: self.cursor.text(),
            event: Some(event),
        };
        // If the client has disconnected, the follower is about to be dropped.
        drop(self.client.send(Ok(event)).await);
    }
}
