//! Finds and kills processes that left the process group of their container, as `timeout`, job control and daemons
//! do.
//!
//! The process that starts containers asks the kernel for their orphans (`PR_SET_CHILD_SUBREAPER`), so that such a
//! process becomes its child. An inherited environment variable tells which container it belongs to. A process that
//! leaves its group and clears its environment escapes, unless the container has a control group.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bosun_host::Disk;
use bosun_proto::Backoff;
use rustix::process::{Signal, getpid, set_child_subreaper};
use tokio::time::{Instant, sleep};

use super::proc::{all_processes, children, environment};
use super::process_tree::signal_all;

/// The environment variable that marks the processes of a container. Its value, the path of the container's output,
/// is unique.
pub(crate) const MARK: &str = "BOSUN_OUTPUT";
/// How long killed processes may take to exit.
const END_MAX: Duration = Duration::from_secs(5);

/// Makes this process a subreaper: orphaned descendants become its children.
pub(crate) fn become_subreaper() {
    if let Err(error) = set_child_subreaper(Some(getpid())) {
        tracing::warn!(%error, "cannot become a subreaper; processes that leave the process group of their container will not end with it");
    }
}

/// Kills what is left of the container with this mark, and waits until it is gone. Its first process must have
/// exited: before that, its other processes are not children of this one.
pub(crate) async fn kill_marked(disk: &dyn Disk, mark: &Path) {
    kill_all(disk, || children(disk), |found| found == mark).await;
}

/// Kills what the previous run left of all containers whose output is in one of these directories.
pub(crate) async fn kill_of_previous_run(disk: &dyn Disk, directories: &BTreeSet<PathBuf>) {
    let is_wanted = |mark: &Path| mark.parent().is_some_and(|parent| directories.contains(parent));
    let all = || all_processes(disk).iter().map(|process| process.pid).collect();
    kill_all(disk, all, is_wanted).await;
}

async fn kill_all(disk: &dyn Disk, candidates: impl Fn() -> Vec<i32>, is_wanted: impl Fn(&Path) -> bool) {
    let deadline = Instant::now() + END_MAX;
    let mut pauses = Backoff::new(Duration::from_micros(500), Duration::from_millis(50));
    loop {
        let mut escaped = candidates();
        // The environment of a process that has exited cannot be read any more.
        escaped.retain(|pid| mark_of(disk, *pid).is_some_and(|mark| is_wanted(&mark)));
        if escaped.is_empty() {
            return;
        }
        if Instant::now() >= deadline {
            tracing::error!(
                ?escaped,
                "processes that left the process group of their container do not exit"
            );
            return;
        }
        signal_all(disk, &escaped, &[Signal::KILL]);
        // What they had started is a child of this process now, and is found in the next pass.
        sleep(pauses.next()).await;
    }
}

/// The value of [`MARK`] in the environment of a process.
pub(crate) fn mark_of(disk: &dyn Disk, pid: i32) -> Option<PathBuf> {
    let variables = environment(disk, pid)?;
    let value = |variable: &Vec<u8>| {
        let value = variable.strip_prefix(MARK.as_bytes())?.strip_prefix(b"=")?;
        Some(PathBuf::from(OsStr::from_bytes(value)))
    };
    variables.iter().find_map(value)
}
