//! Deletes an object when all its owners are gone.

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::event;
use bosun_core::kinds::metadata::{FOREGROUND_FINALIZER, ORPHAN_FINALIZER};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object};

use super::{NAME, ends, has_finalizer};

/// The state of the owner that a reference names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OwnerState {
    /// The owner exists. Also assumed for owners of kinds that this cluster does not have, as their absence proves
    /// nothing.
    Solid,
    /// The owner is being deleted and waits for its dependents.
    Waiting,
    /// There is no such owner.
    Missing,
}

/// The state of the owner that a reference in `dependent` names. The owner must have the same uid, and be in the
/// dependent's namespace or in none.
pub(super) fn owner_state(snapshot: &Snapshot, dependent: &Object, reference: &OwnerReference) -> OwnerState {
    let Some(has_namespaces) = snapshot.has_namespaces(&reference.api_version, &reference.kind) else {
        return OwnerState::Solid;
    };
    // A reference has no namespace, so the owner of an object without a namespace cannot be looked up. Source:
    // Kubernetes, which never collects these.
    if has_namespaces && dependent.metadata().namespace.is_empty() {
        return OwnerState::Solid;
    }
    match snapshot.owner(&dependent.metadata().namespace, reference) {
        None => OwnerState::Missing,
        Some(owner) if ends(owner) && has_finalizer(owner, FOREGROUND_FINALIZER) => OwnerState::Waiting,
        Some(_) => OwnerState::Solid,
    }
}

/// True when an object's owners need neither a write nor a note.
pub(super) fn all_present(snapshot: &Snapshot, object: &Object) -> bool {
    let references = &object.metadata().owner_references;
    references.iter().all(|reference| {
        owner_state(snapshot, object, reference) == OwnerState::Solid
            && !is_out_of_reach(snapshot, object, reference)
    })
}

/// True for an owner in another namespace than the object's.
fn is_out_of_reach(snapshot: &Snapshot, object: &Object, reference: &OwnerReference) -> bool {
    if snapshot.has_namespaces(&reference.api_version, &reference.kind) != Some(true) {
        return false;
    }
    let owner = snapshot.by_uid(&reference.uid);
    object.metadata().namespace.is_empty()
        || owner.is_some_and(|owner| {
            owner.kind_name() == reference.kind && owner.metadata().namespace != object.metadata().namespace
        })
}

/// Adds a warning about that, once. Otherwise it would be a surprise that the object is deleted, or is never deleted
/// with its owner. Source: Kubernetes' Event of this name.
fn warn_of_unreachable(plan: &mut Plan, snapshot: &Snapshot, object: &Object) {
    let references = object.metadata().owner_references.iter();
    for reference in references.filter(|reference| is_out_of_reach(snapshot, object, reference)) {
        let message = format!(
            "its owner, {} {}, is not in the same namespace: an owner has to be, or to be in none",
            reference.kind, reference.name
        );
        plan.warn(
            &object.key(),
            &object.metadata().uid,
            "OwnerRefInvalidNamespace",
            message,
        );
    }
    plan.notes
        .retain(|note| !event::is_recorded(snapshot, note, NAME));
}

/// The owners whose deletion waits for this object.
pub(super) fn waiting_for(snapshot: &Snapshot, object: &Object) -> impl Iterator<Item = Key> {
    let metadata = object.metadata();
    let owners = metadata
        .owner_references
        .iter()
        .filter_map(|reference| snapshot.owner(&metadata.namespace, reference));
    owners
        .filter(|owner| {
            ends(owner)
                && (has_finalizer(owner, FOREGROUND_FINALIZER) || has_finalizer(owner, ORPHAN_FINALIZER))
        })
        .map(Object::key)
}

/// One step for an object that is not being deleted: deletes it if no owner is left, or removes the references to
/// missing owners.
pub(super) fn reconcile(snapshot: &Snapshot, object: &Object, now: Time) -> Plan {
    let mut plan = Plan::default();
    warn_of_unreachable(&mut plan, snapshot, object);
    let references = &object.metadata().owner_references;
    let count = |wanted| {
        references
            .iter()
            .filter(|reference| owner_state(snapshot, object, reference) == wanted)
            .count()
    };
    let (solid, missing) = (count(OwnerState::Solid), count(OwnerState::Missing));
    if references.is_empty() || solid == references.len() {
        return plan;
    }
    if solid > 0 {
        plan.writes.push(drop_missing_owners(snapshot, object));
    } else if missing == references.len() {
        plan.writes.extend(deletion::begin(
            object,
            propagation_from_finalizers(object),
            None,
            now,
        ));
    }
    // Otherwise an owner is being deleted in the foreground, and then deletes its dependents itself.
    plan
}

/// The write that removes the references to owners that are gone or being deleted.
pub(super) fn drop_missing_owners(snapshot: &Snapshot, object: &Object) -> Write {
    let mut kept = object.clone();
    let references = &mut kept.metadata_mut().owner_references;
    references.retain(|reference| owner_state(snapshot, object, reference) == OwnerState::Solid);
    Write::replace(object, kept)
}

/// The propagation policy for the object's own dependents, from the finalizers that it already has.
pub(super) fn propagation_from_finalizers(object: &Object) -> Propagation {
    if has_finalizer(object, ORPHAN_FINALIZER) {
        Propagation::Orphan
    } else if has_finalizer(object, FOREGROUND_FINALIZER) {
        Propagation::Foreground
    } else {
        Propagation::Background
    }
}
