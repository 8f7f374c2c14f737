//! The directories of a store, and its scratch space. docs/design/image-store.md says what each one holds. All functions block.

use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use bosun_host::Host;

use crate::ownership::Ownership;

/// The version of all that is below the root. Another version gets another root, so two releases can share a directory.
const FORMAT: u32 = 1;

/// The paths of a store.
#[derive(Clone)]
pub(crate) struct Layout {
    /// An absolute path.
    pub(crate) root: PathBuf,
}

impl Layout {
    pub(crate) fn new(directory: &Path, ownership: &Ownership) -> io::Result<Self> {
        let root = std::path::absolute(directory)?.join(format!("v{FORMAT}-{}", ownership.label()));
        Ok(Self { root })
    }

    pub(crate) fn layers(&self) -> PathBuf {
        self.root.join("layers")
    }

    pub(crate) fn grants(&self) -> PathBuf {
        self.root.join("grants")
    }

    pub(crate) fn stacks(&self) -> PathBuf {
        self.root.join("stacks")
    }

    pub(crate) fn names(&self) -> PathBuf {
        self.root.join("names")
    }

    fn scratch(&self) -> PathBuf {
        self.root.join("scratch")
    }

    /// Creates what is missing.
    pub(crate) fn create(&self) -> io::Result<()> {
        fs::create_dir_all(self.root.parent().unwrap_or(&self.root))?;
        DirBuilder::new().recursive(true).mode(0o700).create(&self.root)?;
        self.open()?;
        [
            self.layers(),
            self.grants(),
            self.stacks(),
            self.names(),
            self.scratch(),
        ]
        .iter()
        .try_for_each(fs::create_dir_all)
    }

    /// Opens the root, whose flock(2) is the lock of the whole store. Only this user may enter it: layers have setuid programs
    /// and directories that all may write.
    pub(crate) fn open(&self) -> io::Result<File> {
        let metadata = fs::symlink_metadata(&self.root)?;
        if !metadata.is_dir() || metadata.uid() != rustix::process::geteuid().as_raw() {
            return Err(io::Error::other(
                "it is not a directory of this user; choose another --image-dir",
            ));
        }
        let root = File::open(&self.root)?;
        if metadata.mode() & 0o7777 != 0o700 {
            root.set_permissions(Permissions::from_mode(0o700))?;
        }
        Ok(root)
    }

    /// A new directory, and its lock. Without the lock, the directory is trash.
    pub(crate) fn create_scratch(&self) -> io::Result<(PathBuf, File)> {
        let all = File::open(self.scratch())?;
        all.lock_shared()?;
        let path = self.scratch().join(random_name());
        fs::create_dir(&path)?;
        let lock = File::open(&path)?;
        lock.lock()?;
        Ok((path, lock))
    }

    /// A file without a name, which vanishes when it is closed.
    pub(crate) fn temporary_file(&self) -> io::Result<File> {
        self.create()?;
        let (scratch, _lock) = self.create_scratch()?;
        let file = File::create_new(scratch.join("file"))?;
        fs::remove_dir_all(scratch)?;
        Ok(file)
    }

    pub(crate) fn move_to_trash(&self, directory: &Path) -> io::Result<()> {
        fs::rename(directory, self.scratch().join(random_name()))
    }

    pub(crate) fn has_scratch(&self) -> io::Result<bool> {
        Ok(!list(&self.scratch())?.is_empty())
    }

    /// Removes collected layers, and what killed processes have left. Needs [`Ownership::enter`].
    pub(crate) fn empty_trash(&self) -> io::Result<()> {
        // With this lock, no process is between creating a directory and locking it.
        let all = File::open(self.scratch())?;
        all.lock()?;
        let names = list(&self.scratch())?;
        all.unlock()?;
        let mut result = Ok(());
        for path in names.iter().map(|name| self.scratch().join(name)) {
            if let Some(directory) = if_exists(File::open(&path))?
                && try_lock(&directory)?
            {
                // Else a power failure could bring a half removed layer back under its old name.
                all.sync_all()?;
                result = result.and(if_exists(fs::remove_dir_all(&path)).map(drop));
            }
        }
        result
    }
}

/// Not from the injected entropy, since processes that share a store must not have the same seed.
pub(crate) fn random_name() -> String {
    format!("{:016x}", Host::system().entropy.next_u64())
}

/// The names in a directory; none if it does not exist.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<String>> {
    let entries = if_exists(fs::read_dir(directory))?.into_iter().flatten();
    entries
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect()
}

/// Takes an exclusive flock(2). Returns false if another open file holds a lock.
pub(crate) fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
