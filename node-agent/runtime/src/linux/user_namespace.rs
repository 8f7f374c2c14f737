//! A user namespace for the supervisor of an agent without CAP_SYS_ADMIN: one that is not root, or root in most
//! containers. In it the supervisor has the capabilities to mount and to create PID namespaces, so it runs containers
//! by the same code as with full root. Users and groups are mapped to themselves: containers own the files that they
//! create. An agent that may not change its user can only map its own.
//!
//! Only a process with a single thread can create a user namespace (unshare(2)), so the program enters it before it
//! starts other threads.

use std::io;
use std::process::{Child, Command, Stdio};

use rustix::fs::{Mode, OFlags, open};
use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::process::{getgid, getuid};
use rustix::thread::{CapabilitySet, CapabilitySets, UnshareFlags, capabilities, set_capabilities};

use super::user::may_change_user;

/// Maps all users and groups of this shell's namespace to themselves in the namespace of process `$1`, as soon as
/// standard input has ended. The kernel takes each map in a single write(2), which some shells do not do with several
/// lines, but cat(1) does.
const MAP_ALL: &str = r#"
read -r _
map() {
cat >"/proc/$1/$2" <<END
$(while read -r first _ count; do echo "$first $first $count"; done <"/proc/self/$2")
END
}
map "$1" uid_map && map "$1" gid_map
"#;

/// Whether this process lacks the capability to create mount and PID namespaces, which a user namespace would give it.
pub(crate) fn is_needed() -> bool {
    !capabilities(None).is_ok_and(|own| own.effective.contains(CapabilitySet::SYS_ADMIN))
}

/// Moves this process, which must have a single thread, into a user namespace and a mount namespace of its own.
///
/// # Errors
/// The machine does not allow it. The process has to end then: it may already be in a namespace to which its user is
/// not mapped.
pub(crate) fn enter() -> Result<(), String> {
    let (uid, gid) = (getuid().as_raw(), getgid().as_raw());
    let mapper = may_change_user().then(start_mapper);
    bosun_linux::unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNS)
        .map_err(|error| format!("unshare: {error}"))?;
    let maps_all = mapper.is_some_and(|mapper| mapper.is_ok_and(write_maps));
    if !maps_all {
        map_own(uid, gid)?;
    }
    // AppArmor may allow the namespace but deny all capabilities in it. This call needs one, so it fails then.
    let flags = MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC;
    mount_change("/", flags).map_err(|error| format!("mount: {error}"))?;
    if maps_all {
        Ok(())
    } else {
        drop_useless_capabilities()
    }
}

/// Starts [`MAP_ALL`]. Only a process outside the namespace may map other users than its own (user_namespaces(7)), so
/// it has to exist before the namespace does.
fn start_mapper() -> io::Result<Child> {
    Command::new("/bin/sh")
        .args(["-c", MAP_ALL, "sh", &std::process::id().to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
}

/// Lets the shell write the maps. Returns false if it could not.
fn write_maps(mut mapper: Child) -> bool {
    // `wait` ends its standard input first.
    mapper.wait().is_ok_and(|status| status.success())
}

/// Maps only this process's own user and group.
fn map_own(uid: u32, gid: u32) -> Result<(), String> {
    // An unprivileged process may write gid_map only after it has denied setgroups(2) (user_namespaces(7)).
    for (file, text) in [
        ("setgroups", "deny".to_owned()),
        ("uid_map", format!("{uid} {uid} 1")),
        ("gid_map", format!("{gid} {gid} 1")),
    ] {
        write(&format!("/proc/self/{file}"), &text).map_err(|error| format!("{file}: {error}"))?;
    }
    Ok(())
}

/// Drops the capabilities to change to another user, of which none is mapped. Without them, a change of user fails with
/// EPERM, not EINVAL.
fn drop_useless_capabilities() -> Result<(), String> {
    let own = capabilities(None).map_err(|error| format!("capget: {error}"))?;
    let useless = CapabilitySet::SETUID | CapabilitySet::SETGID;
    let kept = CapabilitySets {
        effective: own.effective - useless,
        permitted: own.permitted - useless,
        inheritable: own.inheritable - useless,
    };
    set_capabilities(None, kept).map_err(|error| format!("capset: {error}"))
}

fn write(path: &str, text: &str) -> io::Result<()> {
    let file = open(path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    rustix::io::write(&file, text.as_bytes())?;
    Ok(())
}
