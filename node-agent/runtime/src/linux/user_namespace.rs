//! A user namespace for the supervisor of an agent without CAP_SYS_ADMIN: one that is not root, or root in most
//! containers. In it the supervisor has the capabilities to mount and to create PID namespaces, so it runs containers
//! by the same code as with full root. Users and groups are mapped to themselves: containers own the files that they
//! create. An agent that may not change its user can only map its own and, for images, its subordinate IDs (subuid(5)).
//!
//! Only a process with a single thread can create a user namespace (unshare(2)), so the program enters it before it
//! starts other threads.

use std::io;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use bosun_host::Disk;
use bosun_images::SubordinateIds;
use bosun_launcher::{IdMapping, write_file};
use rustix::fs::{Mode, OFlags, open};
use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::process::{getgid, getuid};
use rustix::thread::{CapabilitySet, CapabilitySets, UnshareFlags, capabilities, set_capabilities};

use super::proc::read_proc;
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

/// Follows from the user namespace of this process, which never changes once it has threads.
static ID_MAPPING: OnceLock<IdMapping> = OnceLock::new();

/// What the users of an image are on this node. The store gives the files of images the same owners.
pub(crate) fn id_mapping() -> IdMapping {
    let of_inherited_namespace = || {
        // It is denied where an ordinary user has mapped only itself, as with `unshare --map-root-user`.
        let setgroups = open(
            "/proc/self/setgroups",
            OFlags::RDONLY | OFlags::CLOEXEC,
            Mode::empty(),
        );
        match setgroups.map(|file| io::read_to_string(std::fs::File::from(file))) {
            Ok(Ok(text)) if text.trim() == "deny" => IdMapping::Single,
            _ => IdMapping::Same,
        }
    };
    ID_MAPPING.get_or_init(of_inherited_namespace).clone()
}

/// Whether this process lacks the capability to create mount and PID namespaces, which a user namespace would give it.
pub(crate) fn is_needed() -> bool {
    !capabilities(None).is_ok_and(|own| own.effective.contains(CapabilitySet::SYS_ADMIN))
}

/// What a user can do if containers get no namespaces.
pub(crate) fn advice(disk: &dyn Disk) -> String {
    let restriction = read_proc(disk, "/proc/sys/kernel/apparmor_restrict_unprivileged_userns");
    // Root lacks the capability only in a container, which has a profile of its own.
    let is_refused =
        restriction.is_some_and(|value| value.trim() == "1") && is_needed() && !getuid().is_root();
    match std::env::current_exe() {
        Ok(program) if is_refused => apparmor_advice(&program),
        _ => "run the agent as root with CAP_SYS_ADMIN, or allow it user namespaces (the sysctls user.max_user_namespaces and \
              kernel.unprivileged_userns_clone)"
            .to_owned(),
    }
}

/// The packaged profile covers only paths that root owns. With a pattern for home directories, any program could use it.
fn apparmor_advice(program: &Path) -> String {
    let program = program.display().to_string().replace('\'', r"'\''");
    let file = "/etc/apparmor.d/bosun-local";
    format!(
        "AppArmor allows user namespaces only to programs with a profile; give this program one, and start it again: \
         echo 'abi <abi/4.0>, profile bosun-local \"{program}\" flags=(unconfined) {{ userns, }}' | sudo tee {file} && \
         sudo apparmor_parser --replace {file}"
    )
}

/// Moves this process, which must have a single thread, into a user namespace and a mount namespace of its own.
///
/// # Errors
/// The machine does not allow it. The process has to end then: it may already be in a namespace to which its user is
/// not mapped.
pub(crate) fn enter(subordinate: Option<SubordinateIds>) -> Result<(), String> {
    let (uid, gid) = (getuid().as_raw(), getgid().as_raw());
    let wants_all = may_change_user();
    let script = if wants_all {
        Some(MAP_ALL.to_owned())
    } else {
        subordinate.as_ref().map(|ids| map_subordinate(uid, gid, ids))
    };
    let mapper = script.as_deref().map(start_mapper);
    bosun_linux::unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNS)
        .map_err(|error| format!("unshare: {error}"))?;
    let is_mapped = mapper.is_some_and(|mapper| mapper.is_ok_and(write_maps));
    if !is_mapped {
        map_own(uid, gid)?;
    }
    ID_MAPPING.get_or_init(|| match subordinate.filter(|_| is_mapped) {
        Some(SubordinateIds { uids, gids }) => IdMapping::Subordinate { uids, gids },
        None => IdMapping::Single,
    });
    // AppArmor may allow the namespace but deny all capabilities in it. This call needs one, so it fails then.
    let flags = MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC;
    mount_change("/", flags).map_err(|error| format!("mount: {error}"))?;
    if wants_all && is_mapped {
        Ok(())
    } else {
        drop_useless_capabilities()
    }
}

/// A script like [`MAP_ALL`] for an ordinary user. The two programs are setuid, and check the ranges.
fn map_subordinate(uid: u32, gid: u32, ids: &SubordinateIds) -> String {
    let map = |own: u32, range: &std::ops::Range<u32>| {
        format!("{own} {own} 1 {0} {0} {1}", range.start, range.len())
    };
    format!(
        "read -r _; newuidmap $1 {} && newgidmap $1 {}",
        map(uid, &ids.uids),
        map(gid, &ids.gids)
    )
}

/// Starts a script that writes the maps. Only a process outside the namespace may map other users than its own (user_namespaces(7)), so
/// it has to exist before the namespace does.
fn start_mapper(script: &str) -> io::Result<Child> {
    Command::new("/bin/sh")
        .args(["-c", script, "sh", &std::process::id().to_string()])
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
        write_file(format!("/proc/self/{file}"), &text).map_err(|error| format!("{file}: {error}"))?;
    }
    Ok(())
}

/// Drops the capabilities to change to another user, of which none is mapped for host processes. Without them, a change of user fails with
/// EPERM, not EINVAL. They stay permitted, for the launcher of images.
fn drop_useless_capabilities() -> Result<(), String> {
    let own = capabilities(None).map_err(|error| format!("capget: {error}"))?;
    let useless = CapabilitySet::SETUID | CapabilitySet::SETGID;
    let kept = CapabilitySets {
        effective: own.effective - useless,
        permitted: own.permitted,
        inheritable: own.inheritable - useless,
    };
    set_capabilities(None, kept).map_err(|error| format!("capset: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advised_command_writes_a_profile_for_the_path_of_the_program() {
        let program = "/home/o'neil/my $work/target/debug/bosun";
        let advice = apparmor_advice(Path::new(program));
        let echo = &advice[advice.find("echo").unwrap()..advice.find('|').unwrap()];
        let profile = Command::new("sh").args(["-c", echo]).output().unwrap().stdout;
        assert!(
            String::from_utf8(profile)
                .unwrap()
                .contains(&format!(" \"{program}\" "))
        );
    }
}
