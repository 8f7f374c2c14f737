//! Commands in a running container (exec). They have its environment, files and limits, and are in its process
//! group, so that whatever ends the container ends them too. A command with a terminal leads its own session, which
//! ends with the container as well.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitStatus};
use tokio::io::unix::AsyncFd;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::isolation::RunningContainer;
use super::launch::Launched;
use super::monitor::DRAIN_MAX;
use super::standard_streams::{Source, Streams, feed};
use super::{Recovered, Shared, images};
use crate::container::{ContainerId, ContainerSpec};
use crate::error::StreamError;
use crate::fence::Fence;
use crate::linux::leftovers::{SessionMark, groups_of_session};
use crate::linux::proc::all_processes;
use crate::linux::process_tree::{kill_and_reap, reap, signal_tree};
use crate::linux::watched_process::exit_of;
use crate::streams::{Exec, ExecInput, ExecOutput, ExecRequest, INPUT_CHUNKS_MAX, OUTPUT_CHUNKS_MAX};

/// How many commands may be starting in a container at the same time. While an NFS server is down, starts may not end, and probes add more
/// of them.
pub(super) const EXEC_STARTS_MAX: usize = 4;
/// How long a command may keep running after its client has disconnected.
const HANG_UP_GRACE: Duration = Duration::from_secs(2);

/// Starts a command and returns its streams.
pub(super) async fn run(shared: &Arc<Shared>, request: ExecRequest) -> Result<Exec, StreamError> {
    loop {
        // A hook that was refused for the copy of a volume would have its container killed.
        shared.runs.wait_for_thaw(&request.id).await;
        let started = try_to_run(shared, request.clone()).await;
        if started.is_ok() || shared.runs.with_fence(&request.id, Fence::has_freeze) != Some(true) {
            return started;
        }
    }
}

async fn try_to_run(shared: &Arc<Shared>, request: ExecRequest) -> Result<Exec, StreamError> {
    let id = request.id.clone();
    refuse_if_paused(shared, &id)?;
    let starts = shared
        .runs
        .with_running(&id, |running| Arc::clone(&running.container.exec_starts));
    let starts = starts.ok_or(StreamError::NotRunning)?;
    let permit = starts.acquire_owned().await.map_err(|_| StreamError::Stopping)?;
    let (sender, output) = mpsc::channel(OUTPUT_CHUNKS_MAX);
    let (input, pieces) = mpsc::channel(INPUT_CHUNKS_MAX);
    let (reply, started) = oneshot::channel();
    let shared = Arc::clone(shared);
    // This task goes on if the client disconnects, so it alone holds the process. A command that is not reaped keeps its container from ending.
    bosun_host::spawn(async move {
        let launched = begin_for_client(&shared, request, sender.clone()).await;
        drop(permit);
        match launched {
            Ok(launched) => {
                drop(reply.send(Ok(())));
                forward(shared, id, launched, pieces, sender).await;
            }
            Err(error) => drop(reply.send(Err(error))),
        }
    });
    started.await.map_err(|_| StreamError::Stopping)??;
    Ok(Exec { input, output })
}

pub(super) fn refuse_if_paused(shared: &Shared, id: &ContainerId) -> Result<(), StreamError> {
    match shared.runs.with_fence(id, Fence::is_frozen) {
        Some(true) => Err(StreamError::Paused),
        Some(false) | None => Ok(()),
    }
}

/// Starts the process on a launcher thread, unless the runtime is stopping or the client has disconnected.
async fn begin_for_client(
    shared: &Arc<Shared>,
    request: ExecRequest,
    client: mpsc::Sender<Result<ExecOutput, StreamError>>,
) -> Result<Launched, StreamError> {
    let recovered = shared.recovered.get().ok_or(StreamError::Stopping)?;
    let shared = Arc::clone(shared);
    let start = move || {
        let is_wanted = !shared.runs.is_stopping() && !client.is_closed();
        let recovered = shared.recovered.get().filter(|_| is_wanted)?;
        Some(begin(&shared, recovered, request))
    };
    let begun = recovered.launchers.run(start).await.flatten();
    begun.unwrap_or(Err(StreamError::Stopping))
}

fn begin(shared: &Shared, recovered: &Recovered, request: ExecRequest) -> Result<Launched, StreamError> {
    let ExecRequest {
        id,
        command,
        stdin,
        tty,
    } = request;
    if command.is_empty() {
        return Err(StreamError::Failed("there is no command".to_owned()));
    }
    // A pause that begins after this is not confirmed before the command has started and is paused too.
    refuse_if_paused(shared, &id)?;
    let found = shared.runs.with_running(&id, |running| {
        let container = &running.container;
        let spec = ContainerSpec {
            command,
            stdin,
            tty,
            ..(*container.spec).clone()
        };
        let leader = RunningContainer {
            pid: container.pid,
            pid_namespace: container.pid_namespace.clone(),
        };
        (leader, spec, container.group.clone(), container.image.clone())
    });
    let (leader, spec, group, image) = found.ok_or(StreamError::NotRunning)?;
    let leader_pid = leader.pid;
    let launched = match image {
        Some(image) => images::start_command(shared, &recovered.images, &image, leader_pid, &spec),
        None => {
            recovered
                .isolation
                .launch(&shared.host, &shared.volumes, &spec, group.as_ref(), Some(leader))
        }
    };
    let launched = launched.map_err(StreamError::Failed)?;
    shared.add_to_target(&spec, launched.mark);
    // Ending the container kills its process group while it holds this lock, and then the sessions that it knows.
    // So a command that joins here ends with it.
    let joined = shared.runs.with_running(&id, |running| {
        let is_same = running.container.pid == leader_pid && !running.fence.is_killed();
        if is_same {
            running.container.add_command(&*shared.host.disk, launched.mark);
        }
        if is_same && tty {
            running.container.sessions.push(launched.session());
        }
        is_same
    });
    if joined != Some(true) {
        // The command itself may have ended the container, and may have written something. The client still gets
        // that.
        signal_tree(&*shared.host.disk, launched.pid, &[Signal::KILL]);
    }
    Ok(launched)
}

/// Sends SIGHUP to a command whose client has disconnected, and kills it if it does not exit. A child that ignores
/// the signal, as after nohup, keeps running and belongs to the container.
///
/// The signals wait for the end of a pause, which they could end. `streams` stay open until then, since the kernel sends SIGCONT
/// when a terminal is closed.
async fn hang_up(
    shared: &Shared,
    id: &ContainerId,
    pid: Pid,
    exit: &AsyncFd<OwnedFd>,
    streams: [Source; 2],
) -> Option<WaitStatus> {
    let disk = &*shared.host.disk;
    let hang_up = || {
        drop(streams);
        // A stopped process handles the signal only after SIGCONT.
        signal_tree(disk, pid, &[Signal::HUP, Signal::CONT]);
    };
    let signal = async {
        shared.runs.when_not_paused(id, hang_up).await;
        sleep(HANG_UP_GRACE).await;
        let kill = || signal_tree(disk, pid, &[Signal::KILL]);
        shared.runs.when_not_paused(id, kill).await;
        std::future::pending::<()>().await;
    };
    // If a paused container is killed, its pause ends only after the command is reaped.
    tokio::select! {
        biased;
        () = signal => {}
        _ = exit.readable() => {}
    }
    reap(pid)
}

/// Forwards the input and output of a command, and its exit code. Ends the command if its client disconnects. What
/// it leaves behind when it exits by itself belongs to the container.
async fn forward(
    shared: Arc<Shared>,
    id: ContainerId,
    launched: Launched,
    input: mpsc::Receiver<ExecInput>,
    sender: mpsc::Sender<Result<ExecOutput, StreamError>>,
) {
    let disk = &*shared.host.disk;
    let _awaited = shared.awaited_children.add(launched.mark);
    let session = launched.session();
    let Launched {
        pid,
        pidfd,
        streams: Streams {
            stdin,
            stdout,
            stderr,
        },
        ..
    } = launched;
    let ended = match (exit_of(pidfd), Source::new(Some(stdout)), Source::new(stderr)) {
        (Ok(exit), Ok(mut stdout), Ok(mut stderr)) => {
            let mut reaped = None;
            // Does not wait for a slow client: the first process of a PID namespace cannot end before all others are reaped.
            let reap_at_exit = async {
                if exit.readable().await.is_ok() {
                    reaped = Some(reap(pid));
                }
                std::future::pending().await
            };
            let end = tokio::select! {
                end = reap_at_exit => end,
                end = forward_output(&exit, &mut stdout, &mut stderr, &sender) => end,
                never = feed(stdin, input) => match never {},
            };
            match (reaped, end) {
                (Some(status), _) => status,
                (None, Ok(OutputEnd::Complete)) => reap(pid),
                (None, Ok(OutputEnd::ClientGone) | Err(_)) => {
                    hang_up(&shared, &id, pid, &exit, [stdout, stderr]).await
                }
            }
        }
        _ => kill_and_reap(disk, pid),
    };
    shared.forget_session(&id, session);
    let code = ended.map(|status| {
        let signal = status.terminating_signal().map(|signal| 128 + signal);
        status.exit_status().or(signal).unwrap_or(137)
    });
    let last = code
        .map(ExecOutput::Ended)
        .ok_or_else(|| StreamError::Failed("the exit code of the command is unknown".to_owned()));
    if sender.send(last).await.is_err() {
        tracing::trace!("the client of a command has disconnected");
    }
}

/// Why reading the output of a command ended.
enum OutputEnd {
    /// The command has exited, and all its output was read.
    Complete,
    /// The client has disconnected.
    ClientGone,
}

/// Reads until the command has exited and its output is read, or the client disconnects. What the command left
/// behind may keep the output open for any time, and write to it.
async fn forward_output(
    exit: &AsyncFd<OwnedFd>,
    stdout: &mut Source,
    stderr: &mut Source,
    sender: &mpsc::Sender<Result<ExecOutput, StreamError>>,
) -> std::io::Result<OutputEnd> {
    let mut runs = true;
    while runs || stdout.is_open() || stderr.is_open() {
        let piece = tokio::select! {
            data = stdout.read(), if stdout.is_open() => data.map(ExecOutput::Stdout),
            data = stderr.read(), if stderr.is_open() => data.map(ExecOutput::Stderr),
            ended = exit.readable(), if runs => {
                drop(ended?);
                runs = false;
                stdout.finish();
                stderr.finish();
                continue;
            }
            () = sleep(DRAIN_MAX), if !runs => break,
            () = sender.closed() => return Ok(OutputEnd::ClientGone),
        };
        if let Some(piece) = piece
            && sender.send(Ok(piece)).await.is_err()
        {
            return Ok(OutputEnd::ClientGone);
        }
    }
    Ok(OutputEnd::Complete)
}

impl Shared {
    /// Forgets the session of a command, unless something of it is left: that ends with the container.
    fn forget_session(&self, id: &ContainerId, session: SessionMark) {
        let is_known = self
            .runs
            .with_running(id, |running| running.container.sessions.contains(&session));
        if is_known != Some(true) || !groups_of_session(&all_processes(&*self.host.disk), session).is_empty()
        {
            return;
        }
        self.runs.with_running(id, |running| {
            running.container.sessions.retain(|known| *known != session);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read as _;

    /// The near end of a pipe that has ended. A process that another test is starting holds a copy of the far end until it
    /// executes its program, so this waits for the end.
    fn ended() -> OwnedFd {
        let (mut near, far) = std::io::pipe().unwrap();
        drop(far);
        assert_eq!(near.read(&mut [0]).unwrap(), 0);
        near.into()
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_waited_for_when_a_command_leaves_nothing_behind() {
        let (sender, _receiver) = mpsc::channel(1);
        let begun = tokio::time::Instant::now();
        // Often, because it depends on what is noticed first.
        for _ in 0..50 {
            let [mut stdout, mut stderr] = [ended(), ended()].map(|end| Source::new(Some(end)).unwrap());
            let end = forward_output(&exit_of(ended()).unwrap(), &mut stdout, &mut stderr, &sender).await;
            assert!(matches!(end, Ok(OutputEnd::Complete)));
        }
        assert_eq!(begun.elapsed(), Duration::ZERO);
    }
}
