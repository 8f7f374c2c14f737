//! Processes that another program started, such as a container engine: watched and signalled through the kernel,
//! whatever that program is doing.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;
use std::time::Duration;

use bosun_host::{Disk, Host};
use bosun_linux::Readable;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};
use rustix::thread::{ThreadNameSpaceType, move_into_thread_name_spaces};
use tokio::time::timeout;

use super::cgroups::memory_group;
use super::freezer::Freezer;
use super::namespaces::{on_own_thread, open_namespace};
use super::oom_kills;
use super::proc::{ProcessStat, all_processes, read_proc};

/// How long a command may keep running after its client has disconnected.
const HANG_UP_GRACE: Duration = Duration::from_secs(2);

/// Sends SIGHUP to a command whose client has disconnected, and kills it if it does not exit.
pub(crate) async fn hang_up(disk: &dyn Disk, pid: i32, cgroup: &str) {
    let Some(command) = WatchedProcess::open(disk, pid, cgroup) else {
        return;
    };
    // A stopped process handles the signal only after SIGCONT.
    for signal in [Signal::HUP, Signal::CONT] {
        drop(command.signal(signal.as_raw()));
    }
    if timeout(HANG_UP_GRACE, command.exited()).await.is_err() {
        drop(command.signal(Signal::KILL.as_raw()));
    }
}

/// Whether the path of a control group of the process contains `cgroup`, as the ID of its container.
pub(crate) fn belongs(disk: &dyn Disk, pid: i32, cgroup: &str) -> bool {
    let groups = read_proc(disk, &format!("/proc/{pid}/cgroup"));
    groups.is_some_and(|groups| groups.contains(cgroup))
}

/// The first process of the container whose control group is named after `cgroup`. Reads all of /proc.
pub(crate) fn find_first_process(disk: &dyn Disk, cgroup: &str) -> Option<i32> {
    let processes = processes_of(disk, cgroup);
    // Commands and orphans may have their parent outside the container too, but they are younger.
    let is_entered = |process: &&ProcessStat| processes.iter().all(|other| other.pid != process.parent);
    let entered = processes.iter().filter(is_entered);
    let first = entered.min_by_key(|process| (process.start_ticks, process.pid));
    first.map(|process| process.pid)
}

/// Kills the processes of the container whose control group is named after `cgroup`, even if it is frozen. Reads all of /proc.
pub(crate) fn kill_container(disk: &dyn Disk, cgroup: &str) {
    let processes = processes_of(disk, cgroup);
    let freezer = processes
        .iter()
        .find_map(|process| Freezer::of_container(disk, process.pid, cgroup));
    for pid in processes.iter().filter_map(|process| Pid::from_raw(process.pid)) {
        let killed = kill_process(pid, Signal::KILL);
        tracing::trace!(?killed, "killed a process of a container");
    }
    if let Some(freezer) = freezer {
        freezer.kill(disk);
    }
}

fn processes_of(disk: &dyn Disk, cgroup: &str) -> Vec<ProcessStat> {
    let mut processes = all_processes(disk);
    processes.retain(|process| belongs(disk, process.pid, cgroup));
    processes
}

/// A descriptor that becomes readable when its process exits.
pub(crate) fn exit_of(pidfd: OwnedFd) -> io::Result<Readable> {
    Readable::register(pidfd)
}

/// One particular process. Safe to use even after its PID was reused.
pub(crate) struct WatchedProcess {
    process: Readable,
    /// Its PID while it runs.
    pub(crate) pid: i32,
    /// The directory of its memory control group.
    memory: Option<PathBuf>,
}

impl WatchedProcess {
    /// Opens the process `pid` if it is in the control group `cgroup`. Where the agent sees other PIDs than the
    /// engine, as in a container, it does not.
    pub(crate) fn open(disk: &dyn Disk, pid: i32, cgroup: &str) -> Option<Self> {
        let process = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
        // Checked after opening, so the answer is about the opened process, unless that has exited.
        if !belongs(disk, pid, cgroup) {
            return None;
        }
        let memory = memory_group(disk, pid);
        let process = exit_of(process).ok()?;
        Some(Self { process, pid, memory })
    }

    /// Opens its network namespace. Fails if the process has exited.
    pub(crate) fn network_namespace(&self, host: &Host) -> Result<OwnedFd, String> {
        let process = self
            .process
            .get_ref()
            .try_clone()
            .map_err(|error| error.to_string())?;
        // Not by its path below /proc, because another process may have the PID by now.
        on_own_thread(host, move || {
            move_into_thread_name_spaces(process.as_fd(), ThreadNameSpaceType::NETWORK)
                .map_err(io::Error::from)
                .and_then(|()| open_namespace("/proc/thread-self/ns/net"))
                .map_err(|error| error.to_string())
        })
    }

    /// Waits for its exit.
    pub(crate) async fn exited(&self) -> io::Result<()> {
        self.process.readable().await.map(drop)
    }

    /// Whether the kernel killed a process of the container because memory ran out. Call this as soon as the
    /// process has exited: the engine then removes the control group, and the answer is `None`.
    pub(crate) fn ran_out_of_memory(&self, disk: &dyn Disk) -> Option<bool> {
        Some(oom_kills::in_group(disk, self.memory.as_ref()?)? > 0)
    }

    /// Signals it. Succeeds if it has exited. Real-time signals cannot be sent this way.
    pub(crate) fn signal(&self, signal: i32) -> io::Result<()> {
        let signal = Signal::from_named_raw(signal).ok_or(io::ErrorKind::Unsupported)?;
        match pidfd_send_signal(self.process.get_ref(), signal) {
            Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}
