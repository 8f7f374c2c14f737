//! The machine's disk, on which some control groups cannot be created. So one machine shows each way to pause processes.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bosun_host::{Disk, DiskFile, DiskLock, Host, OpenMode, Space};

/// The host for a runtime of the checks.
pub(super) fn host_for(kind: &str) -> Host {
    let read_only = match kind {
        "process_with_cgroup_v1" => "/sys/fs/cgroup/unified",
        "process_without_cgroups" => "/sys/fs/cgroup",
        _ => return Host::system(),
    };
    let disk = Host::system().disk;
    Host {
        disk: Arc::new(RestrictedDisk { disk, read_only }),
        ..Host::system()
    }
}

struct RestrictedDisk {
    disk: Arc<dyn Disk>,
    /// No directory can be created below this path.
    read_only: &'static str,
}

impl Disk for RestrictedDisk {
    fn create_directory(&self, path: &Path) -> io::Result<()> {
        if path.starts_with(self.read_only) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.disk.create_directory(path)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn DiskFile>> {
        self.disk.open(path, mode)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.disk.list(directory)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_directory(path)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.disk.sync_directory(directory)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        self.disk.lock(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.disk.space(path)
    }
}
