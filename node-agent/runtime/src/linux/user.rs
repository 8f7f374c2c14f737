//! The user and group that a process runs as.

use std::io;

use rustix::process::{Gid, Uid, getgid, getgroups, getuid};
use rustix::thread::{
    CapabilitySet, capabilities, set_thread_groups, set_thread_res_gid, set_thread_res_uid,
};

use super::namespaces::restore;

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
pub(crate) fn group_of(user: User) -> Option<u32> {
    user.gid.or_else(|| getuid().is_root().then_some(0))
}

/// Calls `start` while this thread has these supplementary groups and, if given, this user. A process that it starts inherits
/// them. The standard library would clear the groups when it changes the user.
///
/// The saved IDs stay, so the thread can change back, and the user cannot trace it. execve(2) overwrites them.
pub fn with_groups<T>(
    user: Option<User>,
    groups: &[u32],
    start: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    let (own_uid, own_gid, own_groups) = (getuid(), getgid(), getgroups()?);
    let (uid, gid) = user.map(ids_of).map_or((own_uid, own_gid), |(uid, gid)| {
        (Uid::from_raw(uid), Gid::from_raw(gid))
    });
    let groups: Vec<Gid> = groups.iter().copied().map(Gid::from_raw).collect();
    set_thread_groups(&groups)?;
    let changed = set_thread_res_gid(gid, gid, own_gid).and_then(|()| set_thread_res_uid(uid, uid, own_uid));
    let started = changed.map_err(io::Error::from).and_then(|()| start());
    // The user first: that brings back the capability to change the groups.
    restore(|| set_thread_res_uid(own_uid, own_uid, own_uid));
    restore(|| set_thread_res_gid(own_gid, own_gid, own_gid));
    restore(|| set_thread_groups(&own_groups));
    started
}
