//! Raises the scheduling priority of a thread for a moment.

use rustix::process::{getpriority_process, setpriority_process};
use rustix::thread::gettid;

/// The nice value with the highest priority (sched(7)).
const NICE_MIN: i32 = -20;

/// Runs `work` at the highest priority, or at the usual one without `CAP_SYS_NICE`. `work` must start no thread and no process,
/// because those would inherit the priority.
pub(crate) fn with_highest_priority<T>(work: impl FnOnce() -> T) -> T {
    // On Linux, each thread has a nice value of its own.
    let thread = Some(gettid());
    let usual = getpriority_process(thread).ok();
    let usual = usual.filter(|_| setpriority_process(thread, NICE_MIN).is_ok());
    let result = work();
    if let Some(Err(error)) = usual.map(|nice| setpriority_process(thread, nice)) {
        tracing::warn!(%error, "cannot lower the priority of a thread again");
    }
    result
}
