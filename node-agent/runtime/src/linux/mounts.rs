//! Bind mounts in the mount namespace of this thread, and the mount points that they need.

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use bosun_launcher::path_of;
use rustix::fs::{CWD, FileType, Mode, OFlags, ResolveFlags, chmod, fstat, mkdirat, open, openat2, stat};
use rustix::io::Errno;
use rustix::mount::{MoveMountFlags, mount_bind_recursive, move_mount};

use super::mirror;

/// The mode of directories that are created for a mount point.
const DIRECTORY_MODE: Mode = Mode::from_raw_mode(0o755);

/// An open source and where to mount it.
pub(crate) struct OpenedMount {
    pub(crate) source: OwnedFd,
    /// The source is a mount that is attached nowhere yet, not a file to bind.
    pub(crate) is_detached: bool,
    pub(crate) target: String,
    pub(crate) read_only: bool,
}

/// Mounts everything for this thread and the processes that it starts. Makes mounts read-only after the last one, since
/// a mount may be inside another one. The error begins with the mount point.
pub(crate) fn mount_all(mounts: &[OpenedMount]) -> Result<(), String> {
    let mut mirrors = Vec::new();
    for mount in mounts {
        put(mount, &mut mirrors).map_err(|problem| format!("{:?}: {problem}", mount.target))?;
    }
    for mount in mounts.iter().filter(|mount| mount.read_only) {
        bosun_launcher::make_read_only(&mount.target)
            .map_err(|error| format!("{:?}: it cannot be made read-only: {error}", mount.target))?;
    }
    mirror::protect(&mirrors)
}

/// Mounts one source. Where the mount point does not exist and cannot be created, covers the directory above it with a
/// mirror, and adds that directory to `mirrors`.
fn put(mount: &OpenedMount, mirrors: &mut Vec<PathBuf>) -> Result<(), String> {
    let OpenedMount { source, target, .. } = mount;
    let is_directory =
        fstat(source).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Directory);
    let path = Path::new(target);
    let made = match create_target(path, is_directory) {
        Err(Errno::ACCESS | Errno::PERM | Errno::ROFS) => mirror::mount_mirror(path).and_then(|covered| {
            mirrors.push(covered);
            Ok(create_target(path, is_directory)?)
        }),
        made => made.map_err(io::Error::from),
    };
    made.map_err(|error| format!("the mount point does not exist and cannot be created: {error}"))?;
    let mounted = if mount.is_detached {
        let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_SYMLINKS;
        move_mount(source, "", CWD, path, flags)
    } else {
        mount_bind_recursive(path_of(source), path)
    };
    mounted.map_err(|error| error.to_string())
}

/// Opens `path` below the directory `root`. Fails with EXDEV if a symbolic link leads out of `root`.
pub(crate) fn find_beneath(root: &OwnedFd, path: &str) -> Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let resolve = ResolveFlags::BENEATH | ResolveFlags::NO_MAGICLINKS;
    openat2(root, path, flags, Mode::empty(), resolve)
}

/// Like [`find_beneath`], but creates a directory if there is nothing.
pub(crate) fn open_beneath(root: &OwnedFd, path: &str) -> Result<OwnedFd, Errno> {
    let find = |path: &str| find_beneath(root, path);
    match find(path) {
        Err(Errno::NOENT) => {}
        found => return found,
    }
    // Users who may write to the root may write there, too.
    let mode = Mode::from_raw_mode(fstat(root)?.st_mode);
    let mut made = String::new();
    for step in path.split('/').filter(|step| !step.is_empty()) {
        let parent = if made.is_empty() { find(".")? } else { find(&made)? };
        let is_new = match mkdirat(&parent, step, DIRECTORY_MODE) {
            Ok(()) => true,
            Err(Errno::EXIST) => false,
            Err(error) => return Err(error),
        };
        made = if made.is_empty() {
            step.to_owned()
        } else {
            format!("{made}/{step}")
        };
        if is_new {
            chmod(path_of(&find(&made)?), mode)?;
        }
    }
    find(path)
}

/// Whether a directory is a mount point: then its device differs from its parent's.
pub fn is_mounted(path: &Path) -> io::Result<bool> {
    Ok(stat(path)?.st_dev != stat(path.parent().unwrap_or(path))?.st_dev)
}

/// Creates a mount point, since a mount needs something to cover. It stays on the node, empty.
pub(crate) fn create_target(path: &Path, directory: bool) -> Result<(), Errno> {
    if stat(path).is_ok() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        create_directories(parent)?;
    }
    if directory {
        create_directories(path)
    } else {
        create_file(path)
    }
}

fn create_directories(path: &Path) -> Result<(), Errno> {
    match mkdirat(CWD, path, DIRECTORY_MODE) {
        Err(Errno::NOENT) => {
            let parent = path.parent().ok_or(Errno::NOENT)?;
            create_directories(parent)?;
            mkdirat(CWD, path, DIRECTORY_MODE)
        }
        Err(Errno::EXIST) => Ok(()),
        done => done,
    }
}

pub(crate) fn create_file(path: &Path) -> Result<(), Errno> {
    let flags = OFlags::CREATE | OFlags::WRONLY | OFlags::CLOEXEC;
    open(path, flags, Mode::from_raw_mode(0o644)).map(drop)
}
