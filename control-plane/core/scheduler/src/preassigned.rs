//! Pods that were created with `spec.nodeName`, without the scheduler: they are accepted on that node, wait for it, or
//! fail at once.
//!
//! Pods that this scheduler has assigned are not checked again, so they are never refused.

use std::sync::Arc;

use bosun_core::admission::{node_loss_policy, pod_security, pod_status};
use bosun_core::kinds::{node, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes::{TakenStorage, holders};
use bosun_proto::Resource;
use bosun_proto::core_v1::{
    Container, ContainerState, ContainerStateWaiting, ContainerStatus, Node, NodeLossPolicy, Pod,
    PodCondition,
};
use bosun_proto::scalars::Time;

use super::node_info::NodeInfo;
use super::pod_requirements::{HostPort, PodRequirements, host_ports};
use super::{filters, pod_plans};

/// Kubernetes' storage tests look for this phrase in the Event FailedMount, so it is never reworded.
const CLAIM_IN_USE: &str =
    "volume uses the ReadWriteOncePod access mode and is already in use by another pod";

/// Accepts the pod on its node, or fails it with the reason. Source: the checks of Kubernetes' kubelet, and its
/// reasons.
///
/// # Errors
/// Why the pod has to wait, for people.
pub(crate) fn admit(
    snapshot: &Snapshot,
    node_info: &mut NodeInfo<'_>,
    storage: &mut TakenStorage,
    pod: &Arc<Pod>,
    now: Time,
) -> Result<Plan, String> {
    if let Some(why) = why_node_is_awaited(node_info.node, pod) {
        return Err(why);
    }
    let requirements = PodRequirements::of(snapshot, pod, Vec::new(), storage);
    let volumes = &requirements.volumes;
    let node = node_info.node;
    let name = &node.metadata().name;
    if let Some(problem) = volumes.problem() {
        return match volumes.handover() {
            Some(handover) if !handover.users.is_empty() => Ok(wait_for_claim(pod, problem, now)),
            Some(_) | None => Err(problem.to_owned()),
        };
    }
    // A new node joins the pod network a moment after it is ready.
    if let Some(why) = filters::explain_policies(&requirements, node) {
        return Err(format!("1 {why}"));
    }
    if let Some(why) = volumes.driver_objection(node) {
        return Err(format!(
            "node {name} of spec.nodeName cannot mount its volumes yet: {why}"
        ));
    }
    let refusal = objection(node_info, &requirements, pod);
    if refusal.is_none() {
        volumes.take_slots(node, storage);
        if !volumes.to_provision(node).is_empty() {
            return Ok(pod_plans::provision(pod, volumes, node, now));
        }
    }
    node_info.decide(&requirements.requests, refusal.is_none());
    let Some((reason, message)) = refusal else {
        let policy = node_loss_policy::choose(snapshot, pod, volumes, node);
        let mut plan = taken(pod, Some(policy.clone()), now);
        plan.writes.extend(volumes.writes(pod, node, now));
        let claims = volumes.on(node);
        holders::record(snapshot, pod, &claims, name, Some(&policy), &mut plan.writes);
        return Ok(plan);
    };
    let mut failed = pod.as_ref().clone();
    let status = failed.status.get_or_insert_default();
    status.phase = pod::phase::FAILED.into();
    // The pod may have waited, and the reason for that is outdated.
    status.container_statuses.clear();
    status
        .conditions
        .retain(|condition| condition.r#type != "PodScheduled");
    status.reason.clone_from(&reason);
    status.message = format!("node {} refuses the pod: {message}", node_info.name());
    let mut plan = Plan::default();
    plan.warn(&pod.key(), &pod.metadata().uid, &reason, status.message.clone());
    plan.writes = pod_status::transition(snapshot, pod, failed, now);
    Ok(plan)
}

/// Shows what a kubelet shows while another pod has a ReadWriteOncePod claim. The agent cannot, because it gets only accepted pods.
fn wait_for_claim(pod: &Pod, problem: &str, now: Time) -> Plan {
    let mut waiting = pod.clone();
    waiting.status.get_or_insert_default().container_statuses =
        pod::spec(pod).containers.iter().map(being_created).collect();
    let mut plan = pod_plans::unschedulable(&Arc::new(waiting), problem, "", false, now);
    if !plan.is_empty() {
        plan.warn(&pod.key(), &pod.metadata().uid, "FailedMount", CLAIM_IN_USE);
    }
    plan
}

fn being_created(container: &Container) -> ContainerStatus {
    let waiting = ContainerStateWaiting {
        reason: "ContainerCreating".into(),
        message: String::new(),
    };
    ContainerStatus {
        name: container.name.clone(),
        image: container.image.clone(),
        state: Some(ContainerState {
            waiting: Some(waiting),
            ..ContainerState::default()
        }),
        ..ContainerStatus::default()
    }
}

/// Why the node would end the pod at once. The pod waits then, because its replacement would name the same node.
fn why_node_is_awaited(node: &Node, pod: &Pod) -> Option<String> {
    let name = &node.metadata().name;
    if !node::is_ready(node) {
        return Some(format!("node {name} of spec.nodeName is not ready"));
    }
    let mut taints = node::spec(node).taints.iter();
    let taint = taints.find(|taint| {
        node::taints::endangers_pods(taint) && !filters::tolerates(&pod::spec(pod).tolerations, taint)
    })?;
    Some(format!(
        "node {name} of spec.nodeName has the untolerated taint {}:{}",
        taint.key, taint.effect
    ))
}

fn objection(
    node_info: &NodeInfo<'_>,
    requirements: &PodRequirements<'_>,
    pod: &Pod,
) -> Option<(String, String)> {
    if !filters::matches_node_affinity(requirements, node_info.node) {
        let message = "it is not of the sort that spec.nodeSelector and spec.affinity ask for";
        return Some(("NodeAffinity".into(), message.into()));
    }
    if !filters::meets_isolation(requirements, node_info.node) {
        return Some(("PodSecurity".into(), pod_security::NEEDS_ISOLATION.into()));
    }
    if node::lacks_runtime_class(node_info.node, requirements.image_need) {
        let message = "it does not have the runtime of spec.runtimeClassName";
        return Some(("RuntimeClass".into(), message.into()));
    }
    if let Some(reason) = requirements.volumes.objection(node_info.node) {
        let message = format!("the volumes of its claims are not there: {reason}");
        return Some(("VolumeBinding".into(), message));
    }
    let held = node_info.decided();
    if let Some(resource) = held.lacking(node_info.allocatable, &requirements.requests).next() {
        let (asked, used, offered) = (
            requirements.requests.get(resource),
            held.get(resource),
            node_info.allocatable.get(resource),
        );
        let unit = if resource == "cpu" { "m" } else { "" };
        let message = format!(
            "it has not enough {resource}: asked for are {asked}{unit}, {used}{unit} of {offered}{unit} are taken"
        );
        return Some((format!("OutOf{resource}"), message));
    }
    let others = node_info.running_pods().iter().filter(|held| {
        held.pod.metadata().uid != pod.metadata().uid && !pod::awaits_node_admission(held.pod)
    });
    let is_on_node = |port: &HostPort<'_>| port.is_on(node_info.node);
    let mut taken = others.flat_map(|held| host_ports(held.pod)).filter(is_on_node);
    taken
        .any(|taken| {
            requirements
                .host_ports
                .iter()
                .any(|port| is_on_node(port) && port.collides_with(&taken))
        })
        .then(|| {
            let message = "another pod has one of its host ports";
            ("NodePorts".into(), message.into())
        })
}

fn taken(pod: &Arc<Pod>, on_node_loss: Option<NodeLossPolicy>, now: Time) -> Plan {
    let mut taken = pod.as_ref().clone();
    let condition = PodCondition {
        r#type: "PodScheduled".into(),
        status: "True".into(),
        last_transition_time: Some(now),
        observed_generation: pod.metadata().generation,
        ..PodCondition::default()
    };
    let status = taken.status.get_or_insert_default();
    status.on_node_loss = on_node_loss;
    // From now on the agent reports the containers.
    status.container_statuses.clear();
    pod::set_condition(status, condition);
    Plan {
        writes: vec![Write::replace(&pod.clone().into(), taken)],
        ..Plan::default()
    }
}
