//! Deletes the objects of a custom kind before its definition.

use bosun_core::admission::deletion;
use bosun_core::kinds::custom_resource_definition::{FINALIZER, names, spec};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::apiextensions_v1::CustomResourceDefinition;
use bosun_proto::{Key, Object, Resource, Time};

use super::{ends, owners};

/// The keys that a new or removed definition, or the removal of its last object, concerns.
pub(super) fn touched_by(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    match (&change.old, &change.new) {
        // Until now, owners of this kind have counted as present.
        (None, Some(Object::CustomResourceDefinition(new))) => snapshot
            .dependents_of_kind(&spec(new).group, &names(new).kind)
            .map(Object::key)
            .collect(),
        (Some(Object::CustomResourceDefinition(gone)), None) => snapshot
            .custom_objects(&spec(gone).group, &names(gone).kind, None)
            .map(Object::key)
            .collect(),
        (Some(Object::CustomObject(_)), None) => {
            let definition = snapshot.definition_of(&change.key).map(|found| found.object());
            let ending = definition.filter(|found| found.metadata().deletion_timestamp.is_some());
            let is_last = || {
                snapshot
                    .custom_objects(change.key.group(), change.key.kind_name(), None)
                    .next()
                    .is_none()
            };
            ending
                .filter(|_| is_last())
                .map(|found| found.key())
                .into_iter()
                .collect()
        }
        _ => Vec::new(),
    }
}

/// True for a custom object that has outlived its definition, because somebody has removed the definition's finalizer. No client can
/// reach the object to remove its own finalizers, so it would keep its namespace from ending.
pub(super) fn is_undefined(snapshot: &Snapshot, object: &Object) -> bool {
    matches!(object, Object::CustomObject(custom) if snapshot.definition_serving(custom).is_none())
}

/// One step for a definition that is being deleted: its objects, then their dependents, then the finalizer. Without the definition,
/// nobody could tell that the owners of these dependents are gone.
pub(super) fn empty(
    snapshot: &Snapshot,
    stored: &Object,
    definition: &CustomResourceDefinition,
    now: Time,
) -> Plan {
    let (group, kind) = (&spec(definition).group, &names(definition).kind);
    let mut objects = snapshot.custom_objects(group, kind, None).peekable();
    let is_empty = objects.peek().is_none();
    let mut writes: Vec<Write> = if is_empty {
        let dependents = snapshot
            .dependents_of_kind(group, kind)
            .filter(|object| !ends(object));
        dependents
            .flat_map(|object| owners::reconcile(snapshot, object, now).writes)
            .take(PLAN_OBJECTS_MAX)
            .collect()
    } else {
        let delete = |object| deletion::begin(object, owners::propagation_from_finalizers(object), None, now);
        objects
            .filter(|object| !ends(object))
            .filter_map(delete)
            .take(PLAN_OBJECTS_MAX)
            .collect()
    };
    if is_empty && writes.is_empty() {
        writes.push(deletion::without_finalizers(stored, &[FINALIZER]));
    }
    Plan {
        writes,
        ..Plan::default()
    }
}
