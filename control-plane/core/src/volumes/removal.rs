//! When an agent is told to remove the directory of a volume.

use bosun_proto::Resource;
use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::node::VolumeRemoval;

use super::{bin, directory_owner, generations};
use crate::kinds::persistent_volume;
use crate::state::Snapshot;

/// The volumes whose directories a node has to remove.
pub fn removals(snapshot: &Snapshot, node: &str) -> Vec<VolumeRemoval> {
    let volumes = snapshot.all::<PersistentVolume>(None);
    let removals = volumes.filter_map(|volume| removal(snapshot, volume));
    removals
        .filter(|(of, _)| *of == node)
        .map(|(_, removal)| removal)
        .collect()
}

/// The order to remove the directory of this volume, and the node that has it. `None` as long as somebody may want the data.
///
/// Uids are never used again. So once the claim is gone, and the volume is being removed, both stay so in every later state.
pub fn removal<'a>(snapshot: &Snapshot, volume: &'a PersistentVolume) -> Option<(&'a str, VolumeRemoval)> {
    if !persistent_volume::is_being_removed(volume) {
        return None;
    }
    let claim = persistent_volume::spec(volume).claim_ref.as_ref()?;
    if claim.uid.is_empty() || snapshot.by_uid(&claim.uid).is_some() {
        return None;
    }
    let metadata = volume.metadata();
    let removal = VolumeRemoval {
        name: metadata.name.clone(),
        uid: metadata.uid.clone(),
        claim_uid: directory_owner(volume).to_owned(),
        generation: Some(generations::of(volume)),
        is_from_bin: bin::kept_until(volume).is_some(),
    };
    Some((persistent_volume::only_node(volume)?, removal))
}
