//! Steps that a child process takes between fork and exec, in the order in which they were added to its `Command`. If a
//! step fails, `spawn` returns the error and the program is not executed.
//!
//! With any step, the standard library starts the child by fork(2), which is slower than posix_spawn(3).
//!
//! The child is a copy of a process whose other threads may hold locks. So a step may make only async-signal-safe calls
//! (signal-safety(7)), and must not allocate. The functions of rustix that are used here are bare system calls, and an
//! `io::Error` that is made from an errno does not allocate.

use std::os::fd::BorrowedFd;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{ioctl_tiocsctty, setsid};

/// The child creates a session, and makes its standard input the controlling terminal. The child must not lead a process
/// group (setsid(2)).
pub fn take_terminal(command: &mut Command) {
    let step = || {
        setsid()?;
        // SAFETY: Descriptor 0 is open: the standard library has connected or inherited it before any step runs. The child
        // has no other thread that could close it.
        let stdin = unsafe { BorrowedFd::borrow_raw(0) };
        Ok(ioctl_tiocsctty(stdin)?)
    };
    // SAFETY: The step makes two system calls, and neither allocates nor locks.
    unsafe { command.pre_exec(step) };
}
