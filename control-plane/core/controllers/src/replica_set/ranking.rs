//! Which pods are deleted first when there are too many: those that are missed least. Source: Kubernetes' ranking, in
//! its order.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::kinds::{self, pod};
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

/// The annotation for the cost of deleting a pod. Pods with a lower cost are deleted first.
const DELETION_COST_ANNOTATION: &str = "controller.kubernetes.io/pod-deletion-cost";

/// Counts the pods of a ReplicaSet on each node. If it has a controller, those of its other ReplicaSets count as well,
/// so that the pods of a Deployment stay spread while new ones replace old ones.
pub(super) fn count_by_node<'a>(snapshot: &'a Snapshot, set: &ReplicaSet) -> BTreeMap<&'a str, usize> {
    let metadata = set.metadata();
    let owner = kinds::controller_of(metadata);
    let siblings = owner
        .into_iter()
        .flat_map(|owner| snapshot.controlled_by::<ReplicaSet>(&owner.uid))
        .map(|sibling| &sibling.metadata().uid)
        .filter(|uid| **uid != metadata.uid);
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for uid in siblings.chain([&metadata.uid]) {
        let pods = snapshot.controlled_by::<Pod>(uid);
        for pod in pods.filter(|pod| pod::is_active(pod)) {
            *counts.entry(pod::spec(pod).node_name.as_str()).or_default() += 1;
        }
    }
    counts
}

/// Sorts pods so that those to be deleted first come first. `on_node` has the related pods on each node.
pub fn sort(pods: &mut [&Arc<Pod>], on_node: &BTreeMap<&str, usize>, now: Time) {
    pods.sort_by_cached_key(|pod| {
        let spec = pod::spec(pod);
        let neighbours = on_node.get(spec.node_name.as_str()).copied().unwrap_or(0);
        let worth = (
            !spec.node_name.is_empty(),
            phase_rank(pod),
            pod::is_ready(pod),
            deletion_cost(pod),
        );
        let metadata = pod.metadata();
        let ages = (
            magnitude(ready_since(pod), now),
            Reverse(restarts(pod)),
            magnitude(metadata.creation_timestamp, now),
        );
        (worth, Reverse(neighbours), ages, metadata.uid.clone())
    });
}

fn phase_rank(pod: &Pod) -> u8 {
    match pod::status(pod).phase.as_str() {
        pod::phase::RUNNING => 2,
        "Unknown" => 1,
        _ => 0,
    }
}

/// An unreadable cost counts as 0.
fn deletion_cost(pod: &Pod) -> i32 {
    pod.metadata()
        .annotations
        .get(DELETION_COST_ANNOTATION)
        .and_then(|cost| cost.parse().ok())
        .unwrap_or(0)
}

fn ready_since(pod: &Pod) -> Option<Time> {
    pod::condition(pod, "Ready")
        .filter(|ready| ready.status == "True")?
        .last_transition_time
}

/// Ages count by their order of magnitude only, so that the choice between two old pods is random.
fn magnitude(since: Option<Time>, now: Time) -> u32 {
    let seconds = since.map_or(0, |since| now.millis_since(since).max(0) / 1_000);
    seconds.checked_ilog2().map_or(0, |log| log + 1)
}

fn restarts(pod: &Pod) -> i32 {
    pod::status(pod)
        .container_statuses
        .iter()
        .map(|container| container.restart_count)
        .max()
        .unwrap_or(0)
}
