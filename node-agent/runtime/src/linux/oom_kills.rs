//! Counts the processes that the kernel has killed because memory ran out.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Disk;
use tokio::sync::watch;
use tokio::time::sleep;

use super::proc::read_proc;

/// A kill counts as recent for one to two such intervals. A large process takes seconds to exit.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// The kills among processes that share a memory control group. The kernel's counter does not say which process was killed, so
/// only the time connects a kill with an exit.
pub(crate) struct SharedOomKills {
    group: Option<PathBuf>,
    /// The counter at the last sample but one.
    earlier: watch::Receiver<u64>,
}

impl SharedOomKills {
    /// Samples the counter of `group` until the result is dropped. Without such a counter, takes that of the machine.
    pub(crate) fn watch(disk: Arc<dyn Disk>, group: Option<PathBuf>) -> Self {
        let mut sample = in_group_or_machine(&*disk, group.as_deref());
        let (sender, earlier) = watch::channel(sample);
        let sampled_group = group.clone();
        bosun_host::spawn(async move {
            while sender.send(sample).is_ok() {
                sample = in_group_or_machine(&*disk, sampled_group.as_deref());
                sleep(SAMPLE_INTERVAL).await;
            }
        });
        Self { group, earlier }
    }

    /// Whether the kernel has killed a process in the last seconds.
    pub(crate) fn has_recent_kill(&self, disk: &dyn Disk) -> bool {
        in_group_or_machine(disk, self.group.as_deref()) > *self.earlier.borrow()
    }
}

/// The kills in a control group of either version. `None` if the group was removed or lacks the memory controller.
pub(super) fn in_group(disk: &dyn Disk, group: &Path) -> Option<u64> {
    let mut files = ["memory.events", "memory.oom_control"].into_iter();
    files.find_map(|file| in_file(disk, group.join(file).to_str()?))
}

fn in_group_or_machine(disk: &dyn Disk, group: Option<&Path>) -> u64 {
    let of_group = group.and_then(|group| in_group(disk, group));
    of_group.or_else(|| in_file(disk, "/proc/vmstat")).unwrap_or(0)
}

fn in_file(disk: &dyn Disk, path: &str) -> Option<u64> {
    let text = read_proc(disk, path)?;
    text.lines()
        .find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_kill_counts_only_for_some_seconds() {
        let disk = bosun_host::Host::system().disk;
        for (file, other_lines) in [
            ("memory.events", "max 9\noom 1"),
            ("memory.oom_control", "oom_kill_disable 0\nunder_oom 0"),
        ] {
            let group = tempfile::tempdir().unwrap();
            let set = |kills: u64| {
                let text = format!("{other_lines}\noom_kill {kills}\n");
                disk.write_atomically(&group.path().join(file), text.as_bytes())
                    .unwrap();
            };
            set(2);
            let kills = SharedOomKills::watch(Arc::clone(&disk), Some(group.path().to_owned()));
            sleep(SAMPLE_INTERVAL / 2).await;
            assert!(!kills.has_recent_kill(&*disk));
            set(3);
            for expected in [true, true, false] {
                assert_eq!(kills.has_recent_kill(&*disk), expected);
                sleep(SAMPLE_INTERVAL).await;
            }
        }
    }
}
