//! The bin: the volume of a deleted local claim stays `Released` for some days, and records that claim. The agent knows nothing of it
//! until the volume is deleted. docs/design/volume-swap.md says who can take the data back.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::core_v1::{
    DeletedClaim, Namespace, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec, Pod,
    VolumeResourceRequirements,
};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::NodeUsage;
use bosun_proto::{Object, Resource, Time};
use serde::{Deserialize, Serialize};

use super::{STATUS_FORMAT, backups, claim_of, ephemeral, volume_of};
use crate::kinds::persistent_volume::{self, DELETE, phase};
pub use crate::kinds::persistent_volume_claim::UNDELETE;
use crate::kinds::persistent_volume_claim::{self, ADOPT, COMMAND};
use crate::kinds::pod;
use crate::reserved_names;
use crate::state::Snapshot;

/// For how many days the bin keeps a volume.
pub const KEPT_DAYS: i64 = 7;
/// The warning about a deleted namespace names this many claims.
const CLAIMS_NAMED_MAX: usize = 10;

/// A deleted claim whose data a node still has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BinEntry {
    /// The claim as its manifest may have it.
    pub claim: PersistentVolumeClaim,
    /// The name of the PersistentVolume.
    pub volume: String,
    /// The node with the data.
    pub node: String,
    /// When the volume has lost its claim.
    pub deleted_at: Option<Time>,
    /// `None` if the volume is retained.
    pub kept_until: Option<Time>,
    /// The disk space that the files take. `None` if no agent has measured it.
    pub used_bytes: Option<u64>,
    /// Nothing can bring the claim back any more.
    pub is_being_erased: bool,
    /// The claim's namespace was deleted. A present one of that name may belong to other people.
    pub is_of_former_namespace: bool,
}

impl BinEntry {
    /// The entries of a namespace or of the cluster, the oldest first. `usages` has the measurement of each node.
    pub fn all(
        snapshot: &Snapshot,
        namespace: Option<&str>,
        usages: &BTreeMap<String, Arc<NodeUsage>>,
    ) -> Vec<Self> {
        let entry = |volume: &Arc<PersistentVolume>| {
            let claim = record(volume)?.claim.as_ref()?;
            if claim_of(snapshot, volume).is_some()
                || namespace.is_some_and(|name| name != claim.metadata().namespace)
            {
                return None;
            }
            let name = &volume.metadata().name;
            let node = persistent_volume::only_node(volume)?;
            Some(Self {
                claim: claim.clone(),
                volume: name.clone(),
                node: node.to_owned(),
                deleted_at: persistent_volume::status(volume).last_phase_transition_time,
                kept_until: kept_until(volume),
                used_bytes: usages
                    .get(node)
                    .and_then(|usage| usage.volume_bytes.get(name).copied()),
                is_being_erased: volume.metadata().deletion_timestamp.is_some(),
                is_of_former_namespace: !is_of_present_namespace(snapshot, volume),
            })
        };
        let mut all: Vec<Self> = snapshot.all::<PersistentVolume>(None).filter_map(entry).collect();
        all.sort_by_key(|entry| entry.deleted_at);
        all
    }
}

/// Whether the volume goes to the bin when it loses its claim. A volume that somebody has deleted as well does not.
pub fn takes(snapshot: &Snapshot, volume: &PersistentVolume) -> bool {
    snapshot.entry_format() >= STATUS_FORMAT
        && persistent_volume::is_provisioned(volume)
        && !ephemeral::is_directory(volume)
        && volume.metadata().deletion_timestamp.is_none()
}

/// Records a claim that is being deleted, while its namespace still exists. The copy of an unfinished restore or move needs no bin.
pub fn remember(snapshot: &Snapshot, volume: &mut PersistentVolume, claim: &PersistentVolumeClaim) {
    if !takes(snapshot, volume) || record(volume).is_some() {
        return;
    }
    if claim.metadata().annotations.contains_key(COMMAND) && !persistent_volume_claim::is_restored(claim) {
        volume
            .metadata_mut()
            .annotations
            .insert(ephemeral::EPHEMERAL.into(), "true".into());
        return;
    }
    // A namespace that is younger than the claim is not the claim's.
    let namespace = snapshot.find::<Namespace>("", &claim.metadata().namespace);
    let namespace =
        namespace.filter(|found| found.metadata().creation_timestamp <= claim.metadata().creation_timestamp);
    let deleted = DeletedClaim {
        claim: Some(manifest(claim)),
        namespace_uid: namespace
            .map(|found| found.metadata().uid.clone())
            .unwrap_or_default(),
        kept_until: None,
    };
    volume.status.get_or_insert_default().deleted_claim = Some(deleted);
}

/// Puts a volume into the bin whose claim has just gone. A claim whose finalizer was removed by hand has left no record.
pub fn put(snapshot: &Snapshot, volume: &mut PersistentVolume, now: Time) {
    let claim = claim_like(volume);
    remember(snapshot, volume, &claim);
    if takes(snapshot, volume)
        && is_deleted_with_claim(volume)
        && let Some(deleted) = &mut volume.status.get_or_insert_default().deleted_claim
    {
        deleted.kept_until = Some(now.plus_seconds(KEPT_DAYS * 24 * 3_600).whole_seconds());
    }
}

/// When the bin erases the volume. `None` unless the volume is in the bin and has the policy `Delete`.
pub fn kept_until(volume: &PersistentVolume) -> Option<Time> {
    let is_released = persistent_volume::status(volume).phase == phase::RELEASED;
    record(volume)?
        .kept_until
        .filter(|_| is_released && is_deleted_with_claim(volume))
}

/// The deleted claim that may take this volume back: its namespace is still the same, and the data is not being erased.
pub fn former_claim<'a>(snapshot: &Snapshot, volume: &'a PersistentVolume) -> Option<&'a ObjectMeta> {
    let is_kept = persistent_volume::status(volume).phase == phase::RELEASED
        && volume.metadata().deletion_timestamp.is_none();
    let claim = record(volume)?.claim.as_ref()?;
    (is_kept && is_of_present_namespace(snapshot, volume)).then(|| claim.metadata())
}

/// The volume that a node with a full disk erases next. `None` while it erases another one, which may be enough.
pub fn oldest_on<'a>(snapshot: &'a Snapshot, node: &str) -> Option<&'a Arc<PersistentVolume>> {
    let volumes = snapshot.all::<PersistentVolume>(None);
    let kept = volumes.filter(|volume| {
        kept_until(volume).is_some()
            && persistent_volume::only_node(volume) == Some(node)
            && why_needed(snapshot, volume).is_none()
    });
    // The version orders the deletions of one second.
    let first = kept.min_by_key(|volume| {
        (
            !persistent_volume::is_being_removed(volume),
            kept_until(volume),
            snapshot.version_of(&volume.key()),
        )
    });
    first.filter(|volume| !persistent_volume::is_being_removed(volume))
}

/// Whether a claim that is being deleted is to be replaced by a new one with the same volume.
pub fn is_being_rescued(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> bool {
    let metadata = claim.metadata();
    let namespace = || snapshot.find::<Namespace>("", &metadata.namespace);
    metadata.deletion_timestamp.is_some()
        && metadata.annotations.contains_key(UNDELETE)
        && volume_of(snapshot, claim).is_some()
        && namespace().is_some_and(|found| found.metadata().deletion_timestamp.is_none())
}

/// A claim that can take the place of this one, so that its manifest or chart still applies.
pub fn manifest(claim: &PersistentVolumeClaim) -> PersistentVolumeClaim {
    let mut copy = backups::without_binding(claim);
    let saved = std::mem::take(copy.metadata_mut());
    let mut annotations = saved.annotations;
    annotations.extend(reserved_names::chosen_by_users(&claim.clone().into()));
    copy.metadata = Some(ObjectMeta {
        name: claim.metadata().name.clone(),
        namespace: claim.metadata().namespace.clone(),
        labels: saved.labels,
        annotations,
        ..ObjectMeta::default()
    });
    copy
}

/// A pod that still writes to a volume in the bin, because somebody has removed its claim's finalizer.
pub fn user<'a>(snapshot: &'a Snapshot, volume: &PersistentVolume) -> Option<&'a Arc<Pod>> {
    let status = persistent_volume::status(volume);
    let claim = record(volume)?
        .claim
        .as_ref()
        .filter(|_| status.phase == phase::RELEASED)?;
    // A pod that has got its node since then uses a later claim of the name.
    let is_earlier = |found: &Pod| {
        pod::condition(found, "PodScheduled")
            .is_some_and(|said| said.last_transition_time <= status.last_phase_transition_time)
    };
    let present = snapshot
        .find_key::<PersistentVolumeClaim>(&claim.key())
        .and_then(|present| present.metadata().creation_timestamp);
    let is_older_than_claim =
        |found: &Pod| present.is_none_or(|created| found.metadata().creation_timestamp < Some(created));
    let mut pods = snapshot.pods_with_claim(&claim.key());
    pods.find(|found| {
        Some(&*pod::spec(found).node_name) == persistent_volume::only_node(volume)
            && is_earlier(found)
            && is_older_than_claim(found)
    })
}

/// Why the volume must not be erased now, and what a user can do. A deletion of a volume cannot be taken back, and skips the bin.
pub fn why_needed(snapshot: &Snapshot, volume: &PersistentVolume) -> Option<String> {
    if !takes(snapshot, volume) || !is_deleted_with_claim(volume) {
        return None;
    }
    if let Some(claim) = claim_of(snapshot, volume) {
        let why = || {
            format!(
                "{} has the volume, and would later lose its data without the bin: delete the claim first",
                claim.key()
            )
        };
        return claim.metadata().deletion_timestamp.is_none().then(why);
    }
    let former = record(volume)?.claim.as_ref()?;
    let ObjectMeta { namespace, name, .. } = former.metadata();
    let present = snapshot.find_key::<PersistentVolumeClaim>(&former.key());
    if present
        .is_some_and(|present| present.metadata().annotations.get(ADOPT) == Some(&volume.metadata().name))
    {
        return Some(format!("claim {namespace}/{name} is about to get the data back"));
    }
    let user = &user(snapshot, volume)?.metadata().name;
    Some(format!(
        "pod {namespace}/{user} still uses the data of the deleted claim: keep it with `bosun volume undelete {name} -n {namespace}`, or delete the pod"
    ))
}

/// Tells a person who deletes a claim, its owner or its namespace where the data stays.
pub(crate) fn deletion_warning(snapshot: &Snapshot, deleted: &Object) -> Option<String> {
    let metadata = deleted.metadata();
    let mut claims: Vec<&Arc<PersistentVolumeClaim>> = match deleted {
        Object::PersistentVolume(volume) => {
            return kept_until(volume)
                .map(|_| "this erases the data of a deleted claim from the bin".to_owned());
        }
        Object::PersistentVolumeClaim(claim) => vec![claim],
        Object::StatefulSet(_) => snapshot
            .dependents(&metadata.uid)
            .filter_map(PersistentVolumeClaim::from_object)
            .collect(),
        Object::Namespace(_) => snapshot.all(Some(&metadata.name)).collect(),
        _ => return None,
    };
    claims.retain(|claim| {
        !claim.metadata().annotations.contains_key(COMMAND)
            && volume_of(snapshot, claim)
                .is_some_and(|volume| takes(snapshot, volume) && is_deleted_with_claim(volume))
    });
    let mut names: Vec<String> = claims
        .iter()
        .map(|claim| format!("pvc/{}", claim.metadata().name))
        .collect();
    if names.len() > CLAIMS_NAMED_MAX {
        let more = names.split_off(CLAIMS_NAMED_MAX).len();
        names.push(format!("and {more} more"));
    }
    let first = claims.first()?.metadata();
    let (example, whose) = if claims.len() == 1 {
        (first.name.as_str(), "the claim")
    } else {
        ("CLAIM", "each claim")
    };
    Some(format!(
        "the data of {} stays in the bin for {KEPT_DAYS} days, unless the disk fills; `bosun volume undelete {example} -n {}` brings {whose} back",
        names.join(", "),
        first.namespace
    ))
}

/// Tells a person who creates a claim again that it starts without the data of the deleted one.
pub(crate) fn creation_warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let claim = PersistentVolumeClaim::from_object(object)?;
    let ObjectMeta {
        namespace,
        name,
        annotations,
        ..
    } = claim.metadata();
    let is_namesake = |former: &ObjectMeta| former.namespace == *namespace && former.name == *name;
    let starts_empty =
        persistent_volume_claim::spec(claim).volume_name.is_empty() && !annotations.contains_key(ADOPT);
    let mut volumes = snapshot.all::<PersistentVolume>(None);
    (starts_empty && volumes.any(|volume| former_claim(snapshot, volume).is_some_and(is_namesake))).then(|| {
        format!("the claim starts empty, but the bin has a deleted claim of this name; `bosun volume undelete {name} -n {namespace}` brings its data back")
    })
}

fn record(volume: &PersistentVolume) -> Option<&DeletedClaim> {
    persistent_volume::status(volume).deleted_claim.as_ref()
}

fn is_deleted_with_claim(volume: &PersistentVolume) -> bool {
    persistent_volume::spec(volume).persistent_volume_reclaim_policy == DELETE
}

fn is_of_present_namespace(snapshot: &Snapshot, volume: &PersistentVolume) -> bool {
    record(volume).is_some_and(|deleted| {
        matches!(
            snapshot.by_uid(&deleted.namespace_uid),
            Some(Object::Namespace(_))
        )
    })
}

/// The claim of a volume, as far as the volume shows it. It counts as created with the volume.
fn claim_like(volume: &PersistentVolume) -> PersistentVolumeClaim {
    let spec = persistent_volume::spec(volume);
    let reference = spec.claim_ref.clone().unwrap_or_default();
    PersistentVolumeClaim {
        metadata: Some(ObjectMeta {
            name: reference.name,
            namespace: reference.namespace,
            creation_timestamp: volume.metadata().creation_timestamp,
            ..ObjectMeta::default()
        }),
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: spec.access_modes.clone(),
            storage_class_name: Some(spec.storage_class_name.clone()),
            volume_mode: spec.volume_mode.clone(),
            resources: Some(VolumeResourceRequirements {
                requests: spec.capacity.clone(),
                ..VolumeResourceRequirements::default()
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}
