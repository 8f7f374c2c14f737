//! Pauses all processes of a PID namespace except its init process, which still has to end the namespace when the supervisor
//! dies. The processes are moved into a control group that is then frozen or, where none can be created, get SIGSTOP. They
//! do not start in that group, because joining one takes longer than the rest of a container's start.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use bosun_host::Disk;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use super::freezer::Freezer;
use super::pid_namespace::PidNamespace;
use super::proc::{descendants, read_proc, thread_states};

/// How many rounds follow each other at once. Under load, the supervisor may wait long for its next turn.
const ROUNDS_AT_ONCE_MAX: usize = 4;

/// A pause that is prepared, or has begun.
pub(crate) struct NamespacePause {
    means: Means,
    /// The processes of the previous round, if none of them ran.
    standing: Option<BTreeSet<i32>>,
}

enum Means {
    Freezer(Freezer),
    /// The processes that have got SIGSTOP. Those that the container had stopped itself are not among them.
    Signals(BTreeSet<i32>),
}

impl NamespacePause {
    /// Moves the processes into the group, where they run on. `entered` are those whose parent is outside the namespace.
    pub(crate) fn prepare(
        disk: &dyn Disk,
        freezer: Option<Freezer>,
        namespace: &PidNamespace,
        entered: &[i32],
    ) -> Self {
        if let Some(freezer) = &freezer
            && let Some(pids) = processes(disk, namespace, entered)
        {
            // The pause moves what is missing, and reports the error.
            drop(freezer.add(disk, &pids));
        }
        Self {
            means: freezer.map_or(Means::Signals(BTreeSet::new()), Means::Freezer),
            standing: None,
        }
    }

    /// Pauses the processes that are found, in rounds. Returns true when nothing runs any more.
    ///
    /// Processes fork and exit while they are listed, so two rounds have to find the same ones standing still, and the namespace
    /// must have no others.
    pub(crate) fn advance(
        &mut self,
        disk: &dyn Disk,
        namespace: &PidNamespace,
        entered: &[i32],
    ) -> io::Result<bool> {
        if let Means::Freezer(freezer) = &self.means {
            // First, so that each further process stops as soon as it is moved.
            freezer.freeze(disk)?;
        }
        for _ in 0..ROUNDS_AT_ONCE_MAX {
            let before = self.standing.take();
            let Some(pids) = processes(disk, namespace, entered) else {
                return Ok(false);
            };
            let is_unchanged = before.as_ref() == Some(&pids);
            match &mut self.means {
                Means::Freezer(_) if is_unchanged => {}
                Means::Freezer(freezer) => freezer.add(disk, &pids)?,
                Means::Signals(stopped) => {
                    if !stop(disk, &pids, stopped)? {
                        return Ok(false);
                    }
                }
            }
            let count = self.standing.insert(pids).len();
            if is_unchanged && count_processes(disk, namespace.init_pid())? == count + 1 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the paused processes have also finished their system calls.
    pub(crate) fn is_at_rest(&self, disk: &dyn Disk) -> bool {
        match &self.means {
            Means::Freezer(freezer) => freezer.is_at_rest(disk),
            Means::Signals(_) => self.standing.iter().flatten().all(|pid| is_at_rest(disk, *pid)),
        }
    }

    /// Lets the processes go on.
    pub(crate) fn resume(&self, disk: &dyn Disk) -> io::Result<()> {
        match &self.means {
            Means::Freezer(freezer) => freezer.thaw(disk),
            Means::Signals(stopped) => {
                // Children first, so that a shell does not find its job stopped. A PID may have been reused if another program has
                // killed its process, but SIGCONT does nothing to a process that runs.
                stopped.iter().rev().try_for_each(|pid| send(*pid, Signal::CONT))
            }
        }
    }

    /// Kills the processes without letting them run again.
    ///
    /// Stopped processes must only be killed through their namespace, which gives all of them SIGKILL in one step. If one exited
    /// earlier, the kernel would send SIGCONT to a process group that is orphaned by that (exit(3)).
    pub(crate) fn kill(&self, disk: &dyn Disk, namespace: &PidNamespace) {
        namespace.kill();
        if let Means::Freezer(freezer) = &self.means {
            freezer.kill(disk);
        }
    }
}

/// The processes of the namespace, without its init process. `None` if the kernel does not list the children of one.
fn processes(disk: &dyn Disk, namespace: &PidNamespace, entered: &[i32]) -> Option<BTreeSet<i32>> {
    let init = namespace.init_pid();
    let mut pids = BTreeSet::new();
    for root in entered.iter().chain([&init]) {
        pids.extend(descendants(disk, *root)?);
    }
    pids.remove(&init);
    Some(pids)
}

/// Sends SIGSTOP to the processes that run, and adds them to `stopped`. Returns true if none ran.
fn stop(disk: &dyn Disk, pids: &BTreeSet<i32>, stopped: &mut BTreeSet<i32>) -> io::Result<bool> {
    let mut stand_still = true;
    for pid in pids {
        let states = thread_states(disk, *pid);
        if !is_stopped(&states, stopped.contains(pid)) {
            stand_still = false;
            stopped.insert(*pid);
            send(*pid, Signal::STOP)?;
        }
    }
    Ok(stand_still)
}

/// Whether no thread of a process can run another instruction, by their states (proc(5)).
///
/// A thread in state D waits in the kernel, perhaps for a stopped child (vfork(2)). It stops before it returns, if the signal is
/// pending for it. That is certain if it is the only thread, or if another one has begun to stop the process.
fn is_stopped(states: &[char], has_got_sigstop: bool) -> bool {
    let stops_on_return = has_got_sigstop && (states.len() == 1 || states.contains(&'T'));
    states
        .iter()
        .all(|state| matches!(state, 'T' | 't' | 'Z' | 'X') || (*state == 'D' && stops_on_return))
}

/// Whether each thread of a process has stopped, or waits in vfork(2) for a child that has.
fn is_at_rest(disk: &dyn Disk, pid: i32) -> bool {
    let threads = disk
        .list(Path::new(&format!("/proc/{pid}/task")))
        .unwrap_or_default();
    let waits = threads
        .iter()
        .filter_map(|thread| read_proc(disk, &format!("/proc/{pid}/task/{thread}/wchan")));
    let forking = waits.filter(|function| function.contains("fork") || function == "kernel_clone");
    let busy = thread_states(disk, pid)
        .into_iter()
        .filter(|state| !matches!(state, 'T' | 't' | 'Z' | 'X'))
        .count();
    busy == 0 || busy == forking.count()
}

fn send(pid: i32, signal: Signal) -> io::Result<()> {
    match Pid::from_raw(pid).map(|pid| kill_process(pid, signal)) {
        Some(Err(error)) if error != Errno::SRCH => Err(error.into()),
        Some(_) | None => Ok(()),
    }
}

/// How many processes the /proc of the namespace shows.
fn count_processes(disk: &dyn Disk, init: i32) -> io::Result<usize> {
    let names = disk.list(Path::new(&format!("/proc/{init}/root/proc")))?;
    Ok(names.iter().filter(|name| name.parse::<i32>().is_ok()).count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_in_the_kernel_counts_as_stopped_only_if_it_has_to_stop() {
        assert!(is_stopped(&['T', 'T', 'Z'], false));
        assert!(!is_stopped(&['T', 'S'], true));
        assert!(is_stopped(&['D'], true));
        assert!(!is_stopped(&['D'], false));
        assert!(is_stopped(&['T', 'D'], true));
        assert!(!is_stopped(&['D', 'D'], true));
    }
}
