//! Keeps objects that name an owner of a kind which an upgrade brings.
//!
//! Before the upgrade, nobody could tell whether such an owner exists, so the object was kept: for example a ReplicaSet
//! that somebody has exported from a cluster with Deployments. Afterwards, the owner is missing, and garbage collection
//! would delete the object with its pods.

use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::{Kind, Object};

/// The leader creates no object of the kinds of this entry format and later ones. So they also look new after their last object was
/// deleted, and the dependents of that object must still be collected.
const FORMAT_WITHOUT_FIRST_OBJECT: u32 = 7;

/// The writes that remove these references. A new leader repeats them until there are none, before the first decision of
/// a controller.
pub fn releases_after_upgrade(snapshot: &Snapshot) -> Vec<Write> {
    let kinds = Kind::ALL.iter().copied();
    let new: Vec<Kind> = kinds.filter(|kind| is_new(snapshot, *kind)).collect();
    if new.is_empty() {
        return Vec::new();
    }
    let is_of_new_kind = |object: &Object, owner: &OwnerReference| {
        Kind::from_api(&owner.api_version, &owner.kind).is_some_and(|kind| {
            let format = kind.info().entry_format;
            new.contains(&kind)
                && (format < FORMAT_WITHOUT_FIRST_OBJECT || !snapshot.was_written_since(format, object))
        })
    };
    let objects = Kind::ALL.iter().flat_map(|kind| snapshot.list(*kind, None));
    let owned = objects.filter(|object| {
        object
            .metadata()
            .owner_references
            .iter()
            .any(|owner| is_of_new_kind(object, owner))
    });
    owned
        .take(PLAN_OBJECTS_MAX)
        .map(|object| {
            let mut released = object.clone();
            let owners = &mut released.metadata_mut().owner_references;
            owners.retain(|owner| !is_of_new_kind(object, owner));
            Write::replace(object, released)
        })
        .collect()
}

/// Whether the cluster has had no object of this kind yet. An upgrade brings all kinds of an entry format together, and the
/// leader creates an object of one of them as soon as all servers know it: the default roles, the first StorageClass, the Service of the API.
fn is_new(snapshot: &Snapshot, kind: Kind) -> bool {
    let format = kind.info().entry_format;
    // A cluster is upgraded through each release in turn, so a leader of the earlier release has removed the references.
    if (FORMAT_WITHOUT_FIRST_OBJECT..snapshot.entry_format()).contains(&format) {
        return false;
    }
    let mut together = Kind::ALL
        .iter()
        .filter(|other| other.info().entry_format == format);
    together.all(|other| snapshot.count(*other) == 0)
}
