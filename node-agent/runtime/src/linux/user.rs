//! The user and group that a process runs as.

use rustix::process::{getgid, getuid};
use rustix::thread::{CapabilitySet, capabilities};

/// The user and group that a process runs as.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// The user ID. If absent, the one of this process.
    pub uid: Option<u32>,
    /// The group ID. If absent, 0, or the one of this process if it may not change it.
    pub gid: Option<u32>,
}

/// The user ID and group ID of a process that runs as `user`.
pub(crate) fn ids_of(user: User) -> (u32, u32) {
    (
        user.uid.unwrap_or_else(|| getuid().as_raw()),
        group_of(user).unwrap_or_else(|| getgid().as_raw()),
    )
}

/// Whether this process may start others as any user.
pub fn may_change_user() -> bool {
    let needed = CapabilitySet::SETUID | CapabilitySet::SETGID;
    capabilities(None).is_ok_and(|own| own.effective.contains(needed))
}

/// Whether this process may start another one as `user`.
pub(crate) fn may_run_as(user: User) -> bool {
    ids_of(user) == (getuid().as_raw(), getgid().as_raw()) || may_change_user()
}

/// The group to change to.
fn group_of(user: User) -> Option<u32> {
    user.gid.or_else(|| getuid().is_root().then_some(0))
}
