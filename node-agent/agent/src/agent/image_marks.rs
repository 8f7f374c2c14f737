//! Remembers which pods run from their images, by an empty file for each. The agent may die before the servers know it, and
//! the next agent must not start the pod's other containers as host processes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, OpenMode};
use bosun_proto::pod_runtime::from_image;

use crate::pod::PodRecord;

/// The marks of a node. They are not synced: no container outlives a power failure, and then the agent decides again.
pub(super) struct ImageMarks {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    uids: BTreeSet<Arc<str>>,
}

impl ImageMarks {
    pub(super) fn load(disk: Arc<dyn Disk>, data_directory: &Path) -> Self {
        let directory = data_directory.join("image-pods");
        let uids = disk
            .list(&directory)
            .unwrap_or_default()
            .into_iter()
            .map(Arc::from)
            .collect();
        Self {
            disk,
            directory,
            uids,
        }
    }

    pub(super) fn contains(&self, uid: &str) -> bool {
        self.uids.contains(uid)
    }

    /// Marks the pod if it has got its images. Has to succeed before a container of the pod starts. The error is a sentence for users.
    pub(super) fn note(&mut self, record: &PodRecord) -> Result<(), String> {
        let uid = &record.uid;
        if from_image(&record.pod) == Some(true) && !self.contains(uid) {
            let path = self.directory.join(&**uid);
            let create = || self.disk.open(&path, OpenMode::WriteOrCreate);
            create()
                .or_else(|_| {
                    self.disk
                        .create_directory(&self.directory)
                        .and_then(|()| create())
                })
                .map_err(|error| format!("cannot create {}: {error}", path.display()))?;
            self.uids.insert(Arc::clone(uid));
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, uid: &str) {
        if self.uids.remove(uid)
            && let Err(error) = self.disk.remove(&self.directory.join(uid))
        {
            tracing::warn!(uid, %error, "cannot remove the mark of a pod with images");
        }
    }

    /// Removes the marks of all other pods.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        for uid in self.uids.clone().iter().filter(|uid| !is_kept(uid)) {
            self.remove(uid);
        }
    }
}
