//! Deletes the lost pods of ReplicaSets and ReplicationControllers when their node has nothing more to deliver.

use std::sync::Arc;

use bosun_core::kinds::{node, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::{ownership, pod_changes};

/// The time that a returning node gets, besides the pod's grace period, to learn of the loss and to deliver the end of the output. An
/// agent that has learned of the loss also delivers after the deletion.
const DELIVERY_SECONDS: i64 = 10;

/// The lost pods of a node that has returned with this change.
pub(super) fn touched_by(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let is_ready = |object: Option<&Object>| {
        let found = object.and_then(Node::from_object);
        found.is_some_and(|found| node::is_ready(found))
    };
    if is_ready(change.old.as_ref()) || !is_ready(change.new.as_ref()) {
        return Vec::new();
    }
    let pods = snapshot.pods_on(&change.key.name);
    pods.filter(|pod| is_lost_replica(pod))
        .map(|pod| pod.key())
        .collect()
}

/// Adds the next step for a pod to a plan that has no writes yet.
pub(super) fn reconcile(plan: &mut Plan, snapshot: &Snapshot, pod: &Arc<Pod>, now: Time) {
    match deletion_time(snapshot, pod, now) {
        Some(due) if due <= now => drop(pod_changes::delete(plan, pod, now)),
        Some(due) => plan.requeue_at(due),
        None => {}
    }
}

/// When to delete a lost replica. `None` while its node is away, and for all other pods.
fn deletion_time(snapshot: &Snapshot, pod: &Pod, now: Time) -> Option<Time> {
    if !is_lost_replica(pod) {
        return None;
    }
    let spec = pod::spec(pod);
    let Some(stored) = snapshot.find::<Node>("", &spec.node_name) else {
        return Some(now);
    };
    let ready = node::condition(stored, "Ready").filter(|ready| ready.status == "True")?;
    let since = ready.last_transition_time.max(pod::disrupted_at(pod))?;
    let grace = spec
        .termination_grace_period_seconds
        .unwrap_or(pod::DEFAULT_GRACE_SECONDS);
    Some(since.plus_seconds(grace.saturating_add(DELIVERY_SECONDS)))
}

pub(super) fn is_lost_replica(pod: &Pod) -> bool {
    let belongs_to = |kind| ownership::controller_key(kind, pod.metadata()).is_some();
    pod::is_lost(pod)
        && !pod::is_terminating(pod)
        && (belongs_to(Kind::ReplicaSet) || belongs_to(Kind::ReplicationController))
}
