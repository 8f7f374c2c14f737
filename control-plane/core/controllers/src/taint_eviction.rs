//! Evicts pods that do not tolerate a NoExecute taint of their node, or whose toleration has run out.
//!
//! The time of an eviction follows from stored times alone, so that a new leader neither forgets nor restarts it, and
//! removing the taint in time cancels it. Unreachable nodes are handled by [`super::node_lifecycle`], not by their
//! taint.

use std::sync::Arc;

use bosun_core::admission::disruption::{disrupt, reason};
use bosun_core::admission::pod_status;
use bosun_core::kinds::wrong_time::is_wrong;
use bosun_core::kinds::{node, pod, toleration};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, Snapshot};
use bosun_proto::core_v1::{Node, Pod, Taint, Toleration};
use bosun_proto::node_loss::{NODE_LOST, OUT_OF_SERVICE};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource, SharedList};

use super::node_lifecycle::fail_pods_of_dead_nodes::failed_by_disruption;
use crate::controller::Controller;

/// Evicts pods from nodes with NoExecute taints. Its keys are Nodes.
#[derive(Debug)]
pub struct TaintEvictionController;

impl Controller for TaintEvictionController {
    fn name(&self) -> &'static str {
        "taint-eviction-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let nodes = snapshot.all::<Node>(None);
        nodes
            .filter(|node| evicting(node).next().is_some())
            .map(|node| node.key())
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match &change.new {
            Some(Object::Node(node)) if evicting(node).next().is_some() => vec![change.key.clone()],
            Some(Object::Pod(pod)) => {
                let was = change.old.as_ref().and_then(Pod::from_object);
                let node = &pod::spec(pod).node_name;
                let is_news = || was.is_none_or(|was| what_matters(was) != what_matters(pod));
                let is_tainted = || {
                    let node = snapshot.find::<Node>("", node);
                    node.is_some_and(|node| evicting(node).next().is_some())
                };
                if !node.is_empty() && is_news() && is_tainted() {
                    vec![Key::new(Kind::Node, "", node)]
                } else {
                    Vec::new()
                }
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let Some(node) = snapshot.find_key::<Node>(key) else {
            return plan;
        };
        let is_off = !node::is_ready(node) && evicting(node).any(|taint| taint.key == OUT_OF_SERVICE);
        // The scheduler lets a pod that names this node wait until the taint is gone.
        let pods = snapshot.pods_on(&key.name);
        for pod in pods.filter(|pod| !pod::is_finished(pod) && !pod::awaits_node_admission(pod)) {
            if plan.writes.len() >= PLAN_OBJECTS_MAX - 2 {
                // The next decision handles the remaining pods: the writes of this one enqueue the key again.
                break;
            }
            if !pod::is_terminating(pod) {
                evict_when_due(&mut plan, node, pod, now);
            } else if is_off {
                let message = format!("node {} is out of service", key.name);
                let failed = failed_by_disruption(pod, NODE_LOST, &message, reason::POD_GC, now);
                plan.writes
                    .extend(pod_status::transition(snapshot, pod, failed, now));
            }
        }
        plan
    }
}

/// The parts of a pod that decide about its eviction.
fn what_matters(pod: &Pod) -> (&str, &SharedList<Toleration>, bool, bool) {
    let spec = pod::spec(pod);
    (
        &spec.node_name,
        &spec.tolerations,
        pod::is_terminating(pod),
        pod::awaits_node_admission(pod),
    )
}

/// The taints that this controller acts on. On unreachable nodes, fencing decides about the pods.
fn evicting(node: &Node) -> impl Iterator<Item = &Taint> {
    let taints = node::spec(node).taints.iter();
    taints.filter(|taint| taint.effect == "NoExecute" && taint.key != node::taints::UNREACHABLE)
}

fn evict_when_due(plan: &mut Plan, node: &Node, pod: &Arc<Pod>, now: Time) {
    let due = evicting(node).filter_map(|taint| Some((due_at(pod, taint, now)?, taint)));
    match due.min_by_key(|(due, _)| *due) {
        Some((due, taint)) if due <= now => {
            let message = format!(
                "node {} has the taint {}:{}",
                node.metadata().name,
                taint.key,
                taint.effect
            );
            plan.writes
                .extend(disrupt(pod, reason::TAINT, &message, None, now));
            plan.note(&pod.key(), &pod.metadata().uid, "TaintManagerEviction", message);
        }
        Some((due, _)) => plan.requeue_at(due),
        None => {}
    }
}

/// When the pod has to be evicted because of this taint; `None` when it may stay.
fn due_at(pod: &Pod, taint: &Taint, now: Time) -> Option<Time> {
    let Some(toleration) = toleration::covering(&pod::spec(pod).tolerations, taint) else {
        return Some(now);
    };
    let seconds = toleration.toleration_seconds?.max(0);
    let bound = pod::condition(pod, "PodScheduled").and_then(|scheduled| scheduled.last_transition_time);
    // The pod would stay until a time that a leader has stored whose clock was far ahead.
    let bound = bound.filter(|bound| !is_wrong(*bound, now));
    // The node lifecycle fills in a missing time.
    let since = taint.time_added.unwrap_or(now).max(bound.unwrap_or_default());
    Some(since.plus_seconds(seconds))
}
