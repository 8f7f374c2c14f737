//! The file system of the machine.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::{FallocateFlags, FlockOperation, Mode, chmod, fallocate, fchmod, flock, statvfs};
use rustix::io::Errno;

use crate::disk::draft_of;
use crate::{Disk, DiskFile, DiskLock, OpenMode, Space, Taken};

/// What file systems count in, whatever their blocks are. Source: stat(2).
const BLOCK_BYTES: u64 = 512;

/// Who may look into a directory that is made.
const OWNER_ONLY: u32 = 0o700;
/// Who may read and write a secret file.
const OWNER_ONLY_FILE: u32 = 0o600;
/// What lets every user read, change and enter a directory.
const EVERYONE: Mode = Mode::from_raw_mode(0o777);

/// Real files.
pub(crate) struct SystemDisk;

impl Disk for SystemDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.read(true);
        match mode {
            OpenMode::Read => &mut options,
            OpenMode::Write => options.write(true),
            OpenMode::WriteOrCreate => options.write(true).create(true).truncate(false),
            OpenMode::CreateNew => options.write(true).create_new(true),
        };
        Ok(Box::new(SystemFile(options.open(path)?)))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        // There may be Secrets in it, and what containers say.
        DirBuilder::new().recursive(true).mode(OWNER_ONLY).create(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let mut names = fs::read_dir(directory)?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect::<io::Result<Vec<_>>>()?;
        names.sort();
        Ok(names)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        match fs::remove_dir_all(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        // The parent of a relative path such as `data` is the empty path.
        let directory = if directory.as_os_str().is_empty() {
            Path::new(".")
        } else {
            directory
        };
        File::open(directory)?.sync_all()
    }

    fn write_secret(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let draft = draft_of(path);
        // A draft that was left behind may have other permissions, and they would stay.
        match fs::remove_file(&draft) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let mut options = OpenOptions::new();
        options.write(true).create_new(true).mode(OWNER_ONLY_FILE);
        drop(options.open(&draft)?);
        self.write_atomically(path, content)
    }

    fn let_everyone_write(&self, directory: &Path) -> io::Result<()> {
        Ok(chmod(directory, EVERYONE)?)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        flock(&file, FlockOperation::NonBlockingLockExclusive)?;
        // Its last holder may have removed or renamed the file before it gave back the lock. Then others lock another file.
        if !is_at(&file, path)? {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        // For people only; the lock itself is what counts.
        file.set_len(0)?;
        writeln!(file, "{}", std::process::id())?;
        Ok(Box::new(SystemLock { _file: file }))
    }

    fn modified_seconds(&self, file: &Path) -> Option<u64> {
        u64::try_from(fs::metadata(file).ok()?.mtime()).ok()
    }

    fn taken(&self, directory: &Path) -> Taken {
        let Ok(root) = fs::symlink_metadata(directory) else {
            return Taken::default();
        };
        let mut taken = Taken::default();
        let mut linked = BTreeSet::new();
        let mut waiting = vec![directory.to_owned()];
        while let Some(directory) = waiting.pop() {
            // What goes while this looks takes nothing any more.
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                let Ok(metadata) = entry.metadata() else { continue };
                let has_links = metadata.is_file() && metadata.nlink() > 1;
                if metadata.dev() != root.dev() || (has_links && !linked.insert(metadata.ino())) {
                    continue;
                }
                taken.inodes += 1;
                taken.bytes += metadata.blocks() * BLOCK_BYTES;
                if metadata.is_dir() {
                    waiting.push(entry.path());
                }
            }
        }
        taken
    }

    fn fingerprint(&self, directory: &Path) -> Option<String> {
        let metadata = fs::metadata(directory).ok()?;
        // No program can set the time of birth. Some file systems have none, and others number their inodes anew at each mount.
        let born = metadata.created().ok();
        let born = born.and_then(|born| born.duration_since(std::time::UNIX_EPOCH).ok());
        Some(born.map_or_else(|| metadata.ino().to_string(), |born| born.as_nanos().to_string()))
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        let status = statvfs(path)?;
        Ok(Space {
            total: status.f_blocks.saturating_mul(status.f_frsize),
            free: status.f_bavail.saturating_mul(status.f_frsize),
            names: status.f_files,
            free_names: status.f_favail,
        })
    }
}

/// Whether this open file has this path.
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let held = file.metadata()?;
    match fs::metadata(path) {
        Ok(found) => Ok((found.dev(), found.ino()) == (held.dev(), held.ino())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

struct SystemFile(File);

impl DiskFile for SystemFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    fn let_everyone_read(&self) -> io::Result<()> {
        Ok(fchmod(&self.0, Mode::from_raw_mode(0o644))?)
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        match fallocate(&self.0, FallocateFlags::empty(), 0, length) {
            // Such a file system cannot promise space.
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => self.0.set_len(length),
            other => Ok(other?),
        }
    }
}

/// The lock belongs to the open file and ends with it.
struct SystemLock {
    _file: File,
}

impl DiskLock for SystemLock {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read_fully;

    #[test]
    fn what_was_written_is_read_back_at_its_place() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let file = SystemDisk.open(&path, OpenMode::CreateNew).unwrap();
        file.write_at(3, b"abc").unwrap();
        file.sync().unwrap();
        let mut buffer = [9_u8; 8];
        assert_eq!(read_fully(&*file, 0, &mut buffer).unwrap(), 6);
        assert_eq!(&buffer[..6], b"\0\0\0abc");
        assert_eq!(
            SystemDisk.open(&path, OpenMode::CreateNew).err().unwrap().kind(),
            io::ErrorKind::AlreadyExists
        );
    }

    #[test]
    fn an_atomic_write_replaces_and_leaves_no_draft() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        SystemDisk.write_atomically(&path, b"a longer first").unwrap();
        SystemDisk.write_atomically(&path, b"second").unwrap();
        assert_eq!(SystemDisk.read(&path).unwrap(), b"second");
        assert_eq!(SystemDisk.list(directory.path()).unwrap(), ["file"]);
        let space = SystemDisk.space(directory.path()).unwrap();
        assert!(0 < space.free && space.free <= space.total, "{space:?}");
    }

    #[test]
    fn only_its_owner_may_read_a_secret_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "before").unwrap();
        fs::write(draft_of(&path), "left behind, longer than the secret").unwrap();
        SystemDisk.write_secret(&path, b"secret").unwrap();
        assert_eq!(SystemDisk.read(&path).unwrap(), b"secret");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, OWNER_ONLY_FILE);
    }

    /// Somebody who had opened the draft of a backup locked it when it had become the backup, and emptied that.
    #[test]
    fn a_file_is_known_that_was_renamed_or_replaced_while_it_was_opened() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let file = File::create(&path).unwrap();
        assert!(is_at(&file, &path).unwrap());
        fs::rename(&path, directory.path().join("renamed")).unwrap();
        assert!(!is_at(&file, &path).unwrap());
        File::create(&path).unwrap();
        assert!(!is_at(&file, &path).unwrap());
    }

    #[test]
    fn a_directory_is_closed_to_other_users_until_everyone_may_write() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("files");
        let mode = || fs::metadata(&path).unwrap().mode() & 0o777;
        SystemDisk.create_directory(&path).unwrap();
        assert_eq!(mode(), OWNER_ONLY);
        SystemDisk.let_everyone_write(&path).unwrap();
        assert_eq!(mode(), EVERYONE.as_raw_mode());
    }

    #[test]
    fn what_a_directory_takes_is_the_sum_of_what_is_in_it() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(SystemDisk.taken(&directory.path().join("none")), Taken::default());
        fs::create_dir(directory.path().join("a")).unwrap();
        fs::write(directory.path().join("a/b"), vec![1; 100_000]).unwrap();
        fs::hard_link(directory.path().join("a/b"), directory.path().join("c")).unwrap();
        let taken = SystemDisk.taken(directory.path());
        assert!((100_000..200_000).contains(&taken.bytes), "{taken:?}");
        assert_eq!(taken.inodes, 2);
    }
}
