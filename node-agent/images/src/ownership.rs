//! Who owns the files of layers, and the namespaces in which a process can write and remove them.

use std::fs;
use std::io::{self, Write as _};
use std::ops::Range;
use std::process::{Command, Stdio};

use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::process::{getgid, getuid};
use rustix::thread::{CapabilitySet, UnshareFlags, capabilities, no_new_privs};
use serde::{Deserialize, Serialize};

use crate::failure::within;

/// The IDs that /etc/subuid and /etc/subgid give to a user. In layers, ID 0 is the user, and ID n is `start + n - 1`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubordinateIds {
    /// The user IDs.
    pub uids: Range<u32>,
    /// The group IDs.
    pub gids: Range<u32>,
}

impl SubordinateIds {
    /// The first ranges of this user. `None` if there are none, or newuidmap(1) is missing or cannot gain its privileges. Blocks.
    pub fn of_this_user() -> Option<Self> {
        let path = std::env::var_os("PATH")?;
        let is_installed =
            |program| std::env::split_paths(&path).any(|directory| directory.join(program).exists());
        if !is_installed("newuidmap") || !is_installed("newgidmap") || no_new_privs() == Ok(true) {
            return None;
        }
        let uid = getuid().as_raw().to_string();
        let name = user_name(&uid)?;
        let range = |file| first_range(&fs::read_to_string(file).ok()?, [&name, &uid]);
        Some(Self {
            uids: range("/etc/subuid")?,
            gids: range("/etc/subgid")?,
        })
    }
}

fn user_name(uid: &str) -> Option<String> {
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    if let Some(line) = users.lines().find(|line| line.split(':').nth(2) == Some(uid)) {
        return line.split(':').next().map(str::to_owned);
    }
    // The user may come from a directory service.
    let output = Command::new("id").arg("-un").output().ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn first_range(file: &str, names: [&str; 2]) -> Option<Range<u32>> {
    file.lines().find_map(|line| {
        let mut fields = line.trim().split(':');
        fields.next().filter(|name| names.contains(name))?;
        let start: u32 = fields.next()?.parse().ok()?;
        let end = start.checked_add(fields.next()?.parse().ok()?)?;
        (start < end).then_some(start..end)
    })
}

/// Whether the layers that this process unpacks need the mount option `userxattr`. Only CAP_SYS_ADMIN in the initial user
/// namespace may write the `trusted.` attributes that overlayfs uses otherwise.
pub fn uses_user_xattrs() -> bool {
    !may_mount() || partial_uid_map().is_some()
}

fn may_mount() -> bool {
    capabilities(None).is_ok_and(|own| own.effective.contains(CapabilitySet::SYS_ADMIN))
}

/// The map of this process's user namespace, unless it maps all IDs, as the initial one does.
fn partial_uid_map() -> Option<String> {
    let map = fs::read_to_string("/proc/self/uid_map").ok()?;
    map.split_whitespace().ne(["0", "0", "4294967295"]).then_some(map)
}

/// How the owners in an image become owners on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ownership {
    /// Unchanged.
    Root,
    /// Unchanged, as seen from the user namespace in which this process is root already.
    RootOfNamespace,
    /// The user and its subordinate IDs.
    Range(SubordinateIds),
    /// The user owns every file.
    User,
}

impl Ownership {
    pub(crate) fn of_this_process() -> Self {
        if !may_mount() {
            SubordinateIds::of_this_user().map_or(Self::User, Self::Range)
        } else if partial_uid_map().is_some() {
            Self::RootOfNamespace
        } else {
            Self::Root
        }
    }

    /// A part of a file name. Processes can share layers only if it is the same.
    pub(crate) fn label(&self) -> String {
        let (uid, gid) = (getuid().as_raw(), getgid().as_raw());
        match self {
            Self::Root => "root".to_owned(),
            Self::RootOfNamespace => "userns".to_owned(),
            Self::Range(ids) => format!("{uid}.{gid}-{}.{}", ids.uids.start, ids.gids.start),
            Self::User => format!("{uid}.{gid}"),
        }
    }

    /// Makes this process root, in a mount namespace of its own. It must have a single thread.
    pub(crate) fn enter(&self) -> io::Result<()> {
        let (uid, gid) = (getuid().as_raw(), getgid().as_raw());
        match self {
            Self::Root | Self::RootOfNamespace => {}
            Self::Range(ids) => enter_with_range(uid, gid, ids)?,
            Self::User => {
                bosun_linux::unshare(UnshareFlags::NEWUSER).map_err(no_namespace)?;
                fs::write("/proc/self/setgroups", "deny").map_err(no_namespace)?;
                fs::write("/proc/self/uid_map", format!("0 {uid} 1")).map_err(no_namespace)?;
                fs::write("/proc/self/gid_map", format!("0 {gid} 1")).map_err(no_namespace)?;
            }
        }
        bosun_linux::unshare(UnshareFlags::NEWNS).map_err(no_namespace)?;
        mount_change(
            "/",
            MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC,
        )
        .map_err(no_namespace)
    }
}

fn enter_with_range(uid: u32, gid: u32, ids: &SubordinateIds) -> io::Result<()> {
    let map = |own, range: &Range<u32>| {
        format!(
            "{} 0 {own} 1 1 {} {}",
            std::process::id(),
            range.start,
            range.len()
        )
    };
    let script = format!(
        "read -r _ && newuidmap {} && newgidmap {}",
        map(uid, &ids.uids),
        map(gid, &ids.gids)
    );
    // These programs have their privileges only outside the new namespace, so their shell has to exist first.
    let (reader, mut writer) = io::pipe()?;
    let mapper = Command::new("/bin/sh")
        .args(["-c", &script])
        .stdin(reader)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    bosun_linux::unshare(UnshareFlags::NEWUSER).map_err(no_namespace)?;
    writer.write_all(b"\n")?;
    let output = mapper.wait_with_output()?;
    if output.status.success() {
        return Ok(());
    }
    let reason = io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    Err(within(
        "cannot map the IDs that /etc/subuid and /etc/subgid give to this user",
        reason,
    ))
}

fn no_namespace(error: impl Into<io::Error>) -> io::Error {
    io::Error::other(format!(
        "cannot create a Linux namespace: {}; run as root, or allow user namespaces (the sysctls user.max_user_namespaces and \
         kernel.apparmor_restrict_unprivileged_userns)",
        error.into()
    ))
}

#[cfg(test)]
mod tests {
    use super::first_range;

    #[test]
    fn a_range_is_found_by_name_or_number() {
        let file = "# none\nann:5:0\nanna:1:1\nann:4294967295:9\nann:100:10\n1001:200:20\n";
        assert_eq!(first_range(file, ["ann", "1000"]), Some(100..110));
        assert_eq!(first_range(file, ["bob", "1001"]), Some(200..220));
        assert_eq!(first_range(file, ["eve", "1002"]), None);
    }
}
