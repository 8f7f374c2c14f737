//! PersistentVolumeClaims: defaults, checks, columns.

use std::sync::{Arc, LazyLock};

use bosun_proto::core_v1::{
    PersistentVolumeClaim, PersistentVolumeClaimCondition, PersistentVolumeClaimSpec,
    PersistentVolumeClaimStatus,
};
use bosun_proto::scalars::{Quantity, Time};
use bosun_proto::{Kind, Resource};

use super::persistent_volume::{
    FILESYSTEM, ONE_POD, STORAGE, add_finalizer, check_access_modes, check_storage, check_volume_mode,
    short_modes,
};
use super::selector::check_label_selector;
use super::{Column, Rules, age, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The phases.
pub mod phase {
    /// It has no volume yet.
    pub const PENDING: &str = "Pending";
    /// It has a volume.
    pub const BOUND: &str = "Bound";
    /// Its volume does not exist any more.
    pub const LOST: &str = "Lost";
}

/// The finalizer of a claim that pods may use. Source: Kubernetes.
pub const PROTECTION: &str = "kubernetes.io/pvc-protection";
/// The annotation by which an incoming claim asks for the maintenance of the claim with this uid.
pub const REPLACES: &str = "bosun.dev/replaces";
/// The annotation of an incoming claim with the command that has created it.
pub const COMMAND: &str = "bosun.dev/command";
/// The annotation by which a claim chooses a volume: its own, the newer generation, that of an old claim, or one in the bin.
pub const ADOPT: &str = "bosun.dev/adopt";
/// The annotation by which a claim asks to be replaced by a new one if it is being deleted, and for the Secret of its backups.
pub const UNDELETE: &str = "bosun.dev/undelete";
/// Ends the name of an incoming claim, and of the pod that fills it.
pub const INCOMING_SUFFIX: &str = ".incoming";
/// The annotation of an incoming claim that comes from a backup of the cluster.
const RESTORED: &str = "bosun.dev/restored";
/// The condition of a restored claim whose volume the lost cluster may have replaced.
pub const MAY_BE_OUTDATED: &str = "MayBeOutdated";
/// The condition of a restored claim whose repository has, or may have, a snapshot of a later generation.
pub const LATER_SNAPSHOT: &str = "LaterSnapshot";
/// The reason with which a restore sets both conditions.
pub const UNCHECKED: &str = "ClusterRestored";
/// Names the StorageClass in manifests that are older than the field. Source: Kubernetes.
const CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";

static NO_SPEC: LazyLock<PersistentVolumeClaimSpec> = LazyLock::new(PersistentVolumeClaimSpec::default);
static NO_STATUS: LazyLock<PersistentVolumeClaimStatus> = LazyLock::new(PersistentVolumeClaimStatus::default);

impl Rules for PersistentVolumeClaim {
    fn fill_defaults(&mut self) {
        let class = self.metadata().annotations.get(CLASS_ANNOTATION).cloned();
        let spec = self.spec.get_or_insert_default();
        spec.volume_mode.get_or_insert_with(|| FILESYSTEM.into());
        spec.storage_class_name = spec.storage_class_name.take().or(class);
    }

    /// A manifest names neither the volume that the claim has got, nor the class that was chosen for it.
    fn keep_omitted(&mut self, stored: &Self) {
        let (spec, stored) = (self.spec.get_or_insert_default(), spec(stored));
        if spec.volume_name.is_empty() {
            spec.volume_name.clone_from(&stored.volume_name);
        }
        if spec.storage_class_name.is_none() {
            spec.storage_class_name.clone_from(&stored.storage_class_name);
        }
        mirror_data_source(spec);
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(PersistentVolumeClaimStatus {
            phase: phase::PENDING.into(),
            ..PersistentVolumeClaimStatus::default()
        });
        mirror_data_source(self.spec.get_or_insert_default());
        add_finalizer(&mut self.metadata_mut().finalizers, PROTECTION);
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.at("spec", |check| check_claim_spec(check, spec(self))))
    }

    /// Source: Kubernetes, also that the volume and the class can be named later, once.
    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        let (before, after) = (spec(old), spec(self));
        let mut allowed = before.clone();
        mirror_data_source(&mut allowed);
        allowed.resources.clone_from(&after.resources);
        if before.volume_name.is_empty() {
            allowed.volume_name.clone_from(&after.volume_name);
        }
        if before.storage_class_name.is_none() {
            allowed.storage_class_name.clone_from(&after.storage_class_name);
        }
        Check::collect(|check| {
            if allowed != *after {
                check.forbidden(
                    "spec",
                    "may not be changed, except for resources.requests; create another claim",
                );
            }
            // A copy is valid only if its maintenance has had no break.
            let replaced = old.metadata().annotations.get(REPLACES);
            if replaced.is_some() && replaced != self.metadata().annotations.get(REPLACES) {
                let field = format!("metadata.annotations[{REPLACES}]");
                check.forbidden(
                    &field,
                    "may not be changed; undo the restore or move with --abort",
                );
            }
            // Less than a failed expansion has asked for is fine.
            if requested_bytes(self) < requested_bytes(old).min(granted_bytes(old)) {
                let field = format!("spec.resources.requests[{STORAGE}]");
                check.forbidden(&field, "may only grow, because volumes never shrink");
            }
        })
    }

    fn warnings(&self) -> Vec<String> {
        let spec = spec(self);
        let mut warnings = Vec::new();
        if spec.volume_mode.as_deref().is_some_and(|mode| mode != FILESYSTEM) {
            warnings.push("spec.volumeMode has to be Filesystem: pods cannot use block devices here".into());
        }
        if spec.volume_attributes_class_name.is_some() {
            warnings.push(
                "spec.volumeAttributesClassName is ignored: directories have no such attributes".into(),
            );
        }
        warnings
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Status"),
        Column::new("Volume"),
        Column::new("Capacity"),
        Column::new("Access Modes"),
        Column::new("StorageClass"),
        Column::new("Age"),
        Column::wide("VolumeMode"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (spec, status) = (spec(self), status(self));
        let phase = if self.metadata().deletion_timestamp.is_some() {
            "Terminating"
        } else {
            status.phase.as_str()
        };
        vec![
            phase.to_owned(),
            spec.volume_name.clone(),
            status
                .capacity
                .get(STORAGE)
                .map_or_else(String::new, Quantity::to_string),
            short_modes(&status.access_modes),
            spec.storage_class_name.clone().unwrap_or_default(),
            age::since(self.metadata().creation_timestamp, now),
            or_none(spec.volume_mode.as_deref().unwrap_or_default()),
        ]
    }
}

/// Fills in the one of the two fields for a source of data that is left out. Source: Kubernetes.
fn mirror_data_source(spec: &mut PersistentVolumeClaimSpec) {
    if let (Some(old), None) = (&spec.data_source, &spec.data_source_ref) {
        let named = (old.api_group.clone(), old.kind.clone(), old.name.clone());
        let new = spec.data_source_ref.get_or_insert_default();
        (new.api_group, new.kind, new.name) = named;
    } else if let (None, Some(new)) = (&spec.data_source, &spec.data_source_ref) {
        let named = (new.api_group.clone(), new.kind.clone(), new.name.clone());
        let old = spec.data_source.get_or_insert_default();
        (old.api_group, old.kind, old.name) = named;
    }
}

pub(super) fn check_claim_spec(check: &mut Check, spec: &PersistentVolumeClaimSpec) {
    check_access_modes(check, &spec.access_modes);
    check_storage(check, "resources.requests", storage_in(spec));
    if let Some(class) = spec
        .storage_class_name
        .as_deref()
        .filter(|class| !class.is_empty())
    {
        check.text("storageClassName", names::dns_subdomain(class));
    }
    if let Some(selector) = &spec.selector {
        check.at("selector", |check| check_label_selector(check, selector));
    }
    check_volume_mode(check, spec.volume_mode.as_deref());
}

fn storage_in(spec: &PersistentVolumeClaimSpec) -> Option<&Quantity> {
    spec.resources.as_ref()?.requests.get(STORAGE)
}

/// The spec; an empty one when there is none.
pub fn spec(claim: &PersistentVolumeClaim) -> &PersistentVolumeClaimSpec {
    claim.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(claim: &PersistentVolumeClaim) -> &PersistentVolumeClaimStatus {
    claim.status.as_ref().unwrap_or(&NO_STATUS)
}

/// The condition of this type.
pub fn condition<'a>(
    claim: &'a PersistentVolumeClaim,
    name: &str,
) -> Option<&'a PersistentVolumeClaimCondition> {
    status(claim)
        .conditions
        .iter()
        .find(|condition| condition.r#type == name)
}

/// Adds a condition, or replaces that of its type.
pub fn set_condition(claim: &mut PersistentVolumeClaim, wanted: PersistentVolumeClaimCondition) {
    if condition(claim, &wanted.r#type) != Some(&wanted) {
        remove_condition(claim, &wanted.r#type);
        claim.status.get_or_insert_default().conditions.push(wanted);
    }
}

/// Removes the condition of this type.
pub fn remove_condition(claim: &mut PersistentVolumeClaim, name: &str) {
    if let Some(status) = &mut claim.status {
        status.conditions.retain(|condition| condition.r#type != name);
    }
}

/// The spec of a claim that gets an empty volume of the same kind.
pub fn spec_for_copy(claim: &PersistentVolumeClaim) -> PersistentVolumeClaimSpec {
    PersistentVolumeClaimSpec {
        volume_name: String::new(),
        data_source: None,
        data_source_ref: None,
        ..spec(claim).clone()
    }
}

/// How much it asks for.
pub fn requested(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    storage_in(spec(claim))
}

/// The same in bytes.
pub fn requested_bytes(claim: &PersistentVolumeClaim) -> i64 {
    requested(claim).map_or(0, Quantity::value)
}

/// How much it has got, in bytes.
fn granted_bytes(claim: &PersistentVolumeClaim) -> i64 {
    status(claim).capacity.get(STORAGE).map_or(0, Quantity::value)
}

/// Marks an incoming claim of a restored state. The lost cluster may have finished or undone its command since.
/// Also withdraws a claim's choice of a generation, because the person has not seen the generations that came after the backup.
/// A claim that is being deleted is rescued, because the lost cluster may have done so, and no disk would show it.
pub(crate) fn mark_restored(claim: &mut Arc<PersistentVolumeClaim>) {
    begin_doubts(Arc::make_mut(claim));
    if claim.metadata().annotations.contains_key(ADOPT) {
        Arc::make_mut(claim).metadata_mut().annotations.remove(ADOPT);
    }
    let metadata = Arc::make_mut(claim).metadata_mut();
    let belongs_to_pod = metadata
        .owner_references
        .iter()
        .any(|owner| owner.kind == Kind::Pod.info().kind);
    if metadata.annotations.contains_key(COMMAND) {
        metadata.annotations.insert(RESTORED.into(), "true".into());
    } else if metadata.deletion_timestamp.is_some() && !belongs_to_pod {
        metadata.annotations.insert(UNDELETE.into(), "true".into());
    }
}

/// Gives the claim both doubts. One that was found to be true stays.
pub fn begin_doubts(claim: &mut PersistentVolumeClaim) {
    for name in [MAY_BE_OUTDATED, LATER_SNAPSHOT] {
        if condition(claim, name).is_none_or(|stored| stored.status != "True") {
            let unchecked = PersistentVolumeClaimCondition {
                r#type: name.into(),
                status: "Unknown".into(),
                reason: UNCHECKED.into(),
                message: "the cluster was restored, and the servers look for later data of the claim".into(),
                ..PersistentVolumeClaimCondition::default()
            };
            set_condition(claim, unchecked);
        }
    }
}

/// Whether it is an incoming claim of a restored state.
pub fn is_restored(claim: &PersistentVolumeClaim) -> bool {
    claim.metadata().annotations.contains_key(RESTORED)
}

/// Whether it has a volume, and asks for a larger one.
pub fn is_growing(claim: &PersistentVolumeClaim) -> bool {
    is_bound(claim) && requested_bytes(claim) > granted_bytes(claim)
}

/// Whether it has a volume.
pub fn is_bound(claim: &PersistentVolumeClaim) -> bool {
    status(claim).phase == phase::BOUND
}

/// Whether it is for writing, but not by many nodes.
pub fn has_single_writer(claim: &PersistentVolumeClaim) -> bool {
    let has = |wanted: &str| spec(claim).access_modes.iter().any(|mode| mode == wanted);
    (has("ReadWriteOnce") || has(ONE_POD)) && !has("ReadWriteMany")
}

/// Whether only one pod at a time may use it.
pub fn is_for_one_pod(claim: &PersistentVolumeClaim) -> bool {
    spec(claim).access_modes.iter().any(|mode| mode == ONE_POD)
}
