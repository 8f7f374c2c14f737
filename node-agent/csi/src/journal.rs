//! The volumes that drivers may have mounted, one file for each. An entry has all that unmounting needs, and no Secret.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bosun_host::Disk;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// What is known of a volume from before the first call for it until it is unstaged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) id: VolumeId,
    /// The PersistentVolumes under which pods have asked for the volume.
    pub(crate) names: BTreeSet<String>,
    /// The kernel's boot id at the last call to mount the volume.
    pub(crate) boot_id: String,
    /// The VolumeAttachment under which the volume was staged.
    pub(crate) attachment_uid: String,
    /// Where the volume is perhaps published.
    pub(crate) targets: BTreeSet<Target>,
    /// Those targets that containers may use.
    pub(crate) ready: BTreeSet<Target>,
}

/// A volume as its driver knows it. Several PersistentVolumes may name the same one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct VolumeId {
    pub(crate) driver: String,
    pub(crate) handle: String,
}

/// The mount of a volume for one pod.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Target {
    pub(crate) pod_uid: String,
    /// The name of the PersistentVolume.
    pub(crate) volume: String,
}

/// Reads all entries. Fails if one is damaged, because its volume would otherwise count as unmounted.
pub(crate) fn load(disk: &dyn Disk, journal: &Path) -> io::Result<Vec<Entry>> {
    let names = match disk.list(journal) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        names => names?,
    };
    let read = |path: PathBuf| {
        serde_json::from_slice(&disk.read(&path)?).map_err(|error| {
            let path = path.display();
            io::Error::other(format!(
                "{path} is damaged ({error}); reboot the machine, then remove this file"
            ))
        })
    };
    let paths = names.iter().map(|name| journal.join(name));
    // The other files are drafts of interrupted writes.
    let complete = paths.filter(|path| path.extension().is_some_and(|extension| extension == "json"));
    complete.map(read).collect()
}

pub(crate) fn save(disk: &dyn Disk, journal: &Path, entry: &Entry) -> io::Result<()> {
    disk.write_atomically(&path_of(journal, &entry.id), &serde_json::to_vec(entry)?)
}

pub(crate) fn remove(disk: &dyn Disk, journal: &Path, id: &VolumeId) -> io::Result<()> {
    match disk.remove(&path_of(journal, id)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn path_of(journal: &Path, id: &VolumeId) -> PathBuf {
    journal.join(format!("{}-{}.json", id.driver, sha256(&id.handle)))
}

/// The digest of a text, in hexadecimal.
pub(crate) fn sha256(text: &str) -> String {
    let digest = digest(&SHA256, text.as_bytes());
    let bytes: Vec<String> = digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    bytes.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drafts_are_ignored_and_damage_is_not() {
        let disk = &*bosun_host::Host::system().disk;
        let journal = tempfile::tempdir().unwrap();
        save(disk, journal.path(), &Entry::default()).unwrap();
        std::fs::write(journal.path().join("a.json.new"), "{").unwrap();
        assert_eq!(load(disk, journal.path()).unwrap(), [Entry::default()]);
        std::fs::write(journal.path().join("a.json"), "{").unwrap();
        let error = load(disk, journal.path()).unwrap_err().to_string();
        assert!(error.contains("a.json is damaged"), "{error}");
    }
}
