//! Processes and everything that they started: finds, signals and reaps them.

use std::collections::BTreeSet;

use bosun_host::Disk;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, waitpid};

use super::proc::{ProcessStat, all_processes, descendants, process_stat};

/// Kills a process and everything that it started, and reaps it.
pub(crate) fn kill_and_reap(disk: &dyn Disk, pid: Pid) -> Option<WaitStatus> {
    signal_tree(disk, pid, &[Signal::KILL]);
    reap(pid)
}

/// Signals processes and everything that they started.
pub(crate) fn signal_all(disk: &dyn Disk, pids: &[i32], signals: &[Signal]) {
    send(families(&all_processes(disk), pids), signals);
}

/// Signals a process and everything that it started. Without a terminal it leads no session, so there is no need to
/// read every process of the node. On a busy node, where many probes time out, that would cost more than everything
/// else.
pub(crate) fn signal_tree(disk: &dyn Disk, pid: Pid, signals: &[Signal]) {
    let pid = pid.as_raw_nonzero().get();
    let leads_session = process_stat(disk, pid).is_some_and(|process| process.session == pid);
    match descendants(disk, pid).filter(|_| !leads_session) {
        Some(family) => send(family, signals),
        None => signal_all(disk, &[pid], signals),
    }
}

fn send(pids: BTreeSet<i32>, signals: &[Signal]) {
    for pid in pids.into_iter().filter_map(Pid::from_raw) {
        for signal in signals {
            let sent = kill_process(pid, *signal);
            tracing::trace!(?signal, ?sent, "signalled a process tree");
        }
    }
}

/// Reaps a child. `None` if somebody else did.
pub(crate) fn reap(pid: Pid) -> Option<WaitStatus> {
    loop {
        match waitpid(Some(pid), WaitOptions::empty()) {
            Ok(found) => return found.map(|(_, status)| status),
            Err(rustix::io::Errno::INTR) => {}
            Err(_) => return None,
        }
    }
}

/// Processes and all their descendants, as far as the parents are alive, and everything in the sessions that they
/// lead.
fn families(processes: &[ProcessStat], pids: &[i32]) -> BTreeSet<i32> {
    let leaders: BTreeSet<i32> = pids.iter().copied().collect();
    let mut families = leaders.clone();
    let mut known = 0;
    // Once for each generation.
    while known < families.len() {
        known = families.len();
        for process in processes {
            if families.contains(&process.parent) || leaders.contains(&process.session) {
                families.insert(process.pid);
            }
        }
    }
    families
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_tree_has_all_descendants() {
        let process = |pid, parent| ProcessStat {
            pid,
            state: 'S',
            parent,
            group: 1,
            session: 1,
            start_ticks: 0,
            ..ProcessStat::default()
        };
        let all = [
            process(5, 1),
            process(6, 5),
            process(7, 6),
            process(8, 1),
            process(9, 5),
        ];
        assert_eq!(families(&all, &[5]), [5, 6, 7, 9].into());
        assert_eq!(families(&all, &[8, 6]), [6, 7, 8].into());
    }
}
