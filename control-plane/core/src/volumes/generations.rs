//! Which of a claim's directories has its latest data. A restored state may name an older one, so the labels on the disks decide.
//! docs/design/volume-swap.md has the argument.

use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};
use bosun_proto::node::VolumeDirectory;
use bosun_proto::{Resource, Time};
use serde::{Deserialize, Serialize};

use super::classes::class_of;
use super::{clones, directory_owner, ephemeral};
pub use crate::kinds::persistent_volume::NEWER;
pub use crate::kinds::persistent_volume_claim::ADOPT;
use crate::kinds::{persistent_volume, persistent_volume_claim, storage_class};
use crate::state::Snapshot;

/// The annotation of a volume with the number of its generation.
pub const GENERATION: &str = "bosun.dev/generation";
/// The type of the condition that a claim has while its volume has [`NEWER`].
pub const CONDITION: &str = "NewerGeneration";

const AWAITS_NODES: &str = "a node has not reported its directories since the cluster was restored, and may have later data: start the \
                            agents of all nodes, or run `bosun declare-off NODE` for machines that are off";

/// A directory with data of a claim.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Generation {
    /// The node that has it.
    pub node: String,
    /// Its name, which is that of its PersistentVolume.
    pub directory: String,
    /// Where its files are.
    pub path: String,
    /// Later generations have higher numbers.
    pub number: u64,
}

impl Generation {
    /// A directory that a node has reported.
    pub fn of(node: &str, directory: &VolumeDirectory) -> Self {
        Self {
            node: node.to_owned(),
            directory: directory.name.clone(),
            path: directory.path.clone(),
            number: directory.generation,
        }
    }

    /// Whether it is the directory of this volume.
    pub fn is_of(&self, volume: &PersistentVolume) -> bool {
        volume.metadata().name == self.directory && persistent_volume::only_node(volume) == Some(&self.node)
    }

    /// Says that a claim has this as its newer generation, and what a user can do.
    pub fn explain(&self, claim: &PersistentVolumeClaim) -> String {
        let metadata = claim.metadata();
        format!(
            "node {} has later data of persistentvolumeclaim {:?} than the restored cluster knows: use that data with \
             `bosun volume adopt {} -n {}`, or add --keep to that command to go on with the earlier data",
            self.node, metadata.name, metadata.name, metadata.namespace
        )
    }
}

/// The number of a volume's generation.
pub fn of(volume: &PersistentVolume) -> u64 {
    let metadata = volume.metadata();
    let recorded = metadata
        .annotations
        .get(GENERATION)
        .and_then(|text| text.parse().ok());
    recorded.unwrap_or_else(|| {
        // A stored volume may lack the record, even after a swap. A volume is named after its first claim.
        let was_swapped = !metadata.name.ends_with(directory_owner(volume));
        metadata
            .creation_timestamp
            .filter(|_| was_swapped)
            .map_or(0, seconds)
    })
}

/// The highest number among a volume's generation and its newer one.
pub(crate) fn highest(volume: &PersistentVolume) -> u64 {
    of(volume).max(newer(volume).map_or(0, |newer| newer.number))
}

/// The number for the generation that replaces `old`. By the time, it is also above those that only an unreachable node knows.
pub fn next(old: Option<&PersistentVolume>, now: Time) -> u64 {
    seconds(now).max(old.map_or(0, highest).saturating_add(1))
}

/// Sets the number of a volume's generation.
pub fn set(volume: &mut PersistentVolume, number: u64) {
    volume
        .metadata_mut()
        .annotations
        .insert(GENERATION.into(), number.to_string());
}

/// The directory with later data than this volume. A record that cannot be read still stops the claim.
pub fn newer(volume: &PersistentVolume) -> Option<Generation> {
    let text = volume.metadata().annotations.get(NEWER)?;
    Some(serde_json::from_str(text).unwrap_or_default())
}

/// Records a directory with later data than this volume.
pub fn set_newer(volume: &mut PersistentVolume, newer: &Generation) {
    let text = serde_json::to_string(newer).expect("a generation has only text and a number");
    volume.metadata_mut().annotations.insert(NEWER.into(), text);
}

/// Undoes [`set_newer`].
pub fn forget_newer(volume: &mut PersistentVolume) {
    volume.metadata_mut().annotations.remove(NEWER);
}

/// Whether a volume names this directory, and knows all that has happened to it.
pub(crate) fn is_known(snapshot: &Snapshot, node: &str, directory: &VolumeDirectory) -> bool {
    snapshot
        .find::<PersistentVolume>("", &directory.name)
        .is_some_and(|volume| {
            persistent_volume::only_node(volume) == Some(node)
                && !directory
                    .former_claim_uids
                    .iter()
                    .any(|former| former == directory_owner(volume))
                && (!directory.has_label || of(volume) >= directory.generation)
        })
}

/// Fails with the reason if a pod with this claim must not get a node, because the claim's data may be elsewhere.
pub(super) fn check(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> Result<(), String> {
    let name = &persistent_volume_claim::spec(claim).volume_name;
    if let Some(newer) = snapshot
        .find::<PersistentVolume>("", name)
        .and_then(|volume| newer(volume))
    {
        return Err(newer.explain(claim));
    }
    let gets_directory =
        || name.is_empty() && class_of(snapshot, claim).is_some_and(|class| storage_class::is_local(class));
    if snapshot.has_nodes_with_unknown_pods() && gets_directory() {
        return Err(format!(
            "persistentvolumeclaim {:?} gets no volume, because {AWAITS_NODES}",
            claim.metadata().name
        ));
    }
    Ok(())
}

/// Why no container may start with the volume of this claim, and no copy be made for it.
pub fn obstacle(
    snapshot: &Snapshot,
    claim: &PersistentVolumeClaim,
    volume: &PersistentVolume,
) -> Option<String> {
    if !persistent_volume::is_provisioned(volume) {
        return None;
    }
    if persistent_volume_claim::is_restored(claim) {
        return Some("its restore or move comes from a backup of the cluster: repeat that command, or undo it with --abort".into());
    }
    let source = clones::pending_source(volume);
    let stored_source = source
        .as_ref()
        .and_then(|key| snapshot.find_key::<PersistentVolume>(key));
    if stored_source.is_some_and(|source| newer(source).is_some()) {
        return Some(
            "a node has later data of the claim that it is copied from: see `bosun describe pvc`".into(),
        );
    }
    if let Some(newer) = newer(volume) {
        return Some(newer.explain(claim));
    }
    // Nobody swaps the scratch space of a pod.
    let may_be_older = source.is_some() || !ephemeral::is_directory(volume);
    (may_be_older && snapshot.has_nodes_with_unknown_pods()).then(|| AWAITS_NODES.into())
}

fn seconds(time: Time) -> u64 {
    u64::try_from(time.seconds).unwrap_or(0)
}
