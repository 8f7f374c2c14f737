//! Which PersistentVolumes a claim may get. Source of the rules: Kubernetes' controller of persistent volumes.

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::core_v1::{ObjectReference, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::selector::LabelSelector;
use bosun_proto::volumes::LOCAL_PROVISIONER;

use super::classes::class_of;
use super::clones::source_name;
use super::holders::is_held;
use super::provisioning::awaited_provisioner;
use crate::kinds::{persistent_volume, persistent_volume_claim, storage_class};
use crate::state::Snapshot;

/// The volumes that a claim may get, the best first: one that is reserved for it, then the smallest. Nodes do not matter here.
pub(super) fn suitable_volumes<'a>(
    snapshot: &'a Snapshot,
    claim: &PersistentVolumeClaim,
) -> Vec<&'a Arc<PersistentVolume>> {
    let volumes = snapshot.all::<PersistentVolume>(None);
    let mut suitable: Vec<_> = volumes.filter(|volume| is_suitable(volume, claim)).collect();
    suitable.sort_by_key(|volume| {
        let is_reserved = persistent_volume::spec(volume).claim_ref.is_some();
        (!is_reserved, persistent_volume::capacity(volume))
    });
    suitable
}

/// The volume for a claim that does not wait for a pod. Few access modes count before a small size, so that a volume which several
/// nodes can share stays free for a claim that needs it. The scheduler goes by size alone, as in Kubernetes.
pub fn best_volume<'a>(
    snapshot: &'a Snapshot,
    claim: &PersistentVolumeClaim,
) -> Option<&'a Arc<PersistentVolume>> {
    suitable_volumes(snapshot, claim)
        .into_iter()
        .min_by_key(|volume| {
            let spec = persistent_volume::spec(volume);
            (spec.claim_ref.is_none(), spec.access_modes.len())
        })
}

fn is_suitable(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> bool {
    let (offered, asked) = (
        persistent_volume::spec(volume),
        persistent_volume_claim::spec(claim),
    );
    let reserved_for = offered.claim_ref.as_ref();
    // Most volumes belong to other claims. The size comes last, because it is text.
    if reserved_for.is_some_and(|reserved_for| !is_reference_to(reserved_for, claim))
        || volume.metadata().deletion_timestamp.is_some()
        // A node of its earlier claim may still write.
        || is_held(volume)
        || !["", volume.metadata().name.as_str()].contains(&asked.volume_name.as_str())
        || offered.volume_mode != asked.volume_mode
        || persistent_volume::capacity(volume) < persistent_volume_claim::requested_bytes(claim)
    {
        return false;
    }
    if reserved_for.is_some() {
        return true;
    }
    // A free volume does not have the data of the source.
    if source_name(claim).is_some() && asked.volume_name.is_empty() {
        return false;
    }
    let has_all_modes = asked
        .access_modes
        .iter()
        .all(|mode| offered.access_modes.contains(mode));
    let is_selected = asked.selector.as_ref().is_none_or(|selector| {
        LabelSelector::try_from(selector).is_ok_and(|selector| selector.matches(&volume.metadata().labels))
    });
    // A claim that names a volume and no class takes the one of the volume.
    let has_class = match &asked.storage_class_name {
        Some(class) => *class == offered.storage_class_name,
        None => !asked.volume_name.is_empty() || offered.storage_class_name.is_empty(),
    };
    has_all_modes && is_selected && has_class
}

/// Whether a volume is reserved for this claim. Without a uid, any claim of that name is meant.
fn is_reference_to(reference: &ObjectReference, claim: &PersistentVolumeClaim) -> bool {
    let metadata = claim.metadata();
    reference.namespace == metadata.namespace
        && reference.name == metadata.name
        && ["", metadata.uid.as_str()].contains(&reference.uid.as_str())
}

/// Whether a claim gets its volume together with the node of its first pod. A claim that names a volume gets that at once.
pub fn gets_volume_with_pod(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> bool {
    persistent_volume_claim::spec(claim).volume_name.is_empty()
        && class_of(snapshot, claim).is_some_and(|class| storage_class::binds_with_pod(class))
}

/// Why a claim has no volume yet, and what a user can do.
pub fn why_unbound(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> String {
    let spec = persistent_volume_claim::spec(claim);
    let class = spec.storage_class_name.as_deref().unwrap_or_default();
    if let Some(provisioner) = awaited_provisioner(snapshot, claim) {
        format!(
            "it waits for the external provisioner {provisioner:?}: if no volume comes, check that the provisioner runs"
        )
    } else if gets_volume_with_pod(snapshot, claim) {
        "it gets its volume when the first pod that uses it is assigned to a node".into()
    } else if !spec.volume_name.is_empty() {
        let name = &spec.volume_name;
        format!(
            "it names PersistentVolume {name:?}, which does not exist, is too small, has another class or access mode, or belongs \
             to another claim"
        )
    } else if class.is_empty() && source_name(claim).is_some() {
        "spec.dataSource needs a StorageClass that creates volumes: create the claim again with one".into()
    } else if class.is_empty() {
        "it names no StorageClass, and no PersistentVolume without one suits it: create such a volume, or a default class".into()
    } else if class_of(snapshot, claim).is_none() {
        format!(
            "there is no StorageClass {class:?}: create it with the provisioner {LOCAL_PROVISIONER}, recreate the claim with another class, or create \
             a PersistentVolume of that class"
        )
    } else {
        format!("no PersistentVolume of the class {class:?} suits it, and nothing creates one")
    }
}
