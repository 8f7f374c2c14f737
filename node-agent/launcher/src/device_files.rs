//! /dev of a container. [`device_filter`](crate::device_filter) decides which devices it may open.

use std::path::Path;

use rustix::fs::{
    AtFlags, Dir, FileType, Gid, Mode, OFlags, Uid, chmodat, chownat, mknodat, open, stat, symlinkat,
};
use rustix::io::Errno;
use rustix::mount::MountFlags;

use crate::mount_points::{ONLY_DATA, Root};
use crate::plan::{Container, Device};
use crate::step::Step;

/// The devices of every container. Source: the OCI runtime specification.
pub(crate) const STANDARD: [&str; 6] = [
    "/dev/null",
    "/dev/zero",
    "/dev/full",
    "/dev/random",
    "/dev/urandom",
    "/dev/tty",
];
const LINKS: [(&str, &str); 5] = [
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
    ("ptmx", "pts/ptmx"),
];
/// What even a privileged container does not get from the node's /dev.
const NOT_COPIED: [&str; 6] = [".", "..", "pts", "shm", "mqueue", "console"];

pub(crate) fn create(root: &Root, container: &Container) -> Result<(), String> {
    mount_file_systems(root).or_cannot("mount /dev")?;
    for device in STANDARD.map(Device::at).iter().chain(&container.devices) {
        add(root, device).or_cannot(format_args!("add the device {}", device.host_path))?;
    }
    if container.privileged {
        add_all(root, "/dev").or_cannot("add the devices of the node")?;
    }
    Ok(())
}

/// The sizes are those of containerd.
fn mount_file_systems(root: &Root) -> Result<(), Errno> {
    root.mount(
        "tmpfs",
        "/dev",
        MountFlags::NOSUID | MountFlags::STRICTATIME,
        "mode=755,size=65536k",
    )?;
    root.mount("tmpfs", "/dev/shm", ONLY_DATA, "mode=1777,size=65536k")?;
    match root.mount("mqueue", "/dev/mqueue", ONLY_DATA, "") {
        // A kernel may be built without message queues.
        Ok(()) | Err(Errno::NODEV) => {}
        Err(error) => return Err(error),
    }
    let terminals = |group: &str| {
        let options = format!("newinstance,ptmxmode=0666,mode=0620{group}");
        root.mount(
            "devpts",
            "/dev/pts",
            MountFlags::NOSUID | MountFlags::NOEXEC,
            &options,
        )
    };
    // The group tty does not exist in a user namespace.
    terminals(",gid=5").or_else(|_| terminals(""))?;
    let directory = root.find("/dev")?;
    LINKS
        .into_iter()
        .try_for_each(|(name, target)| symlinkat(target, &directory, name))
}

/// Creates a file of its own if it may, so that a chmod in the container does not change the node's.
fn add(root: &Root, device: &Device) -> Result<(), Errno> {
    let of_node = stat(&device.host_path)?;
    let (kind, mode) = (
        FileType::from_raw_mode(of_node.st_mode),
        Mode::from_raw_mode(of_node.st_mode),
    );
    let path = Path::new(&device.path);
    // The root itself is mounted with nodev.
    let Some((parent, name)) = path
        .parent()
        .zip(path.file_name())
        .filter(|_| path.starts_with("/dev"))
    else {
        return root.bind(&device.host_path, &device.path, kind);
    };
    let parent = root.create(parent, FileType::Directory)?;
    match mknodat(&parent, name, kind, mode, of_node.st_rdev) {
        Err(Errno::PERM) => return root.bind(&device.host_path, &device.path, kind),
        Err(Errno::EXIST) => return Ok(()),
        created => created?,
    }
    let (owner, group) = (Uid::from_raw(of_node.st_uid), Gid::from_raw(of_node.st_gid));
    chownat(&parent, name, Some(owner), Some(group), AtFlags::empty())?;
    chmodat(&parent, name, mode, AtFlags::empty())
}

fn add_all(root: &Root, directory: &str) -> Result<(), Errno> {
    for entry in Dir::new(open(directory, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy();
        let path = format!("{directory}/{name}");
        let added = match entry.file_type() {
            _ if NOT_COPIED.contains(&&*name) => Ok(()),
            FileType::Directory => add_all(root, &path),
            FileType::CharacterDevice | FileType::BlockDevice => add(root, &Device::at(&path)),
            _ => Ok(()),
        };
        // Devices come and go, and an ordinary user may not see all.
        if !matches!(added, Err(Errno::NOENT | Errno::ACCESS)) {
            added?;
        }
    }
    Ok(())
}
