//! Records in `managedFields` which fields a manager sets by a create or update, before that is admitted.

use bosun_proto::apps_v1::{ControllerRevision, ReplicaSet};
use bosun_proto::{Object, Time};

use super::custom;
use super::ephemeral_containers::{EPHEMERAL_CONTAINERS, with_ephemeral_containers_of};
use super::update::{completed, request_key, with_status_of};
use crate::kinds::deployment::revision;
use crate::kinds::{self, controller_revision, template};
use crate::managed_fields::{self, FieldManager, STATUS};
use crate::state::Snapshot;

/// The object of a create, an update or an update of the status, with the record added.
pub fn tracked(snapshot: &Snapshot, mut object: Object, manager: &FieldManager, now: Time) -> Object {
    let key = request_key(&object);
    let stored = snapshot.get(&key);
    let complete = match stored {
        Some(stored) if manager.subresource == STATUS => with_status_of(stored, &object),
        Some(stored) if manager.subresource == EPHEMERAL_CONTAINERS => {
            with_ephemeral_containers_of(snapshot, stored, &object)
        }
        Some(stored) => completed(snapshot, stored, object.clone()),
        None => {
            let mut object = object.clone();
            kinds::fill_defaults(&mut object);
            object
        }
    };
    let model = custom::model(snapshot, &key, object.api_version());
    let (Ok(model), Ok(mut complete)) = (model, custom::defaulted(snapshot, complete)) else {
        // Admission refuses the object for the same reason.
        return object;
    };
    managed_fields::track(model, stored, &mut complete, manager, now);
    let managed_fields = std::mem::take(&mut complete.metadata_mut().managed_fields);
    object.metadata_mut().managed_fields = managed_fields;
    object
}

/// The result of a patch, with the record of an undo if its pod template goes back to an earlier revision.
pub fn with_undo_tracked(snapshot: &Snapshot, stored: &Object, mut patched: Object) -> Object {
    let changed = template(&patched).filter(|new| Some(*new) != template(stored));
    let is_undo = changed.is_some_and(|new| {
        let uid = &stored.metadata().uid;
        let mut sets = snapshot.controlled_by::<ReplicaSet>(uid);
        let mut revisions = snapshot.controlled_by::<ControllerRevision>(uid);
        sets.any(|set| revision::is_same(&revision::template_of(set), new))
            || revisions.any(|revision| controller_revision::is_of(revision, new))
    });
    if is_undo {
        managed_fields::give_template_to_apply(&mut patched);
    }
    patched
}
