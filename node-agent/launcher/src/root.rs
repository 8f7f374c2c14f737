//! Builds the root file system of a new container, and makes it the root of this process.

use std::ffi::CString;
use std::os::fd::OwnedFd;

use rustix::fs::{
    Dir, FileType, Gid, Mode, OFlags, PROC_SUPER_MAGIC, Uid, chmod, chown, fstat, fstatfs, mkdirat, openat,
};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, MoveMountFlags, UnmountFlags, mount, mount_change, mount_move,
    move_mount, unmount,
};
use rustix::process::{chdir, chroot, fchdir, pivot_root};

use crate::mount_points::{Root, kind_of, make_read_only, path_of};
use crate::plan::{Bind, Container, Identity, Overlay, Process, Propagation};
use crate::step::Step;
use crate::{device_files, hooks, kernel_files, user};

/// Where the overlay is mounted, in the scratch directory.
pub(crate) const MOUNT_POINT: &str = "root";
/// The kernel cuts off longer mount options without an error, in bytes.
const OPTIONS_BYTES_MAX: usize = 4095;

/// Returns the container's user, and whether only chroot(2) was allowed. `sources` has a detached mount for each bind.
pub(crate) fn enter(
    container: &Container,
    process: &Process,
    sources: Vec<OwnedFd>,
) -> Result<(Identity, bool), String> {
    mount_change(
        "/",
        MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC,
    )
    .or_cannot("separate the mounts from the node's")?;
    let root = mount_overlay(&container.overlay).map_err(|error| {
        let directory = container.overlay.scratch.display();
        let cure = match error {
            Errno::INVAL => "; the data directory must be on a local file system such as ext4 or XFS (in a container: on a volume)",
            Errno::PERM | Errno::NODEV => "; this needs the kernel module overlay and, without root, Linux 5.11",
            _ => "",
        };
        format!("cannot mount the image in {directory}: {error}{cure}")
    })?;
    let identity = user::look_up(&root, &container.user, &container.groups)?;
    // Before any volume is mounted. Until then, no other process can change what these steps find.
    kernel_files::refuse_links(&root)?;
    mount_image_volumes(&root, container)?;
    device_files::create(&root, container)?;
    kernel_files::mount(&root, container)?;
    let binds = || container.binds.iter().zip(&sources);
    for (bind, source) in binds() {
        attach(&root, bind, source).or_cannot(format_args!("mount {:?}", bind.target))?;
    }
    let directory = &process.working_directory;
    match root.create(directory, FileType::Directory) {
        // An NFS server may refuse root, and let the container's user in.
        Ok(_) | Err(Errno::ACCESS) => {}
        Err(error) => return Err(error).or_cannot(format_args!("create the workingDir {directory:?}")),
    }
    // After the last mount, since a mount point may have to be created inside another mount.
    for (bind, source) in binds().filter(|(bind, _)| bind.read_only) {
        make_read_only(&path_of(source)).or_cannot(format_args!("make {:?} read-only", bind.target))?;
    }
    hooks::run(container)?;
    if container.read_only_root {
        root.protect("/").or_cannot("make the root read-only")?;
    }
    Ok((identity, change_root(&root).or_cannot("change the root")?))
}

fn mount_overlay(overlay: &Overlay) -> Result<Root, Errno> {
    let scratch = Root::open(&overlay.scratch)?;
    for name in ["upper", "work", MOUNT_POINT] {
        mkdirat(&scratch.0, name, Mode::from_raw_mode(0o755))?;
    }
    // By descriptor, because a comma or a colon in the path would end an option.
    let base = path_of(&scratch.0);
    let target = format!("{base}/{MOUNT_POINT}");
    let lower = if overlay.layers.is_empty() {
        target.clone()
    } else {
        chdir(&overlay.layers_directory)?;
        overlay.layers.join(":")
    };
    let xattr = if overlay.user_xattr { ",userxattr" } else { "" };
    let mount_with = |more: &str| {
        let options =
            format!("upperdir={base}/upper,workdir={base}/work,index=off{xattr}{more},lowerdir={lower}");
        if options.len() > OPTIONS_BYTES_MAX {
            return Err(Errno::TOOBIG);
        }
        let options = CString::new(options).map_err(|_| Errno::INVAL)?;
        mount(
            "overlay",
            &target,
            "overlay",
            MountFlags::NODEV,
            options.as_c_str(),
        )
    };
    // Without `volatile` (Linux 5.10), each container's end syncs the whole disk.
    mount_with(",volatile").or_else(|_| mount_with(""))?;
    Root::open(&target)
}

/// Each becomes a mount of its own, which stays writable when the root becomes read-only.
fn mount_image_volumes(root: &Root, container: &Container) -> Result<(), String> {
    let is_free = |path: &&String| container.binds.iter().all(|bind| bind.target != **path);
    for (index, path) in container.image_volumes.iter().filter(is_free).enumerate() {
        let mounted = mount_point(root, path, FileType::Directory).and_then(|directory| {
            let source = image_volume_source(directory, &container.overlay, index)?;
            Ok(root.bind(&path_of(&source), path, FileType::Directory)?)
        });
        mounted.or_cannot(format_args!("create the image's volume {path:?}"))?;
    }
    Ok(())
}

/// Replaces an empty directory by one on the node's file system, because Docker in a container cannot keep its layers on overlayfs.
/// A directory with files stays, which saves copying them at each start.
fn image_volume_source(directory: OwnedFd, overlay: &Overlay, index: usize) -> Result<OwnedFd, Errno> {
    let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut entries = Dir::new(openat(&directory, ".", flags, Mode::empty())?)?;
    // Two entries are `.` and `..`.
    if entries.nth(2).is_some() {
        return Ok(directory);
    }
    let source = Root::open(&overlay.scratch)?.create(format!("volumes/{index}"), FileType::Directory)?;
    let of_image = fstat(&directory)?;
    let (owner, group) = (Uid::from_raw(of_image.st_uid), Gid::from_raw(of_image.st_gid));
    chown(path_of(&source), Some(owner), Some(group))?;
    chmod(path_of(&source), Mode::from_raw_mode(of_image.st_mode))?;
    Ok(source)
}

fn attach(root: &Root, bind: &Bind, source: &OwnedFd) -> std::io::Result<()> {
    let kind = kind_of(source)?;
    let target = mount_point(root, &bind.target, kind)?;
    if kind.is_dir() != kind_of(&target)?.is_dir() {
        let problem =
            "only one of the volume and the path in the image is a directory; use subPath to mount one file";
        return Err(std::io::Error::other(problem));
    }
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    move_mount(source, "", target, "", flags)?;
    let propagation = match bind.propagation {
        Propagation::Private => MountPropagationFlags::PRIVATE,
        Propagation::HostToContainer => MountPropagationFlags::DOWNSTREAM,
        Propagation::Bidirectional => MountPropagationFlags::SHARED,
    };
    Ok(mount_change(
        path_of(source),
        propagation | MountPropagationFlags::REC,
    )?)
}

/// A mount over the root would be left behind when the root is changed. One in /proc could deceive programs of the node.
fn mount_point(root: &Root, path: &str, kind: FileType) -> std::io::Result<OwnedFd> {
    let target = root.create(path, kind)?;
    let identity = |file| fstat(file).map(|file| (file.st_dev, file.st_ino));
    if identity(&target)? == identity(&root.0)? || fstatfs(&target)?.f_type == PROC_SUPER_MAGIC {
        return Err(std::io::Error::other(
            "it leads to / or into /proc; use another path",
        ));
    }
    Ok(target)
}

/// Returns true if it had to use chroot(2). Docker's seccomp profile refuses pivot_root(2), and so does a root in an initramfs.
fn change_root(root: &Root) -> Result<bool, Errno> {
    fchdir(&root.0)?;
    let is_refused = pivot_root(".", ".").is_err();
    if is_refused {
        mount_move(".", "/")?;
        chroot(".")?;
    } else {
        // The old root now lies on top of the new one.
        unmount(".", UnmountFlags::DETACH)?;
    }
    chdir("/")?;
    Ok(is_refused)
}
