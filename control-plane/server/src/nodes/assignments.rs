//! The assignments of a node, as its agent receives them: first the full set, then changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::admission::lost_pods;
use bosun_core::admission::{pod_security, priority};
use bosun_core::isolation_gaps;
use bosun_core::kinds::lost_pod;
use bosun_core::kinds::node::unknown_pods;
use bosun_core::kinds::pod;
use bosun_core::results;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::core_v1::{ContainerStatus, Node, Pod, PodCondition};
use bosun_proto::node::{Assignments, FullSet};
use bosun_proto::node_loss::NODE_LOST;
use bosun_proto::node_loss::{END_WANTED, permitted_boot};
use bosun_proto::pod_runtime::{NEEDS_ISOLATION, NO_RUNTIME_HANDLER};
use bosun_proto::records_v1::LostPod;
use bosun_proto::{Object, Resource};

use super::node_changes::Changes;

/// The most pods in one message.
const PODS_PER_MESSAGE_MAX: usize = 200;

/// All assignments of the node, in parts.
pub(super) fn full_set(snapshot: &Snapshot, node: &str) -> Vec<FullSet> {
    let pods = snapshot
        .pods_on(node)
        .filter(|pod| !pod::awaits_node_admission(pod));
    let (finished, mut others): (Vec<_>, Vec<_>) =
        pods.partition(|pod| pod::is_finished(pod) && has_ended_by_itself(pod));
    let deleted =
        results::awaited_from(snapshot, node).filter(|lost| snapshot.by_uid(&lost.pod_uid).is_none());
    let outlines: Vec<Arc<Pod>> = deleted.map(|lost| Arc::new(lost_pods::outline(lost))).collect();
    others.extend(&outlines);
    let finished_uids: Vec<String> = finished.iter().map(|pod| pod.metadata().uid.clone()).collect();
    let stored = snapshot.find::<Node>("", node);
    let empty_part = FullSet {
        after_restore: stored.is_some_and(|node| unknown_pods::owes_report(node)),
        hold_fenced: snapshot.has_nodes_with_unknown_pods(),
        priority_without_class: priority::without_class(snapshot),
        ..FullSet::default()
    };
    let mut parts: Vec<FullSet> = others
        .chunks(PODS_PER_MESSAGE_MAX)
        .map(|pods| FullSet {
            pods: pods.iter().map(|pod| for_agent(snapshot, pod)).collect(),
            ..empty_part.clone()
        })
        .collect();
    parts.push(FullSet {
        finished_uids,
        complete: true,
        ..empty_part
    });
    parts
}

/// The messages with these changes.
pub(super) fn increments(snapshot: &Snapshot, node: &str, mut changes: Changes) -> Vec<Assignments> {
    let mut outlines = Vec::new();
    changes.removed_uids.retain(|uid| {
        let awaited = awaited(snapshot, uid);
        outlines.extend(awaited.map(|lost| Arc::new(lost_pods::outline(lost))));
        awaited.is_none()
    });
    let pods: Vec<&Arc<Pod>> = changes
        .pods
        .iter()
        .filter_map(|key| snapshot.find_key::<Pod>(key))
        .filter(|pod| pod::spec(pod).node_name == node && !pod::awaits_node_admission(pod))
        .chain(&outlines)
        .collect();
    let priority_without_class = priority::without_class(snapshot);
    let mut messages: Vec<Assignments> = pods
        .chunks(PODS_PER_MESSAGE_MAX)
        .map(|pods| Assignments {
            pods: pods.iter().map(|pod| for_agent(snapshot, pod)).collect(),
            priority_without_class,
            ..Assignments::default()
        })
        .collect();
    if !changes.removed_uids.is_empty() {
        messages.push(Assignments {
            pods: Vec::new(),
            removed_uids: changes.removed_uids,
            surplus_uids: changes.surplus_uids,
            priority_without_class,
        });
    }
    messages
}

/// A pod as its agent gets it. Agents see neither namespaces nor RuntimeClasses, so conditions tell them what these mean for the pod.
fn for_agent(snapshot: &Snapshot, pod: &Pod) -> Pod {
    let mut pod = pod.clone();
    pod::remove_assumed_ends(&mut pod);
    // Checked first, because a change copies the shared spec.
    if let Some(spec) = pod.spec.as_mut().filter(|spec| pod::token_volume::is_in(spec)) {
        pod::token_volume::remove(spec);
    }
    let needs_isolation =
        pod_security::needs_isolation(snapshot, &pod.metadata().namespace, pod.metadata.as_ref());
    let isolation = needs_isolation.then(|| (NEEDS_ISOLATION, String::new()));
    let handler = isolation_gaps::why_not_started(snapshot, &pod).map(|why| (NO_RUNTIME_HANDLER, why));
    let question = awaited(snapshot, &pod.metadata().uid).map(|lost| (END_WANTED, lost.boot.clone()));
    for (condition, message) in isolation.into_iter().chain(handler).chain(question) {
        pod.status.get_or_insert_default().conditions.push(PodCondition {
            r#type: condition.to_owned(),
            status: "True".to_owned(),
            message,
            ..PodCondition::default()
        });
    }
    pod
}

/// The LostPod of a pod for which its node has not answered.
fn awaited<'a>(snapshot: &'a Snapshot, pod_uid: &str) -> Option<&'a Arc<LostPod>> {
    results::lost_pod_of(snapshot, pod_uid).filter(|lost| lost_pod::end(lost).is_none())
}

/// Which of an agent's paused pods will never go on. Each uid comes with a version of the state that has the pod, because a server
/// that is behind that version lacks the pod for another reason.
pub(super) fn replaced_pods(
    snapshot: &Snapshot,
    node: &str,
    mut paused: BTreeMap<String, u64>,
) -> Vec<String> {
    if paused.is_empty() {
        return Vec::new();
    }
    let mut replaced = Vec::new();
    for pod in snapshot.pods_on(node) {
        if let Some((uid, _)) = paused.remove_entry(&pod.metadata().uid)
            && pod::is_finished(pod)
        {
            replaced.push(uid);
        }
    }
    paused.retain(|_, version| snapshot.version() >= *version);
    replaced.extend(paused.into_keys());
    replaced
}

/// What a change of a pod means for the agent of its node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum AssignmentChange<'a> {
    /// The pod is new on the node, or the agent must know of the change.
    Changed,
    /// This pod does not exist any more.
    Removed(&'a Pod),
}

/// The node whose agent must know of a change, if it is one of a pod. A pod never moves, so there is only one.
pub(super) fn assignment_change(change: &Change) -> Option<(&str, AssignmentChange<'_>)> {
    let old = change.old.as_ref().and_then(assigned);
    let new = change.new.as_ref().and_then(assigned);
    match (old, new) {
        (None, None) => None,
        (Some((node, old)), None) => Some((node, AssignmentChange::Removed(old))),
        (None, Some((node, _))) => Some((node, AssignmentChange::Changed)),
        (Some((_, old)), Some((node, new))) => {
            concerns_agent(old, new).then_some((node, AssignmentChange::Changed))
        }
    }
}

/// A pod and its node. `None` while it has no node, or the scheduler has not accepted it there.
fn assigned(object: &Object) -> Option<(&str, &Pod)> {
    let pod: &Pod = Pod::from_object(object)?;
    let node = pod::spec(pod).node_name.as_str();
    (!node.is_empty() && !pod::awaits_node_admission(pod)).then_some((node, pod))
}

/// Whether the agent must know of a change. It has written the status itself, unless servers have finished the pod, or
/// recorded it as not ready because the node was not heard. The agent reports each pod that it gets, and so makes it
/// ready again. The reports at the start of a session are not enough for that: they may come just before the pod is
/// recorded as not ready, and a machine that was suspended for some seconds continues its old session.
fn concerns_agent(old: &Pod, new: &Pod) -> bool {
    let (old_metadata, new_metadata) = (old.metadata(), new.metadata());
    old.spec != new.spec
        || old_metadata.deletion_timestamp != new_metadata.deletion_timestamp
        || old_metadata.deletion_grace_period_seconds != new_metadata.deletion_grace_period_seconds
        || old_metadata.labels != new_metadata.labels
        || old_metadata.annotations != new_metadata.annotations
        || permitted_boot(old) != permitted_boot(new)
        // The owner can decide whether the pod is fenced.
        || old_metadata.owner_references != new_metadata.owner_references
        || (pod::is_finished(new) && !pod::is_finished(old) && !has_ended_by_itself(new))
        || (pod::is_node_silent(new) && !pod::is_node_silent(old))
}

/// False for a pod that was finished by somebody other than its agent, for example because its node seemed dead. Its
/// containers may still run.
pub(super) fn has_ended_by_itself(pod: &Pod) -> bool {
    let has_ended = |status: &ContainerStatus| pod::reported_end(status).is_some();
    let statuses = &pod::status(pod).container_statuses;
    pod::status(pod).reason != NODE_LOST
        && statuses.len() >= pod::spec(pod).containers.len()
        && statuses.iter().all(has_ended)
}
