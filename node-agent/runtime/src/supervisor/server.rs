//! The supervisor: holds the containers and serves one agent at a time. Decides when to exit.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{DiskLock, Host};
use bosun_proto::supervisor::from_agent::Request;
use bosun_proto::supervisor::from_supervisor::Event;
use bosun_proto::supervisor::{AllStopped, FromSupervisor, Welcome};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::connection::{Agent, Connection, ConnectionEvent, FAREWELL_MAX};
use super::message_stream::MessageStream;
use super::watchdog::Watchdog;
use super::{ABILITIES, PROTOCOL, lock_path, messages, pid_path, socket_path};
use crate::backend::Backend;
use crate::container::{Recovery, RuntimeEvent, StopSignal};
use crate::error::RuntimeError;
use crate::interface::{Cleanup, EVENTS_MAX};
use crate::journal::Journal;

/// How long a supervisor that is exiting may keep the lock.
const LOCK_MAX: Duration = Duration::from_secs(10);
/// The pause between two attempts to take the lock.
const LOCK_PAUSE: Duration = Duration::from_millis(20);
/// Messages from connections that may wait to be handled.
const INBOX_MAX: usize = 256;
/// How often to check the state while there is no agent, or while something could not be recorded.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Exit after this long without containers and without an agent. If the containers are bound to an agent that was
/// disconnected, exit even with containers.
const IDLE_MAX: Duration = Duration::from_secs(30);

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
