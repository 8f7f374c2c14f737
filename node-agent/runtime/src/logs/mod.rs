//! The output of containers: what can be requested of it, where it is, and how it is read. Containers that are
//! processes write it here ([`writer`]), containerd writes the same files by itself, and Docker sends it
//! ([`super::docker`]). All of it passes one [`filter`].

pub(crate) mod early_output;
pub(crate) mod filter;
mod reader;
mod rotation;
pub(crate) mod writer;

#[cfg(test)]
mod log_tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, OpenMode, WallTime};
use bytes::Bytes;
use tokio::sync::mpsc;

pub(crate) use self::reader::{AddedOutput, Follow, read};
pub(crate) use self::rotation::rotate;
use crate::container::ContainerId;
use crate::error::StreamError;

/// Chunks of output that may wait for a slow reader.
pub(crate) const CHUNKS_MAX: usize = 4;
/// A log file that would grow beyond this is rotated, in bytes. One rotated file is kept, so a run keeps at most twice
/// as much.
pub(crate) const FILE_BYTES_MAX: u64 = 10 << 20;

/// Output in chunks, until there is no more. A [mark](bosun_proto::output_gap) stands where output is missing.
/// An error comes once, as the last item.
pub type LogStream = mpsc::Receiver<Result<Bytes, StreamError>>;

/// Which output is wanted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogRequest {
    /// The uid of the pod.
    pub pod_uid: Arc<str>,
    /// The container's name.
    pub container: Arc<str>,
    /// The run, if it is known; else the latest one that left anything.
    pub run: Option<u32>,
    /// The run before that one.
    pub previous: bool,
    /// Continue until the run ends.
    pub follow: bool,
    /// Only this many of the last lines.
    pub tail_lines: Option<u64>,
    /// Only lines that were written at this time or later.
    pub since: Option<WallTime>,
    /// Begin each line with its time.
    pub timestamps: bool,
    /// Stop after this many bytes.
    pub limit_bytes: Option<u64>,
}

impl LogRequest {
    /// The run that is meant. `latest` finds the latest run that left anything.
    pub(crate) fn find_run(&self, latest: impl FnOnce() -> Option<u32>) -> Result<ContainerId, StreamError> {
        let run = self.run.or_else(latest).unwrap_or(0);
        let run = if self.previous {
            run.checked_sub(1)
                .ok_or_else(|| StreamError::NoPreviousRun(Arc::clone(&self.container)))?
        } else {
            run
        };
        Ok(ContainerId {
            pod_uid: Arc::clone(&self.pod_uid),
            container: Arc::clone(&self.container),
            run,
        })
    }
}

/// The directory with the output of all pods, unless Docker runs them.
pub fn logs_root(data_directory: &Path) -> PathBuf {
    data_directory.join("logs")
}

/// The directory with the output of a pod.
pub(crate) fn pod_directory(root: &Path, pod_uid: &str) -> PathBuf {
    root.join(pod_uid)
}

/// The name of a run's current log file in the directory of its pod.
pub(crate) fn file_name(id: &ContainerId) -> String {
    format!("{}.{}.log", id.container, id.run)
}

/// The current log file of a run.
pub(crate) fn run_path(root: &Path, id: &ContainerId) -> PathBuf {
    pod_directory(root, &id.pod_uid).join(file_name(id))
}

/// Creates the current log file of a run, unless the run has written a line already. Returns its path.
pub(crate) fn create_run_file(disk: &dyn Disk, root: &Path, id: &ContainerId) -> std::io::Result<PathBuf> {
    let path = run_path(root, id);
    disk.create_directory(&pod_directory(root, &id.pod_uid))?;
    disk.open(&path, OpenMode::WriteOrCreate)?;
    Ok(path)
}

/// The rotated log file of a run.
pub(crate) fn rotated_path(path: &Path) -> PathBuf {
    path.with_added_extension("1")
}

/// The record of the files that [`rotate`] has dropped.
fn dropped_path(path: &Path) -> PathBuf {
    path.with_added_extension("dropped")
}

/// A file that exists if the last output of a run could not be stored. It is empty, so it also fits on a full disk.
fn cut_path(path: &Path) -> PathBuf {
    path.with_added_extension("cut")
}

/// All files that the run with this current log file may have.
pub(crate) fn all_paths(path: PathBuf) -> [PathBuf; 4] {
    [rotated_path(&path), dropped_path(&path), cut_path(&path), path]
}

/// The length of both log files of a run together, in bytes.
pub(crate) fn run_bytes(disk: &dyn Disk, root: &Path, id: &ContainerId) -> u64 {
    let path = run_path(root, id);
    let length = |path: &PathBuf| disk.open(path, OpenMode::Read).ok()?.length().ok();
    [rotated_path(&path), path].iter().filter_map(length).sum()
}

/// The number of the run in a name that [`file_name`] made for this container.
pub(crate) fn run_of(name: &str, container: &str) -> Option<u32> {
    name.strip_prefix(container)?
        .strip_prefix('.')?
        .strip_suffix(".log")?
        .parse()
        .ok()
}
