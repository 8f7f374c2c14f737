//! Whose data a volume's directory has, and which generation. Decides which orders may relabel or remove the directory, so that no
//! order from an older state does. docs/design/volume-swap.md has the argument.

use std::io::{self, ErrorKind};
use std::path::Path;

use bosun_host::Disk;
use bosun_proto::node::{VolumeDirectory, VolumeRemoval};
use serde::{Deserialize, Serialize};

use super::directories::WantedDirectory;

/// The file with the uids of the PersistentVolume and of the last claim that had the directory. A stored directory may have only this one.
pub(super) const OWNER: &str = "owner";
/// The file with the [`Details`], in JSON.
const DETAILS: &str = "label";
/// The name of a directory has this before the uid of its first claim.
const NAME_START: &str = "pvc-";

/// What the files beside a volume's data say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Label {
    volume_uid: String,
    claim_uid: String,
    first_claim_uid: String,
    /// `None` for a directory of 0.5.0.
    details: Option<Details>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Details {
    namespace: String,
    claim: String,
    generation: u64,
    former_claim_uids: Vec<String>,
    /// The only sign of a swap that remains if the new directory is on a node which a restored cluster does not know.
    #[serde(default)]
    is_leaving: bool,
}

impl Label {
    /// The label of a new directory.
    pub(super) fn new(wanted: &WantedDirectory) -> Self {
        Self {
            volume_uid: wanted.uid.clone(),
            claim_uid: wanted.claim_uid.clone(),
            first_claim_uid: first_claim_uid(&wanted.name),
            details: Some(Details {
                namespace: wanted.namespace.clone(),
                claim: wanted.claim.clone(),
                generation: wanted.generation,
                former_claim_uids: Vec::new(),
                is_leaving: wanted.is_leaving,
            }),
        }
    }

    /// `None` if the directory is missing or not complete.
    pub(super) fn read(disk: &dyn Disk, directory: &Path) -> io::Result<Option<Self>> {
        let read = |name: &str| match disk.read(&directory.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            found => found.map(Some),
        };
        let Some(owner) = read(OWNER)? else {
            return Ok(None);
        };
        let owner = String::from_utf8_lossy(&owner);
        let (volume_uid, claim_uid) = owner.trim_end().split_once(' ').unwrap_or_default();
        let details = read(DETAILS)?
            .map(|text| serde_json::from_slice(&text))
            .transpose();
        Ok(Some(Self {
            volume_uid: volume_uid.to_owned(),
            claim_uid: claim_uid.to_owned(),
            first_claim_uid: first_claim_uid(&directory.file_name().unwrap_or_default().to_string_lossy()),
            details: details
                .map_err(|error| io::Error::other(format!("its file `{DETAILS}` is damaged: {error}")))?,
        }))
    }

    /// The owner comes last, because it says that the directory is complete.
    pub(super) fn write(&self, disk: &dyn Disk, directory: &Path) -> io::Result<()> {
        disk.write_atomically(&directory.join(DETAILS), &serde_json::to_vec(&self.details)?)?;
        let owner = format!("{} {}\n", self.volume_uid, self.claim_uid);
        disk.write_atomically(&directory.join(OWNER), owner.as_bytes())
    }

    /// The label with which the wanted claim gets the directory. `None` if that claim has handed the directory on.
    pub(super) fn after(&self, wanted: &WantedDirectory) -> Option<Self> {
        let mut former_claim_uids = self.former_claim_uids();
        if former_claim_uids.contains(&wanted.claim_uid) {
            return None;
        }
        let is_same_claim = self.claim_uid == wanted.claim_uid;
        if !is_same_claim && !former_claim_uids.contains(&self.claim_uid) {
            former_claim_uids.push(self.claim_uid.clone());
        }
        // The claim that keeps the old volume of a swap has another name, but the data is still that of the swapped claim.
        let (namespace, claim) = match &self.details {
            Some(details) if is_same_claim => (&details.namespace, &details.claim),
            Some(_) | None => (&wanted.namespace, &wanted.claim),
        };
        let details = Details {
            namespace: namespace.clone(),
            claim: claim.clone(),
            generation: wanted.generation.max(self.generation()),
            former_claim_uids,
            is_leaving: if *claim == wanted.claim {
                wanted.is_leaving
            } else {
                self.details.as_ref().is_some_and(|details| details.is_leaving)
            },
        };
        Some(Self {
            details: Some(details),
            ..Self::new(wanted)
        })
    }

    /// Marks the directory of this claim as leaving, and keeps the time of its label.
    pub(super) fn mark_leaving(self, disk: &dyn Disk, directory: &Path, claim: &str) -> io::Result<()> {
        match self.details {
            Some(mut details) if details.claim == claim && !details.is_leaving => {
                details.is_leaving = true;
                disk.write_atomically(&directory.join(DETAILS), &serde_json::to_vec(&details)?)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether the order is about the data that the directory has now.
    pub(super) fn allows(&self, removal: &VolumeRemoval) -> bool {
        let is_same_claim = self.claim_uid == removal.claim_uid;
        let is_same_volume = self.volume_uid == removal.uid;
        match removal.generation {
            None => is_same_claim && is_same_volume,
            Some(generation) if is_same_claim => generation >= self.generation(),
            // A claim was deleted after its swap, before any pod used the new volume.
            Some(generation) => {
                is_same_volume && self.claim_uid == self.first_claim_uid && generation > self.generation()
            }
        }
    }

    /// What the servers need of it. Lacks the name and the path.
    pub(super) fn describe(&self, disk: &dyn Disk, directory: &Path) -> VolumeDirectory {
        let details = self.details.clone().unwrap_or_default();
        let was_swapped_without_label = self.details.is_none() && self.claim_uid != self.first_claim_uid;
        let written = disk.modified_seconds(&directory.join(OWNER));
        VolumeDirectory {
            claim_uid: self.claim_uid.clone(),
            namespace: details.namespace,
            claim: details.claim,
            former_claim_uids: self.former_claim_uids(),
            generation: if was_swapped_without_label {
                written.unwrap_or(1)
            } else {
                details.generation
            },
            has_label: self.details.is_some(),
            label_seconds: written.unwrap_or(0),
            is_leaving: details.is_leaving,
            ..VolumeDirectory::default()
        }
    }

    fn generation(&self) -> u64 {
        self.details.as_ref().map_or(0, |details| details.generation)
    }

    fn former_claim_uids(&self) -> Vec<String> {
        let mut uids = self
            .details
            .as_ref()
            .map(|details| details.former_claim_uids.clone())
            .unwrap_or_default();
        // A directory without a label has no record of former claims.
        if self.claim_uid != self.first_claim_uid && !uids.contains(&self.first_claim_uid) {
            uids.insert(0, self.first_claim_uid.clone());
        }
        uids
    }
}

fn first_claim_uid(name: &str) -> String {
    name.strip_prefix(NAME_START).unwrap_or(name).to_owned()
}
