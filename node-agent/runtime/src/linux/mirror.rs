//! Mount points in directories that the agent's user cannot write to, such as / and /dev. A mirror is mounted over such
//! a directory, in the mount namespace of one container: a tmpfs into which every entry of the directory is
//! bind-mounted. Mount points can be created there.

use std::ffi::{CStr, OsStr};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use bosun_launcher::path_of;
use rustix::fs::{
    AtFlags, Dir, FileType, Mode, OFlags, mkdirat, open, openat, readlinkat, statat, symlinkat,
};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MoveMountFlags, OpenTreeFlags, mount, mount_bind_recursive, mount_remount, move_mount,
    open_tree,
};
use rustix::process::{chroot, fchdir};

const FLAGS: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);
const MODE: Mode = Mode::from_raw_mode(0o755);
/// The device that creates pseudoterminals. On open, the kernel looks for `pts` in the same directory of the same
/// mount, so a bind mount of the device alone does not work.
const PTMX: &CStr = c"ptmx";
/// The directory in a mirror of /dev where all of the node's /dev is mounted. [`PTMX`] is a link into it.
const COVERED: &str = ".covered";

/// Mounts a mirror over the nearest existing directory above `path`, in the mount namespace of this thread. Returns
/// that directory.
pub(crate) fn mount_mirror(path: &Path) -> io::Result<PathBuf> {
    let exists = |directory: &&Path| rustix::fs::stat(*directory).is_ok();
    let directory = path.ancestors().skip(1).find(exists).unwrap_or(Path::new("/"));
    let covered = open_directory(directory, OFlags::RDONLY)?;
    // Copied now, since a recursive copy made later would include the mirror.
    let with_terminals = has_terminals(&covered).then(|| copy(&covered)).transpose()?;
    mount("tmpfs", directory, "tmpfs", FLAGS, c"mode=755")?;
    let is_root = directory == Path::new("/");
    // The root of this thread is still the old mount, so "/" does not lead to the new one. "/.." does: the kernel looks
    // for mounts there.
    let mirror = open_directory(if is_root { Path::new("/..") } else { directory }, OFlags::PATH)?;
    for entry in Dir::read_from(&covered)? {
        let entry = entry?;
        let name = entry.file_name();
        let is_replaced = name == PTMX && with_terminals.is_some();
        if name != c"." && name != c".." && !is_replaced {
            reproduce(&covered, &mirror, name, entry.file_type())?;
        }
    }
    if let Some(tree) = with_terminals {
        mkdirat(&mirror, COVERED, MODE)?;
        move_mount(
            &tree,
            "",
            &mirror,
            COVERED,
            MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH,
        )?;
        symlinkat(format!("{COVERED}/ptmx"), &mirror, PTMX)?;
    }
    if is_root {
        fchdir(&mirror)?;
        chroot(".")?;
    }
    Ok(directory.to_owned())
}

fn has_terminals(directory: &OwnedFd) -> bool {
    statat(directory, PTMX, AtFlags::SYMLINK_NOFOLLOW)
        .is_ok_and(|found| FileType::from_raw_mode(found.st_mode) == FileType::CharacterDevice)
}

/// A detached copy of a directory's mount and of all mounts below it.
fn copy(directory: &OwnedFd) -> Result<OwnedFd, Errno> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::AT_RECURSIVE;
    open_tree(directory, ".", flags | OpenTreeFlags::OPEN_TREE_CLOEXEC)
}

/// Makes mirrors read-only. What a container wrote there would be lost at its end.
pub(crate) fn protect(directories: &[PathBuf]) -> Result<(), String> {
    for directory in directories {
        mount_remount(directory, MountFlags::BIND | MountFlags::RDONLY | FLAGS, c"")
            .map_err(|error| format!("{}: it cannot be made read-only: {error}", directory.display()))?;
    }
    Ok(())
}

fn open_directory(path: &Path, flags: OFlags) -> Result<OwnedFd, Errno> {
    open(path, flags | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
}

fn reproduce(covered: &OwnedFd, mirror: &OwnedFd, name: &CStr, kind: FileType) -> io::Result<()> {
    let kind = match kind {
        FileType::Unknown => {
            FileType::from_raw_mode(statat(covered, name, AtFlags::SYMLINK_NOFOLLOW)?.st_mode)
        }
        known => known,
    };
    match kind {
        FileType::Symlink => return Ok(symlinkat(readlinkat(covered, name, Vec::new())?, mirror, name)?),
        FileType::Directory => mkdirat(mirror, name, MODE)?,
        _ => drop(openat(mirror, name, OFlags::CREATE | OFlags::CLOEXEC, MODE)?),
    }
    let within = |directory| Path::new(&path_of(directory)).join(OsStr::from_bytes(name.to_bytes()));
    if let Err(error) = mount_bind_recursive(within(covered), within(mirror)) {
        // For example a FUSE file system of another user. The container runs without this entry.
        tracing::debug!(?name, %error, "a container does not see an entry of a directory");
    }
    Ok(())
}
