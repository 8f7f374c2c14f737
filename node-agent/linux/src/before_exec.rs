//! Steps that a child process takes between fork and exec, in the order in which they were added to its `Command`. If a
//! step fails, `spawn` returns the error and the program is not executed.
//!
//! With any step, the standard library starts the child by fork(2), which is slower than posix_spawn(3).
//!
//! The child is a copy of a process whose other threads may hold locks. So a step may make only async-signal-safe calls
//! (signal-safety(7)), and must not allocate. The functions of rustix that are used here are bare system calls, and an
//! `io::Error` that is made from an errno does not allocate.

use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::io::Errno;
use rustix::process::{Gid, Uid, ioctl_tiocsctty, setsid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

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

/// The child joins the control group whose file `cgroup.procs` is open for writing as `file`.
pub fn join_control_group(command: &mut Command, file: OwnedFd) {
    // 0 stands for the process that writes (cgroups(7)).
    let step = move || Ok(rustix::io::write(&file, b"0").map(drop)?);
    // SAFETY: The step makes one system call on a descriptor that it owns, and neither allocates nor locks.
    unsafe { command.pre_exec(step) };
}

/// The child drops its supplementary groups.
pub fn clear_groups(command: &mut Command) {
    let step = || Ok(set_thread_groups(&[])?);
    // SAFETY: The step makes one system call, and neither allocates nor locks.
    unsafe { command.pre_exec(step) };
}

/// The child sets its real, effective and saved IDs. Unlike with `Command::uid`, earlier steps still have the privileges
/// of the parent.
pub fn change_user(command: &mut Command, uid: u32, gid: u32) {
    let step = move || {
        // setresuid(2) would take this ID for "leave unchanged".
        if uid == u32::MAX || gid == u32::MAX {
            return Err(Errno::INVAL.into());
        }
        let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
        // The group comes first, because the new user may not change it.
        set_thread_res_gid(gid, gid, gid)?;
        Ok(set_thread_res_uid(uid, uid, uid)?)
    };
    // SAFETY: The step makes two system calls, and neither allocates nor locks. They change only the calling thread, which
    // is the only thread of the child.
    unsafe { command.pre_exec(step) };
}
