//! Remembers the sandbox of each pod with init containers, by a file that counts only until the machine restarts.
//! [`crate::pod::sandbox`] decides what follows from it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, WallTime};
use bosun_runtime::linux::boot_file;

use crate::pod::PodRecord;
use crate::pod::sandbox::FirstRuns;

/// The sandboxes of a node.
pub(super) struct Sandboxes {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    /// What each file says, by the uid of its pod; `None` if it is from an earlier boot.
    files: BTreeMap<String, Option<FirstRuns>>,
}

impl Sandboxes {
    pub(super) fn load(disk: Arc<dyn Disk>, data_directory: &Path) -> Self {
        let directory = data_directory.join("sandboxes");
        let read = |uid: String| {
            let first_runs = boot_file::read(&*disk, &directory.join(&uid)).unwrap_or_default();
            (uid, first_runs)
        };
        let files = disk
            .list(&directory)
            .unwrap_or_default()
            .into_iter()
            .map(read)
            .collect();
        Self {
            disk,
            directory,
            files,
        }
    }

    /// Tells a new record whether its sandbox is still there.
    pub(super) fn recover(&self, record: &mut PodRecord, now: WallTime) {
        if record.first_runs.is_none() && record.ending.is_none() && record.has_init_containers() {
            record.recover_sandbox(self.files.get(&*record.uid).cloned().flatten(), now);
        }
    }

    /// Has to succeed before a container of the pod starts. The error is a sentence for users.
    pub(super) fn note(&mut self, record: &PodRecord) -> Result<(), String> {
        let known = self.files.get(&*record.uid).and_then(Option::as_ref);
        let Some(first_runs) = record.first_runs.as_ref().filter(|runs| known != Some(runs)) else {
            return Ok(());
        };
        let path = self.directory.join(&*record.uid);
        self.disk
            .create_directory(&self.directory)
            .and_then(|()| boot_file::write(&*self.disk, &path, first_runs))
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        self.files
            .insert(record.uid.to_string(), Some(first_runs.clone()));
        Ok(())
    }

    /// Ends the sandbox of a pod whose containers have all stopped.
    pub(super) fn remove(&mut self, uid: &str) {
        if self.files.remove(uid).is_some()
            && let Err(error) = self.disk.remove(&self.directory.join(uid))
        {
            tracing::warn!(uid, %error, "cannot remove the record of a sandbox");
        }
    }

    /// Removes the files of all other pods.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        let surplus: Vec<String> = self.files.keys().filter(|uid| !is_kept(uid)).cloned().collect();
        for uid in surplus {
            self.remove(&uid);
        }
    }
}
