//! PersistentVolumes: defaults, checks, columns, and where their data is.

use std::sync::{Arc, LazyLock};

use bosun_proto::Resource;
use bosun_proto::core_v1::{
    NfsVolumeSource, NodeSelectorRequirement, PersistentVolume, PersistentVolumeClaim,
    PersistentVolumeSource, PersistentVolumeSpec, PersistentVolumeStatus,
};
use bosun_proto::scalars::{Quantity, Time};
pub use bosun_proto::volumes::is_provisioned;

use super::selector::check_node_selector;
use super::{Column, Rules, age, external_deletion, or_none, persistent_volume_claim};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The phases.
pub mod phase {
    /// It was created just now.
    pub const PENDING: &str = "Pending";
    /// A claim can get it.
    pub const AVAILABLE: &str = "Available";
    /// A claim has it.
    pub const BOUND: &str = "Bound";
    /// Its claim was deleted.
    pub const RELEASED: &str = "Released";
}

/// The reclaim policy that deletes the data with the claim.
pub const DELETE: &str = "Delete";
/// The reclaim policy that keeps the data.
pub const RETAIN: &str = "Retain";
/// An older policy, which Kubernetes has only for NFS and hostPath.
const RECYCLE: &str = "Recycle";

/// The finalizer of a volume that a claim has. Source: Kubernetes.
pub const PROTECTION: &str = "kubernetes.io/pv-protection";
/// The finalizer of a volume whose directory an agent has created.
pub const DIRECTORY_FINALIZER: &str = "bosun.dev/directory";
/// The annotation of a volume that names a directory with later data of its claim, in JSON.
pub const NEWER: &str = "bosun.dev/newer-generation";
/// The resource in capacities and requests.
pub const STORAGE: &str = "storage";
/// The label of a node with its name.
pub const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";
/// The volume mode that pods can use.
pub const FILESYSTEM: &str = "Filesystem";
/// The access mode for one pod at a time.
pub const ONE_POD: &str = "ReadWriteOncePod";
/// The access modes, and how lists show them. Source: Kubernetes.
const ACCESS_MODES: [(&str, &str); 4] = [
    ("ReadWriteOnce", "RWO"),
    ("ReadOnlyMany", "ROX"),
    ("ReadWriteMany", "RWX"),
    (ONE_POD, "RWOP"),
];

static NO_SPEC: LazyLock<PersistentVolumeSpec> = LazyLock::new(PersistentVolumeSpec::default);
static NO_STATUS: LazyLock<PersistentVolumeStatus> = LazyLock::new(PersistentVolumeStatus::default);

impl Rules for PersistentVolume {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        if spec.persistent_volume_reclaim_policy.is_empty() {
            spec.persistent_volume_reclaim_policy = RETAIN.into();
        }
        spec.volume_mode.get_or_insert_with(|| FILESYSTEM.into());
    }

    /// A manifest names the claim that the volume is for, but not what the binding has added to that.
    fn keep_omitted(&mut self, stored: &Self) {
        let spec_now = self.spec.get_or_insert_default();
        if let (Some(named), Some(bound)) = (&spec_now.claim_ref, &spec(stored).claim_ref)
            && status(stored).phase == phase::BOUND
            && (&named.namespace, &named.name) == (&bound.namespace, &bound.name)
            && named.uid.is_empty()
        {
            spec_now.claim_ref.clone_from(&spec(stored).claim_ref);
        }
    }

    fn keep_stored(&mut self, stored: &Self) {
        if !external_deletion::breaks_promise(stored) {
            external_deletion::mark(self);
        }
    }

    /// The phase is not taken from the client: only a volume that a claim of this cluster has had may lose its data.
    fn prepare_create(&mut self, now: Time) {
        self.status = Some(PersistentVolumeStatus {
            phase: phase::PENDING.into(),
            last_phase_transition_time: Some(now),
            ..PersistentVolumeStatus::default()
        });
        add_finalizer(&mut self.metadata_mut().finalizers, PROTECTION);
        external_deletion::mark(self);
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.at("spec", |check| check_spec(check, self)))
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check_mark(check, old, self);
            check.at("spec", |check| check_changes(check, old, self));
        })
    }

    fn validate_status_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check_mark(check, old, self);
            if is_provisioned(old) {
                let (before, after) = (&status(old).phase, &status(self).phase);
                let reason = "it decides whether data is deleted, and the control plane sets it";
                check.unchanged("status.phase", before, after, reason);
            }
        })
    }

    fn warnings(&self) -> Vec<String> {
        let spec = spec(self);
        let mut warnings = Vec::new();
        if !is_provisioned(self)
            && !external_deletion::applies(self)
            && spec.persistent_volume_reclaim_policy != RETAIN
        {
            warnings.push(format!(
                "spec.persistentVolumeReclaimPolicy is treated like {RETAIN}: Bosun deletes only directories that it has created"
            ));
        }
        if !is_usable(source(self)) {
            warnings
                .push("spec has a source that pods cannot use here: use csi, local, hostPath or nfs".into());
        }
        if spec.volume_attributes_class_name.is_some() {
            warnings.push(
                "spec.volumeAttributesClassName is ignored: directories have no such attributes".into(),
            );
        }
        let is_mounted = source(self).is_some_and(|source| source.nfs.is_some() || source.csi.is_some());
        if !spec.mount_options.is_empty() && !is_mounted {
            warnings.push("spec.mountOptions have no effect: only csi and nfs are mounted".into());
        }
        warnings
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Capacity"),
        Column::new("Access Modes"),
        Column::new("Reclaim Policy"),
        Column::new("Status"),
        Column::new("Claim"),
        Column::new("StorageClass"),
        Column::new("Reason"),
        Column::new("Age"),
        Column::wide("VolumeMode"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (spec, status) = (spec(self), status(self));
        let claim = spec.claim_ref.as_ref();
        let phase = if self.metadata().deletion_timestamp.is_some() {
            "Terminating"
        } else {
            status.phase.as_str()
        };
        vec![
            spec.capacity
                .get(STORAGE)
                .map_or_else(String::new, Quantity::to_string),
            short_modes(&spec.access_modes),
            spec.persistent_volume_reclaim_policy.clone(),
            phase.to_owned(),
            claim.map_or_else(String::new, |claim| format!("{}/{}", claim.namespace, claim.name)),
            spec.storage_class_name.clone(),
            status.reason.clone(),
            age::since(self.metadata().creation_timestamp, now),
            or_none(spec.volume_mode.as_deref().unwrap_or_default()),
        ]
    }
}

/// Why some fields of a volume may not change any more.
const GOING: &str = "the data of the volume is being deleted";

/// Adds a finalizer that is not there yet.
pub(super) fn add_finalizer(finalizers: &mut Vec<String>, name: &str) {
    if !finalizers.iter().any(|finalizer| finalizer == name) {
        finalizers.push(name.to_owned());
    }
}

fn check_spec(check: &mut Check, volume: &PersistentVolume) {
    let spec = spec(volume);
    check_storage(check, "capacity", spec.capacity.get(STORAGE));
    check_access_modes(check, &spec.access_modes);
    let policy = &spec.persistent_volume_reclaim_policy;
    check.one_of_or_absent(
        "persistentVolumeReclaimPolicy",
        policy,
        &[RETAIN, DELETE, RECYCLE],
    );
    if !spec.storage_class_name.is_empty() {
        check.text("storageClassName", names::dns_subdomain(&spec.storage_class_name));
    }
    check_volume_mode(check, spec.volume_mode.as_deref());
    let nodes = spec
        .node_affinity
        .as_ref()
        .and_then(|affinity| affinity.required.as_ref());
    if let Some(nodes) = nodes {
        check.at("nodeAffinity.required", |check| check_node_selector(check, nodes));
    }
    let source = source(volume);
    match source_names(source).as_slice() {
        [] => check.required("", "say where the data is, as in local: {path: /data}"),
        [_] => {}
        several => {
            let several = several.join(" and ");
            check.forbidden("", format!("a volume has one source, not {several}: choose one"));
        }
    }
    if let Some(local) = source.and_then(|source| source.local.as_ref()) {
        // The agent adds the path of a directory that it creates.
        if !is_provisioned(volume) {
            check_path(check, "local.path", &local.path);
        }
        if nodes.is_none() {
            check.required("nodeAffinity", "say on which nodes the directory is");
        }
    }
    if let Some(host_path) = source.and_then(|source| source.host_path.as_ref()) {
        check_path(check, "hostPath.path", &host_path.path);
    }
    if let Some(nfs) = source.and_then(|source| source.nfs.as_ref()) {
        check.at("nfs", |check| check_nfs(check, nfs));
    }
}

/// An export of an NFS server.
pub(super) fn check_nfs(check: &mut Check, export: &NfsVolumeSource) {
    // The program mount would take a dash for an option.
    if export.server.is_empty() || export.server.starts_with('-') {
        check.required("server", "say which server has the data, by its name or address");
    }
    if !export.path.starts_with('/') {
        check.required("path", "say which path of the server is meant, as in /data");
    }
}

fn check_path(check: &mut Check, field: &str, path: &str) {
    if path.is_empty() {
        check.required(field, "say which path of the node is meant");
    } else if path.split('/').any(|step| step == "..") {
        check.invalid(field, "must not contain '..'");
    }
}

/// An amount of storage, which has to be there.
pub(super) fn check_storage(check: &mut Check, field: &str, amount: Option<&Quantity>) {
    let field = format!("{field}[{STORAGE}]");
    match amount {
        None => check.required(&field, "say how much, as in 1Gi"),
        Some(amount) if amount.amount().is_ok_and(|amount| amount.nanos() <= 0) => {
            check.invalid(&field, format!("{amount} is too small: must be more than 0"));
        }
        Some(amount) => check.amount(&field, amount),
    }
}

/// The field `accessModes`. Source: Kubernetes.
pub(super) fn check_access_modes(check: &mut Check, modes: &[String]) {
    if modes.is_empty() {
        check.required("accessModes", "say how the data is used, as in [ReadWriteOnce]");
    }
    check.each("accessModes", modes, |check, mode| {
        check.one_of("", mode, &ACCESS_MODES.map(|(name, _)| name));
    });
    if modes.len() > 1 && modes.iter().any(|mode| mode == ONE_POD) {
        check.forbidden("accessModes", format!("{ONE_POD} excludes all other modes"));
    }
}

/// The field `volumeMode`.
pub(super) fn check_volume_mode(check: &mut Check, mode: Option<&str>) {
    check.one_of_or_absent("volumeMode", mode.unwrap_or_default(), &[FILESYSTEM, "Block"]);
}

/// The annotation by which it is one of ours.
fn check_mark(check: &mut Check, old: &PersistentVolume, new: &PersistentVolume) {
    if is_being_removed(old) && !is_provisioned(new) {
        check.forbidden("metadata.annotations", GOING);
    }
}

fn check_changes(check: &mut Check, old: &PersistentVolume, new: &PersistentVolume) {
    let (before, after) = (spec(old), spec(new));
    let way_out = "create another volume";
    // Kubernetes exports the type of a hostPath as "" where it is left out.
    let exported = |spec: &bosun_proto::core_v1::PersistentVolumeSpec| {
        let mut source = spec.persistent_volume_source.clone().unwrap_or_default();
        if let Some(host_path) = &mut source.host_path {
            host_path.r#type.get_or_insert_default();
        }
        source
    };
    if exported(before) != exported(after) {
        check.forbidden("", format!("the source may not be changed; {way_out}"));
    }
    check.unchanged("volumeMode", &before.volume_mode, &after.volume_mode, way_out);
    if before.node_affinity.is_some() {
        check.unchanged(
            "nodeAffinity",
            &before.node_affinity,
            &after.node_affinity,
            way_out,
        );
    }
    if status(old).phase == phase::BOUND {
        let way_out = "a claim has the volume, so delete that first";
        check.unchanged("claimRef", &before.claim_ref, &after.claim_ref, way_out);
    }
    if is_being_removed(old) {
        check.unchanged("claimRef", &before.claim_ref, &after.claim_ref, GOING);
        let (before, after) = (
            &before.persistent_volume_reclaim_policy,
            &after.persistent_volume_reclaim_policy,
        );
        check.unchanged("persistentVolumeReclaimPolicy", before, after, GOING);
    }
}

/// Access modes as lists show them: `RWO,ROX`.
pub(super) fn short_modes(modes: &[String]) -> String {
    let known = ACCESS_MODES
        .iter()
        .filter(|(name, _)| modes.iter().any(|mode| mode == name));
    let short: Vec<&str> = known.map(|(_, short)| *short).collect();
    short.join(",")
}

/// The spec; an empty one when there is none.
pub fn spec(volume: &PersistentVolume) -> &PersistentVolumeSpec {
    volume.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(volume: &PersistentVolume) -> &PersistentVolumeStatus {
    volume.status.as_ref().unwrap_or(&NO_STATUS)
}

/// Where the data is.
pub fn source(volume: &PersistentVolume) -> Option<&PersistentVolumeSource> {
    spec(volume).persistent_volume_source.as_ref()
}

/// Its size in bytes.
pub fn capacity(volume: &PersistentVolume) -> i64 {
    spec(volume).capacity.get(STORAGE).map_or(0, Quantity::value)
}

/// Whether the data of a volume with a directory of ours is to be deleted. Once this is true, it stays so, because neither clients nor
/// controllers change any of these fields any more. So an agent that learns of it late, or from a server that is behind, does nothing
/// wrong.
pub fn is_being_removed(volume: &PersistentVolume) -> bool {
    // First what is seldom true: each session of an agent begins with all volumes.
    volume.metadata().deletion_timestamp.is_some()
        && status(volume).phase == phase::RELEASED
        && spec(volume).persistent_volume_reclaim_policy == DELETE
        && is_provisioned(volume)
}

/// The name of the only node that has the data. `None` if several nodes reach it.
pub fn only_node(volume: &PersistentVolume) -> Option<&str> {
    let affinity = spec(volume).node_affinity.as_ref()?;
    let [term] = affinity.required.as_ref()?.node_selector_terms.as_slice() else {
        return None;
    };
    let is_name = |requirement: &&NodeSelectorRequirement| {
        ["metadata.name", HOSTNAME_LABEL].contains(&requirement.key.as_str()) && requirement.operator == "In"
    };
    let mut requirements = term.match_fields.iter().chain(&term.match_expressions);
    match requirements.find(is_name)?.values.as_slice() {
        [node] => Some(node),
        _ => None,
    }
}

/// Whether agents can give this source to pods.
fn is_usable(source: Option<&PersistentVolumeSource>) -> bool {
    source.is_none_or(|source| {
        source.local.is_some() || source.host_path.is_some() || source.nfs.is_some() || source.csi.is_some()
    })
}

/// The names of the sources that are set.
fn source_names(source: Option<&PersistentVolumeSource>) -> Vec<&'static str> {
    let Some(source) = source else {
        return Vec::new();
    };
    let all = [
        ("gcePersistentDisk", source.gce_persistent_disk.is_some()),
        ("awsElasticBlockStore", source.aws_elastic_block_store.is_some()),
        ("hostPath", source.host_path.is_some()),
        ("glusterfs", source.glusterfs.is_some()),
        ("nfs", source.nfs.is_some()),
        ("rbd", source.rbd.is_some()),
        ("iscsi", source.iscsi.is_some()),
        ("cinder", source.cinder.is_some()),
        ("cephfs", source.cephfs.is_some()),
        ("fc", source.fc.is_some()),
        ("flocker", source.flocker.is_some()),
        ("flexVolume", source.flex_volume.is_some()),
        ("azureFile", source.azure_file.is_some()),
        ("vsphereVolume", source.vsphere_volume.is_some()),
        ("quobyte", source.quobyte.is_some()),
        ("azureDisk", source.azure_disk.is_some()),
        ("photonPersistentDisk", source.photon_persistent_disk.is_some()),
        ("portworxVolume", source.portworx_volume.is_some()),
        ("scaleIO", source.scale_io.is_some()),
        ("local", source.local.is_some()),
        ("storageos", source.storageos.is_some()),
        ("csi", source.csi.is_some()),
    ];
    let given = all.into_iter().filter(|(_, is_given)| *is_given);
    given.map(|(name, _)| name).collect()
}

/// Retains the volume of a restored incoming claim. The lost cluster may have swapped it in, and deleted the old one.
/// Also forgets a newer generation, which the lost cluster may have deleted too. If it still exists, its node reports it again.
pub(crate) fn mark_restored(volume: &mut Arc<PersistentVolume>, claim: Option<&Arc<PersistentVolumeClaim>>) {
    if volume.metadata().annotations.contains_key(NEWER) {
        Arc::make_mut(volume).metadata_mut().annotations.remove(NEWER);
    }
    if claim.is_some_and(|claim| persistent_volume_claim::is_restored(claim)) {
        let spec = Arc::make_mut(volume).spec.get_or_insert_default();
        spec.persistent_volume_reclaim_policy = RETAIN.into();
    }
}
