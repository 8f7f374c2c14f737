//! StorageClasses: defaults, checks, columns, and the class that a cluster has from the beginning.

use bosun_proto::Resource;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::StorageClass;
use bosun_proto::volumes::LOCAL_PROVISIONER;

use super::persistent_volume::{DELETE, RETAIN};
use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The provisioner of classes whose volumes are all created by hand. Source: Kubernetes.
const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";
/// The name of the class that a new cluster has.
const BUILT_IN: &str = "local";
/// The annotations of the class for claims that name none. Source: Kubernetes, which still reads the older one.
const DEFAULT_ANNOTATIONS: [&str; 2] = [
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
];
/// The binding mode in which a claim gets its volume together with the node of its first pod.
const WITH_POD: &str = "WaitForFirstConsumer";
/// The binding mode in which a claim gets its volume at once.
const IMMEDIATE: &str = "Immediate";

impl Rules for StorageClass {
    fn fill_defaults(&mut self) {
        self.reclaim_policy.get_or_insert_with(|| DELETE.into());
        let mode = if self.provisioner == LOCAL_PROVISIONER {
            WITH_POD
        } else {
            IMMEDIATE
        };
        self.volume_binding_mode.get_or_insert_with(|| mode.into());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            let missing =
                "name what creates the volumes: bosun.dev/local, or kubernetes.io/no-provisioner if you do";
            let provisioner = self.provisioner.to_lowercase();
            check.required_text("provisioner", &provisioner, names::qualified_name, missing);
            let policy = self.reclaim_policy.as_deref().unwrap_or_default();
            check.one_of_or_absent("reclaimPolicy", policy, &[DELETE, RETAIN]);
            let mode = self.volume_binding_mode.as_deref().unwrap_or_default();
            check.one_of_or_absent("volumeBindingMode", mode, &[IMMEDIATE, WITH_POD]);
            if is_local(self) && mode == IMMEDIATE {
                let message = format!(
                    "{LOCAL_PROVISIONER} creates volumes where their first pod runs: use {WITH_POD}, or leave this out"
                );
                check.invalid("volumeBindingMode", message);
            }
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            let way_out = "delete the class and recreate it; claims keep the volumes they have";
            check.unchanged("provisioner", &old.provisioner, &self.provisioner, way_out);
            check.unchanged("parameters", &old.parameters, &self.parameters, way_out);
            check.unchanged(
                "reclaimPolicy",
                &old.reclaim_policy,
                &self.reclaim_policy,
                way_out,
            );
            let (before, after) = (&old.volume_binding_mode, &self.volume_binding_mode);
            check.unchanged("volumeBindingMode", before, after, way_out);
        })
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !is_local(self) && !is_external(self) && self.provisioner != NO_PROVISIONER {
            warnings.push(format!(
                "provisioner: nothing here creates volumes for {:?}, so claims get only PersistentVolumes that somebody creates by \
                 hand; use a CSI driver, or {LOCAL_PROVISIONER} for directories of the nodes",
                self.provisioner
            ));
        }
        if is_local(self) && !self.parameters.is_empty() {
            warnings.push(format!("parameters have no effect with {LOCAL_PROVISIONER}"));
        }
        if !self.mount_options.is_empty() && !is_external(self) {
            warnings.push("mountOptions have no effect: directories of nodes are not mounted".into());
        }
        warnings
    }

    const NAME_FIRST: bool = false;

    const COLUMNS: &'static [Column] = &[
        Column::new("Name"),
        Column::new("Provisioner"),
        Column::new("ReclaimPolicy"),
        Column::new("VolumeBindingMode"),
        Column::new("AllowVolumeExpansion"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let name = &self.metadata().name;
        vec![
            if is_default(self) {
                format!("{name} (default)")
            } else {
                name.clone()
            },
            self.provisioner.clone(),
            self.reclaim_policy.clone().unwrap_or_default(),
            self.volume_binding_mode.clone().unwrap_or_default(),
            allows_expansion(self).to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// Whether claims that name no class get this one. If there are several such classes, they get the newest.
pub fn is_default(class: &StorageClass) -> bool {
    let annotations = &class.metadata().annotations;
    let mut values = DEFAULT_ANNOTATIONS.iter().filter_map(|key| annotations.get(*key));
    values.any(|value| value == "true")
}

/// Whether its volumes are directories that agents create.
pub fn is_local(class: &StorageClass) -> bool {
    class.provisioner == LOCAL_PROVISIONER
}

/// Whether a program outside Bosun creates its volumes. Provisioners below `kubernetes.io/` are built into Kubernetes.
pub fn is_external(class: &StorageClass) -> bool {
    !is_local(class) && !class.provisioner.starts_with("kubernetes.io/")
}

/// Whether a claim gets its volume together with the node of its first pod, and not before.
pub fn binds_with_pod(class: &StorageClass) -> bool {
    is_local(class) || class.volume_binding_mode.as_deref() == Some(WITH_POD)
}

/// Whether claims may ask for more later.
pub fn allows_expansion(class: &StorageClass) -> bool {
    class.allow_volume_expansion == Some(true)
}

/// The class that a new cluster has.
pub fn built_in() -> StorageClass {
    let is_default = (DEFAULT_ANNOTATIONS[0].to_owned(), "true".to_owned());
    let mut class = StorageClass {
        metadata: Some(ObjectMeta {
            name: BUILT_IN.into(),
            annotations: [is_default].into(),
            ..ObjectMeta::default()
        }),
        provisioner: LOCAL_PROVISIONER.into(),
        allow_volume_expansion: Some(true),
        ..StorageClass::default()
    };
    class.fill_defaults();
    class
}
