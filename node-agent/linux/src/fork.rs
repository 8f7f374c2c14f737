//! Copies a process that has a single thread.

use std::io;

/// Which of the two processes this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forked {
    /// The one that has made the call.
    Original,
    /// The new one.
    Copy,
}

/// Like fork(2), but the copy is a child of this process's parent (`CLONE_PARENT`), which therefore gets its exit status. Fails with
/// EINVAL if this process has other threads.
pub fn fork_sibling() -> io::Result<Forked> {
    // SAFETY: With this flag, the call changes nothing. It fails unless this thread is the only user of its memory (unshare(2)).
    if unsafe { libc::unshare(libc::CLONE_VM) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let (flags, unused) = (libc::c_long::from(libc::CLONE_PARENT | libc::SIGCHLD), 0_usize);
    // SAFETY: The copy gets its own memory and descriptors, and no other thread exists that could hold a lock in that memory. The
    // C library keeps the old thread ID, which it uses to mark the owner of a lock and to signal other threads.
    match unsafe { libc::syscall(libc::SYS_clone, flags, unused, unused, unused, unused) } {
        -1 => Err(io::Error::last_os_error()),
        0 => Ok(Forked::Copy),
        _ => Ok(Forked::Original),
    }
}
