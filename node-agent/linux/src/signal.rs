//! Signals by their number. rustix has no safe way to real-time signals, by which images with systemd stop.

use rustix::io::Errno;
use rustix::process::{Pid, getpid};

/// Sends a signal to another process.
pub fn send_signal(pid: Pid, number: i32) -> Result<(), Errno> {
    if pid == getpid() {
        return Err(Errno::INVAL);
    }
    // SAFETY: The call takes no pointer. The signals that the C library reserves cannot reach this process.
    if unsafe { libc::kill(pid.as_raw_nonzero().get(), number) } == 0 {
        return Ok(());
    }
    Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::INVAL))
}
