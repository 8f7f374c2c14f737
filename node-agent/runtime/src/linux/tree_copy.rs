//! Copies a directory that containers have written, with owners, modes, times, hard links, holes and extended attributes.
//!
//! The source is reached only through descriptors, so that no symbolic link in it is followed. Nobody else can reach the target.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{
    self, AtFlags, CWD, Dir, FileType, Gid, Mode, OFlags, SeekFrom, Stat, Timespec, Timestamps, Uid,
    XattrFlags,
};
use rustix::io::Errno;

/// Each level takes two descriptors and a stack frame.
const DEPTH_MAX: usize = 200;
/// How many bytes are copied between two calls of `may_go_on`.
const CHUNK_BYTES: u64 = 4 << 20;
/// The limit of Linux for the value of an extended attribute, and for the list of their names (xattr(7)).
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;
const READ: OFlags = OFlags::RDONLY.union(OFlags::NONBLOCK).union(OFlags::CLOEXEC);

/// Creates `target` as a copy of `source`, without a sync. Calls `may_go_on` before each file and each chunk. The error names the file.
pub(crate) fn copy_tree(
    source: &Path,
    target: &Path,
    may_go_on: &dyn Fn() -> io::Result<()>,
) -> Result<(), String> {
    let mut copy = TreeCopy {
        path: target.to_owned(),
        device: None,
        linked: BTreeMap::new(),
        attribute_names: vec![0; ATTRIBUTE_BYTES_MAX],
        attribute_value: vec![0; ATTRIBUTE_BYTES_MAX],
        may_go_on,
    };
    // With the dot, the directory itself may be a link that an administrator has made.
    copy.entry(CWD, source.join(".").as_os_str(), 0).map_err(|error| {
        let file = copy.path.strip_prefix(target).unwrap_or(&copy.path);
        format!("/{} cannot be copied: {error}", file.display())
    })
}

/// Whether copies in this directory share their blocks with the original, as on XFS and btrfs.
pub(crate) fn has_reflinks(directory: &Path) -> bool {
    let temporary = || {
        fs::open(
            directory,
            OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC,
            Mode::RUSR,
        )
    };
    temporary()
        .and_then(|copy| fs::ioctl_ficlone(copy, temporary()?))
        .is_ok()
}

/// Opens a directory for syncfs(2), which reports the write errors since then.
pub(crate) fn open_for_sync(directory: &Path) -> io::Result<OwnedFd> {
    Ok(fs::open(directory, READ, Mode::empty())?)
}

struct TreeCopy<'a> {
    /// The target of the current entry.
    path: PathBuf,
    /// The file system of the source.
    device: Option<u64>,
    /// The first copy of each inode that has several names.
    linked: BTreeMap<u64, PathBuf>,
    attribute_names: Vec<u8>,
    attribute_value: Vec<u8>,
    may_go_on: &'a dyn Fn() -> io::Result<()>,
}

impl TreeCopy<'_> {
    fn entry(&mut self, parent: BorrowedFd<'_>, name: &OsStr, depth: usize) -> io::Result<()> {
        (self.may_go_on)()?;
        // O_PATH opens no device and no FIFO. The path in /proc then leads to this inode, also if that is a symbolic link.
        let inode = fs::openat(
            parent,
            name,
            OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
        let source = format!("/proc/self/fd/{}", inode.as_raw_fd());
        let status = fs::fstat(&inode)?;
        let file_type = FileType::from_raw_mode(status.st_mode);
        if file_type != FileType::Directory && status.st_nlink > 1 {
            if let Some(first) = self.linked.get(&status.st_ino) {
                return Ok(fs::linkat(CWD, first, CWD, &self.path, AtFlags::empty())?);
            }
            self.linked.insert(status.st_ino, self.path.clone());
        }
        match file_type {
            FileType::Directory => self.directory(&source, &status, depth)?,
            FileType::RegularFile => self.file(&source, status.st_size.unsigned_abs())?,
            FileType::Symlink => fs::symlink(fs::readlinkat(&inode, "", Vec::new())?, &self.path)?,
            special => fs::mknodat(CWD, &self.path, special, Mode::empty(), status.st_rdev)?,
        }
        self.metadata(&source, &status)
    }

    fn directory(&mut self, source: &str, status: &Stat, depth: usize) -> io::Result<()> {
        if *self.device.get_or_insert(status.st_dev) != status.st_dev {
            return Err(io::Error::other("another file system is mounted there"));
        }
        if depth > DEPTH_MAX {
            return Err(io::Error::other(format!(
                "it is more than {DEPTH_MAX} directories deep"
            )));
        }
        fs::mkdir(&self.path, Mode::RWXU)?;
        let mut entries = Dir::new(fs::open(source, READ, Mode::empty())?)?;
        while let Some(entry) = entries.next().transpose()? {
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name != "." && name != ".." {
                self.path.push(name);
                self.entry(entries.fd()?, name, depth + 1)?;
                self.path.pop();
            }
        }
        Ok(())
    }

    fn file(&self, source: &str, length: u64) -> io::Result<()> {
        let source = fs::open(source, READ, Mode::empty())?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let target = fs::open(&self.path, flags, Mode::RUSR | Mode::WUSR)?;
        if fs::ioctl_ficlone(&target, &source).is_ok() {
            return Ok(());
        }
        fs::ftruncate(&target, length)?;
        let mut end = 0;
        loop {
            let start = match fs::seek(&source, SeekFrom::Data(end)) {
                Err(Errno::NXIO) => return Ok(()),
                found => found?,
            };
            end = fs::seek(&source, SeekFrom::Hole(start))?;
            self.range(source.as_fd(), target.as_fd(), start, end)?;
        }
    }

    fn range(&self, source: BorrowedFd<'_>, target: BorrowedFd<'_>, start: u64, end: u64) -> io::Result<()> {
        let mut read_at = start;
        let mut write_at = start;
        while read_at < end {
            (self.may_go_on)()?;
            let count = usize::try_from((end - read_at).min(CHUNK_BYTES)).map_err(io::Error::other)?;
            if fs::copy_file_range(source, Some(&mut read_at), target, Some(&mut write_at), count)? == 0 {
                return Err(io::Error::other("it has shrunk during the copy"));
            }
        }
        Ok(())
    }

    /// The owner comes first, because chown(2) removes the setuid bit and file capabilities. A directory gets its default ACL only
    /// now, so that its entries have not inherited that.
    fn metadata(&mut self, source: &str, status: &Stat) -> io::Result<()> {
        let path = &self.path;
        let owner = Uid::from_raw(status.st_uid);
        let group = Gid::from_raw(status.st_gid);
        fs::chownat(CWD, path, Some(owner), Some(group), AtFlags::SYMLINK_NOFOLLOW).map_err(|error| {
            io::Error::other(format!(
                "its owner cannot be kept ({error}); run the agent as root"
            ))
        })?;
        let listed = match fs::listxattr(source, &mut self.attribute_names[..]) {
            Err(Errno::OPNOTSUPP) => 0,
            listed => listed?,
        };
        for name in self.attribute_names[..listed]
            .split(|byte| *byte == 0)
            .filter(|name| !name.is_empty())
        {
            let length = fs::getxattr(source, name, &mut self.attribute_value[..])?;
            fs::lsetxattr(path, name, &self.attribute_value[..length], XattrFlags::empty())?;
        }
        if FileType::from_raw_mode(status.st_mode) != FileType::Symlink {
            fs::chmod(path, Mode::from_raw_mode(status.st_mode))?;
        }
        let times = Timestamps {
            last_access: time(status.st_atime, status.st_atime_nsec),
            last_modification: time(status.st_mtime, status.st_mtime_nsec),
        };
        Ok(fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
    }
}

/// The type of the nanoseconds depends on the architecture.
fn time(seconds: i64, nanoseconds: impl TryInto<i64>) -> Timespec {
    Timespec {
        tv_sec: seconds,
        tv_nsec: nanoseconds.try_into().unwrap_or(0),
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "copies real files of the machine")]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    #[test]
    fn a_copy_keeps_links_holes_modes_and_times() {
        let directory = tempfile::tempdir().unwrap();
        let at = |path: &str| directory.path().join(path);
        std::fs::create_dir_all(at("a/inner")).unwrap();
        let sparse = std::fs::File::create(at("a/inner/sparse")).unwrap();
        sparse.write_all_at(b"first", 0).unwrap();
        sparse.write_all_at(b"second", 8 << 20).unwrap();
        sparse.set_len(16 << 20).unwrap();
        fs::fchmod(&sparse, Mode::from_raw_mode(0o4750)).unwrap();
        fs::link(at("a/inner/sparse"), at("a/again")).unwrap();
        fs::symlink(directory.path(), at("a/outside")).unwrap();
        fs::symlink("nowhere", at("a/dangling")).unwrap();
        fs::mknodat(CWD, at("a/fifo"), FileType::Fifo, Mode::RUSR, 0).unwrap();

        copy_tree(&at("a"), &at("b"), &|| Ok(())).unwrap();
        for name in [
            "",
            "inner",
            "inner/sparse",
            "again",
            "outside",
            "dangling",
            "fifo",
        ] {
            let [source, copy] = ["a", "b"].map(|tree| {
                let status = fs::lstat(at(tree).join(name)).unwrap();
                (
                    status.st_mode,
                    status.st_nlink,
                    status.st_mtime,
                    status.st_mtime_nsec,
                )
            });
            assert_eq!(source, copy, "{name}");
        }
        assert!(std::fs::read(at("a/again")).unwrap() == std::fs::read(at("b/again")).unwrap());
        assert!(fs::stat(at("b/again")).unwrap().st_blocks < 10_000);
        assert_eq!(std::fs::read_link(at("b/outside")).unwrap(), directory.path());
    }

    #[test]
    fn a_tree_that_is_too_deep_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let source = directory.path().join("a");
        std::fs::create_dir_all(source.join("d/".repeat(DEPTH_MAX + 1))).unwrap();
        let error = copy_tree(&source, &directory.path().join("b"), &|| Ok(())).unwrap_err();
        assert!(
            error.starts_with("/d/d/") && error.ends_with("directories deep"),
            "{error}"
        );
    }
}
