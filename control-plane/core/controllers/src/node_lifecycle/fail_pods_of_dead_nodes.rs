//! Fails the pods of a node that sends no heartbeats, so that their controllers replace them: a Job or ReplicaSet
//! makes a new pod for each one that has failed.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::admission::disruption::reason;
use bosun_core::admission::pod_status;
use bosun_core::kinds::{node, pod};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::core_v1::{Node, Pod, PodCondition};
use bosun_proto::node_loss::awaits_permission;
use bosun_proto::node_loss::{NODE_LOST, OnNodeLoss, delay, pause_limit, waits_for_its_node, watchdog};
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

/// True while the pod's condition Ready is the one that its agent has reported.
fn has_reported_readiness(pod: &Pod) -> bool {
    pod::condition(pod, "Ready").is_some() && !pod::is_node_silent(pod)
}

/// True until the pod is recorded as not ready because of its silent node.
fn lacks_not_ready(pod: &Pod) -> bool {
    has_reported_readiness(pod) || pod::is_ready(pod)
}

/// When the node is unreachable: pods that may run twice for a while fail, the others are not ready any more. One
/// element per pod.
pub(super) fn writes_for_unreachable_node(snapshot: &Snapshot, node: &str, now: Time) -> Vec<Vec<Write>> {
    unfinished(snapshot, node)
        .map(|pod| match OnNodeLoss::of(pod) {
            OnNodeLoss::Keep if delay(pod).is_zero() => fail_for_replacement(snapshot, pod, now),
            OnNodeLoss::Wait
            | OnNodeLoss::Pause
            | OnNodeLoss::Stop
            | OnNodeLoss::Keep
            | OnNodeLoss::KeepOnNode => not_ready(pod, now).into_iter().collect(),
        })
        .filter(|writes| !writes.is_empty())
        .collect()
}

/// When the node has been lost for this long: its pods fail, except for those that stay. One element per pod.
pub(super) fn writes_for_lost_node(
    snapshot: &Snapshot,
    node: &Node,
    lost_for: Duration,
    now: Time,
) -> Vec<Vec<Write>> {
    given_up(snapshot, node, lost_for)
        .map(|pod| {
            if stays(pod, node, lost_for) {
                not_ready(pod, now).into_iter().collect()
            } else {
                fail_for_replacement(snapshot, pod, now)
            }
        })
        .collect()
}

/// The pods of a lost node that the state still shows as if the node were alive.
pub(super) fn given_up<'a>(
    snapshot: &'a Snapshot,
    node: &'a Node,
    lost_for: Duration,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    unfinished(snapshot, &node.metadata().name)
        .filter(move |pod| !stays(pod, node, lost_for) || lacks_not_ready(pod))
}

/// When the node has been lost for this long, and all other nodes are silent too: only the pods fail that the node has certainly
/// killed. One element per pod.
pub(super) fn writes_while_all_silent(
    snapshot: &Snapshot,
    node: &str,
    lost_for: Duration,
    now: Time,
) -> Vec<Vec<Write>> {
    outdated_while_all_silent(snapshot, node, lost_for)
        .map(|pod| {
            if is_past_pause_limit(pod, lost_for) {
                fail_for_replacement(snapshot, pod, now)
            } else {
                vec![note_silence(pod, now)]
            }
        })
        .collect()
}

/// The pods that [`writes_while_all_silent`] changes.
pub(super) fn outdated_while_all_silent<'a>(
    snapshot: &'a Snapshot,
    node: &'a str,
    lost_for: Duration,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    unfinished(snapshot, node)
        .filter(move |pod| is_past_pause_limit(pod, lost_for) || has_reported_readiness(pod))
}

fn is_past_pause_limit(pod: &Pod, lost_for: Duration) -> bool {
    OnNodeLoss::of(pod).needs_lease() && lost_for >= delay(pod) + pause_limit(pod) + watchdog(pod)
}

/// Whether the node has pods that are replaced as soon as it is lost.
pub(super) fn has_replaceable_pods(snapshot: &Snapshot, node: &Node) -> bool {
    unfinished(snapshot, &node.metadata().name).any(|pod| !stays(pod, node, Duration::ZERO))
}

/// True for a pod that is not replaced yet, although its node is lost.
fn stays(pod: &Pod, node: &Node, lost_for: Duration) -> bool {
    match OnNodeLoss::of(pod) {
        // It has not started, and now never will.
        _ if awaits_permission(pod) => false,
        // It may run twice, so its deletion need not wait for the agent.
        OnNodeLoss::KeepOnNode => !pod::is_terminating(pod),
        OnNodeLoss::Wait if node::is_signed_off(node) && pod::is_terminating(pod) => false,
        OnNodeLoss::Wait => !node::is_declared_off(node),
        OnNodeLoss::Pause | OnNodeLoss::Stop | OnNodeLoss::Keep => {
            lost_for < delay(pod) + watchdog(pod) && !node::is_declared_off(node)
        }
    }
}

/// The pods of the node that have not finished. A pod that still waits for the node is not lost with it.
fn unfinished<'a>(snapshot: &'a Snapshot, node: &'a str) -> impl Iterator<Item = &'a Arc<Pod>> {
    let pods = snapshot.pods_on(node);
    pods.filter(|pod| !pod::is_finished(pod) && !pod::awaits_node_admission(pod))
}

/// The pod fails, and its Job counts it in the same transaction. A pod that was being deleted is removed: no agent is
/// left to confirm that it has stopped.
fn fail_for_replacement(snapshot: &Snapshot, pod: &Arc<Pod>, now: Time) -> Vec<Write> {
    let message = format!("node {} stopped sending heartbeats", pod::spec(pod).node_name);
    let failed = failed_by_disruption(pod, NODE_LOST, &message, reason::TAINT, now);
    pod_status::transition(snapshot, pod, failed, now)
}

fn not_ready(pod: &Arc<Pod>, now: Time) -> Option<Write> {
    if !lacks_not_ready(pod) {
        return None;
    }
    let message = if waits_for_its_node(pod) {
        format!(
            "its node stopped sending heartbeats, but may still run it; the pod is not replaced until the node is back, or \
             `bosun declare-off {}` says that the machine is off",
            pod::spec(pod).node_name
        )
    } else {
        "its node stopped sending heartbeats".to_owned()
    };
    let mut changed = pod.as_ref().clone();
    set_condition(
        &mut changed,
        "Ready",
        "False",
        (pod::NODE_NOT_READY, &message),
        now,
    );
    Some(Write::replace(&Object::from(pod.clone()), changed))
}

/// Records that the pod waits for its node. A ready pod stays ready, because Services would otherwise lose all their endpoints.
fn note_silence(pod: &Arc<Pod>, now: Time) -> Write {
    let message = format!(
        "the servers hear no node, so the pod may still run and is not replaced: check the network of the servers, or run \
         `bosun declare-off {}` if the machine is off",
        pod::spec(pod).node_name
    );
    let status = if pod::is_ready(pod) { "True" } else { "False" };
    let mut changed = pod.as_ref().clone();
    set_condition(
        &mut changed,
        "Ready",
        status,
        (pod::NODE_NOT_READY, &message),
        now,
    );
    Write::replace(&Object::from(pod.clone()), changed)
}

/// The pod as failed by a disruption, which failure policies of Jobs can tell from a failure of its own.
pub(crate) fn failed_by_disruption(
    pod: &Pod,
    reason: &str,
    message: &str,
    disruption_reason: &str,
    now: Time,
) -> Pod {
    let mut failed = pod.clone();
    let status = failed.status.get_or_insert_default();
    status.phase = pod::phase::FAILED.into();
    status.reason = reason.into();
    status.message = message.into();
    for container in &mut status.container_statuses {
        container.ready = false;
    }
    set_condition(
        &mut failed,
        "DisruptionTarget",
        "True",
        (disruption_reason, message),
        now,
    );
    for condition_type in ["ContainersReady", "Ready"] {
        if pod::condition(pod, condition_type).is_some_and(|condition| condition.status == "True") {
            set_condition(&mut failed, condition_type, "False", ("PodFailed", message), now);
        }
    }
    failed
}

fn set_condition(
    pod: &mut Pod,
    condition_type: &str,
    status: &str,
    (reason, message): (&str, &str),
    now: Time,
) {
    let condition = PodCondition {
        r#type: condition_type.into(),
        status: status.into(),
        reason: reason.into(),
        message: message.into(),
        last_transition_time: Some(now),
        observed_generation: pod.metadata().generation,
        ..PodCondition::default()
    };
    pod::set_condition(pod.status.get_or_insert_default(), condition);
}
