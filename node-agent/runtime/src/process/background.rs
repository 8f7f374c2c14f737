//! Lets the background processes of a host process finish, as cron does. [`monitor`](super::monitor) kills those that are left.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_proto::Backoff;
use bosun_proto::pod_runtime::{BACKGROUND_KILLED, BACKGROUND_SECONDS};
use rustix::process::{Pid, Signal};
use tokio::time::{Instant, sleep};

use super::Shared;
use crate::container::{ContainerId, ContainerSpec};
use crate::exit::{Ended, KILLED};
use crate::linux::escaped_processes::mark_of;
use crate::linux::proc::{children, process_stat, read_proc};

/// The pauses between searches for background processes.
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// How many searches in a row must find nothing. A search misses a process that is just forking or starting another program.
const EMPTY_SEARCHES: u32 = 3;

/// How the wait for background processes has ended.
pub(super) enum Outcome {
    /// No process has outlived the first one.
    Finished,
    /// Background processes have ended by themselves.
    Awaited,
    /// The container was told to stop.
    Stopped,
    /// The time was over. With a message for users.
    TimedOut(String),
}

impl Outcome {
    /// Records the outcome in the exit of the container. A run whose work was killed has not succeeded.
    pub(super) fn record(self, ended: &mut Ended) {
        match self {
            Self::Finished | Self::Awaited => return,
            Self::Stopped => "Error".clone_into(&mut ended.reason),
            Self::TimedOut(message) => {
                BACKGROUND_KILLED.clone_into(&mut ended.reason);
                ended.message = message;
            }
        }
        if ended.exit_code == 0 {
            (ended.exit_code, ended.signal) = (KILLED, Signal::KILL.as_raw());
        }
    }
}

/// Takes [`BACKGROUND_SECONDS`] out of the environment of a container for which it has an effect.
pub(super) fn take_timeout(spec: &mut ContainerSpec) -> Option<Duration> {
    if spec.root.is_some() || !spec.host_pid {
        return None;
    }
    let (_, value) = spec
        .environment
        .iter()
        .rfind(|(name, _)| name == BACKGROUND_SECONDS)?;
    let seconds: u32 = value.to_str()?.parse().ok()?;
    spec.environment.retain(|(name, _)| name != BACKGROUND_SECONDS);
    Some(Duration::from_secs(seconds.into()))
}

/// Waits until nothing of a container runs any more. Its first process, `leader`, must have exited.
pub(super) async fn wait(
    shared: &Shared,
    id: &ContainerId,
    leader: Pid,
    timeout: Option<Duration>,
) -> Outcome {
    let Some(timeout) = timeout else {
        return Outcome::Finished;
    };
    let deadline = Instant::now() + timeout;
    let mut pauses = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    let (mut empty_searches, mut had_work) = (0, false);
    loop {
        let program = running_program(shared, id, leader);
        had_work |= program.is_some();
        if had_work && is_stopped(shared, id) {
            return Outcome::Stopped;
        }
        empty_searches = if program.is_some() { 0 } else { empty_searches + 1 };
        if empty_searches == EMPTY_SEARCHES {
            return if had_work {
                Outcome::Awaited
            } else {
                Outcome::Finished
            };
        }
        if let Some(program) = program.filter(|_| Instant::now() >= deadline) {
            return Outcome::TimedOut(format!(
                "the background process {program:?} was killed, because it still ran {} s after the command had ended; raise the \
                 variable {BACKGROUND_SECONDS}, or run a daemon as a Deployment",
                timeout.as_secs()
            ));
        }
        sleep(pauses.next()).await;
    }
}

fn is_stopped(shared: &Shared, id: &ContainerId) -> bool {
    let stopped = shared.runs.with_running(id, |running| {
        running.fence.is_killed() || running.container.is_signalled.load(Ordering::SeqCst)
    });
    stopped.unwrap_or(true)
}

/// The name of one process that is left of a container. Orphans are children of this process, which is their subreaper.
fn running_program(shared: &Shared, id: &ContainerId, leader: Pid) -> Option<String> {
    let (disk, mark) = (&*shared.host.disk, shared.mark_of(id));
    let process = children(disk)
        .into_iter()
        .filter_map(|pid| process_stat(disk, pid))
        .filter(|process| process.state != 'Z')
        .find(|process| {
            process.group == leader.as_raw_nonzero().get()
                || mark_of(disk, process.pid).as_ref() == Some(&mark)
        })?;
    let name = read_proc(disk, &format!("/proc/{}/comm", process.pid)).unwrap_or_default();
    Some(name.trim_end().to_owned())
}
