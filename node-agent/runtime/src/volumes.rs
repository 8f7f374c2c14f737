//! The volumes of pods: creates and removes them, and opens what a container mounts.

use std::ffi::CString;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, Host};
use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags, chmod, open, stat};
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};

use crate::container::{ContainerId, ContainerSpec};
use crate::hosts_file::{self, HOSTS};
use crate::linux::mounts::{create_file, create_target, is_mounted, open_beneath};
use crate::linux::propagation::make_shared;
use crate::linux::tree_removal::remove_tree;
use crate::mount::{HostPathKind, Mount, MountSource, Propagation, set_group};

/// Every user may write to a pod's own volume.
const OPEN_MODE: Mode = Mode::from_raw_mode(0o777);

/// Where the volumes of pods are.
pub(crate) struct Volumes {
    root: PathBuf,
    /// Held while a volume is created, so that containers of a pod that start at the same time get the same one.
    making: Mutex<()>,
}

impl Volumes {
    /// The volumes below `root`.
    pub(crate) fn new(root: PathBuf) -> Self {
        Self {
            root,
            making: Mutex::default(),
        }
    }

    /// Creates the pod's own volumes. Returns everything that is to be mounted.
    pub(crate) fn prepare(&self, disk: &dyn Disk, spec: &ContainerSpec) -> Result<Vec<VolumeMount>, String> {
        let directory = self.root.join(&*spec.id.pod_uid);
        let mut mounts = Vec::with_capacity(spec.mounts.len() + 1);
        for mount in &spec.mounts {
            if mount.path.trim_matches('/').is_empty() {
                return Err("volumeMount \"/\": it would hide everything else; mount it below".to_owned());
            }
            let (source, kind) = match &mount.source {
                MountSource::Volume {
                    name,
                    memory,
                    size_limit,
                    group,
                } => {
                    let path = directory.join(name);
                    let _alone = self.making.lock();
                    let made = create_volume(disk, &path, *memory, *size_limit, *group);
                    made.map_err(|error| format!("volume {name:?} cannot be created: {error}"))?;
                    share_volume(&path, mount.propagation).map_err(|error| {
                        format!("volume {name:?} cannot be shared: {error}; run the agent as root")
                    })?;
                    (path, HostPathKind::Directory)
                }
                MountSource::Host { path, kind } => (PathBuf::from(path), *kind),
            };
            mounts.push(VolumeMount {
                source,
                kind,
                sub_path: mount.sub_path.clone(),
                target: mount.path.clone(),
                read_only: mount.read_only,
                propagation: mount.propagation,
            });
        }
        if let Some(target) = &spec.termination_message.path {
            let source = self.message_path(&spec.id);
            let made = disk
                .create_directory(&directory)
                .and_then(|()| Ok(create_file(&source)?))
                .and_then(|()| Ok(chmod(&source, Mode::from_raw_mode(0o666))?));
            made.map_err(|error| format!("the file for the termination message cannot be created: {error}"))?;
            mounts.push(VolumeMount {
                source,
                kind: HostPathKind::File,
                sub_path: String::new(),
                target: target.clone(),
                read_only: false,
                propagation: Propagation::Private,
            });
        }
        Ok(mounts)
    }

    /// For a host process: the node's /etc/hosts with the aliases of its pod. `None` if it needs none.
    pub(crate) fn prepare_hosts(
        &self,
        disk: &dyn Disk,
        spec: &ContainerSpec,
    ) -> Result<Option<VolumeMount>, String> {
        if spec.host_aliases.is_empty() || spec.mounts.iter().any(|mount| mount.path == HOSTS) {
            return Ok(None);
        }
        let directory = self.root.join(&*spec.id.pod_uid);
        let source = directory.join(format!(".hosts.{}", spec.id.container));
        disk.create_directory(&directory)
            .and_then(|()| hosts_file::write(disk, &source, hosts_file::of_node(disk), &spec.host_aliases))
            .map_err(|error| format!("{HOSTS} of the container cannot be written: {error}"))?;
        Ok(Some(VolumeMount {
            source,
            kind: HostPathKind::File,
            sub_path: String::new(),
            target: HOSTS.to_owned(),
            read_only: false,
            propagation: Propagation::Private,
        }))
    }

    /// The file for the termination message of a container. No volume can have such a name.
    pub(crate) fn message_path(&self, id: &ContainerId) -> PathBuf {
        let name = format!(".message.{}.{}", id.container, id.run);
        self.root.join(&*id.pod_uid).join(name)
    }

    pub(crate) fn remove(&self, disk: &dyn Disk, pod_uid: &str) {
        let directory = self.root.join(pod_uid);
        if disk.list(&directory).is_err() {
            return;
        }
        self.unmount(disk, pod_uid);
        if let Err(error) = remove_tree(&directory) {
            tracing::warn!(path = %directory.display(), %error, "cannot remove the volumes of an ended pod");
        }
    }

    /// Unmounts the volumes of all pods that are in memory, when no container runs any more. They lose their content,
    /// as after a reboot.
    pub(crate) fn unmount_all(&self, disk: &dyn Disk) {
        for pod_uid in self.pods(disk) {
            self.unmount(disk, &pod_uid);
        }
    }

    /// Unmounts the volumes of a pod that are in memory or shared, with everything that containers have mounted in them.
    fn unmount(&self, disk: &dyn Disk, pod_uid: &str) {
        let directory = self.root.join(pod_uid);
        for name in disk.list(&directory).unwrap_or_default() {
            // An error means that it is not a mount, as most volumes.
            let flags = UnmountFlags::DETACH | UnmountFlags::NOFOLLOW;
            while unmount(directory.join(&name), flags).is_ok() {
                tracing::trace!(name, "unmounted a volume");
            }
        }
    }

    /// Removes the volumes of an ended pod on a worker, since an emptyDir can be large.
    pub(crate) fn remove_in_background(self: &Arc<Self>, host: &Host, pod_uid: &Arc<str>) {
        if host.disk.list(&self.root.join(&**pod_uid)).is_err() {
            return;
        }
        let (volumes, disk, pod_uid) = (Arc::clone(self), Arc::clone(&host.disk), Arc::clone(pod_uid));
        let work = Box::pin(async move { volumes.remove(&*disk, &pod_uid) });
        if let Err(error) = host.workers.spawn("bosun-remove", work) {
            tracing::warn!(%error, "cannot start a thread that removes the volumes of an ended pod");
        }
    }

    /// The pods that have volumes.
    pub(crate) fn pods(&self, disk: &dyn Disk) -> Vec<String> {
        disk.list(&self.root).unwrap_or_default()
    }
}

/// A mount of a container whose source exists.
pub(crate) struct VolumeMount {
    source: PathBuf,
    kind: HostPathKind,
    pub(crate) sub_path: String,
    pub(crate) target: String,
    pub(crate) read_only: bool,
    pub(crate) propagation: Propagation,
}

/// A path of the node needs no mount if the container uses the same path.
pub(crate) fn is_there_already(mount: &Mount) -> bool {
    matches!(&mount.source, MountSource::Host { path, kind } if *path == mount.path && kind.check(Path::new(path)).is_ok()
            && stat(path.as_str()).is_ok())
        && mount.sub_path.is_empty()
        && !mount.read_only
}

/// Lets mounts propagate between the containers that have a volume of their pod. It becomes a mount of its own, so that
/// [`Volumes::unmount`] detaches what they have mounted in it. Otherwise the removal of the pod would delete those files.
fn share_volume(path: &Path, propagation: Propagation) -> io::Result<()> {
    if propagation == Propagation::Private {
        return Ok(());
    }
    let shared = make_shared(path);
    // If the agent may not mount, no container can have it both ways, and there is nothing to receive.
    if propagation == Propagation::Bidirectional {
        shared?;
    }
    Ok(())
}

/// Creates the directory of a volume, as a tmpfs if it is kept in memory.
fn create_volume(
    disk: &dyn Disk,
    path: &Path,
    memory: bool,
    size_limit: Option<u64>,
    group: Option<u32>,
) -> io::Result<()> {
    // A tmpfs is gone after a reboot and, without root, after the end of the supervisor, whose mount namespace had it.
    // Its directory is still there.
    if stat(path).is_ok() && (!memory || is_mounted(path)?) {
        return Ok(());
    }
    disk.create_directory(path)?;
    if memory {
        let options = size_limit.map_or_else(String::new, |bytes| format!("size={bytes}"));
        let options = CString::new(options).map_err(io::Error::other)?;
        let flags = MountFlags::NOSUID | MountFlags::NODEV;
        mount("tmpfs", path, "tmpfs", flags, options.as_c_str())?;
    }
    set_group(path, group)?;
    // With SGID, new files in it belong to the group as well.
    let mode = group.map_or(OPEN_MODE, |_| OPEN_MODE | Mode::SGID);
    // A tmpfs is sticky, and the kubelet leaves it so.
    chmod(path, if memory { mode | Mode::SVTX } else { mode })?;
    Ok(())
}

/// Opens the source of a mount. Creates it if necessary.
pub(crate) fn open_source(mount: &VolumeMount) -> Result<OwnedFd, String> {
    let VolumeMount {
        source: path,
        kind,
        sub_path,
        ..
    } = mount;
    if let Some(directory) = kind.makes_directory() {
        create_target(path, directory)
            .map_err(|error| format!("{} cannot be created: {error}", path.display()))?;
    }
    kind.check(path).map_err(|error| error.to_string())?;
    let source = open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())
        .map_err(|error| format!("{} cannot be opened: {error}", path.display()))?;
    if sub_path.is_empty() {
        return Ok(source);
    }
    open_beneath(&source, sub_path).map_err(|error| format!("subPath {sub_path:?} cannot be opened: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The volume was mounted where the container did not see it, and the container wrote to the node's directory.
    #[test]
    fn nothing_is_mounted_over_everything() {
        let directory = tempfile::tempdir().unwrap();
        let mount = Mount {
            path: "/".to_owned(),
            source: MountSource::Volume {
                name: "v".to_owned(),
                memory: false,
                size_limit: None,
                group: None,
            },
            sub_path: String::new(),
            read_only: false,
            propagation: Propagation::Private,
        };
        let mut spec = ContainerSpec {
            mounts: vec![mount],
            ..ContainerSpec::default()
        };
        spec.id.pod_uid = "p".into();
        let volumes = Volumes::new(directory.path().to_owned());
        let error = volumes
            .prepare(&*bosun_host::Host::system().disk, &spec)
            .err()
            .unwrap();
        assert!(error.contains("would hide everything"), "{error}");
    }
}
