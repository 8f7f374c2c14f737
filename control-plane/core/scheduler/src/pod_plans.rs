//! The plans for a pod: its node, or why it has none.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::admission::disruption::{disrupt, reason};
use bosun_core::admission::missing_account;
use bosun_core::kinds::{self, job, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes::{PodVolumes, provisioning};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Node, NodeLossPolicy, Pod, PodCondition};
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use super::filters::Objection;
use super::preemption;

/// The reason of the Event about a pod that ends for another one. Source: Kubernetes.
pub const PREEMPTED: &str = "Preempted";

/// The message lists at most this many reasons, and counts the others.
const REASONS_MAX: usize = 20;

/// If a Job has had more pods than this, no Event says where a pod of it runs. The pod itself says the same, and the Events of a
/// million pods would fill the servers' memory for an hour.
const JOB_PODS_WITH_EVENTS_MAX: i32 = 100;

/// Assigns the pod to a node.
pub(crate) fn bind(snapshot: &Snapshot, pod: &Pod, node: &str, on_node_loss: Option<NodeLossPolicy>) -> Plan {
    let key = pod.key();
    let metadata = pod.metadata();
    let mut plan = Plan::default();
    if !is_one_of_many(snapshot, pod) {
        let message = format!(
            "Successfully assigned {}/{} to {node}",
            metadata.namespace, metadata.name
        );
        plan.note(&key, &metadata.uid, "Scheduled", message);
        // Admission has warned the author. But that of a pod is mostly a controller, which reads no warnings.
        if let Some(message) = missing_account::message(snapshot, &metadata.namespace, pod::spec(pod)) {
            plan.warn(&key, &metadata.uid, "MissingServiceAccount", message);
        }
    }
    plan.writes.push(Write::Bind {
        pod: key,
        expected_version: metadata.resource_version.parse().unwrap_or(0),
        node: node.to_owned(),
        on_node_loss,
    });
    plan
}

/// True for a pod of a Job that has had many.
fn is_one_of_many(snapshot: &Snapshot, pod: &Pod) -> bool {
    let owner = kinds::controller_of(pod.metadata()).and_then(|owner| snapshot.by_uid(&owner.uid));
    owner.and_then(Job::from_object).is_some_and(|job| {
        let status = job::status(job);
        let ended = status.succeeded.saturating_add(status.failed);
        status.active.saturating_add(ended) > JOB_PODS_WITH_EVENTS_MAX
    })
}

/// Writes why no node is suitable, only when the message differs from the last one. `nominated` is the node to which
/// the pod is nominated, or empty. With `preempts`, others are preempted for the pod now, and the condition's
/// lastProbeTime records when.
pub(crate) fn unschedulable(
    pod: &Arc<Pod>,
    message: &str,
    nominated: &str,
    preempts: bool,
    now: Time,
) -> Plan {
    let mut plan = Plan::default();
    let said = pod::condition(pod, "PodScheduled").filter(|said| said.status == "False");
    let is_said = said.is_some_and(|said| said.reason == "Unschedulable" && said.message == message);
    if is_said && pod::status(pod).nominated_node_name == nominated && !preempts {
        return plan;
    }
    let last_probe = said.and_then(|said| said.last_probe_time);
    let mut told = pod.as_ref().clone();
    let condition = PodCondition {
        r#type: "PodScheduled".into(),
        status: "False".into(),
        reason: "Unschedulable".into(),
        message: message.to_owned(),
        last_probe_time: if preempts { Some(now) } else { last_probe },
        last_transition_time: Some(now),
        observed_generation: pod.metadata().generation,
    };
    let status = told.status.get_or_insert_default();
    pod::set_condition(status, condition);
    nominated.clone_into(&mut status.nominated_node_name);
    plan.writes.push(Write::replace(&Object::from(pod.clone()), told));
    if !is_said {
        plan.warn(&pod.key(), &pod.metadata().uid, "FailedScheduling", message);
    }
    plan
}

/// Asks external provisioners for the volumes that the pod lacks, and keeps the node for the pod meanwhile.
pub(crate) fn provision(pod: &Arc<Pod>, volumes: &PodVolumes, node: &Node, now: Time) -> Plan {
    let name = node.metadata().name.as_str();
    let claims = volumes.to_provision(node);
    let message = match claims.first() {
        Some((claim, provisioner)) => format!(
            "Waiting for the external provisioner {provisioner:?} to create the volume of persistentvolumeclaim {:?} for node {name}.",
            claim.metadata().name
        ),
        None => "Other pods of the gang wait for their volumes.".to_owned(),
    };
    let nominated = if pod::needs_node(pod) { name } else { "" };
    let mut plan = unschedulable(pod, &message, nominated, false, now);
    // Nothing has failed, and the claim has Events.
    plan.notes.clear();
    plan.writes.extend(
        claims
            .iter()
            .filter_map(|(claim, _)| provisioning::select_node(claim, name)),
    );
    plan
}

/// Adds the deletion of the pods that are preempted for another one.
pub(crate) fn preempt(plan: &mut Plan, pod: &Pod, node: &str, victims: &[&Arc<Pod>], now: Time) {
    let message = preemption::reason_for(pod);
    for victim in victims {
        let write = disrupt(victim, reason::PREEMPTION, &message, None, now);
        plan.writes.extend(write);
        let text = format!("Ends on node {node}: {message}");
        plan.warn(&victim.key(), &victim.metadata().uid, PREEMPTED, text);
    }
}

/// The number of nodes, and how many each reason rules out, in Kubernetes' words.
pub(crate) fn message(nodes: usize, reasons: &BTreeMap<Objection, usize>) -> String {
    if nodes == 0 {
        return "no nodes available to schedule pods".into();
    }
    let mut counted: Vec<String> = reasons
        .iter()
        .map(|(reason, count)| format!("{count} {reason}"))
        .collect();
    counted.sort();
    let unnamed = counted.len().saturating_sub(REASONS_MAX);
    if unnamed > 0 {
        counted.truncate(REASONS_MAX);
        counted.push(format!("and {unnamed} more reasons"));
    }
    format!("0/{nodes} nodes are available: {}.", counted.join(", "))
}
