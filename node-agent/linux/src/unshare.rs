//! unshare(2), without the one flag that makes it unsafe.

use rustix::io::Errno;
use rustix::thread::{UnshareFlags, unshare_unsafe};

/// Calls unshare(2) for this thread. Fails with EINVAL if `flags` has `FILES`.
pub fn unshare(flags: UnshareFlags) -> Result<(), Errno> {
    if flags.contains(UnshareFlags::FILES) {
        return Err(Errno::INVAL);
    }
    // SAFETY: The call is unsafe only with `FILES`, which would make the descriptors of other threads invalid in this
    // thread. That flag was refused above, and no other flag implies it.
    unsafe { unshare_unsafe(flags) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_cannot_get_its_own_table_of_descriptors() {
        assert_eq!(unshare(UnshareFlags::FS | UnshareFlags::FILES), Err(Errno::INVAL));
    }
}
