//! The agent's main loop: receives messages from the control plane and events from the runtime, lets pure functions
//! decide, and carries out the decisions. It never waits for a container or a server.

mod advance;
mod after_restore;
mod claimed_volumes;
mod eviction;
mod last_outputs;
mod lease_check;
mod server_requests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{DataDirectory, Host, WallTime};
use bosun_proto::Resource as _;
use bosun_proto::node::EventReport;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::after_restore::AfterRestore;
use self::claimed_volumes::{ClaimedVolumes, DirectoryResult};
use self::lease_check::shared_lease;
use crate::api_forwarder::ApiForwarder;
use crate::container_tasks::{ContainerTasks, TaskResult};
use crate::heartbeat::HeartbeatSender;
use crate::join_attempts::JoinAttempts;
use crate::known_servers::KnownServers;
use crate::leaderless::LeaderQuestions;
use crate::lease::{FencingState, Lease};
use crate::log_requests::LOG_READERS_MAX;
use crate::log_uploads::LogUploads;
use crate::meter::meter;
use crate::node_object::{MachineInfo, facts, node_object};
use crate::outbox::Outbox;
use crate::own_address::OwnAddress;
use crate::paused_pods::PausedPods;
use crate::pod::{NodeFacts, PodRecord, lifecycle};
use crate::pod_network::host_for_pods;
use crate::pressure::Shortage;
use crate::report::{Acknowledged, report};
use crate::requeue::RequeueTimes;
use crate::runtime::supervisor::SupervisedRuntime;
use crate::runtime::{Cleanup, EVENTS_MAX, Runtime, RuntimeEvent, StopSignal};
use crate::server_clients::ServerClients;
use crate::server_user::host_for_servers;
use crate::session::{ServerMessage, Sessions};
use crate::session_client::SessionClient;
use crate::streams::STREAMS_MAX;
use crate::sync::{Changes, Pods};
use crate::volume_files::VolumeWriter;
use crate::{AgentError, Config, pressure};

/// How many messages of the control plane may wait for the agent.
const INBOX_MAX: usize = 256;
/// How many acknowledgements may wait for the agent.
const ACKNOWLEDGED_MAX: usize = 16;
/// How many messages and events are handled at most before pods are advanced. A higher limit would delay the first of
/// these pods.
const INPUTS_PER_TURN_MAX: usize = 256;
/// If nothing is due, check the time again after this long.
const IDLE: Duration = Duration::from_hours(1);

/// Runs the agent until it is shut down ([`Config::shutdown`]) or fails.
///
/// # Errors
///
/// A wrong setting, a data directory or runtime that cannot be used, or a control plane that refuses the node.
pub async fn run<R: Runtime>(config: Config, host: Host, runtime: R) -> Result<(), AgentError> {
    config.check()?;
    let directory = DataDirectory::claim(&*host.disk, &config.data_directory).await?;
    let (host, server_user) = host_for_servers(host, directory.path());
    let (events_sender, mut events) = mpsc::channel(EVENTS_MAX);
    let recovery = runtime.recover(events_sender).await?;
    let machine = MachineInfo::inspect(&*host.disk, directory.path());
    let (sessions_sender, sessions) = watch::channel(None);
    let (inbox_sender, inbox) = mpsc::channel(INBOX_MAX);
    let (acknowledged_sender, acknowledged) = mpsc::channel(ACKNOWLEDGED_MAX);
    let (isolates_pods, runtime) = (runtime.isolates_pods().await, Arc::new(runtime));
    // The tasks are aborted when this function returns.
    let (mut tasks, clients) = (JoinSet::new(), ServerClients::new(&host));
    let lease = shared_lease(&mut tasks, &host, &runtime);
    let servers = KnownServers::new(config.servers.clone(), config.may_leave_machine());
    let outbox = Arc::new(Outbox::default());
    let session_client = SessionClient {
        host: host.clone(),
        servers: Arc::clone(&servers),
        server_user,
        lease: Arc::clone(&lease),
        node: node_object(&config, &machine, &recovery.version, isolates_pods),
        address: OwnAddress::new(config.address),
        boot_id: host.entropy.uuid().to_string(),
        invitation: config.invitation.clone(),
        sessions: sessions_sender,
        inbox: inbox_sender.clone(),
    };
    let (container_tasks, task_results) =
        container_tasks(&host, directory.path(), &servers, &sessions, &runtime).await;
    let (log_uploads, uploading) = LogUploads::new(&host, directory.path(), &runtime, &sessions);
    let measured = meter(&mut tasks, host.clone(), Arc::clone(&runtime));
    let (shortages, watching) = pressure::watch(&host, directory.path(), &runtime, (&outbox, &sessions));
    let mut agent = Agent {
        node: facts(&config, &machine, &recovery, container_tasks.api_port()),
        host: host.clone(),
        runtime,
        container_tasks,
        log_uploads,
        volumes: VolumeWriter::new(host.clone(), directory.path()),
        claimed_volumes: ClaimedVolumes::new(&host, directory.path(), &mut tasks),
        pods: Pods::recovered(recovery.inventory, host.clock.wall()),
        freeing_disk_since: None,
        old_outputs_removed_at: host.clock.wall(),
        outbox: Arc::clone(&outbox),
        sessions: sessions.clone(),
        requeue: RequeueTimes::default(),
        log_readers: Arc::new(Semaphore::new(LOG_READERS_MAX)),
        open_streams: Arc::new(Semaphore::new(STREAMS_MAX)),
        request_tasks: JoinSet::new(),
        lease: lease.subscribe(),
        is_lease_needed: lease.needed_flag(),
        fencing: FencingState::default(),
        paused_pods: watch::Sender::default(),
        after_restore: AfterRestore::default(),
        session: 0,
    };
    let (name, attempts) = (config.node_name, JoinAttempts::at_start(&agent.pods));
    let questions = LeaderQuestions::new(&host, &servers, &sessions, &clients);
    let paused = PausedPods::new(&name, agent.paused_pods.subscribe(), inbox_sender);
    bosun_host::spawn_in(&mut tasks, questions.keep_extending(Arc::clone(&lease), paused));
    let heartbeats = HeartbeatSender::new(name.clone(), lease, servers, measured);
    bosun_host::spawn_in(&mut tasks, heartbeats.run(sessions.clone()));
    bosun_host::spawn_in(&mut tasks, watching);
    bosun_host::spawn_in(&mut tasks, uploading);
    bosun_host::spawn_in(&mut tasks, report(name, outbox, sessions, acknowledged_sender));
    let result = tokio::select! {
        refused = session_client.run_as_task(attempts, clients) => refused.map_or(Ok(()), Err),
        () = agent.run(inbox, &mut events, task_results, acknowledged, shortages) => Ok(()),
        () = config.shutdown.cancelled() => Ok(()),
    };
    stop(&mut agent, &mut events, config.keep_pods && result.is_ok()).await;
    result
}

/// Runs the agent with the runtime of the program `bosun`. The future is boxed, so that the agent is compiled with this
/// crate and not again with the program.
///
/// # Errors
///
/// See [`run`].
pub fn run_supervised(
    config: Config,
    host: Host,
    runtime: SupervisedRuntime,
) -> BoxFuture<'static, Result<(), AgentError>> {
    run(config, host, runtime).boxed()
}

/// Stops all pods, or leaves them to the next agent.
async fn stop<R: Runtime>(agent: &mut Agent<R>, events: &mut mpsc::Receiver<RuntimeEvent>, pods_stay: bool) {
    agent.log_uploads.finish().await;
    if pods_stay {
        tracing::info!("the pods are left running for the next agent");
    } else {
        agent.stop_pods(events).await;
    }
}

/// The tasks of containers, which connect on behalf of pods.
async fn container_tasks<R: Runtime>(
    host: &Host,
    directory: &Path,
    servers: &KnownServers,
    sessions: &Sessions,
    runtime: &Arc<R>,
) -> (ContainerTasks<R>, mpsc::Receiver<TaskResult>) {
    let host = host_for_pods(host, servers);
    let api = ApiForwarder::start(host.clone(), directory, servers.subscribe(), sessions.clone()).await;
    ContainerTasks::new(host, Arc::clone(runtime), api)
}

/// The state of the main loop.
struct Agent<R> {
    host: Host,
    node: NodeFacts,
    runtime: Arc<R>,
    container_tasks: ContainerTasks<R>,
    log_uploads: LogUploads<R>,
    volumes: VolumeWriter,
    claimed_volumes: ClaimedVolumes,
    pods: Pods,
    /// Since when images and output are being removed to free disk space.
    freeing_disk_since: Option<WallTime>,
    /// When old output was last removed.
    old_outputs_removed_at: WallTime,
    outbox: Arc<Outbox>,
    sessions: Sessions,
    requeue: RequeueTimes,
    log_readers: Arc<Semaphore>,
    open_streams: Arc<Semaphore>,
    /// The tasks that serve logs and streams, and those that report the end of a deleted pod after its output.
    request_tasks: JoinSet<()>,
    lease: watch::Receiver<Option<Lease>>,
    /// Set while there are fenced pods.
    is_lease_needed: watch::Sender<bool>,
    fencing: FencingState,
    /// See [`Pods::paused`]. Up to date only while there is no lease.
    paused_pods: watch::Sender<BTreeMap<String, u64>>,
    after_restore: AfterRestore,
    /// The number of the current session.
    session: u64,
}

/// Something for the main loop to handle.
enum Input {
    Server(ServerMessage),
    Runtime(RuntimeEvent),
    TaskResult(TaskResult),
    Acknowledged(Acknowledged),
    Shortage(Shortage),
    Directory(DirectoryResult),
    Timer,
    Lease,
}

impl<R: Runtime> Agent<R> {
    async fn run(
        &mut self,
        mut inbox: mpsc::Receiver<ServerMessage>,
        events: &mut mpsc::Receiver<RuntimeEvent>,
        mut task_results: mpsc::Receiver<TaskResult>,
        mut acknowledged: mpsc::Receiver<Acknowledged>,
        mut shortages: mpsc::Receiver<Shortage>,
    ) {
        loop {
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
                Some(shortage) = shortages.recv() => Input::Shortage(shortage),
                Some(result) = self.claimed_volumes.results.recv() => Input::Directory(result),
                changed = self.lease.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    Input::Lease
                }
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
            if self.after_restore.take_report(&self.pods) {
                self.outbox.put_surplus_stopped();
            }
            self.remove_volumes();
            self.remove_old_outputs(now);
            while self.request_tasks.try_join_next().is_some() {}
        }
    }

    /// Handles one message or event. Returns the pods to advance.
    fn handle(&mut self, input: Input, now: WallTime) -> BTreeSet<Arc<str>> {
        let changes = match input {
            Input::Runtime(event) => return self.handle_event(&event, now),
            Input::TaskResult(result) => return self.handle_task_result(result, now),
            Input::Server(ServerMessage::Opened { number, address }) => {
                self.session = number;
                self.node.address = address.to_string();
                self.fencing.opened();
                self.node.settings.session_opened();
                self.claimed_volumes.session_opened();
                self.pods.session_opened();
                return BTreeSet::new();
            }
            Input::Server(ServerMessage::OpenLogs(open)) => {
                self.open_logs(open, now);
                return BTreeSet::new();
            }
            Input::Server(ServerMessage::OpenDialogue(open)) => {
                self.open_stream(open);
                return BTreeSet::new();
            }
            Input::Server(ServerMessage::Settings(settings)) => return self.handle_settings(settings),
            Input::Server(ServerMessage::RemoveVolumes(removals)) => {
                self.note_removals(removals.volumes);
                return BTreeSet::new();
            }
            Input::Server(ServerMessage::FullSet(part)) => {
                self.node.holds_fenced = part.hold_fenced;
                self.after_restore.note(&part);
                if part.complete {
                    self.fencing.completed(self.session);
                    self.node.settings.session_complete();
                }
                self.pods.full_set(part, now)
            }
            Input::Server(ServerMessage::Assignments(assignments)) => {
                self.node.settings.forget_tokens(&assignments.removed_uids);
                self.pods.assignments(assignments, now)
            }
            Input::Server(ServerMessage::Replaced(uids)) => self.pods.replaced(uids, now),
            Input::Acknowledged(Acknowledged { stopped, unknown }) => {
                for uid in &stopped {
                    if self.pods.end_acknowledged(uid, now) {
                        self.outbox.forget(uid);
                        self.requeue.set(uid, None);
                        self.runtime.clean_up(Cleanup::AllButOutput(Arc::clone(uid)));
                    }
                }
                self.pods.unknown(unknown, now)
            }
            Input::Shortage(shortage) => return self.handle_shortage(&shortage, now),
            Input::Directory(result) => return self.handle_directory_result(result),
            Input::Timer | Input::Lease => return BTreeSet::new(),
        };
        self.apply(changes)
    }

    /// Applies the changes of a message. Returns the pods to advance.
    fn apply(&mut self, changes: Changes) -> BTreeSet<Arc<str>> {
        let Changes {
            to_advance,
            removed,
            all_known,
            finished,
            to_kill,
        } = changes;
        for id in to_kill {
            self.runtime.signal(&id, StopSignal::Kill);
            self.after_restore.dying.insert(id);
        }
        for uid in finished {
            self.runtime.clean_up(Cleanup::AllButOutput(uid));
        }
        for uid in removed {
            self.log_uploads.remove(&uid);
        }
        if let Some(known) = all_known {
            self.log_uploads.retain(known);
        }
        to_advance
    }

    fn handle_event(&mut self, event: &RuntimeEvent, now: WallTime) -> BTreeSet<Arc<str>> {
        let id = event.id();
        match event {
            RuntimeEvent::Started { .. } => {}
            RuntimeEvent::Paused { .. } => self.container_tasks.abort(id),
            RuntimeEvent::Ended { .. } => {
                self.container_tasks.abort(id);
                self.after_restore.dying.remove(id);
            }
        }
        let Some(record) = self.pods.records.get_mut(&id.pod_uid) else {
            self.pods.observe_recovered(event);
            return BTreeSet::new();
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
        let note = match result {
            TaskResult::Prepared { id, result } => record.prepared(&id, result, now),
            TaskResult::Pulling { id } => record.pulling(&id),
            TaskResult::PathsChecked { id, result } => record.paths_checked(&id, result, now),
            TaskResult::PathsUnanswered { id, problem } => record.paths_unanswered(&id, &problem),
            TaskResult::Probed(result) => record.probed(&result, now),
            TaskResult::HookOver { id, hook, result } => record.hook_over(&id, hook, result, now),
        };
        if let Some(note) = note {
            report_event(&self.outbox, record, note, now);
        }
        BTreeSet::from([uid])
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
#[path = "agent_tests.rs"]
mod tests;

#[cfg(test)]
#[path = "conformance/pod_tests.rs"]
mod conformance;

#[cfg(test)]
#[path = "agent_fencing_tests.rs"]
mod fencing_tests;
