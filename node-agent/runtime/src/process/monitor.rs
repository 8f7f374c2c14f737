//! Follows one running container until nothing of it is left: writes its output to disk, notices its exit, kills
//! what is left in its process group, and reaps it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_host::Disk;
use bosun_linux::Reaped;
use bosun_proto::Backoff;
use bytes::Bytes;
use futures::FutureExt;
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use tokio::task::consume_budget;
use tokio::time::{Instant, sleep, timeout_at};

use super::attach::AttachedClients;
use super::launch::Launched;
use super::lifecycle::StartedContainer;
use super::standard_streams::{feed, receiver};
use super::{ProcessContainer, Shared, background};
use crate::container::{ContainerId, StopSignal};
use crate::error::StreamError;
use crate::exit::{Ended, KILLED};
use crate::linux::cgroups::ControlGroup;
use crate::linux::escaped_processes::kill_marked;
use crate::linux::freezer::Freezer;
use crate::linux::leftovers::kill_leftovers;
use crate::linux::pid_namespace::PidNamespace;
use crate::linux::proc::process_stat;
use crate::linux::proc::{ProcessStat, all_processes};
use crate::linux::watched_process::exit_of;
use crate::logs::filter::Stream;
use crate::logs::writer::LogWriter;
use crate::logs::{self, run_path};
use crate::mount::TerminationMessage;
use crate::run_table::Running;
use crate::streams::{ExecInput, ExecOutput};
use crate::termination_message;

/// How long to read output after the exit, if a process outside the group keeps the pipe open.
pub(super) const DRAIN_MAX: Duration = Duration::from_millis(200);
/// How long the rest of a killed process group may take to exit.
const GROUP_END_MAX: Duration = Duration::from_secs(2);
/// From this pause on, check whether only zombies are left of the group. The check reads all of /proc.
const ZOMBIES_FROM: Duration = Duration::from_millis(4);
/// Bytes read from a pipe at once.
const READ_BYTES: usize = 16 << 10;
/// How often stdout is read while stderr waits: enough for a full pipe (pipe(7)), so that an error comes after the output before it.
const STDOUT_READS_MAX: usize = (64 << 10) / READ_BYTES;

/// One output stream of a container. It ends when all writers have closed it.
struct Pipe {
    receiver: Option<pipe::Receiver>,
    stream: Stream,
}

impl Pipe {
    fn new(fd: Option<OwnedFd>, stream: Stream) -> io::Result<Self> {
        Ok(Self {
            receiver: fd.map(receiver).transpose()?,
            stream,
        })
    }

    fn is_open(&self) -> bool {
        self.receiver.is_some()
    }

    /// Waits until there is something to read. Never returns once the stream has ended.
    async fn readable(&self) {
        match &self.receiver {
            // The error shows again in `take`.
            Some(receiver) => drop(receiver.readable().await),
            None => std::future::pending().await,
        }
    }

    /// Reads once and appends that to `output`. Also returns it if `clients` want it.
    fn take(
        &mut self,
        shared: &Shared,
        output: &mut LogWriter,
        clients: &AttachedClients,
    ) -> Option<ExecOutput> {
        let receiver = self.receiver.as_ref()?;
        let mut buffer = [0_u8; READ_BYTES];
        match receiver.try_read(&mut buffer) {
            Ok(0) => self.receiver = None,
            Ok(count) => {
                output.append(self.stream, &buffer[..count], shared.host.clock.wall());
                if clients.want_output() {
                    let data = Bytes::copy_from_slice(&buffer[..count]);
                    return Some(match self.stream {
                        Stream::Stdout => ExecOutput::Stdout(data),
                        Stream::Stderr => ExecOutput::Stderr(data),
                    });
                }
            }
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                ) => {}
            Err(_) => self.receiver = None,
        }
        None
    }
}

/// The output streams of a container.
struct Pipes {
    stdout: Pipe,
    stderr: Pipe,
    /// How often stdout was read since stderr has had something to read.
    stdout_reads: usize,
}

impl Pipes {
    fn new(stdout: OwnedFd, stderr: Option<OwnedFd>) -> io::Result<Self> {
        Ok(Self {
            stdout: Pipe::new(Some(stdout), Stream::Stdout)?,
            stderr: Pipe::new(stderr, Stream::Stderr)?,
            stdout_reads: 0,
        })
    }

    /// Waits for the next output and reads it. Returns what attached clients must get.
    async fn next(
        &mut self,
        shared: &Shared,
        output: &mut LogWriter,
        clients: &AttachedClients,
    ) -> Option<ExecOutput> {
        // Otherwise a container that writes faster than this reads would keep this thread busy for ever.
        consume_budget().await;
        tokio::select! {
            biased;
            () = self.stdout.readable(), if self.stdout_reads < STDOUT_READS_MAX => {
                self.stdout_reads += usize::from(self.stderr.readable().now_or_never().is_some());
                self.stdout.take(shared, output, clients)
            }
            () = self.stderr.readable() => {
                self.stdout_reads = 0;
                self.stderr.take(shared, output, clients)
            }
        }
    }

    /// Reads output until `end`.
    async fn follow<T>(
        &mut self,
        shared: &Shared,
        output: &mut LogWriter,
        clients: &AttachedClients,
        end: impl Future<Output = T>,
    ) -> T {
        let mut end = std::pin::pin!(end);
        loop {
            tokio::select! {
                biased;
                // First, since processes that it leaves behind may write without a pause. `drain` reads its own
                // last output.
                ended = &mut end => return ended,
                piece = self.next(shared, output, clients) => if let Some(piece) = piece {
                    clients.tell(piece).await;
                },
            }
        }
    }

    /// Reads what the process left in the pipes. Returns false if another process keeps writing.
    async fn drain(&mut self, shared: &Shared, output: &mut LogWriter, clients: &AttachedClients) -> bool {
        let mut deadline = Instant::now() + DRAIN_MAX;
        while self.stdout.is_open() || self.stderr.is_open() {
            let Ok(piece) = timeout_at(deadline, self.next(shared, output, clients)).await else {
                return false;
            };
            if let Some(piece) = piece {
                let begun = Instant::now();
                clients.tell(piece).await;
                deadline += begun.elapsed();
            }
        }
        true
    }
}

/// Follows a started process until it and its process group are gone.
pub(super) async fn monitor(
    shared: &Arc<Shared>,
    id: &ContainerId,
    started: StartedContainer,
    background_timeout: Option<Duration>,
) -> Ended {
    let StartedContainer {
        launched,
        mut output,
        group,
        termination_message,
        clients,
        input,
    } = started;
    let Launched {
        pid,
        pidfd,
        streams,
        mark,
        pid_namespace,
    } = launched;
    let mut outcome = background::Outcome::Finished;
    let watched = async {
        let (mut pipes, exit) = (Pipes::new(streams.stdout, streams.stderr)?, exit_of(pidfd)?);
        let has_exited = exit.readable();
        drop(pipes.follow(shared, &mut output, &clients, has_exited).await?);
        let waiting = background::wait(shared, id, pid, background_timeout);
        outcome = pipes.follow(shared, &mut output, &clients, waiting).await;
        Ok::<_, io::Error>(pipes)
    };
    let pipes = tokio::select! {
        pipes = watched => pipes,
        never = feed_if_attachable(streams.stdin, input) => match never {},
    };
    let pipes = pipes
        .inspect_err(|error| tracing::error!(container = %id, %error, "cannot watch a process; killing it"));
    let had_others = had_other_processes(shared, &outcome, pid);
    let (reaped, running) = end_all(shared, id, pid, pid_namespace).await;
    let is_signalled = running
        .as_ref()
        .is_some_and(|it| it.container.is_signalled.load(Ordering::SeqCst));
    let (expiry, freezer) = running.map_or((None, None), |it| (it.fence.expiry(), it.container.freezer));
    let finished_at = shared.host.clock.wall();
    if let Ok(mut pipes) = pipes
        && !pipes.drain(shared, &mut output, &clients).await
    {
        tracing::debug!(container = %id, "a process outside the group still holds the output open");
    }
    let closed = output.close(shared.host.clock.wall());
    let mut ended = ended(reaped.map(|it| it.status), mark.started_at, finished_at);
    ended.usage = reaped.map(|it| shared.runs.samples.take_with(id, &it, had_others));
    ended.silent = closed.silent;
    if shared.ran_out_of_memory(group.as_ref(), ended.exit_code, is_signalled) {
        "OOMKilled".clone_into(&mut ended.reason);
    }
    end_groups(&*shared.host.disk, group, freezer).await;
    clients.end(ended.exit_code);
    let message = shared
        .termination_message(id, &termination_message, ended.exit_code != 0)
        .await;
    ended.message = if message.is_empty() {
        closed.missing.unwrap_or_default()
    } else {
        message
    };
    outcome.record(&mut ended);
    if let Some(expiry) = expiry.filter(|_| ended.signal == Signal::KILL.as_raw()) {
        ended.by_lease(&expiry);
    } else if shared.runs.is_stopping() {
        ended.by_shutdown();
    }
    ended
}

async fn feed_if_attachable(stdin: Option<OwnedFd>, input: Option<mpsc::Receiver<ExecInput>>) -> Infallible {
    match input {
        Some(input) => feed(stdin, input).await,
        None => std::future::pending().await,
    }
}

/// Removes the control groups of a container.
async fn end_groups(disk: &dyn Disk, limits: Option<ControlGroup>, freezer: Option<Freezer>) {
    if let Some(group) = limits {
        group.end(disk).await;
    }
    if let Some(freezer) = freezer {
        freezer.remove(disk).await;
    }
}

impl Shared {
    /// Whether a container has failed for lack of memory. Only a memory control group of its own tells that for certain.
    fn ran_out_of_memory(&self, group: Option<&ControlGroup>, exit_code: i32, is_signalled: bool) -> bool {
        if exit_code == 0 {
            return false;
        }
        let disk = &*self.host.disk;
        if let Some(known) = group.and_then(|group| group.ran_out_of_memory(disk)) {
            return known;
        }
        let is_killed_from_outside = exit_code == KILLED && !is_signalled;
        let recovered = self.recovered.get();
        is_killed_from_outside && recovered.is_some_and(|it| it.oom_kills.has_recent_kill(disk))
    }

    async fn termination_message(
        &self,
        id: &ContainerId,
        wanted: &TerminationMessage,
        has_failed: bool,
    ) -> String {
        let file = wanted.path.is_some().then(|| self.volumes.message_path(id));
        let output = (wanted.or_output && has_failed).then(|| self.last_lines(id));
        termination_message::read(&*self.host.disk, file, output).await
    }

    /// The output of an ended container, for [`termination_message::read`].
    pub(super) fn last_lines(&self, id: &ContainerId) -> Ready<Result<logs::LogStream, StreamError>> {
        let path = run_path(&self.logs_root, id);
        ready(Ok(logs::read(
            &self.host.disk,
            path,
            None,
            &termination_message::last_lines(),
        )))
    }
}

/// Whether the container has had more than one process. The kernel knows only the peak memory of the largest.
fn had_other_processes(shared: &Shared, outcome: &background::Outcome, leader: Pid) -> bool {
    !matches!(outcome, background::Outcome::Finished)
        || process_stat(&*shared.host.disk, leader.as_raw_nonzero().get())
            .is_some_and(|stat| stat.had_children)
}

/// Kills what is left of the process group, processes that left it, and the sessions of exec commands. Reaps the
/// leader of the group last: until then its PID, which is also the number of the group, cannot be reused.
async fn end_all(
    shared: &Shared,
    id: &ContainerId,
    pid: Pid,
    pid_namespace: Option<Arc<PidNamespace>>,
) -> (Option<Reaped>, Option<Running<ProcessContainer>>) {
    // A pause may have begun while the leader exited. No pause begins, and none ends, after this.
    shared.runs.signal(id, StopSignal::Kill, |container| {
        container.kill_if_paused(&*shared.host.disk);
    });
    let (status, before) = shared.runs.reap(id, || {
        // An error means that the group is gone already.
        let leftover = kill_process_group(pid, Signal::KILL);
        tracing::trace!(?leftover, container = %id, "ended the process group");
        bosun_linux::reap(pid).ok()
    });
    if let Some(pid_namespace) = pid_namespace {
        pid_namespace.end().await;
        return (status, before);
    }
    let deadline = Instant::now() + GROUP_END_MAX;
    let mut backoff = Backoff::new(Duration::from_micros(500), Duration::from_millis(50));
    while test_kill_process_group(pid).is_ok() && Instant::now() < deadline {
        let pause = backoff.next();
        // Orphaned members count until the machine's init reaps them, which happens late, or in a container never.
        if pause >= ZOMBIES_FROM && only_zombies(&all_processes(&*shared.host.disk), pid) {
            break;
        }
        sleep(pause).await;
    }
    kill_marked(&*shared.host.disk, &shared.mark_of(id)).await;
    if let Some(before) = &before {
        kill_leftovers(&*shared.host.disk, &BTreeMap::new(), &before.container.sessions).await;
    }
    (status, before)
}

/// Whether every process of a group has exited, reaped or not.
fn only_zombies(processes: &[ProcessStat], group: Pid) -> bool {
    let group = group.as_raw_nonzero().get();
    processes
        .iter()
        .all(|process| process.group != group || process.state == 'Z')
}

fn ended(
    status: Option<ExitStatus>,
    started_at: bosun_host::WallTime,
    finished_at: bosun_host::WallTime,
) -> Ended {
    let (exit_code, signal, reason, message) = match status {
        Some(status) => match (status.code(), status.signal()) {
            (Some(0), _) => (0, 0, "Completed", ""),
            (Some(code), _) => (code, 0, "Error", ""),
            (None, Some(signal)) => (128 + signal, signal, "Error", ""),
            (None, None) => (137, 0, "ContainerStatusUnknown", "the kernel gave no exit status"),
        },
        None => (
            137,
            0,
            "ContainerStatusUnknown",
            "another part of the program took the exit status of the process",
        ),
    };
    Ended {
        exit_code,
        signal,
        reason: reason.to_owned(),
        message: message.to_owned(),
        started_at: Some(started_at),
        finished_at,
        silent: false,
        usage: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_has_ended_when_nothing_or_only_zombies_are_left_of_it() {
        let process = |pid, group, state| ProcessStat {
            pid,
            state,
            parent: 1,
            group,
            session: group,
            start_ticks: 0,
            ..ProcessStat::default()
        };
        let group = Pid::from_raw(7).unwrap();
        assert!(only_zombies(&[process(9, 9, 'S')], group));
        assert!(only_zombies(&[process(8, 7, 'Z'), process(9, 9, 'S')], group));
        assert!(!only_zombies(&[process(8, 7, 'Z'), process(9, 7, 'S')], group));
    }
}
