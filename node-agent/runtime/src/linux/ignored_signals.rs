//! Signals that this process was started to ignore. A shell starts background jobs with interrupts ignored, and
//! `nohup` ignores hang-ups. Programs inherit that, so containers could not be interrupted.

use bosun_host::Disk;
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

use super::proc::read_proc;

/// Installs a handler that does nothing for each ignored signal. For this process that changes nothing, but
/// execve(2) resets handled signals to their default.
pub(crate) fn stop_ignoring(disk: &dyn Disk) {
    let status = read_proc(disk, "/proc/self/status").unwrap_or_default();
    for number in ignored(&status) {
        if let Err(error) = signal(SignalKind::from_raw(number)) {
            tracing::debug!(number, %error, "containers will ignore this signal as well");
        }
    }
}

/// The signals that a process ignores, by its status in /proc. Omits those that the C library reserves, and
/// SIGPIPE: Rust programs ignore that themselves, and the standard library resets it for children.
fn ignored(status: &str) -> impl Iterator<Item = i32> {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    let mask = mask.unwrap_or_default();
    (1..32).filter(move |number| mask >> (number - 1) & 1 == 1 && *number != Signal::PIPE.as_raw())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_read_from_a_mask() {
        let status = "Name:\tyes\nSigBlk:\t0000000000000001\nSigIgn:\t0000000180001006\n";
        assert_eq!(ignored(status).collect::<Vec<_>>(), [2, 3]);
        assert_eq!(ignored("").count(), 0);
    }
}
