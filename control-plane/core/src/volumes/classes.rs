//! StorageClasses: which one is the default, and the one that a cluster has from the beginning.

use std::sync::Arc;

use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::storage_v1::StorageClass;
use bosun_proto::{Kind, Resource};

use crate::kinds::{persistent_volume_claim, storage_class};
use crate::state::{Snapshot, Write};

/// Gives a claim the default class, if it names neither a class nor a volume.
pub fn choose_class(snapshot: &Snapshot, claim: &mut PersistentVolumeClaim) {
    let spec = claim.spec.get_or_insert_default();
    if spec.storage_class_name.is_none() && spec.volume_name.is_empty() {
        spec.storage_class_name = default_class(snapshot).map(|class| class.metadata().name.clone());
    }
}

/// The class for claims that name none: of several, the newest. Source: Kubernetes.
fn default_class(snapshot: &Snapshot) -> Option<&Arc<StorageClass>> {
    let classes = snapshot.all::<StorageClass>(None);
    classes
        .filter(|class| storage_class::is_default(class))
        .max_by_key(|class| class.metadata().creation_timestamp)
}

/// The class that a claim names, if it exists.
pub(crate) fn class_of<'a>(
    snapshot: &'a Snapshot,
    claim: &PersistentVolumeClaim,
) -> Option<&'a Arc<StorageClass>> {
    let name = persistent_volume_claim::spec(claim)
        .storage_class_name
        .as_deref()?;
    snapshot.find("", name)
}

/// Creates the first StorageClass, if there is none at all. So somebody who deletes it and brings another one does not
/// get it back. [`crate::stamp::Stamp`] has to complete it.
pub fn bootstrap(snapshot: &Snapshot) -> Vec<Write> {
    if snapshot.count(Kind::StorageClass) > 0 {
        return Vec::new();
    }
    vec![Write::Create(storage_class::built_in().into())]
}
