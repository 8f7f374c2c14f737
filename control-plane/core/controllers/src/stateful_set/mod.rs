//! The StatefulSet controller: keeps pods that each have a lasting name and claims of their own.
//!
//! Two pods of one name never run at the same time. A new pod is created only when the records of the old one are gone,
//! and these go only when the node has stopped the pod, or is lost and has certainly stopped it: see docs/design/fencing.md.
//!
//! A key is a StatefulSet. One transaction changes the pods, their claims, the revisions and the status. It fails if the
//! StatefulSet has changed.

mod adoption;
pub mod claims;
mod decision;
mod new_pods;
mod status;
mod update;

use bosun_core::kinds::stateful_set::{identity, spec};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::apps_v1::StatefulSet;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};
use bosun_scheduler::quota_line;

use super::ownership::{self, controller_key};
use crate::controller::Controller;

/// The source of its Events.
const NAME: &str = "statefulset-controller";

/// The StatefulSet controller.
#[derive(Debug)]
pub struct StatefulSetController;

impl Controller for StatefulSetController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot.list(Kind::StatefulSet, None).map(Object::key).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        if snapshot.count(Kind::StatefulSet) == 0 {
            return Vec::new();
        }
        let key = &change.key;
        let versions = change.old.iter().chain(&change.new);
        let owners = versions.filter_map(|object| controller_key(Kind::StatefulSet, object.metadata()));
        let named = |set: &str| Key::new(Kind::StatefulSet, &key.namespace, set);
        let mut keys: Vec<Key> = match key.kind {
            Kind::StatefulSet => vec![key.clone()],
            // A pod of somebody else may have the name that one of the StatefulSet needs.
            Kind::Pod => owners.chain(identity::set_of(&key.name).map(named)).collect(),
            Kind::ControllerRevision => owners.collect(),
            Kind::PersistentVolumeClaim => identity::sets_of_claim(&key.name).map(named).collect(),
            _ => Vec::new(),
        };
        keys.extend(quota_line::woken_by(change, snapshot, Kind::StatefulSet));
        keys.sort();
        keys.dedup();
        keys.retain(|set| snapshot.get(set).is_some());
        keys
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let Some(set) = snapshot.find_key::<StatefulSet>(key) else {
            return Plan::default();
        };
        ownership::reconcile(
            snapshot,
            set.metadata(),
            spec(set).selector.as_ref(),
            |selector| adoption::plan(snapshot, set, selector),
            |selector| decision::reconcile(snapshot, set, selector, now),
        )
    }
}
