//! Connects an agent to its supervisor, or starts one, and performs the handshake.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::minimum_version::is_supported_release;
use bosun_proto::supervisor::from_supervisor::Event;
use bosun_proto::supervisor::{FromSupervisor, Hello, TakeOver, Welcome, hello};
use rustix::fs::readlink;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{sleep, timeout};

use super::message_stream::MessageStream;
use super::{PROTOCOL, messages, pid_path, socket_path};
use crate::container::Inventory;
use crate::error::RuntimeError;

/// Starts a supervisor and returns when it listens. The error is a sentence for people.
pub type StartSupervisor =
    Arc<dyn Fn() -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> + Send + Sync>;

/// How long a supervisor may take from the handshake to the end of its inventory. It waits for containers that are
/// just starting.
const GREETING_MAX: Duration = Duration::from_secs(10);
/// How often to try to connect. An existing supervisor may be about to exit.
const ATTEMPTS_MAX: u32 = 10;
/// The pause between two attempts.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(50);

/// A connection to a supervisor after the handshake.
pub(super) struct SupervisorConnection {
    pub(super) stream: MessageStream,
    /// The supervisor's process.
    pub(super) pid: i32,
    /// The version of its program.
    pub(super) version: String,
    /// Name and version of what runs the containers.
    pub(super) runtime: String,
    /// Whether containers can have volumes.
    pub(super) mounts_volumes: bool,
    /// [`crate::Recovery::cannot_pause`]
    pub(super) cannot_pause: bool,
    /// [`crate::Recovery::missing_controllers`]
    pub(super) missing_controllers: Vec<String>,
    /// The containers that it has.
    pub(super) inventory: Inventory,
}

impl SupervisorConnection {
    /// Whether the supervisor is from before an upgrade. An upgrade replaces the binary, which Linux then shows as deleted.
    pub(super) fn is_outdated(&self) -> bool {
        let binary = readlink(format!("/proc/{}/exe", self.pid), Vec::new());
        self.version != env!("CARGO_PKG_VERSION")
            || binary.is_ok_and(|path| path.as_bytes().ends_with(b" (deleted)"))
    }

    /// Ends the supervisor, and nothing else.
    pub(super) async fn end(mut self) {
        let killed = Pid::from_raw(self.pid).map(|pid| kill_process(pid, Signal::KILL));
        let closed = timeout(GREETING_MAX, self.stream.closed()).await;
        tracing::debug!(?killed, ?closed, "ended a supervisor");
    }
}

/// Connects to the supervisor of `directory` as its agent. Starts one if there is none.
pub(super) async fn take_over(
    host: &Host,
    directory: &Path,
    start: &StartSupervisor,
    end_with_agent: bool,
) -> Result<SupervisorConnection, RuntimeError> {
    let path = socket_path(directory);
    let mut last = String::new();
    for _ in 0..ATTEMPTS_MAX {
        match host.network.connect_local(&path).await {
            Ok(stream) => {
                match timeout(GREETING_MAX, greet(MessageStream::new(stream), end_with_agent)).await {
                    Ok(Ok(greeted)) => return greeted,
                    Ok(Err(error)) => {
                        last = format!("it closed the connection: {error}");
                        sleep(ATTEMPT_PAUSE).await;
                    }
                    Err(_) => return Err(silent(host, directory)),
                }
            }
            Err(error) if nobody_listens(&error) => {
                start().await.map_err(|problem| {
                    RuntimeError::Unfit(format!(
                        "the supervisor of containers cannot be started: {problem}"
                    ))
                })?;
            }
            Err(source) => {
                let path = path.display().to_string();
                return Err(RuntimeError::File { path, source });
            }
        }
    }
    Err(RuntimeError::Unfit(format!(
        "cannot connect to the supervisor of containers at {}: {last}",
        path.display()
    )))
}

/// Fails if a supervisor runs in `directory` that an agent of this release cannot work with. Disturbs neither its agent nor its containers.
pub async fn check_running(host: &Host, directory: &Path) -> Result<(), RuntimeError> {
    let Ok(stream) = host.network.connect_local(&socket_path(directory)).await else {
        return Ok(());
    };
    let mut stream = MessageStream::new(stream);
    // To a client without a protocol, a supervisor of any release only says who it is.
    stream.put(&Hello::default());
    match timeout(GREETING_MAX, stream.get::<Welcome>()).await {
        Ok(Ok(Some(welcome))) => require_supported(&welcome),
        // It has just exited.
        Ok(Ok(None) | Err(_)) => Ok(()),
        Err(_) => Err(silent(host, directory)),
    }
}

fn require_supported(welcome: &Welcome) -> Result<(), RuntimeError> {
    let pid = welcome.pid;
    let version = welcome.version.clone();
    if !is_supported_release(&version) {
        Err(RuntimeError::UnsupportedSupervisor { pid, version })
    } else if welcome.protocol != PROTOCOL {
        Err(RuntimeError::ForeignSupervisor { pid, version })
    } else {
        Ok(())
    }
}

/// Opens a connection for one request.
pub(super) async fn open(
    host: &Host,
    directory: &Path,
    purpose: hello::Purpose,
) -> io::Result<MessageStream> {
    let mut stream = MessageStream::new(host.network.connect_local(&socket_path(directory)).await?);
    stream.put(&hello(purpose));
    timeout(GREETING_MAX, stream.get::<Welcome>()).await??;
    Ok(stream)
}

fn hello(purpose: hello::Purpose) -> Hello {
    Hello {
        protocol: PROTOCOL,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        purpose: Some(purpose),
    }
}

fn nobody_listens(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset
    )
}

/// The outer error means that the connection broke, so another attempt may succeed. The inner one is final.
async fn greet(
    mut stream: MessageStream,
    end_with_agent: bool,
) -> io::Result<Result<SupervisorConnection, RuntimeError>> {
    stream.put(&hello(hello::Purpose::TakeOver(TakeOver { end_with_agent })));
    let closed = || io::Error::from(io::ErrorKind::UnexpectedEof);
    let welcome = stream.get().await?.ok_or_else(closed)?;
    if let Err(error) = require_supported(&welcome) {
        return Ok(Err(error));
    }
    let mut inventory = Inventory::default();
    loop {
        let FromSupervisor { event } = stream.get().await?.ok_or_else(closed)?;
        if let Some(Event::Inventory(part)) = event {
            let complete = part.complete;
            messages::decode_inventory(part, &mut inventory);
            if complete {
                return Ok(Ok(SupervisorConnection {
                    stream,
                    pid: welcome.pid,
                    version: welcome.version,
                    runtime: welcome.runtime,
                    mounts_volumes: welcome.mounts_volumes,
                    cannot_pause: welcome.cannot_pause,
                    missing_controllers: welcome.missing_controllers,
                    inventory,
                }));
            }
        }
    }
}

fn silent(host: &Host, directory: &Path) -> RuntimeError {
    let pid = host.disk.read(&pid_path(directory)).unwrap_or_default();
    RuntimeError::SilentSupervisor {
        pid: String::from_utf8_lossy(&pid).trim().to_owned(),
        seconds: GREETING_MAX.as_secs(),
    }
}
