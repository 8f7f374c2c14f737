//! Mount propagation: whether a mount that is made in one mount namespace appears in others. Source: mount_namespaces(7).

use std::fs::File;
use std::io::read_to_string;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

use rustix::fs::{Mode, OFlags, open};
use rustix::io::Errno;
use rustix::mount::{MountPropagationFlags, OpenTreeFlags, mount_bind, mount_change, open_tree};

/// Makes a directory a shared mount. If it is no mount point yet, mounts it onto itself first.
pub(crate) fn make_shared(path: &Path) -> Result<(), Errno> {
    match mount_change(path, MountPropagationFlags::SHARED) {
        Err(Errno::INVAL) => {
            mount_bind(path, path)?;
            mount_change(path, MountPropagationFlags::SHARED)
        }
        done => done,
    }
}

/// A bind mount of `source` that is attached nowhere yet. If the source is shared, it stays its peer, in whichever mount
/// namespace it is attached.
pub(crate) fn detached_peer(source: &OwnedFd) -> Result<OwnedFd, Errno> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_EMPTY_PATH
        | OpenTreeFlags::AT_RECURSIVE;
    open_tree(source, "", flags)
}

/// Whether an open file is on a mount that is neither shared nor a slave, so that no mount propagates to or from it. False if
/// that is unknown.
pub(crate) fn is_private(file: &OwnedFd) -> bool {
    // Read to the end, because a node may have thousands of mounts.
    let read = |name: &str| {
        let opened = open(
            format!("/proc/thread-self/{name}"),
            OFlags::RDONLY | OFlags::CLOEXEC,
            Mode::empty(),
        );
        read_to_string(File::from(opened.ok()?)).ok()
    };
    let found = || {
        let about_file = read(&format!("fdinfo/{}", file.as_raw_fd()))?;
        let mount_id = about_file.lines().find_map(|line| line.strip_prefix("mnt_id:"))?;
        is_listed_as_private(&read("mountinfo")?, mount_id.trim())
    };
    found() == Some(true)
}

/// Source: proc_pid_mountinfo(5). The optional fields begin with the seventh, and end with a dash.
fn is_listed_as_private(mountinfo: &str, mount_id: &str) -> Option<bool> {
    let line = mountinfo
        .lines()
        .find(|line| line.split(' ').next() == Some(mount_id))?;
    let mut optional = line.split(' ').skip(6).take_while(|field| *field != "-");
    Some(!optional.any(|field| field.starts_with("shared:") || field.starts_with("master:")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_mounts_and_slaves_are_not_private() {
        let mountinfo = "28 1 8:0 / / rw - ext4 shared:1 rw\n2 28 0:1 / /a rw shared:2 - tmpfs x rw\n3 28 0:1 / /b rw master:2 - tmpfs x rw\n";
        let found = ["28", "2", "3", "4"].map(|id| is_listed_as_private(mountinfo, id));
        assert_eq!(found, [Some(true), Some(false), Some(false), None]);
    }
}
