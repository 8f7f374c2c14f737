//! The session keyring (session-keyring(7)), which no namespace separates.

use std::io;

/// Gives this thread an empty session keyring. Does nothing where keyrings cannot be used, as in most containers.
pub fn join_new_keyring() -> io::Result<()> {
    let (command, name) = (
        libc::c_long::from(libc::KEYCTL_JOIN_SESSION_KEYRING),
        std::ptr::null::<u8>(),
    );
    // SAFETY: The name may be null, and the call touches no other memory of this process.
    if unsafe { libc::syscall(libc::SYS_keyctl, command, name) } >= 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        Some(libc::ENOSYS | libc::EPERM) => Ok(()),
        _ => Err(error),
    }
}
