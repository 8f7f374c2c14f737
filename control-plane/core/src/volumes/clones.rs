//! Clones: local claims that begin with the data of the claim in their `dataSource`. The scheduler marks the new volume, and the agent
//! copies the files. So a claim that has a volume is never cloned again. The provisioner of any other class reads `dataSource` itself.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::node::CloneOrder;
use bosun_proto::{Key, Kind, Object, Resource};

use super::classes::class_of;
use super::matching::{gets_volume_with_pod, suitable_volumes};
use super::{doubts, generations};
use crate::kinds::{node, persistent_volume, persistent_volume_claim, storage_class};
use crate::state::{Change, Snapshot};

/// The annotation of a clone that says for how long the writers of its source may be frozen.
pub const FREEZE_SECONDS: &str = "bosun.dev/freeze-seconds";
const FREEZE_SECONDS_DEFAULT: u32 = 10;
/// The values that the annotation may have.
pub const FREEZE_SECONDS_ALLOWED: RangeInclusive<u32> = 1..=600;
/// The annotation of a volume that names the volume from which it is copied.
pub(super) const CLONE_OF: &str = "bosun.dev/clone-of";
/// The annotation of a volume that says why the copy has failed.
pub(crate) const CLONE_FAILURE: &str = "bosun.dev/clone-failure";

/// The name in the claim's `dataSourceRef` or `dataSource`. Kubernetes drops an empty `dataSource: {}`.
pub fn source_name(claim: &PersistentVolumeClaim) -> Option<&str> {
    let spec = persistent_volume_claim::spec(claim);
    let newer = spec.data_source_ref.as_ref().map(|source| source.name.as_str());
    newer
        .or(spec.data_source.as_ref().map(|source| source.name.as_str()))
        .filter(|name| !name.is_empty())
}

/// The volume that an agent has to copy for a claim without a volume. `None` if the claim is no clone. The error says why it has to wait.
pub fn source<'a>(
    snapshot: &'a Snapshot,
    claim: &PersistentVolumeClaim,
) -> Result<Option<&'a Arc<PersistentVolume>>, String> {
    let Some(name) = source_name(claim).filter(|_| gets_new_directory(snapshot, claim)) else {
        return Ok(None);
    };
    if !names_claim_of_own_namespace(claim) {
        return Err("spec.dataSource has to be a PersistentVolumeClaim of the same namespace; create the claim again with such a source, or with none".into());
    }
    freeze_seconds(claim)?;
    let unusable = |why: &str| format!("spec.dataSource names PersistentVolumeClaim {name:?}, which {why}");
    let source = snapshot.find::<PersistentVolumeClaim>(&claim.metadata().namespace, name);
    let source = source.ok_or_else(|| unusable("does not exist"))?;
    let volume = snapshot.find::<PersistentVolume>("", &persistent_volume_claim::spec(source).volume_name);
    match volume.filter(|_| persistent_volume_claim::is_bound(source)) {
        Some(volume) if !persistent_volume::is_provisioned(volume) => Err(unusable(
            "is no directory that an agent has created; give the clone the source's CSI class, or copy the files with a pod",
        )),
        Some(volume) if has_directory(volume) => Ok(Some(volume)),
        Some(_) | None => Err(unusable("has no data yet; a pod has to use it first")),
    }
}

/// Why a clone of this bound claim, in the claim's own class, would stay Pending. Follows "because".
pub(super) fn obstacle(
    snapshot: &Snapshot,
    claim: &PersistentVolumeClaim,
    volume: &PersistentVolume,
) -> Option<String> {
    let is_local = persistent_volume::is_provisioned(volume);
    let creates_volumes = if is_local {
        storage_class::is_local
    } else {
        storage_class::is_external
    };
    if !class_of(snapshot, claim).is_some_and(|class| creates_volumes(class)) {
        return Some(
            "it has no StorageClass that creates such volumes; see `bosun get storageclasses`".into(),
        );
    }
    if let Some(newer) = generations::newer(volume) {
        return Some(newer.explain(claim));
    }
    if let Some(doubt) = doubts::first(claim) {
        return Some(doubt.message.clone());
    }
    let mut clone = claim.clone();
    if is_local {
        // A local clone may request less than its source.
        clone.spec.get_or_insert_default().resources = None;
        clone.status = None;
    }
    if let Some(room) = snapshot.quota_room(&clone.into()).filter(|room| room.count == 0) {
        return Some(format!(
            "ResourceQuota {:?} has no room for the clone's claim; delete a claim, or raise the quota",
            room.quota()
        ));
    }
    let name = persistent_volume::only_node(volume).filter(|_| is_local)?;
    let is_ready = snapshot
        .find::<Node>("", name)
        .is_some_and(|node| node::is_ready(node));
    (!is_ready).then(|| format!("node {name} has its data and is not ready; try again when the node is back"))
}

/// What the agent has to know about the volume of a claim, until that clone has its directory.
pub fn order(claim: &PersistentVolumeClaim, volume: &PersistentVolume) -> Option<CloneOrder> {
    let annotations = &volume.metadata().annotations;
    let source_volume = annotations.get(CLONE_OF).filter(|_| !has_directory(volume))?;
    let source_claim = source_name(claim);
    // Without the name, the agent could not find the writers.
    let rebound = || {
        format!(
            "PersistentVolume {:?} is a clone that was never completed",
            volume.metadata().name
        )
    };
    let failure = annotations
        .get(CLONE_FAILURE)
        .cloned()
        .or_else(|| source_claim.is_none().then(rebound));
    Some(CloneOrder {
        source_volume: source_volume.clone(),
        source_claim: source_claim.unwrap_or_default().to_owned(),
        freeze_seconds: freeze_seconds(claim).unwrap_or(FREEZE_SECONDS_DEFAULT),
        failure: failure.unwrap_or_default(),
    })
}

/// The volume from which this one has yet to be copied.
pub fn pending_source(volume: &PersistentVolume) -> Option<Key> {
    let name = volume
        .metadata()
        .annotations
        .get(CLONE_OF)
        .filter(|_| !has_directory(volume))?;
    Some(Key::new(Kind::PersistentVolume, "", name))
}

/// The clones without a volume whose source has got its data by this change.
pub fn unblocked_by(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let claim_with_data = |object: Option<&Object>| {
        let volume = object
            .and_then(PersistentVolume::from_object)
            .filter(|volume| has_directory(volume))?;
        persistent_volume::spec(volume).claim_ref.clone()
    };
    let before = claim_with_data(change.old.as_ref());
    let Some(source) = claim_with_data(change.new.as_ref()).filter(|source| before.as_ref() != Some(source))
    else {
        return Vec::new();
    };
    let claims = snapshot.all::<PersistentVolumeClaim>(Some(&source.namespace));
    let clones = claims.filter(|claim| {
        source_name(claim) == Some(&source.name) && !persistent_volume_claim::is_bound(claim)
    });
    clones.map(|claim| claim.key()).collect()
}

fn gets_new_directory(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> bool {
    gets_volume_with_pod(snapshot, claim)
        && class_of(snapshot, claim).is_some_and(|class| storage_class::is_local(class))
        && suitable_volumes(snapshot, claim).is_empty()
}

fn names_claim_of_own_namespace(claim: &PersistentVolumeClaim) -> bool {
    let spec = persistent_volume_claim::spec(claim);
    let is_claim = |group: Option<&str>, kind: &str| {
        group.is_none_or(str::is_empty) && kind == Kind::PersistentVolumeClaim.info().kind
    };
    let is_own = |namespace: &str| namespace.is_empty() || namespace == claim.metadata().namespace;
    spec.data_source
        .iter()
        .all(|source| is_claim(source.api_group.as_deref(), &source.kind))
        && spec.data_source_ref.iter().all(|source| {
            is_claim(source.api_group.as_deref(), &source.kind)
                && source.namespace.as_deref().is_none_or(is_own)
        })
}

fn freeze_seconds(claim: &PersistentVolumeClaim) -> Result<u32, String> {
    let Some(text) = claim.metadata().annotations.get(FREEZE_SECONDS) else {
        return Ok(FREEZE_SECONDS_DEFAULT);
    };
    let (least, most) = FREEZE_SECONDS_ALLOWED.into_inner();
    let seconds = text
        .parse()
        .ok()
        .filter(|seconds| FREEZE_SECONDS_ALLOWED.contains(seconds));
    seconds
        .ok_or_else(|| format!("the annotation {FREEZE_SECONDS} has to be a number from {least} to {most}"))
}

fn has_directory(volume: &PersistentVolume) -> bool {
    let local = persistent_volume::source(volume).and_then(|source| source.local.as_ref());
    local.is_some_and(|local| !local.path.is_empty())
}
