//! Reaps orphaned processes. The kernel reparents them to PID 1, which the agent is in a container without an init,
//! or to the nearest subreaper, which the supervisor is. Processes of containers are reaped where they are watched.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use parking_lot::Mutex;
use rustix::process::{Pid, WaitId, WaitIdOptions, WaitOptions, waitid, waitpid};
use tokio::time::sleep;

use super::leftovers::ProcessMark;
use super::proc::{ProcessStat, children, process_stat};

/// The pause between two checks. A process is reaped if it was a zombie in both: other code may be about to reap a new
/// one.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A process, by its PID and its start time in clock ticks since boot.
type ProcessKey = (i32, u64);

/// The children whose exit status will be read, perhaps long after their exit: a client that reads slowly delays it.
/// Until then, they are not reaped as orphans.
#[derive(Clone, Default)]
pub(crate) struct AwaitedChildren(Arc<Mutex<BTreeSet<ProcessKey>>>);

impl AwaitedChildren {
    /// Adds a child until the result is dropped.
    #[must_use]
    pub(crate) fn add(&self, child: ProcessMark) -> AwaitedChild {
        let key = (child.pid, child.start_ticks);
        self.0.lock().insert(key);
        AwaitedChild {
            all: self.clone(),
            key,
        }
    }

    /// Whether a child has exited and nothing will read its exit status.
    fn is_ended_orphan(&self, child: &ProcessStat) -> bool {
        child.state == 'Z' && !self.0.lock().contains(&(child.pid, child.start_ticks))
    }
}

/// Keeps a child among the [`AwaitedChildren`].
pub(crate) struct AwaitedChild {
    all: AwaitedChildren,
    key: ProcessKey,
}

impl Drop for AwaitedChild {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.key);
    }
}

/// Starts reaping if this process is PID 1.
pub(crate) fn reap_if_init(host: &Host) {
    if std::process::id() == 1 {
        bosun_host::spawn(reap(host.clone(), AwaitedChildren::default()));
    }
}

/// Reaps orphans for ever. Checks for them at intervals and does not wait for SIGCHLD: the kernel also sends that for
/// each container that exits, and twice if the container has a PID namespace.
pub(crate) async fn reap(host: Host, awaited: AwaitedChildren) {
    let mut seen = BTreeSet::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        // Usually there is nothing to reap. One system call shows that for all children.
        let any = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        if !matches!(waitid(WaitId::All, any), Ok(Some(_))) {
            seen.clear();
            continue;
        }
        let is_orphan = |pid: &i32| {
            let child = process_stat(&*host.disk, *pid);
            child.is_some_and(|child| awaited.is_ended_orphan(&child))
        };
        let orphans: BTreeSet<i32> = children(&*host.disk).into_iter().filter(is_orphan).collect();
        for pid in orphans.intersection(&seen).copied().filter_map(Pid::from_raw) {
            let reaped = waitpid(Some(pid), WaitOptions::NOHANG);
            tracing::trace!(?reaped, "reaped an orphan");
        }
        seen = orphans.difference(&seen).copied().collect();
    }
}

#[cfg(test)]
mod tests {
    use bosun_host::WallTime;

    use super::*;

    /// A client that did not read for some seconds got an error in place of the exit code of its command.
    #[test]
    fn a_child_is_no_orphan_while_its_exit_status_is_awaited() {
        let awaited = AwaitedChildren::default();
        let zombie = ProcessStat {
            pid: 5,
            start_ticks: 100,
            state: 'Z',
            ..ProcessStat::default()
        };
        let child = awaited.add(ProcessMark {
            pid: 5,
            start_ticks: 100,
            started_at: WallTime::UNIX_EPOCH,
        });
        assert!(!awaited.is_ended_orphan(&zombie));
        let with_reused_pid = ProcessStat {
            start_ticks: 900,
            ..zombie
        };
        assert!(awaited.is_ended_orphan(&with_reused_pid));
        drop(child);
        assert!(awaited.is_ended_orphan(&zombie));
        let running = ProcessStat { state: 'S', ..zombie };
        assert!(!awaited.is_ended_orphan(&running));
    }
}
