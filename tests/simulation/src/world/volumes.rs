//! What containers have written into volumes, and whether it is still there. Nobody in the cluster sees this; the
//! invariants do.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Disk;
use parking_lot::{Mutex, MutexGuard};

use super::Export;

/// The file in each volume that grows by a byte with each container that starts.
const STARTS: &str = "starts";

/// The data of one volume on one node.
#[derive(Clone)]
pub(crate) struct VolumeData {
    pub(crate) node: String,
    /// The name of the PersistentVolume.
    pub(crate) volume: String,
    /// When it was found gone, or different from what containers have written.
    pub(crate) lost: Option<Duration>,
    disk: Arc<dyn Disk>,
    file: PathBuf,
    written: Vec<u8>,
}

impl VolumeData {
    fn look(&mut self, now: Duration) {
        if self.lost.is_none() && self.disk.read(&self.file).unwrap_or_default() != self.written {
            self.lost = Some(now);
        }
    }
}

/// The data of all volumes. Clones share it.
#[derive(Clone)]
pub(crate) struct Volumes {
    /// By node and volume.
    local: Arc<Mutex<BTreeMap<(String, String), VolumeData>>>,
    pub(crate) export: Export,
}

impl Volumes {
    pub(super) fn new(export: Export) -> Self {
        Self {
            local: Arc::default(),
            export,
        }
    }

    /// A container starts with the volume whose files are in this directory, and writes something. Returns the volume's
    /// name.
    pub(super) fn write(&self, node: &str, disk: &Arc<dyn Disk>, directory: &Path, now: Duration) -> String {
        // The agent puts them into persistent-volumes/NAME/files.
        let name = directory.parent().and_then(Path::file_name);
        let name = name.unwrap_or_default().to_string_lossy().into_owned();
        let mut volumes = self.lock();
        let data = volumes
            .entry((node.to_owned(), name.clone()))
            .or_insert_with(|| VolumeData {
                node: node.to_owned(),
                volume: name.clone(),
                lost: None,
                disk: Arc::clone(disk),
                file: directory.join(STARTS),
                written: Vec::new(),
            });
        data.look(now);
        if data.lost.is_none() {
            data.written.push(b'.');
            disk.write_atomically(&data.file, &data.written)
                .expect("the disks of nodes have room");
        }
        name
    }

    /// Notes what is not there any more.
    pub(crate) fn look(&self, now: Duration) {
        self.lock().values_mut().for_each(|data| data.look(now));
    }

    /// Returns the lost directories, and forgets them. A later directory with the same name then counts as a new one.
    pub(crate) fn take_lost(&self) -> Vec<VolumeData> {
        let mut volumes = self.lock();
        let lost = volumes.extract_if(.., |_, data| data.lost.is_some());
        lost.map(|(_, data)| data).collect()
    }

    pub(crate) fn all(&self) -> Vec<VolumeData> {
        self.lock().values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, String), VolumeData>> {
        self.local.lock()
    }
}
