//! What happens to a node and its pods when its heartbeats stop or come back; and the taints that follow from its
//! conditions.
//!
//! The leader calls [`plans`] for each change of a node's [`NodeHealth`], which only
//! the leader knows. The [`NodeLifecycleController`] keeps the taints in line with the Node
//! object, no matter who changed it.

pub(crate) mod fail_pods_of_dead_nodes;

use std::sync::Arc;

use bosun_core::kinds::{node, volume_holder};
use bosun_core::node_health::{NodeFinding, NodeHealth};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::results;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::holders;
use bosun_proto::core_v1::Node;
use bosun_proto::records_v1::LostPod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use self::fail_pods_of_dead_nodes::{
    given_up, has_replaceable_pods, outdated_while_all_silent, writes_for_lost_node,
    writes_for_unreachable_node, writes_while_all_silent,
};
use crate::controller::Controller;

/// Keeps the taints of each node in line with its conditions and its spec.
#[derive(Debug)]
pub struct NodeLifecycleController;

/// The source of the Events about a node's health.
pub const NAME: &str = "node-controller";

/// What the condition and the Event of a node say if all nodes have fallen silent.
const ALL_SILENT: &str = "the node stopped sending heartbeats, and the servers hear no other node either, so they give up no pod: \
                          check the network of the servers, or run `bosun declare-off NODE` if the machine is off";

impl Controller for NodeLifecycleController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot.all::<Node>(None).map(|node| node.key()).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let node_of = |lost: &LostPod| Key::new(Kind::Node, "", &lost.node);
        match change.key.kind {
            Kind::Node if change.new.is_some() => vec![change.key.clone()],
            Kind::PersistentVolume => volume_holder::of_version(change.old.as_ref())
                .iter()
                .filter(|holder| holder.fenced)
                .map(|holder| Key::new(Kind::Node, "", &holder.node))
                .collect(),
            Kind::LostPod => Vec::from_iter(LostPod::from_object(change.object()).map(|lost| node_of(lost))),
            // A deleted Job decides about no late success.
            Kind::Job if change.new.is_none() => {
                let lost = results::lost_pods_of(snapshot, change.object().metadata());
                lost.into_iter().map(|lost| node_of(lost)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let Some(stored) = snapshot.find_key::<Node>(key) else {
            return Plan::default();
        };
        let mut tainted = stored.as_ref().clone();
        let owes_ends = node::condition(stored, node::conditions::OWES_ENDS).is_some();
        if owes_ends && !(node::reports_lost_pods(stored) && results::holds_back(snapshot, &key.name)) {
            node::conditions::remove(&mut tainted, node::conditions::OWES_ENDS);
        }
        node::taints::follow_conditions(&mut tainted, now);
        if !holders::has_stale_mounts(snapshot, &key.name) {
            let taints = &mut tainted.spec.get_or_insert_default().taints;
            taints.retain(|taint| !node::taints::is_until_released(taint));
        }
        if tainted == **stored {
            return Plan::default();
        }
        let mut plan = Plan::default();
        let uid = &stored.metadata().uid;
        match (has_cordon_taint(stored), has_cordon_taint(&tainted)) {
            (false, true) => plan.note(key, uid, "NodeNotSchedulable", "the node is cordoned"),
            (true, false) => plan.note(key, uid, "NodeSchedulable", "the node is no longer cordoned"),
            (true, true) | (false, false) => {}
        }
        plan.writes
            .push(Write::replace(&Object::from(stored.clone()), tainted));
        plan
    }
}

fn has_cordon_taint(node: &Node) -> bool {
    let mut taints = node::spec(node).taints.iter();
    taints.any(|taint| taint.key == node::taints::UNSCHEDULABLE)
}

/// The health that a Node object shows: what a new leader starts with. The object
/// does not tell lost from unreachable nodes. The new leader finds that out again, and then has nothing left to
/// write.
pub fn recorded_health(node: &Node) -> NodeHealth {
    if node::is_ready(node) {
        NodeHealth::Reachable
    } else {
        NodeHealth::Unreachable
    }
}

/// Whether the state contradicts the node's health, because something was written later: the node joined, which makes
/// it ready, and then sent no heartbeat, or a lost node got a pod or was declared off. Also true when the delay of a pod, or the
/// time of a watchdog, is over.
pub fn is_record_outdated(snapshot: &Snapshot, node_name: &str, finding: NodeFinding) -> bool {
    let Some(node) = snapshot.find::<Node>("", node_name) else {
        return false;
    };
    let lost_for = finding.lost_for;
    match finding.health {
        NodeHealth::Reachable => !node::is_ready(node) && !node::is_signed_off(node),
        NodeHealth::Unreachable => node::is_ready(node),
        NodeHealth::Lost if may_be_healthy(node, finding) => {
            node::is_ready(node)
                || outdated_while_all_silent(snapshot, node_name, lost_for)
                    .next()
                    .is_some()
        }
        NodeHealth::Lost => {
            node::gets_traffic(node)
                || (node::is_declared_off(node) && node::unknown_pods::is_set(node))
                || given_up(snapshot, node, lost_for).next().is_some()
                || !holders::fences_of_lost_node(snapshot, node, lost_for).is_empty()
        }
    }
}

/// While all nodes are silent, silence says nothing about a node, and no other node could take its pods.
fn may_be_healthy(node: &Node, finding: NodeFinding) -> bool {
    finding.are_all_silent && !node::is_declared_off(node) && !node::is_signed_off(node)
}

/// The warning that the pods of a silent node wait longer, if it has any. `why` says what has begun the grace period.
pub fn note_delay(plan: &mut Plan, snapshot: &Snapshot, node_name: &str, why: &str) {
    let stored = snapshot.find::<Node>("", node_name);
    if let Some(stored) = stored.filter(|stored| has_replaceable_pods(snapshot, stored)) {
        let message = format!(
            "the node is silent, but its pods are not replaced yet: all nodes have got more time, because {why}. If that \
             repeats, check `bosun servers`"
        );
        plan.warn(
            &stored.key(),
            &stored.metadata().uid,
            "ReplacementDelayed",
            message,
        );
    }
}

/// What to write because of this finding; empty when that is written already.
///
/// Each plan is a transaction. The first has the node with its conditions and taints, and as many of its pods as fit.
/// The others have the remaining pods, and the volumes from which the node is fenced.
pub fn plans(snapshot: &Snapshot, node_name: &str, finding: NodeFinding, now: Time) -> Vec<Plan> {
    let Some(stored) = snapshot.find::<Node>("", node_name) else {
        return Vec::new();
    };
    let mut plan = node_plan(snapshot, stored, finding, now);
    let mut plans = Vec::new();
    let groups = match (finding.health, may_be_healthy(stored, finding)) {
        (NodeHealth::Reachable, _) | (NodeHealth::Unreachable, true) => Vec::new(),
        (NodeHealth::Unreachable, false) => writes_for_unreachable_node(snapshot, node_name, now),
        (NodeHealth::Lost, true) => writes_while_all_silent(snapshot, node_name, finding.lost_for, now),
        (NodeHealth::Lost, false) => {
            let mut groups = writes_for_lost_node(snapshot, stored, finding.lost_for, now);
            let fences = holders::fences_of_lost_node(snapshot, stored, finding.lost_for);
            groups.extend(fences.into_iter().map(|fence| vec![fence]));
            groups
        }
    };
    // The writes for one pod (itself and its Job's count) stay together.
    for writes in groups {
        if plan.writes.len() + writes.len() > PLAN_OBJECTS_MAX {
            plans.push(std::mem::take(&mut plan));
        }
        plan.writes.extend(writes);
    }
    plans.push(plan);
    plans.retain(|plan| !plan.is_empty());
    plans
}

fn node_plan(snapshot: &Snapshot, stored: &Arc<Node>, finding: NodeFinding, now: Time) -> Plan {
    let (mut changed, health) = (stored.as_ref().clone(), finding.health);
    let mut why = "the node stopped sending heartbeats";
    match health {
        // Only a join ends that. These are the last heartbeats of the agent.
        NodeHealth::Reachable if node::is_signed_off(stored) => {}
        NodeHealth::Reachable => {
            results::await_answers(snapshot, &mut changed, now);
            holders::make_ready(snapshot, &mut changed, now);
        }
        NodeHealth::Unreachable | NodeHealth::Lost if may_be_healthy(stored, finding) => {
            why = ALL_SILENT;
            node::conditions::set_all_silent(&mut changed, why, now);
        }
        NodeHealth::Unreachable | NodeHealth::Lost => node::conditions::set_unreachable(&mut changed, now),
    }
    if health == NodeHealth::Lost && node::is_declared_off(stored) {
        node::unknown_pods::clear(&mut changed);
    }
    node::taints::follow_conditions(&mut changed, now);
    let mut plan = Plan::default();
    if changed == **stored {
        return plan;
    }
    let (key, uid) = (stored.key(), &stored.metadata().uid);
    match (node::is_ready(stored), node::is_ready(&changed)) {
        (false, true) => plan.note(&key, uid, "NodeReady", "the node sends heartbeats"),
        (true, false) => plan.warn(&key, uid, "NodeNotReady", why),
        (true, true) | (false, false) => {}
    }
    plan.writes
        .push(Write::replace(&Object::from(stored.clone()), changed));
    plan
}
