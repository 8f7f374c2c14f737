//! What binds a claim and a volume to each other: one transaction that names both, with their versions.

use std::sync::Arc;

use bosun_proto::core_v1::{
    LocalVolumeSource, Node, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, ObjectReference,
    PersistentVolume, PersistentVolumeClaim, PersistentVolumeSource, PersistentVolumeSpec,
    VolumeNodeAffinity,
};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::StorageClass;
use bosun_proto::volumes::{LOCAL_PROVISIONER, PROVISIONED_BY};
use bosun_proto::{Kind, Object, Resource};

use super::generations::{self, Generation};
use super::{backups, doubts};
use crate::kinds::persistent_volume::{self, HOSTNAME_LABEL, STORAGE};
use crate::kinds::{external_deletion, persistent_volume_claim};
use crate::state::Write;

/// The annotation by which the old directory of a swap keeps its owner. An agent hears of another claim only when a pod uses that claim.
pub const DIRECTORY_OWNER: &str = "bosun.dev/directory-owner";
/// Marks a bound claim, for programs that read it instead of the phase.
const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";
/// Marks a claim or volume whose author has not named the other one.
const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";

/// The writes that give a claim a volume which exists.
pub fn bind(claim: &Arc<PersistentVolumeClaim>, volume: &Arc<PersistentVolume>, now: Time) -> [Write; 2] {
    let of_claim = Write::replace(&Object::from(claim.clone()), with_volume(claim, volume));
    [take(volume, claim, now), of_claim]
}

/// The write by which a volume belongs to a claim.
pub(super) fn take(volume: &Arc<PersistentVolume>, claim: &PersistentVolumeClaim, now: Time) -> Write {
    let mut taken = volume.as_ref().clone();
    if persistent_volume::spec(volume).claim_ref.is_none() {
        let annotations = &mut taken.metadata_mut().annotations;
        annotations.remove(DIRECTORY_OWNER);
        annotations.insert(BOUND_BY_CONTROLLER.into(), "yes".into());
    }
    if backups::is_provisioned_for_backup(volume, claim) {
        // With a class that retains, each nightly backup would leave a disk behind.
        taken
            .spec
            .get_or_insert_default()
            .persistent_volume_reclaim_policy = persistent_volume::DELETE.into();
        external_deletion::mark(&mut taken);
    }
    taken.spec.get_or_insert_default().claim_ref = Some(reference_to(claim));
    set_phase(&mut taken, persistent_volume::phase::BOUND, now);
    Write::replace(&Object::from(volume.clone()), taken)
}

/// The claim with this volume.
pub fn with_volume(claim: &PersistentVolumeClaim, volume: &PersistentVolume) -> PersistentVolumeClaim {
    let mut bound = claim.clone();
    let annotations = &mut bound.metadata_mut().annotations;
    annotations.insert(BIND_COMPLETED.into(), "yes".into());
    if persistent_volume_claim::spec(claim).volume_name.is_empty() {
        annotations.insert(BOUND_BY_CONTROLLER.into(), "yes".into());
    }
    let offered = persistent_volume::spec(volume);
    let spec = bound.spec.get_or_insert_default();
    spec.volume_name.clone_from(&volume.metadata().name);
    spec.storage_class_name
        .get_or_insert_with(|| offered.storage_class_name.clone());
    let status = bound.status.get_or_insert_default();
    status.phase = persistent_volume_claim::phase::BOUND.into();
    status.access_modes.clone_from(&offered.access_modes);
    status.capacity.clone_from(&offered.capacity);
    bound
}

/// Sets the phase of a volume, and since when it has it.
pub fn set_phase(volume: &mut PersistentVolume, phase: &str, now: Time) {
    let status = volume.status.get_or_insert_default();
    phase.clone_into(&mut status.phase);
    status.last_phase_transition_time = Some(now);
    if phase != persistent_volume::phase::RELEASED {
        status.deleted_claim = None;
        status.reason.clear();
    }
}

/// The name of the first directory that a claim gets.
pub fn first_volume_name(claim: &PersistentVolumeClaim) -> String {
    format!("pvc-{}", claim.metadata().uid)
}

/// The old volume of a swap, reserved for the claim that keeps it.
pub fn hand_over(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> PersistentVolume {
    let mut given = volume.clone();
    generations::forget_newer(&mut given);
    given.spec.get_or_insert_default().claim_ref = Some(reference_to(claim));
    if persistent_volume::is_provisioned(volume) {
        let owner = directory_owner(volume).to_owned();
        given
            .metadata_mut()
            .annotations
            .insert(DIRECTORY_OWNER.into(), owner);
    }
    given
}

/// The uid of the claim that the agent records beside the volume's directory, and expects in an order to remove it.
pub fn directory_owner(volume: &PersistentVolume) -> &str {
    let before_swap = volume.metadata().annotations.get(DIRECTORY_OWNER);
    let claim = persistent_volume::spec(volume).claim_ref.as_ref();
    before_swap
        .or(claim.map(|claim| &claim.uid))
        .map_or("", String::as_str)
}

/// The `claimRef` of a volume that belongs to this claim.
pub fn reference_to(claim: &PersistentVolumeClaim) -> ObjectReference {
    let metadata = claim.metadata();
    ObjectReference {
        kind: Kind::PersistentVolumeClaim.info().kind.into(),
        api_version: Kind::PersistentVolumeClaim.api_version().into(),
        namespace: metadata.namespace.clone(),
        name: metadata.name.clone(),
        uid: metadata.uid.clone(),
        ..ObjectReference::default()
    }
}

/// A new volume for a claim, with a directory on this node. Its name follows from the uid of the claim. So a claim that is deleted and
/// created again under its name gets another directory.
pub(super) fn new_volume(
    claim: &PersistentVolumeClaim,
    class: &StorageClass,
    node: &Node,
    now: Time,
) -> PersistentVolume {
    let asked = persistent_volume_claim::spec(claim);
    let size = persistent_volume_claim::requested(claim)
        .cloned()
        .unwrap_or_default();
    let by = (PROVISIONED_BY.to_owned(), LOCAL_PROVISIONER.to_owned());
    let finalizers = [
        persistent_volume::PROTECTION,
        persistent_volume::DIRECTORY_FINALIZER,
    ];
    let policy = class.reclaim_policy.as_deref();
    let mut volume = PersistentVolume {
        metadata: Some(ObjectMeta {
            name: first_volume_name(claim),
            annotations: [by].into(),
            finalizers: finalizers.map(str::to_owned).into(),
            ..ObjectMeta::default()
        }),
        spec: Some(PersistentVolumeSpec {
            capacity: [(STORAGE.to_owned(), size)].into(),
            // The agent adds the path when it has created the directory.
            persistent_volume_source: Some(PersistentVolumeSource {
                local: Some(LocalVolumeSource::default()),
                ..PersistentVolumeSource::default()
            }),
            access_modes: asked.access_modes.clone(),
            claim_ref: Some(reference_to(claim)),
            persistent_volume_reclaim_policy: policy.unwrap_or(persistent_volume::DELETE).into(),
            storage_class_name: class.metadata().name.clone(),
            volume_mode: asked.volume_mode.clone(),
            node_affinity: Some(only_on(node)),
            ..PersistentVolumeSpec::default()
        }),
        ..PersistentVolume::default()
    };
    set_phase(&mut volume, persistent_volume::phase::BOUND, now);
    if let Some(since) = doubts::may_start_empty_since(claim) {
        let number = generations::next(None, since);
        generations::set(&mut volume, number);
        if !doubts::has_chosen_empty(claim) {
            volume.status.get_or_insert_default().generation_before_restore = Some(0);
        }
        // A silent or unknown node may have a directory of the usual name, and people choose between directories by their names.
        volume.metadata_mut().name = format!("{}-{number}", first_volume_name(claim));
    }
    volume
}

/// The volume of a claim for a directory that exists. It retains its data until the caller chooses another policy.
pub fn found_volume(
    claim: &PersistentVolumeClaim,
    found: &Generation,
    node: &Node,
    now: Time,
) -> PersistentVolume {
    let name = persistent_volume_claim::spec(claim)
        .storage_class_name
        .clone()
        .unwrap_or_default();
    let class = StorageClass {
        metadata: Some(ObjectMeta {
            name,
            ..ObjectMeta::default()
        }),
        reclaim_policy: Some(persistent_volume::RETAIN.into()),
        ..StorageClass::default()
    };
    let mut volume = new_volume(claim, &class, node, now);
    volume.metadata_mut().name.clone_from(&found.directory);
    // With a path, the agent does not create an empty directory if this one has vanished.
    set_path(&mut volume, &found.path);
    generations::set(&mut volume, found.number);
    volume
}

/// Records where the directory of a volume is.
pub(crate) fn set_path(volume: &mut PersistentVolume, path: &str) {
    let source = volume
        .spec
        .get_or_insert_default()
        .persistent_volume_source
        .get_or_insert_default();
    path.clone_into(&mut source.local.get_or_insert_default().path);
}

/// By its name, which decides, and by the label, which `kubectl describe` shows.
fn only_on(node: &Node) -> VolumeNodeAffinity {
    let metadata = node.metadata();
    let requirement = |key: &str, value: &String| NodeSelectorRequirement {
        key: key.to_owned(),
        operator: "In".into(),
        values: vec![value.clone()],
    };
    let label = metadata.labels.get(HOSTNAME_LABEL).into_iter();
    let term = NodeSelectorTerm {
        match_expressions: label.map(|value| requirement(HOSTNAME_LABEL, value)).collect(),
        match_fields: vec![requirement("metadata.name", &metadata.name)],
    };
    VolumeNodeAffinity {
        required: Some(NodeSelector {
            node_selector_terms: vec![term],
        }),
    }
}
