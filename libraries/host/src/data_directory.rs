//! The data directory of one process: made if absent, and locked so that two processes never share one.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{Disk, DiskLock};

/// The name of the lock file inside a data directory.
const LOCK_NAME: &str = "lock";
/// What is in the root of a new ext4 file system. It belongs to that, and nobody can move it away.
const FILE_SYSTEM_NAME: &str = "lost+found";
/// How long another process may take to let go. One that was killed does so only when the kernel has taken its memory back.
const LET_GO_MAX: Duration = Duration::from_secs(3);
/// The pause between looks at the lock.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// A data directory that this process holds. Dropping it gives the lock back.
pub struct DataDirectory {
    path: PathBuf,
    _lock: Box<dyn DiskLock>,
}

impl DataDirectory {
    /// Makes `path` if it does not exist and takes its lock. Waits for a moment if another process has it.
    pub async fn claim(disk: &dyn Disk, path: &Path) -> Result<Self, DataDirectoryError> {
        let begun = Instant::now();
        loop {
            match Self::try_claim(disk, path) {
                Err(error) if error.is_in_use() && begun.elapsed() < LET_GO_MAX => sleep(LOOK_INTERVAL).await,
                claimed => return claimed,
            }
        }
    }

    fn try_claim(disk: &dyn Disk, path: &Path) -> Result<Self, DataDirectoryError> {
        let explain = |source| DataDirectoryError::new(path, source);
        disk.create_directory(path).map_err(explain)?;
        let lock = disk.lock(&path.join(LOCK_NAME)).map_err(explain)?;
        Ok(Self {
            path: path.to_owned(),
            _lock: lock,
        })
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether there is nothing in it but its lock, as on a new disk.
    pub fn is_empty(&self, disk: &dyn Disk) -> io::Result<bool> {
        self.has_none(disk, |_| true)
    }

    /// The same, apart from the entries that are no data by `is_data`.
    pub fn has_none(&self, disk: &dyn Disk, is_data: fn(&str) -> bool) -> io::Result<bool> {
        let names = disk.list(&self.path)?;
        Ok(names
            .iter()
            .all(|name| name == LOCK_NAME || name == FILE_SYSTEM_NAME || !is_data(name)))
    }
}

impl fmt::Debug for DataDirectory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "DataDirectory({})", self.path.display())
    }
}

/// Why a data directory cannot be used. The message names the directory and the way out.
#[derive(Debug)]
pub struct DataDirectoryError {
    path: PathBuf,
    source: io::Error,
}

impl DataDirectoryError {
    fn new(path: &Path, source: io::Error) -> Self {
        Self {
            path: path.to_owned(),
            source,
        }
    }

    /// Whether another process holds the directory.
    pub fn is_in_use(&self) -> bool {
        self.source.kind() == io::ErrorKind::WouldBlock
    }
}

impl fmt::Display for DataDirectoryError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        if self.is_in_use() {
            write!(
                formatter,
                "data directory {path} is in use by another bosun process; stop that one, or give another directory"
            )
        } else {
            write!(
                formatter,
                "data directory {path} cannot be used: {}; check that it can be written, or give another directory",
                self.source
            )
        }
    }
}

impl std::error::Error for DataDirectoryError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&self.source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Host;

    #[tokio::test(start_paused = true)]
    async fn a_second_claim_of_one_directory_waits_a_while_for_the_first_to_be_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("data");
        let disk = Host::system().disk;
        let first = DataDirectory::claim(&*disk, &path).await.unwrap();
        disk.create_directory(&path.join("lost+found")).unwrap();
        assert!(first.is_empty(&*disk).unwrap());
        disk.write_atomically(&path.join("x"), b"x").unwrap();
        assert!(!first.is_empty(&*disk).unwrap());
        let refusal = DataDirectory::claim(&*disk, &path).await.unwrap_err();
        assert!(refusal.is_in_use(), "{refusal}");
        assert!(
            refusal.to_string().contains(&path.display().to_string()),
            "{refusal}"
        );
        let ending = async {
            sleep(LET_GO_MAX / 2).await;
            drop(first);
        };
        let (second, ()) = tokio::join!(DataDirectory::claim(&*disk, &path), ending);
        second.unwrap();
    }

    #[tokio::test]
    async fn a_path_that_is_a_file_is_named_in_the_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        Host::system().disk.write_atomically(&path, b"x").unwrap();
        let refusal = DataDirectory::claim(&*Host::system().disk, &path)
            .await
            .unwrap_err();
        assert!(!refusal.is_in_use());
        assert!(
            refusal.to_string().contains(&path.display().to_string()),
            "{refusal}"
        );
    }
}
