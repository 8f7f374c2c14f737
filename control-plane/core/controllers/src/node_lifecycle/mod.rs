//! What happens to a node and its pods when its heartbeats stop or come back; and the taints that follow from its
//! conditions.
//!
//! The leader calls [`plans`] for each change of a node's [`NodeHealth`], which only
//! the leader knows. The [`NodeLifecycleController`] keeps the taints in line with the Node
//! object, no matter who changed it.

pub mod fail_pods_of_dead_nodes;

use std::sync::Arc;
use std::time::Duration;

use bosun_core::kinds::node;
use bosun_core::node_health::NodeHealth;
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::core_v1::Node;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::Controller;

/// Keeps the taints of each node in line with its conditions and its spec.
#[derive(Debug)]
pub struct NodeLifecycleController;

/// The source of the Events about a node's health.
pub const NAME: &str = "node-controller";

impl Controller for NodeLifecycleController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot.all::<Node>(None).map(|node| node.key()).collect()
    }

    fn touched_by(&self, change: &Change, _snapshot: &Snapshot) -> Vec<Key> {
        let is_node = change.key.kind == Kind::Node && change.new.is_some();
        if is_node {
            vec![change.key.clone()]
        } else {
            Vec::new()
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let Some(stored) = snapshot.find_key::<Node>(key) else {
            return Plan::default();
        };
        let mut tainted = stored.as_ref().clone();
        node::taints::follow_conditions(&mut tainted, now);
        if tainted == **stored {
            return Plan::default();
        }
        Plan {
            writes: vec![Write::replace(&Object::from(stored.clone()), tainted)],
            ..Plan::default()
        }
    }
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
/// it ready, and then sent no heartbeat, or a lost node got a pod or was declared off. Also true when the delay of a pod is over:
/// see [`plans`] for `lost_for`.
pub fn is_record_outdated(
    snapshot: &Snapshot,
    node_name: &str,
    health: NodeHealth,
    lost_for: Duration,
) -> bool {
    let Some(node) = snapshot.find::<Node>("", node_name) else {
        return false;
    };
    match health {
        NodeHealth::Reachable => !node::is_ready(node) && !node::is_signed_off(node),
        NodeHealth::Unreachable => node::is_ready(node),
        NodeHealth::Lost => {
            node::is_ready(node)
                || (node::is_declared_off(node) && node::unknown_pods::is_set(node))
                || fail_pods_of_dead_nodes::given_up(snapshot, node, lost_for)
                    .next()
                    .is_some()
        }
    }
}

/// What to write because the node's health is `health` now; empty when that is written already.
///
/// Each plan is a transaction. The first has the node with its conditions and taints, and as many of its pods as fit.
/// The others have the remaining pods.
///
/// `lost_for` is how long the node has certainly been lost, even by the slowest clock. It decides about pods with a delay.
pub fn plans(
    snapshot: &Snapshot,
    node_name: &str,
    health: NodeHealth,
    lost_for: Duration,
    now: Time,
) -> Vec<Plan> {
    let Some(stored) = snapshot.find::<Node>("", node_name) else {
        return Vec::new();
    };
    let mut plan = node_plan(stored, health, now);
    let mut plans = Vec::new();
    let pod_writes = match health {
        NodeHealth::Reachable => Vec::new(),
        NodeHealth::Unreachable => {
            fail_pods_of_dead_nodes::writes_for_unreachable_node(snapshot, node_name, now)
        }
        NodeHealth::Lost => fail_pods_of_dead_nodes::writes_for_lost_node(snapshot, stored, lost_for, now),
    };
    // The writes for one pod (itself and its Job's count) stay together.
    for writes in pod_writes {
        if plan.writes.len() + writes.len() > PLAN_OBJECTS_MAX {
            plans.push(std::mem::take(&mut plan));
        }
        plan.writes.extend(writes);
    }
    plans.push(plan);
    plans.retain(|plan| !plan.is_empty());
    plans
}

fn node_plan(stored: &Arc<Node>, health: NodeHealth, now: Time) -> Plan {
    let mut changed = stored.as_ref().clone();
    match health {
        // Only a join ends that. These are the last heartbeats of the agent.
        NodeHealth::Reachable if node::is_signed_off(stored) => {}
        NodeHealth::Reachable => node::make_ready(&mut changed, now),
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
        (true, false) => plan.warn(&key, uid, "NodeNotReady", "the node stopped sending heartbeats"),
        (true, true) | (false, false) => {}
    }
    plan.writes
        .push(Write::replace(&Object::from(stored.clone()), changed));
    plan
}
