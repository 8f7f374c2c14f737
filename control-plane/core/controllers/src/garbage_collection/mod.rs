//! Garbage collection: deletes dependents after their owners, and removes objects that are being deleted once nothing
//! delays that any more.
//!
//! A key is any object. A decision takes one step, and the next decision continues from there. Owners are identified
//! by uid: a recreated object of the same name is another owner. Source: Kubernetes' garbage collection.

mod definitions;
mod dependents;
mod lost_pods;
mod owners;
mod pods_without_agent;

use bosun_core::admission::deletion;
use bosun_core::kinds::custom_resource_definition::FINALIZER as DEFINITION_FINALIZER;
use bosun_core::kinds::metadata::{FOREGROUND_FINALIZER, ORPHAN_FINALIZER};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::Controller;

/// The source of the Events about owners.
const NAME: &str = "garbage-collector";

/// Deletes objects whose owners are gone, and completes deletions.
#[derive(Debug)]
pub struct GarbageCollectionController;

impl Controller for GarbageCollectionController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let all = Kind::STORED.iter().flat_map(|kind| snapshot.list(*kind, None));
        all.filter(|object| may_need_work(snapshot, None, object))
            .map(Object::key)
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let mut keys = definitions::touched_by(change, snapshot);
        keys.extend(lost_pods::touched_by(change, snapshot));
        match (&change.old, &change.new) {
            (old, Some(new)) => {
                if may_need_work(snapshot, old.as_ref(), new) {
                    keys.push(change.key.clone());
                }
                if let Some(old) = old.as_ref().filter(|old| owner_references_differ(old, new)) {
                    keys.extend(owners::waiting_for(snapshot, old));
                }
            }
            (Some(gone), None) => {
                keys.extend(snapshot.dependents(&gone.metadata().uid).map(Object::key));
                keys.extend(owners::waiting_for(snapshot, gone));
                if let Some(node) = Node::from_object(gone) {
                    keys.extend(snapshot.pods_on(&node.metadata().name).map(|pod| pod.key()));
                }
            }
            (None, None) => {}
        }
        keys
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let Some(object) = snapshot.get(key) else {
            return Plan::default();
        };
        if deletion::can_be_removed(object) || definitions::is_undefined(snapshot, object) {
            return Plan {
                writes: vec![Write::delete(object)],
                ..Plan::default()
            };
        }
        if let Some(pod) = Pod::from_object(object)
            && let Some(plan) = pods_without_agent::reconcile(snapshot, pod, now)
        {
            return plan;
        }
        let mut plan = if !ends(object) {
            owners::reconcile(snapshot, object, now)
        } else if has_finalizer(object, ORPHAN_FINALIZER) {
            dependents::orphan(snapshot, object)
        } else if has_finalizer(object, FOREGROUND_FINALIZER) {
            dependents::delete_first(snapshot, object, now)
        } else if let Object::CustomResourceDefinition(definition) = object
            && has_finalizer(object, DEFINITION_FINALIZER)
        {
            definitions::empty(snapshot, object, definition, now)
        } else {
            Plan::default()
        };
        if let Some(pod) = Pod::from_object(object)
            && plan.writes.is_empty()
        {
            lost_pods::reconcile(&mut plan, snapshot, pod, now);
        }
        plan
    }
}

/// True when a change of the object may need a decision. Cheap, and false for most changes.
fn may_need_work(snapshot: &Snapshot, old: Option<&Object>, new: &Object) -> bool {
    if ends(new) {
        let holds_dependents = [FOREGROUND_FINALIZER, ORPHAN_FINALIZER, DEFINITION_FINALIZER]
            .iter()
            .any(|name| has_finalizer(new, name));
        let is_news =
            old.is_none_or(|old| !ends(old) || old.metadata().finalizers != new.metadata().finalizers);
        if deletion::can_be_removed(new) || (holds_dependents && is_news) {
            return true;
        }
    } else if old.is_none_or(|old| owner_references_differ(old, new)) && !owners::all_present(snapshot, new) {
        return true;
    }
    definitions::is_undefined(snapshot, new)
        || Pod::from_object(new).is_some_and(|pod| {
            pods_without_agent::may_need_work(snapshot, old.and_then(Pod::from_object), pod)
                || lost_pods::is_lost_replica(pod)
        })
}

fn owner_references_differ(old: &Object, new: &Object) -> bool {
    old.metadata().owner_references != new.metadata().owner_references
}

fn ends(object: &Object) -> bool {
    object.metadata().deletion_timestamp.is_some()
}

fn has_finalizer(object: &Object, name: &str) -> bool {
    object
        .metadata()
        .finalizers
        .iter()
        .any(|finalizer| finalizer == name)
}
