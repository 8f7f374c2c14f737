//! The supervisor: holds the containers and serves one agent at a time. Decides when to exit.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{DiskLock, Host};
use bosun_proto::supervisor::from_agent::Request;
use bosun_proto::supervisor::from_supervisor::Event;
use bosun_proto::supervisor::{AllStopped, FromAgent, FromSupervisor, Hello, Welcome, hello};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::message_stream::{MessageStream, WAITING_BYTES_MAX};
use super::watchdog::Watchdog;
use super::{
    ABILITIES, PROTOCOL, copy, health, image_support, lock_path, logs, messages, pid_path, prepare,
    socket_path, streams, usage,
};
use crate::backend::Backend;
use crate::container::{Recovery, RuntimeEvent, StopSignal};
use crate::error::RuntimeError;
use crate::interface::{Cleanup, EVENTS_MAX};
use crate::journal::Journal;
use crate::streams::StreamRequest;

/// How long a supervisor that is exiting may keep the lock.
const LOCK_MAX: Duration = Duration::from_secs(10);
/// The pause between two attempts to take the lock.
const LOCK_PAUSE: Duration = Duration::from_millis(20);
/// How long a new connection may take to say what it is for.
const HELLO_MAX: Duration = Duration::from_secs(5);
/// Messages that may wait for the agent. An agent that falls further behind is disconnected. It gets what it missed
/// when it connects again.
const OUTBOX_MAX: usize = 16 << 10;
/// Messages from connections that may wait to be handled.
const INBOX_MAX: usize = 256;
/// How often to check the state while there is no agent, or while something could not be recorded.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Exit after this long without containers and without an agent. If the containers are bound to an agent that was
/// disconnected, exit even with containers.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// How long the agent may take to receive the last messages.
const FAREWELL_MAX: Duration = Duration::from_secs(1);

/// What happened on a connection. Sent with the number of the connection.
enum ConnectionEvent {
    /// An agent has connected. It gets a reply once events are sent to it.
    Agent(Agent, oneshot::Sender<()>),
    Request(Box<Request>),
    Closed,
}

/// The connection to the agent.
struct Agent {
    connection: u64,
    outbox: mpsc::Sender<FromSupervisor>,
    /// The containers end with this agent.
    ends_containers: bool,
    /// Becomes an error when the connection has ended.
    closed: oneshot::Receiver<()>,
}

struct Supervisor<R> {
    host: Host,
    runtime: R,
    watchdog: Watchdog<R>,
    directory: PathBuf,
    agent: Option<Agent>,
    /// The containers end with the agent.
    end_with_agent: bool,
    /// Since when there has been neither an agent nor a container that may run without one.
    idle_since: Option<Instant>,
    _lock: Box<dyn DiskLock>,
}

/// Whether the supervisor goes on.
#[derive(PartialEq, Eq)]
enum Next {
    GoOn,
    Stop,
}

/// Serves agents of `directory` until there is nothing left to do or `stop` completes. Then stops every container.
/// Calls `ready` once agents can connect.
pub(crate) async fn serve<R: Backend>(
    host: Host,
    runtime: R,
    directory: &Path,
    ready: impl FnOnce(),
    stop: impl Future<Output = ()>,
) -> Result<(), RuntimeError> {
    let lock = claim(&host, directory).await?;
    let (events_sender, mut events) = mpsc::channel(EVENTS_MAX);
    let welcome = welcome(runtime.recover(events_sender).await?);
    let mut tasks = JoinSet::new();
    let watchdog = Watchdog::start(&host, directory, runtime.clone(), &mut tasks);
    let socket_path = socket_path(directory);
    let listener = host.network.listen_local(&socket_path).await;
    let listener = listener.map_err(file_error(socket_path))?;
    let mut supervisor = Supervisor {
        host,
        runtime,
        watchdog: watchdog.map_err(file_error(directory.to_owned()))?,
        directory: directory.to_owned(),
        agent: None,
        end_with_agent: false,
        idle_since: None,
        _lock: lock,
    };
    ready();
    let (inbox_sender, mut inbox) = mpsc::channel(INBOX_MAX);
    let mut connections = 0;
    let mut check_at = Instant::now() + CHECK_INTERVAL;
    let mut stop = std::pin::pin!(stop);
    loop {
        let needs_checks = supervisor.agent.is_none() || supervisor.journal().is_some_and(Journal::is_behind);
        let next = tokio::select! {
            Some(event) = events.recv() => {
                supervisor.report(&event);
                Next::GoOn
            }
            Some((connection, message)) = inbox.recv() => supervisor.handle(connection, message),
            connection = listener.accept() => {
                match connection {
                    Ok(stream) => {
                        connections += 1;
                        let connection = Connection {
                            number: connections,
                            stream: MessageStream::new(stream),
                            runtime: supervisor.runtime.clone(),
                            watchdog: supervisor.watchdog.clone(),
                            welcome: welcome.clone(),
                            inbox: inbox_sender.clone(),
                        };
                        bosun_host::spawn(connection.serve());
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection");
                        sleep(LOCK_PAUSE).await;
                    }
                }
                Next::GoOn
            }
            () = sleep_until(check_at), if needs_checks => {
                check_at = Instant::now() + CHECK_INTERVAL;
                supervisor.check()
            }
            () = &mut stop => Next::Stop,
        };
        if next == Next::Stop {
            drop(listener);
            supervisor.stop(&mut events, inbox).await;
            return Ok(());
        }
    }
}

/// What everybody who connects is told first.
fn welcome(recovery: Recovery) -> Welcome {
    Welcome {
        protocol: PROTOCOL,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        pid: i32::try_from(std::process::id()).unwrap_or(0),
        abilities: ABILITIES,
        runtime: recovery.version,
        mounts_volumes: recovery.mounts_volumes,
        cannot_pause: recovery.cannot_pause,
        missing_controllers: recovery.missing_controllers,
    }
}

/// Takes the lock that only one supervisor of `directory` can hold. Writes the PID to a file, for people.
async fn claim(host: &Host, directory: &Path) -> Result<Box<dyn DiskLock>, RuntimeError> {
    let lock_path = lock_path(directory);
    let lock = lock(host, &lock_path).await.map_err(file_error(lock_path))?;
    let pid_path = pid_path(directory);
    let pid = std::process::id().to_string();
    // A full disk must not prevent the start.
    if let Err(error) = host.disk.write_atomically(&pid_path, pid.as_bytes()) {
        tracing::warn!(path = %pid_path.display(), %error, "cannot write the PID of the supervisor");
        // If there is an old file, its PID may belong to another process by now.
        drop(host.disk.remove(&pid_path));
    }
    Ok(lock)
}

fn file_error(path: PathBuf) -> impl FnOnce(std::io::Error) -> RuntimeError {
    move |source| RuntimeError::File {
        path: path.display().to_string(),
        source,
    }
}

async fn lock(host: &Host, path: &Path) -> std::io::Result<Box<dyn DiskLock>> {
    let deadline = Instant::now() + LOCK_MAX;
    loop {
        match host.disk.lock(path) {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock && Instant::now() < deadline => {
                sleep(LOCK_PAUSE).await;
            }
            other => return other,
        }
    }
}

impl<R: Backend> Supervisor<R> {
    fn journal(&self) -> Option<&Journal> {
        self.runtime.journal()
    }

    fn handle(&mut self, connection: u64, message: ConnectionEvent) -> Next {
        let is_current = self
            .agent
            .as_ref()
            .is_some_and(|agent| agent.connection == connection);
        match message {
            ConnectionEvent::Agent(agent, registered) => {
                tracing::info!(agent.ends_containers, "an agent has taken over");
                self.end_with_agent = agent.ends_containers;
                self.agent = Some(agent);
                self.idle_since = None;
                if registered.send(()).is_err() {
                    tracing::debug!("it has disconnected already");
                }
            }
            ConnectionEvent::Closed if is_current => {
                tracing::info!(self.end_with_agent, "the agent has disconnected");
                self.agent = None;
                if self.end_with_agent {
                    return Next::Stop;
                }
            }
            ConnectionEvent::Request(request) if is_current => return self.carry_out(*request),
            // From an agent that was replaced.
            ConnectionEvent::Closed | ConnectionEvent::Request(_) => {}
        }
        Next::GoOn
    }

    fn carry_out(&mut self, request: Request) -> Next {
        let runtime = &self.runtime;
        match request {
            Request::Start(start) => runtime.start(messages::decode_start(start)),
            Request::Signal(signal) => {
                let how = if signal.kill {
                    StopSignal::Kill
                } else {
                    StopSignal::Terminate
                };
                runtime.signal(&messages::decode_id(signal.id), how);
            }
            Request::Resume(resume) => {
                let lease_end = Duration::from_nanos(resume.lease_until);
                runtime.resume_since_boot(&messages::decode_id(resume.id), lease_end);
            }
            // An empty uid would stand for the directory of all pods.
            Request::Finish(pod_uid) | Request::Remove(pod_uid) if pod_uid.is_empty() => {
                tracing::warn!("ignored a request without the uid of a pod");
            }
            Request::Finish(pod_uid) => runtime.clean_up(Cleanup::AllButOutput(pod_uid.into())),
            Request::Remove(pod_uid) => runtime.clean_up(Cleanup::Pod(pod_uid.into())),
            Request::Retain(retain) => {
                let kept = retain.pod_uids.into_iter().map(Arc::from).collect();
                runtime.clean_up(Cleanup::AllPodsExcept(kept));
            }
            Request::LeaseUntil(nanoseconds) => {
                runtime.extend_lease_since_boot(Duration::from_nanos(nanoseconds));
            }
            Request::Ping(number) => self.send(Event::Pong(number)),
            Request::FreeImages(_) => runtime.clean_up(Cleanup::UnusedImages),
            Request::StopAll(_) => return Next::Stop,
        }
        Next::GoOn
    }

    fn report(&mut self, event: &RuntimeEvent) {
        if self.agent.is_some() {
            self.send(Event::State(messages::encode_event(event)));
        }
    }

    /// Without an agent nothing is lost: everything it needs is recorded, and it gets that first when it connects.
    fn send(&mut self, event: Event) {
        let Some(agent) = &self.agent else {
            return;
        };
        let sent = agent.outbox.try_send(FromSupervisor { event: Some(event) });
        if let Err(mpsc::error::TrySendError::Full(_)) = sent {
            tracing::warn!("the agent does not read its messages; closing the connection");
            self.agent = None;
        }
    }

    fn check(&mut self) -> Next {
        self.journal().map(Journal::catch_up);
        if self.agent.is_some() {
            return Next::GoOn;
        }
        if self.is_cut_off() {
            tracing::warn!("the data directory was removed, so no agent can connect; stopping everything");
            return Next::Stop;
        }
        if !self.runtime.is_idle() && !self.end_with_agent {
            self.idle_since = None;
            return Next::GoOn;
        }
        let since = *self.idle_since.get_or_insert_with(Instant::now);
        if since.elapsed() < IDLE_MAX {
            return Next::GoOn;
        }
        tracing::info!("no containers and no agent; exiting");
        Next::Stop
    }

    /// Whether the socket is gone. Other errors of the directory may be temporary.
    fn is_cut_off(&self) -> bool {
        let socket = socket_path(&self.directory);
        match self.host.disk.list(&self.directory) {
            Ok(names) => !names.iter().any(|name| socket.ends_with(name)),
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        }
    }

    async fn stop(
        mut self,
        events: &mut mpsc::Receiver<RuntimeEvent>,
        mut inbox: mpsc::Receiver<(u64, ConnectionEvent)>,
    ) {
        let runtime = self.runtime.clone();
        {
            let mut stopped = std::pin::pin!(runtime.stop_all());
            loop {
                tokio::select! {
                    () = &mut stopped => break,
                    Some(event) = events.recv() => self.report(&event),
                    // Too late to be handled, but connections must not block.
                    Some(_) = inbox.recv() => {}
                }
            }
        }
        drop(inbox);
        while let Ok(event) = events.try_recv() {
            self.report(&event);
        }
        if !self.journal().is_none_or(Journal::catch_up) {
            tracing::error!("cannot record the last exits of containers");
        }
        self.watchdog.finish().await;
        self.send(Event::AllStopped(AllStopped {}));
        if let Some(Agent { outbox, closed, .. }) = self.agent {
            drop(outbox);
            if timeout(FAREWELL_MAX, closed).await.is_err() {
                tracing::warn!("the agent did not receive the last messages");
            }
        }
        if self.end_with_agent {
            self.runtime.remove_everything().await;
        }
    }
}

/// One connection: from an agent, or for one request.
struct Connection<R> {
    number: u64,
    stream: MessageStream,
    runtime: R,
    watchdog: Watchdog<R>,
    welcome: Welcome,
    inbox: mpsc::Sender<(u64, ConnectionEvent)>,
}

impl<R: Backend> Connection<R> {
    async fn serve(mut self) {
        let Ok(Ok(Some(hello))) = timeout(HELLO_MAX, self.stream.get::<Hello>()).await else {
            tracing::debug!(self.number, "a connection without a handshake");
            return;
        };
        self.stream.put(&self.welcome);
        if hello.protocol != PROTOCOL {
            tracing::warn!(
                hello.protocol,
                hello.version,
                "refused a client with another protocol"
            );
            drop(timeout(FAREWELL_MAX, self.stream.flush()).await);
            return;
        }
        match hello.purpose {
            Some(hello::Purpose::Logs(query)) => {
                let request = messages::decode_log_request(query);
                logs::serve(self.stream, self.runtime.logs(request).await).await;
            }
            Some(hello::Purpose::Exec(query)) => {
                let request = StreamRequest::Exec(messages::decode_exec_request(query));
                let started = tokio::select! {
                    started = self.runtime.connect(request) => started,
                    // A probe may have timed out meanwhile. Do not start its command.
                    () = self.stream.closed() => return,
                };
                streams::serve(self.stream, started).await;
            }
            Some(hello::Purpose::Attach(query)) => {
                let request = StreamRequest::Attach {
                    id: messages::decode_id(query.id),
                    stdin: query.stdin,
                };
                streams::serve(self.stream, self.runtime.connect(request).await).await;
            }
            Some(hello::Purpose::Prepare(query)) => {
                let preparation = prepare::decode_query(query);
                prepare::serve(self.stream, self.runtime.prepare(preparation)).await;
            }
            Some(hello::Purpose::Copy(query)) => {
                copy::serve(self.stream, self.runtime.copy_volume(copy::decode_query(query))).await;
            }
            Some(hello::Purpose::Health(_)) => health::serve(self.stream, self.runtime.problem()).await,
            Some(hello::Purpose::ImageSupport(_)) => {
                image_support::serve(self.stream, self.runtime.image_support().await).await;
            }
            Some(hello::Purpose::Usage(_)) => usage::serve(self.stream, self.runtime.usage().await).await,
            Some(hello::Purpose::Disk(query)) => {
                let taken = self.runtime.disk_usage(&messages::decode_id(query.id)).await;
                usage::serve_disk(self.stream, taken).await;
            }
            Some(hello::Purpose::Watchdog(query)) => self.watchdog.serve(self.stream, query).await,
            Some(hello::Purpose::TakeOver(take_over)) => self.serve_agent(take_over.end_with_agent).await,
            None => {}
        }
    }

    async fn serve_agent(mut self, ends_containers: bool) {
        let (outbox, outgoing) = mpsc::channel(OUTBOX_MAX);
        // Dropped with this task.
        let (_open, closed) = oneshot::channel();
        let agent = Agent {
            connection: self.number,
            outbox,
            ends_containers,
            closed,
        };
        let (register, registered) = oneshot::channel();
        let sent = self
            .inbox
            .send((self.number, ConnectionEvent::Agent(agent, register)))
            .await;
        if sent.is_err() || registered.await.is_err() {
            return;
        }
        // Events from now on wait in `outgoing`, so nothing is missed. Some of them may be sent twice.
        for part in messages::encode_inventory(self.runtime.inventory().await) {
            let event = Some(Event::Inventory(part));
            self.stream.put(&FromSupervisor { event });
        }
        self.exchange(outgoing).await;
    }

    async fn exchange(mut self, mut outgoing: mpsc::Receiver<FromSupervisor>) {
        loop {
            tokio::select! {
                event = outgoing.recv(), if self.stream.waiting() < WAITING_BYTES_MAX => {
                    let Some(event) = event else {
                        // Replaced by another agent, disconnected, or everything stops.
                        drop(timeout(FAREWELL_MAX, self.stream.flush()).await);
                        return;
                    };
                    self.stream.put(&event);
                    while self.stream.waiting() < WAITING_BYTES_MAX
                        && let Ok(event) = outgoing.try_recv()
                    {
                        self.stream.put(&event);
                    }
                }
                request = self.stream.get::<FromAgent>() => {
                    let message = match request {
                        Ok(Some(FromAgent { request: Some(request) })) => ConnectionEvent::Request(Box::new(request)),
                        // From a newer agent.
                        Ok(Some(FromAgent { request: None })) => continue,
                        Ok(None) => ConnectionEvent::Closed,
                        Err(error) => {
                            tracing::debug!(%error, "the connection to the agent broke");
                            ConnectionEvent::Closed
                        }
                    };
                    let is_closed = matches!(message, ConnectionEvent::Closed);
                    let is_stopping = self.inbox.send((self.number, message)).await.is_err();
                    if is_closed {
                        return;
                    }
                    if is_stopping {
                        tracing::debug!("shutting down; only the last messages are still sent");
                    }
                }
            }
        }
    }
}
