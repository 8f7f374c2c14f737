//! Files, as far as durable state needs them: positioned access, syncing, names, a lock. Owns the traits and the two
//! compound operations every user of files needs (read whole, write whole atomically). All calls block; callers run
//! them on a worker (see [`crate::Workers`]) or before anything else is served.

use std::io;
use std::path::{Path, PathBuf};

use futures::future::BoxFuture;

/// How [`Disk::open`] treats a file that exists or does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist; it is opened for reading only.
    Read,
    /// The file must exist; it is opened for reading and writing.
    Write,
    /// The file is opened for reading and writing, and made first if it does not exist.
    WriteOrCreate,
    /// The file must not exist yet; it is made and opened for reading and writing.
    CreateNew,
}

/// The room on a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// Bytes in all.
    pub total: u64,
    /// Bytes that are left.
    pub free: u64,
    /// How many files it can have; 0 when there is no limit.
    pub names: u64,
    /// How many more it can have.
    pub free_names: u64,
}

impl Space {
    /// True if less than a tenth and less than 10 GiB is free. A tenth of a large disk can be enough for years.
    pub fn is_nearly_full(&self) -> bool {
        self.free < self.reserve()
    }

    /// The free bytes below which the file system [is nearly full](Self::is_nearly_full).
    pub fn reserve(&self) -> u64 {
        (self.total / 10).min(10 << 30)
    }
}

/// What files take of their file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Taken {
    /// The size of their blocks.
    pub bytes: u64,
    /// The number of files and directories.
    pub inodes: u64,
}

/// The disk of one host. Paths are used as given; a name becomes durable only by [`Disk::sync_directory`].
pub trait Disk: Send + Sync + 'static {
    /// Opens one file.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn DiskFile>>;

    /// Makes a directory and those above it; fine if it exists.
    fn create_directory(&self, path: &Path) -> io::Result<()>;

    /// The names in a directory, sorted.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;

    /// Renames a file, replacing one that has the new name, or a directory with everything in it.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Unlinks a file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory and everything below it; fine if it does not exist.
    fn remove_directory(&self, path: &Path) -> io::Result<()>;

    /// Makes the names made, renamed and unlinked in `directory` durable.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;

    /// Takes an exclusive lock on `path` (made if absent) that ends with the returned value or with the process.
    /// Another holder is an error of kind [`io::ErrorKind::WouldBlock`].
    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>>;

    /// How large the file system is that holds `path`, and what an unprivileged process may still use of it.
    fn space(&self, path: &Path) -> io::Result<Space>;

    /// What everything below a directory takes of its file system; nothing where that cannot be told. Hard links count once.
    fn taken(&self, _directory: &Path) -> Taken {
        Taken::default()
    }

    /// When a file was last written, in seconds since 1970. `None` where that cannot be told.
    fn modified_seconds(&self, _file: &Path) -> Option<u64> {
        None
    }

    /// A text that tells a directory from its copies, and stays the same when the machine restarts. `None` where there is none.
    fn fingerprint(&self, _directory: &Path) -> Option<String> {
        None
    }

    /// The whole content of a file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.open(path, OpenMode::Read)?;
        let length = usize::try_from(file.length()?).map_err(io::Error::other)?;
        let mut content = vec![0_u8; length];
        let filled = read_fully(&*file, 0, &mut content)?;
        content.truncate(filled);
        Ok(content)
    }

    /// Puts `content` under `path` so that after a crash either the old file or the whole new one is there: written
    /// to `<path>.new`, synced, renamed, directory synced.
    fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let draft = &draft_of(path);
        let file = self.open(draft, OpenMode::WriteOrCreate)?;
        file.set_length(0)?;
        file.write_at(0, content)?;
        file.sync()?;
        drop(file);
        self.rename(draft, path)?;
        path.parent()
            .map_or(Ok(()), |directory| self.sync_directory(directory))
    }

    /// [`Disk::write_atomically`] for a file that only its owner may read. A disk without permissions makes no difference.
    fn write_secret(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.write_atomically(path, content)
    }

    /// Lets every user of the machine change what is in a directory. A disk without permissions makes no difference.
    fn let_everyone_write(&self, _directory: &Path) -> io::Result<()> {
        Ok(())
    }
}

/// Where [`Disk::write_atomically`] writes the content for `path` first.
pub(crate) fn draft_of(path: &Path) -> PathBuf {
    let mut draft = path.as_os_str().to_owned();
    draft.push(".new");
    draft.into()
}

/// An open file. Dropping it closes it; nothing is synced by that.
pub trait DiskFile: Send + Sync {
    /// Reads at `offset` into `buffer`, and says how many bytes there were; 0 at the end of the file.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Writes all of `bytes` at `offset`, growing the file if need be.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes content and length durable. After an error nothing about this file may be trusted any more: the kernel
    /// may have dropped the pages it could not write.
    fn sync(&self) -> io::Result<()>;

    /// [`DiskFile::sync`] for async code on a worker (see [`crate::Workers`]): it may block there, or, where a disk is
    /// simulated, take simulated time.
    fn sync_in_time(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(std::future::ready(self.sync()))
    }

    /// The length in bytes.
    fn length(&self) -> io::Result<u64>;

    /// Cuts the file or extends it with zeroes.
    fn set_length(&self, length: u64) -> io::Result<()>;

    /// Extends the file with zeroes to `length` and reserves the space, so that writing there later cannot run into
    /// a full disk where the file system is able to promise that.
    fn allocate(&self, length: u64) -> io::Result<()>;

    /// Lets every user of the machine read the file, whatever the umask is. A disk without permissions makes no difference.
    fn let_everyone_read(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Proof that a lock is held; dropping it gives the lock back.
pub trait DiskLock: Send + Sync {}

/// Reads until `buffer` is full or the file ends; returns the number of bytes read.
pub fn read_fully(file: &dyn DiskFile, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(offset + filled as u64, &mut buffer[filled..]) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenth_of_a_large_disk_is_enough() {
        for (total, free, expected) in [
            (100, 11, false),
            (100, 9, true),
            (1_000, 11, false),
            (1_000, 9, true),
        ] {
            let space = Space {
                total: total << 30,
                free: free << 30,
                ..Space::default()
            };
            assert_eq!(space.is_nearly_full(), expected, "{free} of {total} GiB");
        }
        assert!(!Space::default().is_nearly_full());
    }
}
