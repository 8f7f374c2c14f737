//! Reaps a child, and returns what the kernel has counted for it.

use std::io;
use std::mem::MaybeUninit;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::Pid;

/// A child that has exited. The amounts include the descendants that it has waited for.
#[derive(Clone, Copy, Debug)]
pub struct Reaped {
    /// How it has exited.
    pub status: ExitStatus,
    /// Its time in user and kernel mode.
    pub cpu: Duration,
    /// The largest resident set of any one of these processes. It includes the time before execve(2), when the child had the memory of
    /// its parent.
    pub peak_memory_bytes: u64,
}

/// Waits until a child has exited, as wait4(2) does.
pub fn reap(pid: Pid) -> io::Result<Reaped> {
    let mut status = 0;
    let mut usage = MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: Both pointers lead to values of the types that the kernel writes.
    while unsafe { libc::wait4(pid.as_raw_nonzero().get(), &raw mut status, 0, usage.as_mut_ptr()) } < 0 {
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    // SAFETY: The struct has only numbers, for which zeros are valid.
    let usage = unsafe { usage.assume_init() };
    Ok(Reaped {
        status: ExitStatus::from_raw(status),
        cpu: duration(usage.ru_utime) + duration(usage.ru_stime),
        peak_memory_bytes: peak_bytes(&usage),
    })
}

/// The largest resident set that this process has had, in bytes. A child can inherit a peak of up to this size.
#[must_use]
pub fn own_peak_memory() -> u64 {
    let mut usage = MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: The pointer leads to a value of the type that the kernel writes.
    unsafe { libc::getrusage(libc::RUSAGE_THREAD, usage.as_mut_ptr()) };
    // SAFETY: The type has only numbers, for which zeros are valid.
    peak_bytes(&unsafe { usage.assume_init() })
}

fn peak_bytes(usage: &libc::rusage) -> u64 {
    u64::try_from(usage.ru_maxrss).unwrap_or(0) << 10
}

fn duration(time: libc::timeval) -> Duration {
    Duration::from_secs(time.tv_sec.try_into().unwrap_or(0))
        + Duration::from_micros(time.tv_usec.try_into().unwrap_or(0))
}
