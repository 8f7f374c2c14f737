//! /proc and /sys of a container.

use std::fs::File;
use std::io;

use rustix::fs::{FileType, Mode, OFlags, open, readlinkat, symlinkat};
use rustix::io::Errno;
use rustix::mount::MountFlags;

use crate::mount_points::{ONLY_DATA, Root, kind_of, path_of};
use crate::plan::Container;
use crate::step::Step;

/// Files in /proc and /sys that no container sees. Through them, root could read the node's memory. Source: Docker's list, which
/// the kubelet uses as well.
pub const MASKED: [&str; 12] = [
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
];
/// Files in /proc that no container may write to. Through them, root could restart the node. Source: as for [`MASKED`].
pub const READ_ONLY: [&str; 5] = [
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
];
const CGROUPS: &str = "/sys/fs/cgroup";

/// With such a link, a later mount could lead the masks elsewhere (CVE-2023-28642).
pub(crate) fn refuse_links(root: &Root) -> Result<(), String> {
    let is_link = |name: &&str| readlinkat(&root.0, *name, Vec::new()).is_ok();
    match ["proc", "sys", "dev"].into_iter().find(is_link) {
        Some(name) => Err(format!(
            "/{name} is a symbolic link in the image; make it a directory"
        )),
        None => Ok(()),
    }
}

pub(crate) fn mount(root: &Root, container: &Container) -> Result<(), String> {
    let mut flags = ONLY_DATA;
    flags.set(MountFlags::RDONLY, !container.privileged);
    // A user namespace may only mount these for PID and network namespaces of its own. Its user has no rights in the node's.
    let of_node = |error, path| match error {
        Errno::PERM if container.overlay.user_xattr => root.bind(path, path, FileType::Directory),
        _ => Err(error),
    };
    root.mount("proc", "/proc", ONLY_DATA, "")
        .or_else(|error| of_node(error, "/proc"))
        .or_cannot("mount /proc")?;
    match root.mount("sysfs", "/sys", flags, "") {
        Ok(()) => mount_control_groups(root, flags).or_cannot("mount the control groups")?,
        Err(error) => of_node(error, "/sys")
            .and_then(|()| root.protect("/sys"))
            // systemd lets users write to their control groups.
            .and_then(|()| mask(root, CGROUPS))
            .or_cannot("mount /sys")?,
    }
    if container.privileged {
        return Ok(());
    }
    for path in READ_ONLY {
        let protect = |file| {
            root.bind(&path_of(&file), path, kind_of(&file)?)
                .and_then(|()| root.protect(path))
        };
        if_present(root, path, protect).or_cannot(format_args!("make {path} read-only"))?;
    }
    MASKED
        .into_iter()
        .try_for_each(|path| mask(root, path).or_cannot(format_args!("hide {path}")))
}

fn if_present(
    root: &Root,
    path: &str,
    change: impl FnOnce(std::os::fd::OwnedFd) -> Result<(), Errno>,
) -> Result<(), Errno> {
    match root.find(path) {
        Err(Errno::NOENT) => Ok(()),
        found => change(found?),
    }
}

fn mask(root: &Root, path: &str) -> Result<(), Errno> {
    if_present(root, path, |file| match kind_of(&file)? {
        FileType::Directory => root.mount("tmpfs", path, MountFlags::RDONLY, ""),
        kind => root.bind(&path_of(&root.find("/dev/null")?), path, kind),
    })
}

/// Mounts the node's hierarchies again, which shows only the container's own groups. Java and Go read their limits there.
fn mount_control_groups(root: &Root, flags: MountFlags) -> io::Result<()> {
    let groups = open(
        "/proc/self/cgroup",
        OFlags::RDONLY | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    let groups = io::read_to_string(File::from(groups))?;
    let hierarchies = groups.lines().filter_map(|line| line.split(':').nth(1));
    let of_version_1: Vec<&str> = hierarchies
        .filter(|controllers| !controllers.is_empty())
        .collect();
    if !of_version_1.contains(&"memory") {
        return Ok(root.mount("cgroup2", CGROUPS, flags, "")?);
    }
    root.mount("tmpfs", CGROUPS, ONLY_DATA, "mode=755")?;
    let directory = root.find(CGROUPS)?;
    for controllers in of_version_1 {
        let name = controllers.trim_start_matches("name=");
        root.mount("cgroup", &format!("{CGROUPS}/{name}"), flags, controllers)?;
        for controller in name.split(',').filter(|controller| *controller != name) {
            symlinkat(name, &directory, controller)?;
        }
    }
    Ok(())
}
