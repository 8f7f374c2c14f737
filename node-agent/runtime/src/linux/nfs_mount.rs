//! The mount point of an NFS export, and its flush. The agent runs mount(8).
//!
//! After `umount -l`, the kernel keeps the mount and its buffered writes, but no path leads to them. So empty files beside the mount
//! point mark what has happened to it (docs/design/fencing.md).

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use bosun_host::{Disk, Host};
use rustix::fs::{
    AtFlags, CWD, Gid, Mode, OFlags, StatxFlags, Uid, fstat, fstatfs, makedev, open, openat, stat, statx,
    sync, syncfs, unlink,
};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use rustix::thread::{set_thread_res_gid, set_thread_res_uid};

use super::mounts::{create_file, is_mounted};

/// The suffix of the mark that no container has a working mount of the export. The mark says "unused" rather than "used", because
/// a mount point without any mark must count as used.
const UNUSED: &str = "~";
/// The suffix of the mark that an earlier mount was detached. The kernel may keep that mount apart from the current one.
const DETACHED: &str = "!";

/// Creates the mount point. Returns whether the export is mounted there. Takes as long as the server does not answer.
pub fn prepare(disk: &dyn Disk, path: &Path) -> io::Result<bool> {
    // `stat` would answer from the attribute cache for 30 to 60 s (nfs(5)).
    match statx(CWD, path, AtFlags::STATX_FORCE_SYNC, StatxFlags::BASIC_STATS) {
        // The directory does not exist any more on the server, and another may have replaced it. Containers keep their own mounts.
        Err(Errno::STALE) => {
            create_file(&mark(path, UNUSED))?;
            unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW)?;
        }
        Err(Errno::NOENT) => {
            disk.create_directory(path.parent().unwrap_or(path))?;
            create_file(&mark(path, UNUSED))?;
            disk.create_directory(path)?;
        }
        _ => {}
    }
    let is_mounted = is_mounted(path)?;
    if !is_mounted && !has_mark(path, UNUSED) {
        create_file(&mark(path, DETACHED))?;
    }
    Ok(is_mounted)
}

/// Records that containers may write to the export from now on.
pub fn mark_used(path: &Path) -> io::Result<()> {
    match unlink(mark(path, UNUSED)) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// [`crate::Runtime::flush_export`]
pub(crate) async fn flush_export(host: Host, path: PathBuf) -> io::Result<()> {
    host.workers.run("bosun-flush", move || flush(&path)).await?
}

/// Blocks until the server has all buffered writes. Fails with `NotFound` if the export was used and is no longer mounted.
pub fn flush(path: &Path) -> io::Result<()> {
    // All steps use this descriptor, because somebody may unmount the export between two of them.
    let flushed = match open_mount(path) {
        Ok(Some(root)) => flush_mount(&root, path),
        Ok(None) if has_mark(path, UNUSED) => Ok(()),
        Ok(None) => {
            return Err(io::Error::new(
                io::ErrorKind::NotFound,
                "the export was unmounted",
            ));
        }
        Err(error) => Err(error),
    };
    match flushed {
        // The mount point does not exist, or the server has answered with a refusal.
        Err(Errno::NOENT | Errno::STALE | Errno::ACCESS) => Ok(()),
        flushed => Ok(flushed?),
    }
}

/// The root of the mount at `path`; `None` for a bare directory.
fn open_mount(path: &Path) -> Result<Option<OwnedFd>, Errno> {
    let root = open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    let flags = AtFlags::EMPTY_PATH | AtFlags::STATX_DONT_SYNC;
    let found = statx(&root, "", flags, StatxFlags::empty())?;
    let device = makedev(found.stx_dev_major, found.stx_dev_minor);
    Ok((device != stat(path.parent().unwrap_or(path))?.st_dev).then_some(root))
}

fn flush_mount(root: &OwnedFd, path: &Path) -> Result<(), Errno> {
    if has_mark(path, DETACHED) {
        tracing::info!(path = %path.display(), "an NFS export was mounted again, so the flush waits for all file systems");
        sync();
    }
    match open_for_sync(root) {
        Err(Errno::ACCESS | Errno::PERM) => {
            tracing::warn!(path = %path.display(), "cannot open an NFS export, so all file systems are synced");
            sync();
        }
        opened => syncfs(opened?)?,
    }
    // The last request of a killed process may still be in the socket. This request is never cached, and queues behind it.
    fstatfs(root).map(drop)
}

/// Opens the root of an export, as its owner if the server squashes root.
fn open_for_sync(root: &OwnedFd) -> Result<OwnedFd, Errno> {
    let reopen = || openat(root, ".", OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty());
    match reopen() {
        Err(Errno::ACCESS | Errno::PERM) => {}
        opened => return opened,
    }
    let owner = fstat(root)?;
    let as_owner = || {
        set_thread_res_gid(None, Gid::from_raw(owner.st_gid), None)?;
        set_thread_res_uid(None, Uid::from_raw(owner.st_uid), None)?;
        reopen()
    };
    // Each thread has its own ids, and this thread does nothing else.
    std::thread::scope(|scope| scope.spawn(as_owner).join()).expect("system calls do not panic")
}

fn has_mark(path: &Path, suffix: &str) -> bool {
    stat(mark(path, suffix)).is_ok()
}

fn mark(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
