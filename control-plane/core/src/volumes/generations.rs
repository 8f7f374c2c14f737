//! Which of a claim's directories has its latest data. A restored state may name an older one, so the labels on the disks decide.
//! docs/design/volume-swap.md has the argument.

use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};
use bosun_proto::node::VolumeDirectory;
use bosun_proto::{Resource, Time};
use serde::{Deserialize, Serialize};

use super::{STATUS_FORMAT, clones, directory_owner, doubts, ephemeral, unclaimed};
pub use crate::kinds::persistent_volume::NEWER;
pub use crate::kinds::persistent_volume_claim::ADOPT;
use crate::kinds::{persistent_volume, persistent_volume_claim};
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
    /// An earlier or later claim of the same name has written it, so only an administrator may hand it over.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_of_other_claim: bool,
    /// The claim's uid in the label, if a node has reported the directory. `None` if a person has named the directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported_owner: Option<String>,
    /// Its label has the mark of a maintenance.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_leaving: bool,
}

impl Generation {
    /// A directory that a node has reported.
    pub fn of(node: &str, directory: &VolumeDirectory) -> Self {
        Self {
            node: node.to_owned(),
            directory: directory.name.clone(),
            path: directory.path.clone(),
            number: directory.generation,
            ..Self::default()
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
             `bosun volume adopt {} -n {}`, or add --keep to that command to go on with the claim's present data. \
             Neither choice deletes the other data",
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

/// The number that the last swap or choice has given the volume. A directory or a snapshot with a higher one has later data.
pub(crate) fn chosen(volume: &PersistentVolume) -> u64 {
    let before_restore = persistent_volume::status(volume).generation_before_restore;
    before_restore.map_or_else(|| of(volume), i64::unsigned_abs)
}

/// The highest number among a volume's chosen generation and its newer one.
pub(crate) fn highest(volume: &PersistentVolume) -> u64 {
    chosen(volume).max(newer(volume).map_or(0, |newer| newer.number))
}

/// The number by which a claim's data compares with that of other claims of its name, whose first generations are all 0.
pub fn among_claims(claim: &PersistentVolumeClaim, volume: Option<&PersistentVolume>) -> u64 {
    volume
        .map_or(0, chosen)
        .max(claim.metadata().creation_timestamp.map_or(0, seconds))
}

/// Raises the generation of a volume with which a restored cluster goes on. So its next writes outrank the swaps in a later backup of
/// the lost cluster. Nobody has chosen the volume, so a directory that is reported late still outranks it.
pub fn continue_after_restore(snapshot: &Snapshot, volume: &mut PersistentVolume, now: Time) {
    if snapshot.entry_format() >= STATUS_FORMAT {
        let before = chosen(volume);
        set(volume, next(Some(volume), now));
        let_outrank(snapshot, volume, before);
    }
}

/// Lets each directory and snapshot with a higher number than `before` outrank the volume, whatever its own number is.
pub fn let_outrank(snapshot: &Snapshot, volume: &mut PersistentVolume, before: u64) {
    if snapshot.entry_format() >= STATUS_FORMAT {
        volume.status.get_or_insert_default().generation_before_restore = i64::try_from(before).ok();
    }
}

/// The number for the generation that replaces `old`. By the time, it is also above those that only an unreachable node knows.
pub fn next(old: Option<&PersistentVolume>, now: Time) -> u64 {
    seconds(now).max(old.map_or(0, |old| highest(old).max(of(old))).saturating_add(1))
}

/// Sets the number of a volume's generation.
pub fn set(volume: &mut PersistentVolume, number: u64) {
    volume
        .metadata_mut()
        .annotations
        .insert(GENERATION.into(), number.to_string());
    if let Some(status) = &mut volume.status {
        status.generation_before_restore = None;
    }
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
                && !unclaimed::is_found(volume)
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
    let metadata = claim.metadata();
    let refusal = |why: &str| {
        Err(format!(
            "persistentvolumeclaim {:?} has to wait: {why}",
            metadata.name
        ))
    };
    if name.is_empty() && metadata.annotations.contains_key(ADOPT) {
        return refusal("it gets the volume that a person has chosen");
    }
    if !doubts::gets_directory(snapshot, claim) {
        return Ok(());
    }
    if snapshot.has_nodes_with_unknown_pods() {
        return Err(format!(
            "persistentvolumeclaim {:?} gets no volume, because {AWAITS_NODES}",
            metadata.name
        ));
    }
    let doubt = doubts::blocking(claim).map(|doubt| doubt.message.clone());
    doubt
        .or_else(|| Some(unclaimed::obstacle(snapshot, claim)?.1))
        .map_or(Ok(()), |why| refusal(&why))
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
    if may_be_older && snapshot.has_nodes_with_unknown_pods() {
        return Some(AWAITS_NODES.into());
    }
    // A backup of older data would become the latest one, so a clone also waits for a repository that cannot be reached.
    let of_source = stored_source.and_then(|source| doubts::first(super::claim_of(snapshot, source)?));
    of_source
        .or_else(|| doubts::blocking(claim))
        .map(|doubt| doubt.message.clone())
}

/// A time as the number of a generation.
fn seconds(time: Time) -> u64 {
    u64::try_from(time.seconds).unwrap_or(0)
}
