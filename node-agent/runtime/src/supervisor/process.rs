//! Runs the supervisor as a process: this program again, with another subcommand.

use std::os::fd::OwnedFd;
use std::panic::resume_unwind;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_images::SubordinateIds;
use futures::FutureExt;
use futures::future::BoxFuture;
use rustix::fs::{Mode, OFlags};
use rustix::process::setsid;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::connect::StartSupervisor;
use super::lock_path;
use super::server::serve;
use crate::containerd::Containerd;
use crate::docker::Docker;
use crate::engine::EngineRuntime;
use crate::error::RuntimeError;
use crate::journal::Journal;
use crate::linux::user_namespace;
use crate::logs::logs_root;
use crate::process::recovery::kill_escaped;
use crate::process::{OWN_PROGRAM, ProcessRuntime};
use crate::selection::RuntimeKind;

/// The line that the supervisor prints once agents can connect. Any other line is an error message.
const READY: &str = "ready";
/// The prefix of a line that the supervisor prints before [`READY`] if containers have no PID namespaces. The reason
/// follows.
const SHARED_PROCESSES: &str = "no processes of their own: ";
/// The prefix of the only line of a supervisor that cannot enter a user namespace and ends. The reason follows.
const NO_NAMESPACE: &str = "no user namespace: ";
/// The option that makes a supervisor enter a user namespace.
const USER_NAMESPACE: &str = "--user-namespace";
/// How long a supervisor may take to get ready. It may have to kill what the previous one left.
const READY_MAX: Duration = Duration::from_secs(20);
/// A longer log is rotated when a supervisor starts, in bytes.
const LOG_BYTES_MAX: u64 = 1 << 20;

/// Starts supervisors of `directory` as `bosun supervisor`, with a runtime of this kind. Their log is a file in the
/// directory.
pub fn own_program(host: Host, directory: &Path, kind: &RuntimeKind) -> StartSupervisor {
    let directory = directory.to_owned();
    let kind = kind.clone();
    Arc::new(move || {
        let (host, directory, kind) = (host.clone(), directory.clone(), kind.clone());
        Box::pin(async move {
            start(&host, &directory, &kind)
                .await
                .map_err(|error| error.to_string())
        })
    })
}

/// What `bosun supervisor --user-namespace` does first, while the process has a single thread.
///
/// # Errors
/// The machine does not allow user namespaces. The text is the line to print for the agent; then the process has to
/// end.
pub fn enter_user_namespace(kind: &RuntimeKind) -> Result<(), String> {
    let subordinate = kind.builtin_images().and_then(|_| SubordinateIds::of_this_user());
    user_namespace::enter(subordinate).map_err(|problem| format!("{NO_NAMESPACE}{problem}"))
}

/// What `bosun supervisor` does: serves agents of `directory`. It runs in its own session, so that neither a
/// terminal nor the end of the agent's session ends it. Once agents can connect, it calls `ready` with the lines to
/// print. When `stop` completes, it stops all containers.
pub fn supervise(
    host: Host,
    directory: &Path,
    kind: RuntimeKind,
    ready: fn(&str),
    stop: BoxFuture<'static, ()>,
) -> BoxFuture<'static, Result<(), RuntimeError>> {
    let directory = directory.to_owned();
    let serving = async move { serve_in_own_session(host, &directory, kind, ready, stop).await };
    // As a task, it runs on the threads that also run the connections and the containers, from which it gets several
    // messages for each container. The thread that waits here would have to be woken for each message.
    async move {
        match bosun_host::spawn(serving).await {
            Ok(ended) => ended,
            Err(error) => resume_unwind(error.into_panic()),
        }
    }
    .boxed()
}

async fn serve_in_own_session(
    host: Host,
    directory: &Path,
    kind: RuntimeKind,
    ready: fn(&str),
    stop: BoxFuture<'static, ()>,
) -> Result<(), RuntimeError> {
    if let Err(error) = setsid() {
        // A process that leads its group already, such as one started by hand, cannot create a session. It works
        // all the same.
        tracing::info!(%error, "not in a session of its own");
    }
    // Threads that start containers change their working directory, so the path must not depend on it.
    let directory = &std::path::absolute(directory).map_err(|source| RuntimeError::File {
        path: directory.display().to_string(),
        source,
    })?;
    let processes = ProcessRuntime::in_session_of_its_own(host.clone(), directory);
    let runtime = processes.clone();
    let ready = || match runtime.shared_processes() {
        Some(reason) => ready(&format!("{SHARED_PROCESSES}{reason}\n{READY}")),
        None => ready(READY),
    };
    serve_kind(host, directory, kind, processes, ready, stop).await
}

/// Serves agents of `directory` with a runtime of this kind, which is `processes` if no engine is wanted. Calls `ready` when
/// agents can connect. Unlike [`supervise`], it does not set up this process, so tests can call it in theirs.
pub async fn serve_kind(
    host: Host,
    directory: &Path,
    kind: RuntimeKind,
    processes: ProcessRuntime,
    ready: impl FnOnce(),
    stop: impl Future<Output = ()>,
) -> Result<(), RuntimeError> {
    match kind {
        RuntimeKind::Process | RuntimeKind::Mixed | RuntimeKind::Builtin => {
            serve(host, processes, directory, ready, stop).await
        }
        RuntimeKind::Containerd(socket) => {
            let engine = Containerd::new(host.clone(), socket, directory);
            let runtime = EngineRuntime::new(host.clone(), directory, engine);
            serve(host, runtime, directory, ready, stop).await
        }
        RuntimeKind::Docker(socket) => {
            let engine = Docker::new(host.clone(), socket);
            let runtime = EngineRuntime::new(host.clone(), directory, engine);
            serve(host, runtime, directory, ready, stop).await
        }
    }
}

/// Why a supervisor has not started.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum StartError {
    /// The supervisor cannot enter a user namespace, for this reason. It may start without one.
    #[error("no user namespace: {0}")]
    NoUserNamespace(String),
    #[error("{0}")]
    Other(String),
}

impl StartError {
    /// Decodes the line that a supervisor has printed instead of [`READY`].
    fn from_line(line: &str) -> Self {
        match line.strip_prefix(NO_NAMESPACE) {
            Some(reason) => Self::NoUserNamespace(reason.to_owned()),
            None => Self::Other(line.to_owned()),
        }
    }
}

async fn start(host: &Host, directory: &Path, kind: &RuntimeKind) -> Result<(), StartError> {
    // The supervisor changes to another working directory, so the path must be absolute. People also find the
    // process by it.
    let directory = std::path::absolute(directory)
        .map_err(|error| StartError::Other(format!("{}: {error}", directory.display())))?;
    let enters_namespace = !kind.is_engine() && user_namespace::is_needed();
    // The next supervisor cannot do this: leftover processes are found by their environment, which is not readable from
    // another user namespace.
    if enters_namespace
        && let Ok(_no_supervisor_runs) = host.disk.lock(&lock_path(&directory))
        && let Ok((journal, _)) = Journal::read(host, &directory.join("containers.journal"), "")
    {
        kill_escaped(host, &journal, &logs_root(&directory)).await;
    }
    let option = enters_namespace.then_some(USER_NAMESPACE);
    let started = start_program(host, &directory, kind, option).await;
    if let Err(StartError::NoUserNamespace(reason)) = &started {
        tracing::warn!(
            reason,
            advice = %user_namespace::advice(&*host.disk),
            "containers see all processes of this user, can end them, and cannot have volumes: the agent lacks CAP_SYS_ADMIN, \
             and this machine allows it no user namespaces"
        );
        return start_program(host, &directory, kind, None).await.map(drop);
    }
    if let Some(reason) = started? {
        tracing::warn!(
            reason,
            "containers see all processes of this user, and can end them: this machine gives them no PID namespaces of their own"
        );
    }
    Ok(())
}

/// Starts a supervisor and returns when agents can connect. Returns why containers have no PID namespaces, if they have
/// none.
async fn start_program(
    host: &Host,
    directory: &Path,
    kind: &RuntimeKind,
    option: Option<&str>,
) -> Result<Option<String>, StartError> {
    let log_path = directory.join("supervisor.log");
    let mut command = own_command(host, &log_path)
        .map_err(|error| StartError::Other(format!("{}: {error}", log_path.display())))?;
    command
        .arg("supervisor")
        .arg("--directory")
        .arg(directory)
        .arg("--runtime")
        .arg(kind.to_string())
        .args(option)
        .stdin(Stdio::null());
    let mut child = command
        .spawn()
        .map_err(|error| StartError::Other(format!("cannot run this program again: {error}")))?;
    let mut line = String::new();
    let Some(stdout) = child.stdout.take() else {
        unreachable!("stdout is piped");
    };
    let mut shared_because = None;
    let read = timeout(READY_MAX, async {
        let mut lines = BufReader::new(stdout);
        loop {
            line.clear();
            let count = lines.read_line(&mut line).await;
            match line.strip_prefix(SHARED_PROCESSES) {
                Some(reason) => shared_because = Some(reason.trim().to_owned()),
                None => return count,
            }
        }
    });
    let read = read.await;
    // From here on, tokio reaps it when it exits.
    drop(child);
    match read {
        Ok(Ok(_)) if line.trim() == READY => Ok(shared_because),
        Ok(_) if line.trim().is_empty() => Err(StartError::Other(format!(
            "it exited at once; see {}",
            log_path.display()
        ))),
        Ok(_) => Err(StartError::from_line(line.trim())),
        Err(_) => Err(StartError::Other(format!(
            "it was not ready within {} s; see {}",
            READY_MAX.as_secs(),
            log_path.display()
        ))),
    }
}

/// This program, as a process that outlives the agent. It writes to the agent on standard output, and logs to a file.
pub fn own_command(host: &Host, log: &Path) -> std::io::Result<Command> {
    let mut command = Command::new(OWN_PROGRAM);
    // A secret, which only the agent needs.
    command
        .arg0("bosun")
        .env_remove("BOSUN_INVITATION")
        .current_dir("/");
    command.stdout(Stdio::piped()).stderr(open_log(host, log)?);
    Ok(command)
}

fn open_log(host: &Host, path: &Path) -> std::io::Result<OwnedFd> {
    let open = || {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::APPEND | OFlags::CLOEXEC;
        rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)
    };
    let log = open()?;
    let length = rustix::fs::fstat(&log)?.st_size;
    if u64::try_from(length).unwrap_or(0) <= LOG_BYTES_MAX {
        return Ok(log);
    }
    host.disk.rename(path, &path.with_extension("log.1"))?;
    Ok(open()?)
}

#[cfg(test)]
mod tests {
    use super::StartError;

    #[test]
    fn a_refused_user_namespace_differs_from_other_failures_to_start() {
        assert_eq!(
            StartError::from_line("no user namespace: denied"),
            StartError::NoUserNamespace("denied".to_owned())
        );
        assert_eq!(
            StartError::from_line("denied"),
            StartError::Other("denied".to_owned())
        );
    }
}
