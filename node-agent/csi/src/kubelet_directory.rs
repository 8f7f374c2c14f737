//! The directory that the agent shares with drivers: its layout, and the rule that it belongs to one agent.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use bosun_host::{Disk, DiskLock};
use rustix::io::Errno;
use rustix::mount::{MountPropagationFlags, mount_bind_recursive, mount_change};

use crate::journal::{Target, VolumeId, sha256};
use crate::mount_table::{has_mounts_in, is_mount_point, is_shared};

/// Where the charts of drivers expect the directory.
pub const DEFAULT_DIRECTORY: &str = "/var/lib/kubelet";
/// The directory in it where registrars listen.
pub const REGISTRY: &str = "plugins_registry";
/// The file with the data directory of the agent that owns the directory.
const OWNER: &str = "bosun-owner";
/// Only a kubelet or its installer creates these.
const KUBELET_FILES: [&str; 4] = [
    "config.yaml",
    "cpu_manager_state",
    "device-plugins/kubelet.sock",
    "pki",
];

/// The directory, by the absolute path under which drivers know it. Some drivers parse the paths below it, so those are the kubelet's.
#[derive(Clone, Debug)]
pub(crate) struct KubeletDirectory(pub(crate) PathBuf);

impl KubeletDirectory {
    /// The data directory of the agent that has claimed the directory.
    pub(crate) fn owner(&self) -> Option<PathBuf> {
        fs::read_to_string(self.0.join(OWNER)).ok().map(PathBuf::from)
    }

    /// Keeps other agents out for as long as this data directory exists. The lock is not enough, because drivers keep running while
    /// their agent restarts.
    pub(crate) fn set_owner(&self, disk: &dyn Disk, data_directory: &Path) -> io::Result<()> {
        record_path(disk, &self.0.join(OWNER), data_directory)
    }

    /// Creates and locks the directory for the agent with this data directory. Changes nothing in that of a kubelet or of another agent.
    pub(crate) fn claim(&self, disk: &dyn Disk, data_directory: &Path) -> io::Result<Box<dyn DiskLock>> {
        if self.owner().as_deref() != Some(data_directory) {
            self.check_unused()?;
        }
        create_directory(&self.0)?;
        let lock = disk
            .lock(&self.0.join("bosun-lock"))
            .map_err(|error| match error.kind() {
                ErrorKind::WouldBlock => io::Error::other("another agent is using it"),
                _ => error,
            })?;
        for name in ["plugins", REGISTRY, "pods"] {
            create_directory(&self.0.join(name))?;
        }
        create_directory(&self.journal())?;
        Ok(lock)
    }

    fn check_unused(&self) -> io::Result<()> {
        if let Some(name) = KUBELET_FILES.iter().find(|name| self.0.join(name).exists()) {
            return Err(io::Error::other(format!(
                "it has {name}, so it belongs to a kubelet"
            )));
        }
        match self.owner().filter(|owner| owner.exists()) {
            Some(owner) => Err(io::Error::other(format!(
                "it belongs to the agent with the data directory {}",
                owner.display()
            ))),
            None => Ok(()),
        }
    }

    /// Lets the node see what drivers mount inside their containers. On machines with systemd, it does already.
    pub(crate) fn share(&self) -> io::Result<()> {
        if is_shared(&self.0)? {
            return Ok(());
        }
        if !is_mount_point(&self.0)? {
            mount_bind_recursive(&self.0, &self.0)?;
        }
        let flags = MountPropagationFlags::SHARED | MountPropagationFlags::REC;
        Ok(mount_change(&self.0, flags)?)
    }

    /// The journal is beside the mounts, so that an agent with an emptied data directory still unmounts them.
    pub(crate) fn journal(&self) -> PathBuf {
        self.0.join("bosun-volumes")
    }

    pub(crate) fn staging_path(&self, id: &VolumeId) -> PathBuf {
        self.staging_root(id).join(sha256(&id.handle)).join("globalmount")
    }

    fn staging_root(&self, id: &VolumeId) -> PathBuf {
        self.0.join("plugins/kubernetes.io/csi").join(&id.driver)
    }

    pub(crate) fn target_path(&self, target: &Target) -> PathBuf {
        self.target_parent(target).join("mount")
    }

    pub(crate) fn target_parent(&self, target: &Target) -> PathBuf {
        let Target { pod_uid, volume } = target;
        self.0
            .join(format!("pods/{pod_uid}/volumes/kubernetes.io~csi/{volume}"))
    }

    /// Whether a driver has put a volume at a target: as a mount, or as a link to one.
    pub(crate) fn has_volume_at(&self, target: &Target) -> bool {
        let path = self.target_path(target);
        is_mount_point(&path).unwrap_or(false) || path.is_symlink()
    }

    /// Removes the staging path of a volume. The directories that volumes share stay, because drivers mount them.
    pub(crate) fn remove_staging_path(&self, id: &VolumeId) -> io::Result<()> {
        remove_mount_point(&self.staging_path(id), &self.staging_root(id))
    }

    /// Removes a target path, and the pod's directory with the last one.
    pub(crate) fn remove_target_path(&self, target: &Target) -> io::Result<()> {
        remove_mount_point(&self.target_path(target), &self.0.join("pods"))
    }
}

/// Removes a mount point, and the empty directories between it and `kept`. Never removes a file.
///
/// This checks the driver's answer, because the kernel refuses to remove a mount point. The removal also detaches the copies of the
/// mount in other mount namespaces, which would keep the file system alive (mount_namespaces(7)).
fn remove_mount_point(path: &Path, kept: &Path) -> io::Result<()> {
    let still_mounted = || Err(io::Error::other("the driver has left the volume mounted"));
    match rustix::fs::rmdir(path) {
        Ok(()) | Err(Errno::NOENT) => {}
        Err(Errno::BUSY) => return still_mounted(),
        // A driver may stage a volume in a subdirectory.
        Err(Errno::NOTEMPTY) if has_mounts_in(path)? => return still_mounted(),
        Err(Errno::NOTEMPTY | Errno::NOTDIR) => {
            tracing::warn!(path = %path.display(), "kept the files that a CSI driver has left at a mount point");
        }
        Err(error) => return Err(error.into()),
    }
    for above in path.ancestors().skip(1) {
        if above == kept || fs::remove_dir(above).is_err() {
            break;
        }
    }
    Ok(())
}

/// Creates a directory and those above it. Other users of the machine cannot reach volumes through them.
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(path)
}

/// Puts a path into a file, unless the file has it already: an agent has to restart on a full disk, too.
pub(crate) fn record_path(disk: &dyn Disk, file: &Path, path: &Path) -> io::Result<()> {
    let content = path.as_os_str().as_encoded_bytes();
    if disk.read(file).is_ok_and(|stored| stored == content) {
        return Ok(());
    }
    disk.write_atomically(file, content)
}

#[cfg(test)]
mod tests {
    use bosun_host::Host;
    use tempfile::tempdir;

    use super::*;

    fn refusal(directory: &KubeletDirectory, data_directory: &Path) -> Option<String> {
        let claimed = directory.claim(&*Host::system().disk, data_directory);
        claimed.err().map(|error| error.to_string())
    }

    #[test]
    fn the_directory_of_a_kubelet_stays_untouched() {
        let root = tempdir().unwrap();
        fs::write(root.path().join("cpu_manager_state"), "").unwrap();
        let refusal = refusal(&KubeletDirectory(root.path().into()), Path::new("/data"));
        assert!(refusal.unwrap().contains("belongs to a kubelet"));
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
    }

    #[test]
    fn the_directory_belongs_to_an_agent_until_its_data_is_removed() {
        let [root, first, second] = [(); 3].map(|()| tempdir().unwrap());
        let directory = KubeletDirectory(root.path().join("kubelet"));
        let lock = directory.claim(&*Host::system().disk, first.path()).unwrap();
        assert!(refusal(&directory, first.path()).unwrap().contains("is using it"));
        directory.set_owner(&*Host::system().disk, first.path()).unwrap();
        drop(lock);
        assert!(
            refusal(&directory, second.path())
                .unwrap()
                .contains("belongs to the agent")
        );
        assert_eq!(refusal(&directory, first.path()), None);
        drop(first);
        assert_eq!(refusal(&directory, second.path()), None);
    }

    #[test]
    fn only_the_empty_directories_of_one_volume_are_removed() {
        let root = tempdir().unwrap();
        let directory = KubeletDirectory(root.path().into());
        let id = VolumeId {
            driver: "disks".into(),
            handle: "a".into(),
        };
        let path = directory.staging_path(&id);
        create_directory(&path).unwrap();
        fs::write(path.join("data"), "").unwrap();
        directory.remove_staging_path(&id).unwrap();
        fs::remove_file(path.join("data")).expect("the file is still there");
        directory.remove_staging_path(&id).unwrap();
        assert_eq!(fs::read_dir(directory.staging_root(&id)).unwrap().count(), 0);
    }
}
