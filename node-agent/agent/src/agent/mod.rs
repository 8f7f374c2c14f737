//! The agent's main loop: receives messages from the control plane and events from the runtime, lets pure functions
//! decide, and carries out the decisions. It never waits for a container or a server.

mod advance;
mod after_restore;
mod claimed_volumes;
mod clones;
mod csi;
mod devices;
mod directory_listing;
mod disk_checks;
mod eviction;
mod held_volumes;
mod image_marks;
mod lease_check;
mod process_limits;
mod reclaim;
mod requests;
mod requeue;
mod sandboxes;
mod start;
mod stopping;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_host::{Host, WallTime};
use bosun_proto::Resource;
use bosun_proto::node::{EventReport, WantedImages};
use bosun_proto::node_loss::STOPPING_PODS;
use bosun_runtime::{Cleanup, Runtime, RuntimeEvent, StopSignal};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::after_restore::AfterRestore;
use self::claimed_volumes::{ClaimedVolumes, DirectoryResult};
use self::csi::Csi;
use self::disk_checks::{DiskCheck, DiskChecks};
use self::eviction::{Evictions, PressureCheck};
use self::held_volumes::HeldVolumes;
use self::image_marks::ImageMarks;
use self::process_limits::ProcessWarnings;
use self::sandboxes::Sandboxes;
pub use self::start::{run, run_supervised};
use self::stopping::Stopping;
use crate::agent::requeue::RequeueTimes;
use crate::container_tasks::{ContainerTasks, TaskResult};
use crate::logs::links::LogLinks;
use crate::logs::uploads::LogUploads;
use crate::network::Network;
use crate::pod::{NodeFacts, PodRecord, lifecycle};
use crate::reports::outbox::Outbox;
use crate::reports::sender::Acknowledged;
use crate::session::client::FencingCounts;
use crate::session::lease::{FencingState, Lease};
use crate::session::{ServerMessage, Sessions};
use crate::sync::{Changes, Pods};
use crate::volumes::files::VolumeWriter;

/// How many messages and events are handled at most before pods are advanced. A higher limit would delay the first of
/// these pods.
const INPUTS_PER_TURN_MAX: usize = 256;
/// If nothing is due, check the time again after this long.
const IDLE: Duration = Duration::from_hours(1);

/// The state of the main loop.
struct Agent<R> {
    host: Host,
    data_directory: PathBuf,
    node: NodeFacts,
    runtime: Arc<R>,
    container_tasks: ContainerTasks<R>,
    log_uploads: LogUploads<R>,
    log_links: LogLinks<R>,
    volumes: VolumeWriter,
    claimed_volumes: ClaimedVolumes,
    held_volumes: HeldVolumes,
    csi: Csi,
    disk_checks: DiskChecks,
    image_marks: ImageMarks,
    sandboxes: Sandboxes,
    network: Network,
    pods: Pods,
    evictions: Evictions,
    process_warnings: ProcessWarnings,
    /// When old output was last removed.
    old_outputs_removed_at: WallTime,
    outbox: Arc<Outbox>,
    sessions: Sessions,
    requeue: RequeueTimes,
    log_readers: Arc<Semaphore>,
    open_streams: Arc<Semaphore>,
    /// Apart from `open_streams`, so that users' streams cannot cut the servers off from a webhook.
    webhook_streams: Arc<Semaphore>,
    /// The tasks that serve logs and streams, and those that report the end of a deleted pod after its output.
    request_tasks: JoinSet<()>,
    lease: watch::Receiver<Option<Lease>>,
    /// Set while there are fenced pods.
    is_lease_needed: watch::Sender<bool>,
    fencing: FencingState,
    /// See [`Pods::paused`]. Up to date only while there is no lease.
    paused_pods: watch::Sender<BTreeMap<String, u64>>,
    fencing_counts: Arc<FencingCounts>,
    after_restore: AfterRestore,
    stopping: Stopping,
    /// The number of the current session.
    session: u64,
}

/// What the main loop receives.
struct Inputs {
    inbox: mpsc::Receiver<ServerMessage>,
    events: mpsc::Receiver<RuntimeEvent>,
    task_results: mpsc::Receiver<TaskResult>,
    acknowledged: mpsc::Receiver<Acknowledged>,
}

/// Something for the main loop to handle.
enum Input {
    Server(ServerMessage),
    Runtime(RuntimeEvent),
    TaskResult(TaskResult),
    Acknowledged(Acknowledged),
    Pressure(PressureCheck),
    DiskCheck(DiskCheck),
    Directory(DirectoryResult),
    Csi(bosun_csi::Change),
    Timer,
    Lease,
    Shutdown,
}

impl<R: Runtime> Agent<R> {
    /// Runs until the agent shuts down, and has no pod to wait for.
    async fn run(&mut self, inputs: &mut Inputs) {
        let Inputs {
            inbox,
            events,
            task_results,
            acknowledged,
        } = inputs;
        while !self.may_end() {
            self.publish_paused_pods();
            let wait = self.requeue.next().map_or(IDLE, |time| {
                let left = time - self.host.clock.wall();
                left.to_std().unwrap_or(Duration::ZERO).min(IDLE)
            });
            let wait = wait.min(self.until_lease_check());
            let first = tokio::select! {
                Some(event) = events.recv() => Input::Runtime(event),
                Some(result) = task_results.recv() => Input::TaskResult(result),
                Some(message) = inbox.recv() => Input::Server(message),
                Some(done) = acknowledged.recv() => Input::Acknowledged(done),
                check = self.evictions.next() => Input::Pressure(check),
                Some(result) = self.claimed_volumes.results.recv() => Input::Directory(result),
                () = self.held_volumes.flushes.next() => Input::Timer,
                change = self.csi.changed() => Input::Csi(change),
                () = self.network.next(&self.node) => Input::Timer,
                check = self.disk_checks.next() => Input::DiskCheck(check),
                changed = self.lease.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    Input::Lease
                }
                Ok(()) = self.stopping.requests.changed() => Input::Shutdown,
                () = sleep(wait) => Input::Timer,
            };
            let now = self.host.clock.wall();
            // First, because fenced pods must stop as soon as the lease has expired, even if many messages wait.
            let mut to_advance = self.check_lease(now);
            to_advance.append(&mut self.handle(first, now));
            for _ in 1..INPUTS_PER_TURN_MAX {
                let next = events
                    .try_recv()
                    .map(Input::Runtime)
                    .or_else(|_| task_results.try_recv().map(Input::TaskResult))
                    .or_else(|_| inbox.try_recv().map(Input::Server))
                    .or_else(|_| acknowledged.try_recv().map(Input::Acknowledged));
                match next {
                    Ok(input) => to_advance.append(&mut self.handle(input, now)),
                    Err(_) => break,
                }
            }
            // Again before pods start: the lease may have expired meanwhile, or the last assignments of the session may
            // have arrived, which allows fenced pods to start.
            to_advance.append(&mut self.check_lease(now));
            to_advance.append(&mut self.requeue.take(now));
            for uid in to_advance {
                self.advance(&uid, now);
            }
            self.finish_turn(now).await;
        }
    }

    /// Does what follows from all inputs of a turn together.
    async fn finish_turn(&mut self, now: WallTime) {
        for uid in self
            .network
            .settle(&mut self.node, &self.pods, &self.outbox)
            .await
        {
            self.requeue.set(&uid, Some(now));
        }
        self.advance_csi_volumes();
        self.release_volumes();
        if !self.is_releasing_volumes() && self.after_restore.take_report(&self.pods) {
            self.outbox.put_surplus_stopped();
        }
        self.remove_volumes();
        self.begin_clone();
        self.list_directories_again();
        self.remove_old_outputs(now);
        self.log_links.sweep(&self.pods.records, now);
        while self.request_tasks.try_join_next().is_some() {}
    }

    /// Handles one message or event. Returns the pods to advance.
    fn handle(&mut self, input: Input, now: WallTime) -> BTreeSet<Arc<str>> {
        let changes = match input {
            Input::Runtime(event) => return self.handle_event(&event, now),
            Input::TaskResult(result) => return self.handle_task_result(result, now),
            Input::Server(message) => return self.handle_message(message, now),
            Input::Acknowledged(Acknowledged { stopped, unknown }) => {
                for uid in &stopped {
                    if self.pods.finish_if_stopped(uid, now) {
                        self.outbox.forget(uid);
                        self.image_marks.remove(uid);
                        self.requeue.set(uid, None);
                        self.runtime.clean_up(Cleanup::AllButOutput(Arc::clone(uid)));
                    }
                }
                self.pods.remove_unknown(unknown, now)
            }
            Input::Pressure(check) => return self.handle_pressure_check(check, now),
            Input::DiskCheck(check) => return self.handle_disk_check(check, now),
            Input::Directory(result) => return self.handle_directory_result(result),
            Input::Csi(change) => return self.handle_csi_change(change),
            Input::Shutdown => return self.handle_shutdown(now),
            Input::Timer | Input::Lease => return BTreeSet::new(),
        };
        self.apply(changes)
    }

    fn handle_message(&mut self, message: ServerMessage, now: WallTime) -> BTreeSet<Arc<str>> {
        let changes = match message {
            ServerMessage::Opened { number, address } => {
                self.session = number;
                self.node.address = address.to_string();
                self.fencing.opened();
                self.node.settings.session_opened();
                self.list_directories_for_session();
                self.claimed_volumes.session_opened();
                self.forget_release_orders();
                self.report_csi_drivers();
                self.pods.session_opened();
                self.network.session_opened();
                if self.stops_pods() {
                    self.report_shutdown(STOPPING_PODS);
                }
                return BTreeSet::new();
            }
            ServerMessage::OpenLogs(open) => {
                self.open_logs(open, now);
                return BTreeSet::new();
            }
            ServerMessage::OpenDialogue(open) => {
                self.open_stream(open);
                return BTreeSet::new();
            }
            ServerMessage::Images(wanted) => return self.handle_images(wanted),
            ServerMessage::OpenArchive(open) => return self.open_archive(open),
            ServerMessage::Settings(settings) => return self.handle_settings(settings),
            ServerMessage::Network(changes) => {
                self.network.receive(&mut self.node, changes);
                return BTreeSet::new();
            }
            ServerMessage::RemoveVolumes(removals) => {
                self.note_removals(removals.volumes);
                return BTreeSet::new();
            }
            ServerMessage::ReleaseVolumes(release) => {
                self.note_release_orders(&release.orders);
                return BTreeSet::new();
            }
            ServerMessage::FullSet(part) => {
                self.node.holds_fenced = part.hold_fenced;
                self.node.priority_without_class = part.priority_without_class;
                self.after_restore.note(&part);
                if part.complete {
                    self.fencing.completed(self.session);
                    self.node.settings.session_complete();
                    self.network.session_complete();
                }
                self.pods.handle_initial_list(part, now)
            }
            ServerMessage::Assignments(assignments) => {
                self.node.settings.forget_tokens(&assignments.removed_uids);
                self.node.priority_without_class = assignments.priority_without_class;
                self.pods.handle_assignments(assignments, now)
            }
            ServerMessage::Replaced(uids) => self.pods.kill_replaced(uids, now),
        };
        self.apply(changes)
    }

    /// Applies the changes of a message. Returns the pods to advance.
    fn apply(&mut self, changes: Changes) -> BTreeSet<Arc<str>> {
        let Changes {
            to_advance,
            to_clean_up,
            to_keep,
            to_clean_up_but_output,
            to_kill,
        } = changes;
        for id in to_kill {
            self.runtime.signal(&id, StopSignal::Kill);
            self.after_restore.dying.insert(id);
        }
        for uid in to_clean_up_but_output {
            self.runtime.clean_up(Cleanup::AllButOutput(uid));
        }
        for uid in to_clean_up {
            self.log_uploads.remove(&uid);
        }
        if let Some(known) = to_keep {
            self.image_marks.retain(|uid| self.pods.records.contains_key(uid));
            self.sandboxes.retain(|uid| self.pods.records.contains_key(uid));
            self.log_uploads.retain(known);
        }
        to_advance
    }

    fn handle_event(&mut self, event: &RuntimeEvent, now: WallTime) -> BTreeSet<Arc<str>> {
        let id = event.id();
        match event {
            RuntimeEvent::Started { .. } => {}
            RuntimeEvent::Paused { .. } => {
                self.container_tasks.abort(id);
                self.fencing_counts
                    .paused_containers
                    .fetch_add(1, Ordering::Relaxed);
            }
            RuntimeEvent::Ended { .. } => {
                self.container_tasks.abort(id);
                self.after_restore.dying.remove(id);
            }
        }
        let Some(record) = self
            .pods
            .records
            .get_mut(&id.pod_uid)
            .filter(|record| !record.stopped)
        else {
            let changes = self.pods.observe_recovered(event);
            return self.apply(changes);
        };
        if let Some(note) = record.observe(event, now) {
            report_event(&self.outbox, record, note, now);
        }
        BTreeSet::from([Arc::clone(&id.pod_uid)])
    }

    fn handle_task_result(&mut self, result: TaskResult, now: WallTime) -> BTreeSet<Arc<str>> {
        let uid = Arc::clone(&result.id().pod_uid);
        let Some(record) = self.pods.records.get_mut(&uid) else {
            return BTreeSet::new();
        };
        let has_sandbox = matches!(result, TaskResult::Prepared { result: Ok(_), .. });
        let note = match result {
            TaskResult::Prepared { id, result } => {
                if let Ok(prepared) = &result
                    && let Some(note) = crate::pod::sysctls::ignored(&prepared.ignored_sysctls)
                {
                    report_event(&self.outbox, record, note, now);
                }
                record.prepared(&id, result, now)
            }
            TaskResult::Pulling { id } => record.pulling(&id),
            TaskResult::PullProgressed { id, bytes } => {
                record.pull_progressed(&id, bytes);
                None
            }
            TaskResult::ProgramsSearched { lacking, .. } => {
                record.programs_searched(lacking.as_ref(), now);
                None
            }
            TaskResult::PathsChecked { id, result } => record.paths_checked(&id, result, now),
            TaskResult::PathsUnanswered { id, problem } => record.paths_unanswered(&id, &problem),
            TaskResult::Probed(result) => record.probed(&result, now),
            TaskResult::HookOver { id, hook, result } => record.hook_over(&id, hook, result, now),
        };
        if let Some(note) = note {
            report_event(&self.outbox, record, note, now);
        }
        let mut to_advance = BTreeSet::from([Arc::clone(&uid)]);
        if let Some(address) = record.own_address().filter(|_| has_sandbox) {
            // After a reboot, a pod that has not started again may still claim this address, and would lend it its policies.
            let others = self
                .pods
                .records
                .values_mut()
                .filter(|other| other.uid != uid && !other.stopped);
            for other in others.filter(|other| other.own_address() == Some(address)) {
                other.pod.status.get_or_insert_default().pod_ip.clear();
                to_advance.insert(Arc::clone(&other.uid));
            }
        }
        to_advance
    }

    /// No pod has to advance: one that lacks its image tries again by itself.
    fn handle_images(&mut self, wanted: WantedImages) -> BTreeSet<Arc<str>> {
        self.node.loaded_images = wanted.loaded.iter().map(Resource::key).collect();
        if let Some(images) = &self.container_tasks.images {
            images.receive(wanted);
        }
        BTreeSet::new()
    }
}

/// Reports a note about a pod as an Event.
fn report_event(outbox: &Outbox, record: &PodRecord, note: lifecycle::Note, now: WallTime) {
    let metadata = record.pod.metadata();
    outbox.put_event(EventReport {
        namespace: metadata.namespace.clone(),
        pod: metadata.name.clone(),
        pod_uid: record.uid.to_string(),
        warning: note.warning,
        reason: note.reason.to_owned(),
        message: note.message,
        time: Some(now.into()),
    });
}

#[cfg(test)]
mod tests;

#[cfg(test)]
#[path = "../conformance/pod_tests.rs"]
mod conformance;

#[cfg(test)]
mod rig_tests;
