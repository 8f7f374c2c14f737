//! How many replicas a workload lacks. A pod that is meant to run for ever counts as a workload with one replica.

use std::sync::Arc;

use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::{Object, Resource};

use crate::kinds::{daemon_set, deployment, node, pod, replica_set, replication_controller, stateful_set};
use crate::state::Snapshot;

/// Whether the object wants replicas, and none of them is ready.
pub fn is_down(snapshot: &Snapshot, object: &Object) -> bool {
    wanted(object) > 0 && ready(snapshot, object).next().is_none()
}

/// Whether fewer replicas are ready than the object wants.
pub fn is_short(snapshot: &Snapshot, object: &Object) -> bool {
    let wanted = wanted(object);
    ready(snapshot, object).take(wanted).count() < wanted
}

/// How many ready pods the object wants. Zero for Jobs, and for other objects that keep no pods running.
pub fn wanted(object: &Object) -> usize {
    let replicas = match object {
        Object::Deployment(found) => deployment::spec(found).replicas,
        Object::ReplicaSet(set) => replica_set::spec(set).replicas,
        Object::ReplicationController(set) => replication_controller::spec(set).replicas,
        Object::StatefulSet(set) => stateful_set::spec(set).replicas,
        Object::DaemonSet(set) => Some(daemon_set::status(set).desired_number_scheduled),
        Object::Pod(found) if !pod::ends_by_itself(found) => Some(1),
        _ => Some(0),
    };
    usize::try_from(replicas.unwrap_or(1)).unwrap_or(0)
}

/// The object's ready pods on ready nodes. While all nodes are silent, pods keep the condition Ready.
pub fn ready<'a>(snapshot: &'a Snapshot, object: &'a Object) -> impl Iterator<Item = &'a Arc<Pod>> {
    pods(snapshot, object).filter(move |found| {
        pod::is_ready(found)
            && snapshot
                .find::<Node>("", &pod::spec(found).node_name)
                .is_some_and(|node| node::is_ready(node))
    })
}

/// The object's pods, without those that have succeeded.
pub fn pods<'a>(snapshot: &'a Snapshot, object: &'a Object) -> impl Iterator<Item = &'a Arc<Pod>> {
    let controlled = controllers(snapshot, object).flat_map(move |uid| snapshot.open_pods_of(uid));
    Pod::from_object(object).into_iter().chain(controlled)
}

/// The object's pods that are not ready. The index knows them, so ready pods are not read.
pub(super) fn unready<'a>(snapshot: &'a Snapshot, object: &'a Object) -> impl Iterator<Item = &'a Arc<Pod>> {
    controllers(snapshot, object)
        .flat_map(move |uid| snapshot.open_pod_entries(uid))
        .filter(|entry| !entry.is_ready)
        .map(|entry| &entry.pod)
}

/// The uids that the object's pods name as their controller.
fn controllers<'a>(snapshot: &'a Snapshot, object: &'a Object) -> impl Iterator<Item = &'a String> {
    let uid = &object.metadata().uid;
    let sets = matches!(object, Object::Deployment(_)).then(|| snapshot.controlled_by::<ReplicaSet>(uid));
    sets.into_iter()
        .flatten()
        .map(|set| &set.metadata().uid)
        .chain([uid])
}
