//! The volumes of a container as paths of the node, which is what engines need. The engine mounts them.

use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use bosun_host::Disk;
use bosun_launcher::path_of;
use rustix::fs::{FileType, fstat, readlink, rmdir, unlink};
use rustix::mount::{UnmountFlags, mount_bind_recursive, unmount};

use crate::container::ContainerSpec;
use crate::linux::mounts::create_target;
use crate::linux::propagation::is_private;
use crate::mount::Propagation;
use crate::volumes::{VolumeMount, Volumes, open_source};

/// The directory in the data directory where parts of volumes are mounted.
pub(super) const PARTS: &str = "parts";

/// A bind mount from the node into a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BindMount {
    /// Its path on the node.
    pub(crate) source: String,
    /// Where the container sees it.
    pub(crate) target: String,
    /// The container cannot change it.
    pub(crate) read_only: bool,
    /// Where later mounts below it become visible.
    pub(crate) propagation: Propagation,
}

/// The bind mounts of a container. Creates missing volumes. If a container mounts only part of a volume, that part
/// is mounted below `parts` first: containers may write to the volume, so a path within it could lead elsewhere by
/// the time the engine follows it.
pub(super) fn bind_mounts(
    volumes: &Volumes,
    parts: &Path,
    disk: &dyn Disk,
    spec: &ContainerSpec,
) -> Result<Vec<BindMount>, String> {
    let wanted = volumes.prepare(disk, spec)?;
    let parts = parts.join(&*spec.id.pod_uid);
    let named = |mount: &VolumeMount, problem: String| format!("volumeMount {:?}: {problem}", mount.target);
    let mut mounts = Vec::with_capacity(wanted.len());
    for (index, mount) in wanted.iter().enumerate() {
        let part = parts.join(format!("{}.{}.{index}", spec.id.container, spec.id.run));
        let opened = open_source(mount).map_err(|problem| named(mount, problem))?;
        let source = source(mount, &opened, &part).map_err(|problem| named(mount, problem))?;
        // An engine would refuse the container, as on nodes without systemd. Most that ask for it, such as exporters of
        // metrics, work with the mounts that exist at their start.
        let receives_nothing = mount.propagation == Propagation::HostToContainer && is_private(&opened);
        mounts.push(BindMount {
            source,
            target: mount.target.clone(),
            read_only: mount.read_only,
            propagation: if receives_nothing {
                Propagation::Private
            } else {
                mount.propagation
            },
        });
    }
    Ok(mounts)
}

fn source(mount: &VolumeMount, opened: &OwnedFd, part: &Path) -> Result<String, String> {
    if mount.sub_path.is_empty() {
        let path = readlink(path_of(opened), Vec::new()).map_err(|error| error.to_string())?;
        return path
            .into_string()
            .map_err(|error| format!("its path {:?} is not valid UTF-8", error.into_cstring()));
    }
    let is_directory =
        fstat(opened).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Directory);
    create_target(part, is_directory)
        .and_then(|()| mount_bind_recursive(path_of(opened), part))
        .map_err(|error| format!("its subPath cannot be mounted: {error}; run the agent as root"))?;
    let no_text = || format!("its path {} is not valid UTF-8", part.display());
    part.to_str().map(str::to_owned).ok_or_else(no_text)
}

/// Unmounts the `subPath`s of a pod without containers, ahead of its cleanup. Only engines need such mounts on the node.
pub fn unmount_sub_paths(disk: &dyn Disk, data_directory: &Path, pod_uid: &str) {
    unmount_parts(&data_directory.join(PARTS), disk, pod_uid);
}

/// Unmounts what [`bind_mounts`] mounted for a pod. Never removes recursively: if something were still mounted, that
/// would delete the content of the volume.
pub(super) fn unmount_parts(parts: &Path, disk: &dyn Disk, pod_uid: &str) {
    let directory: PathBuf = parts.join(pod_uid);
    for name in disk.list(&directory).unwrap_or_default() {
        let path = directory.join(name);
        let unmounted = unmount(&path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW);
        let removed = rmdir(&path).or_else(|_| unlink(&path));
        tracing::trace!(path = %path.display(), ?unmounted, ?removed, "unmounted a part of a volume");
    }
    let removed = rmdir(&directory);
    tracing::trace!(path = %directory.display(), ?removed, "removed the directory for parts of volumes");
}
