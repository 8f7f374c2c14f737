//! Paths inside the files of a container. Its image and its volumes may have any symbolic link, and other containers may change a
//! volume meanwhile. So the kernel resolves each path below the root (openat2(2)), and mounts go onto descriptors.

use std::ffi::{CString, OsStr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{
    FileType, Mode, OFlags, ResolveFlags, StatVfsMountFlags, fstat, mkdirat, mknodat, open, openat2,
    readlinkat, statvfs,
};
use rustix::io::{Errno, Result};
use rustix::mount::{MountFlags, mount, mount_bind_recursive, mount_remount};

/// How often a path is resolved. With `..` in it, the kernel gives up if anything on the machine is mounted or renamed meanwhile.
const ATTEMPTS_MAX: usize = 1024;
/// How many missing directories and dangling links may lead to a mount point.
const STEPS_MAX: usize = 255;
/// For file systems that hold no programs and no devices.
pub(crate) const ONLY_DATA: MountFlags = MountFlags::NOSUID
    .union(MountFlags::NODEV)
    .union(MountFlags::NOEXEC);

/// The root directory of a container.
pub(crate) struct Root(pub(crate) OwnedFd);

impl Root {
    pub(crate) fn open(path: impl AsRef<Path>) -> Result<Self> {
        open(
            path.as_ref(),
            OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC,
            Mode::empty(),
        )
        .map(Self)
    }

    /// Opens a path as the container would resolve it, with `O_PATH`.
    pub(crate) fn find(&self, path: impl AsRef<Path>) -> Result<OwnedFd> {
        let (flags, resolve) = (
            OFlags::PATH | OFlags::CLOEXEC,
            ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS,
        );
        let mut attempts =
            (0..ATTEMPTS_MAX).map(|_| openat2(&self.0, path.as_ref(), flags, Mode::empty(), resolve));
        attempts
            .find(|found| !matches!(found, Err(Errno::AGAIN)))
            .unwrap_or(Err(Errno::AGAIN))
    }

    /// Opens a path, and creates a directory or an empty file first if there is nothing. For a dangling link, as /etc/resolv.conf
    /// often is, creates what it points to.
    pub(crate) fn create(&self, path: impl AsRef<Path>, kind: FileType) -> Result<OwnedFd> {
        let mut steps = STEPS_MAX;
        self.create_within(&Path::new("/").join(path), kind, &mut steps)
    }

    fn create_within(&self, path: &Path, kind: FileType, steps: &mut usize) -> Result<OwnedFd> {
        match self.find(path) {
            Err(Errno::NOENT) => *steps = steps.checked_sub(1).ok_or(Errno::LOOP)?,
            found => return found,
        }
        let above = path.parent().ok_or(Errno::NOENT)?;
        let parent = self.create_within(above, FileType::Directory, steps)?;
        let Some(name) = path.file_name() else {
            return self.find(path);
        };
        if let Ok(link) = readlinkat(&parent, name, Vec::new()) {
            return self.create_within(&above.join(OsStr::from_bytes(link.as_bytes())), kind, steps);
        }
        let created = if kind.is_dir() {
            mkdirat(&parent, name, Mode::from_raw_mode(0o755))
        } else {
            mknodat(
                &parent,
                name,
                FileType::RegularFile,
                Mode::from_raw_mode(0o644),
                0,
            )
        };
        match created {
            Ok(()) | Err(Errno::EXIST) => self.find(path),
            Err(error) => Err(error),
        }
    }

    /// Mounts a new file system of this kind.
    pub(crate) fn mount(&self, kind: &str, path: &str, flags: MountFlags, options: &str) -> Result<()> {
        let options = CString::new(options).map_err(|_| Errno::INVAL)?;
        let target = self.create(path, FileType::Directory)?;
        mount(kind, path_of(&target), kind, flags, options.as_c_str())
    }

    /// Mounts a path of the node, with the mounts below it.
    pub(crate) fn bind(&self, source: &str, path: &str, kind: FileType) -> Result<()> {
        mount_bind_recursive(source, path_of(&self.create(path, kind)?))
    }

    /// Makes the mount at a path read-only.
    pub(crate) fn protect(&self, path: &str) -> Result<()> {
        make_read_only(&path_of(&self.find(path)?))
    }
}

/// Makes a mount read-only. Keeps nosuid, nodev and noexec: a remount without them would lift them, which the kernel
/// refuses in a user namespace.
pub fn make_read_only(target: &str) -> Result<()> {
    let now = statvfs(target)?.f_flag;
    let mut flags = MountFlags::BIND | MountFlags::RDONLY;
    flags.set(MountFlags::NOSUID, now.contains(StatVfsMountFlags::NOSUID));
    flags.set(MountFlags::NODEV, now.contains(StatVfsMountFlags::NODEV));
    flags.set(MountFlags::NOEXEC, now.contains(StatVfsMountFlags::NOEXEC));
    mount_remount(target, flags, c"")
}

/// A path that leads to an open file. Only valid before the root is changed: the container's /proc is not to be trusted.
pub fn path_of(file: &OwnedFd) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

pub(crate) fn kind_of(file: &OwnedFd) -> Result<FileType> {
    Ok(FileType::from_raw_mode(fstat(file)?.st_mode))
}

/// Writes to a file of the kernel, in one call.
pub fn write_file(path: impl AsRef<Path>, text: &str) -> Result<()> {
    let file = open(path.as_ref(), OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    rustix::io::write(file, text.as_bytes()).map(drop)
}

#[cfg(test)]
mod tests {
    use rustix::fs::{mkdir, stat, symlinkat};

    use super::*;

    #[test]
    fn no_link_leads_a_mount_point_out_of_the_root() {
        let node = tempfile::tempdir().unwrap();
        let inside = node.path().join("root");
        mkdir(&inside, Mode::RWXU).unwrap();
        let root = Root::open(&inside).unwrap();
        let absolute = node.path().join("out");
        for (link, target, expected) in [
            ("a", Path::new("../out"), Path::new("out")),
            ("b", &absolute, absolute.strip_prefix("/").unwrap()),
            ("c", Path::new("new/../../../out/c"), Path::new("out/c")),
        ] {
            symlinkat(target, &root.0, link).unwrap();
            let created = root
                .create(format!("/{link}/file"), FileType::RegularFile)
                .unwrap();
            let found = stat(inside.join(expected).join("file")).unwrap();
            assert_eq!(fstat(created).unwrap().st_ino, found.st_ino, "{link}");
            assert_eq!(stat(&absolute).err(), Some(Errno::NOENT));
        }
        symlinkat("missing/../circle", &root.0, "circle").unwrap();
        assert_eq!(
            root.create("circle", FileType::Directory).err(),
            Some(Errno::LOOP)
        );
    }
}
