//! Preemption: deletes pods of lower priority so that another one can run on their node.
//!
//! The pod is nominated to the node and waits until its victims have terminated. Meanwhile the room is reserved for
//! it against pods that are not more important. Pods are also preempted where the node has room but their presence
//! forbids the pod.

use std::cmp::Reverse;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::scalars::Time;

use super::budgets::Budgets;
use super::node_info::NodeInfo;
use super::pod_requirements::{HostPort, PodRequirements, host_ports};
use super::preemption_preview::PreemptionPreview;
use super::priority::Priority;
use super::running_pod::RunningPod;

/// At most this many pods are preempted for one: they have to fit into the transaction that nominates it.
const VICTIMS_MAX: usize = PLAN_OBJECTS_MAX - 1;

/// The longest wait before pods are preempted for the same pod again.
const PAUSE_SECONDS_MAX: i64 = 60;

/// The pods to preempt so that another one can run on their node; empty when enough of them are terminating already.
pub(crate) struct Victims<'a> {
    pub(crate) pods: Vec<&'a Arc<Pod>>,
    cost: Cost,
}

/// Compared in this order; the lowest cost is best. Source: Kubernetes' choice among the nodes where preemption would
/// help.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Cost {
    broken_budgets: usize,
    highest_priority: Option<Priority>,
    sum_of_priorities: i64,
    count: usize,
    /// When the first of the most important victims started.
    started: Reverse<Option<Time>>,
}

impl<'a> Victims<'a> {
    /// The fewest and least important pods of this node whose deletion would make it suitable; `None` when deleting
    /// all of them would not.
    pub(crate) fn on(
        node_info: &NodeInfo<'a>,
        requirements: &PodRequirements<'_>,
        budgets: &Budgets<'_>,
        mut others: PreemptionPreview<'a, '_>,
    ) -> Option<Self> {
        let is_lower = |held: &&RunningPod<'_>| held.priority_for(requirements) < requirements.priority;
        let mut left = node_info.unavailable_to(requirements).into_owned();
        for held in node_info.running_pods().iter().filter(is_lower) {
            left.subtract(&held.holds);
            others.remove(held.pod);
        }
        let mut remaining = node_info.running_pods().iter().filter(|held| !is_lower(held));
        if !left.leaves_room(node_info.allocatable, &requirements.requests)
            || remaining.any(|held| excludes(held.pod, requirements, node_info.node))
            || others.forbid()
        {
            return None;
        }
        // Pods whose deletion would violate a budget are the first to be spared.
        let mut left_of_budgets = budgets.clone();
        let mut candidates: Vec<_> = node_info
            .running_pods()
            .iter()
            .filter(|held| is_lower(held) && !held.is_ending)
            .collect();
        candidates.sort_by_key(|held| Reverse(held.priority_for(requirements)));
        let (protected, free): (Vec<_>, Vec<_>) = candidates
            .into_iter()
            .partition(|held| left_of_budgets.take_disruption(held.pod));
        let mut victims = Vec::new();
        for held in protected.into_iter().chain(free) {
            left.add(&held.holds);
            others.restore(held.pod);
            if !left.leaves_room(node_info.allocatable, &requirements.requests)
                || excludes(held.pod, requirements, node_info.node)
                || others.forbid()
            {
                left.subtract(&held.holds);
                others.remove(held.pod);
                victims.push(held);
            }
        }
        (victims.len() <= VICTIMS_MAX).then(|| Self {
            cost: Cost::of(&victims, requirements, budgets.clone()),
            pods: victims.into_iter().map(|held| held.pod).collect(),
        })
    }

    /// True when preempting these costs less.
    pub(crate) fn cost_less_than(&self, other: &Self) -> bool {
        self.cost < other.cost
    }
}

impl Cost {
    fn of(victims: &[&RunningPod<'_>], requirements: &PodRequirements<'_>, mut budgets: Budgets<'_>) -> Self {
        let highest_priority = victims.iter().map(|held| held.priority_for(requirements)).max();
        let most_important = victims
            .iter()
            .filter(|held| Some(held.priority_for(requirements)) == highest_priority);
        Self {
            broken_budgets: victims
                .iter()
                .filter(|held| budgets.take_disruption(held.pod))
                .count(),
            highest_priority,
            // Shifted, so that pods of negative priority count as well.
            sum_of_priorities: victims
                .iter()
                .map(|held| held.priority_for(requirements))
                .map(|priority| i64::from(priority.cluster) + i64::from(priority.local) - i64::from(i32::MIN))
                .sum(),
            count: victims.len(),
            started: Reverse(most_important.filter_map(|held| held.started()).min()),
        }
    }
}

/// Whether a pod on this node has a host port or a ReadWriteOncePod claim that is among the requirements.
fn excludes(pod: &Pod, requirements: &PodRequirements<'_>, node: &Node) -> bool {
    let handover = requirements.volumes.handover();
    wants_a_port_of(&requirements.host_ports, pod, node)
        || handover.is_some_and(|handover| handover.waits_for(pod))
}

/// Whether a pod on this node has one of these ports.
pub(crate) fn wants_a_port_of(wanted: &[HostPort<'_>], pod: &Pod, node: &Node) -> bool {
    !wanted.is_empty()
        && host_ports(pod).any(|taken| {
            let mut wanted = wanted.iter().filter(|port| port.is_on(node));
            taken.is_on(node) && wanted.any(|port| port.collides_with(&taken))
        })
}

/// When pods may be preempted again for a pod that still has no node afterwards: after as long as it had waited until
/// the last preemption, plus a second. `None` if at once, because none were preempted for it so far, or that time is over.
///
/// The controllers of preempted pods create new ones. If these rule the node out again, preemption would go on for
/// ever, as fast as the disk can write.
pub(crate) fn next_preemption_at(pod: &Pod, now: Time) -> Option<Time> {
    let waits = pod::condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "False")?;
    let (since, last) = (waits.last_transition_time?, waits.last_probe_time?);
    let waited = last.seconds.saturating_sub(since.seconds);
    let again_at = last.plus_seconds((waited + 1).clamp(1, PAUSE_SECONDS_MAX));
    // A leader whose clock was ahead has stored a later one. The pod would wait until then.
    let may_be = last <= now.plus_seconds(PAUSE_SECONDS_MAX);
    (may_be && again_at > now).then_some(again_at)
}

/// The message in the conditions of the preempted pods.
pub(crate) fn reason_for(pod: &Pod) -> String {
    let metadata = pod.metadata();
    let spec = pod::spec(pod);
    let source = match spec.priority_class_name.as_str() {
        "" => "spec.priority".to_owned(),
        class => format!("PriorityClass {class}"),
    };
    format!(
        "gives way to pod {}/{}, which has a higher priority ({}, from {source})",
        metadata.namespace,
        metadata.name,
        spec.priority.unwrap_or(0)
    )
}
