//! The DaemonSet controller: keeps a pod on each node that its template fits.
//!
//! Its pods name their node in their affinity, and the scheduler assigns them there when there is room. They also run on
//! cordoned nodes, and stay on nodes that are not heard, see docs/reference/node-loss.md.
//!
//! A key is a DaemonSet. One transaction changes the pods, the revisions and the status. It fails if the DaemonSet has
//! changed.

mod decision;
mod node_pods;
mod status;
mod update;

use std::sync::Arc;

use bosun_core::kinds::daemon_set::spec;
use bosun_core::kinds::{self, node, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::apps_v1::DaemonSet;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::scalars::Time;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Key, Kind, Object, Resource};
use bosun_scheduler::quota_line;

use super::ownership::{self, controller_key};
use crate::controller::Controller;

pub use node_pods::add_tolerations;

/// The source of its Events.
const NAME: &str = "daemonset-controller";

/// The DaemonSet controller.
#[derive(Debug)]
pub struct DaemonSetController;

impl Controller for DaemonSetController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot.list(Kind::DaemonSet, None).map(Object::key).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let versions = change.old.iter().chain(&change.new);
        let owners = versions.filter_map(|object| controller_key(Kind::DaemonSet, object.metadata()));
        let mut keys = match (change.object(), &change.new) {
            (Object::DaemonSet(_), _) => vec![change.key.clone()],
            (Object::Node(_), _) if node_differs(change) => self.keys(snapshot),
            (Object::RuntimeClass(_), _) => self.keys(snapshot),
            // Its labels can ask for nodes that isolate pods.
            (Object::Namespace(_), _) => {
                let sets = snapshot.list(Kind::DaemonSet, Some(&change.key.name));
                sets.map(Object::key).collect()
            }
            (Object::Pod(_), Some(Object::Pod(pod))) if kinds::controller_of(pod.metadata()).is_none() => {
                let adopters = snapshot.all::<DaemonSet>(Some(&change.key.namespace));
                let adopters = adopters.filter(|set| may_adopt(set, pod));
                owners.chain(adopters.map(|set| set.key())).collect()
            }
            (Object::Pod(_) | Object::ControllerRevision(_), _) => {
                let mut keys: Vec<Key> = owners.collect();
                keys.dedup();
                keys
            }
            _ => Vec::new(),
        };
        keys.extend(quota_line::woken_by(change, snapshot, Kind::DaemonSet));
        keys
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let Some(set) = snapshot.find_key::<DaemonSet>(key) else {
            return Plan::default();
        };
        ownership::reconcile(
            snapshot,
            set.metadata(),
            spec(set).selector.as_ref(),
            |selector| plan_adoption(snapshot, set, selector),
            |selector| decision::reconcile(snapshot, set, selector, now),
        )
    }
}

/// Whether a node is new or gone, or may now suit other pods.
fn node_differs(change: &Change) -> bool {
    let old = change.old.as_ref().and_then(Node::from_object);
    let new = change.new.as_ref().and_then(Node::from_object);
    let (Some(old), Some(new)) = (old, new) else {
        return true;
    };
    old.metadata().labels != new.metadata().labels
        || node::spec(old).taints != node::spec(new).taints
        || node::runs_processes(old) != node::runs_processes(new)
        || node::status(old).declared_features != node::status(new).declared_features
}

/// The plan that adopts matching pods without a controller, and releases pods that no longer match. Empty if all of that is
/// done.
fn plan_adoption(snapshot: &Snapshot, set: &Arc<DaemonSet>, selector: &LabelSelector) -> Plan {
    let metadata = set.metadata();
    let released = snapshot
        .controlled_by::<Pod>(&metadata.uid)
        .filter(|pod| !selector.matches(&pod.metadata().labels))
        .map(|pod| ownership::release_of(pod, set));
    let adopted = snapshot
        .uncontrolled_pods(&metadata.namespace)
        .filter(|pod| !pod::is_terminating(pod) && selector.matches(&pod.metadata().labels))
        .map(|pod| ownership::adoption_of(pod, set));
    ownership::plan_changes(snapshot, set, released.chain(adopted))
}

/// Whether a DaemonSet would adopt this pod, which has no controller.
fn may_adopt(set: &DaemonSet, pod: &Pod) -> bool {
    let selector = ownership::selector(spec(set).selector.as_ref());
    selector.is_some_and(|selector| selector.matches(&pod.metadata().labels))
}
