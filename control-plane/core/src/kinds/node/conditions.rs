//! The conditions of a node that depend on its agent's heartbeats and reports.

use bosun_proto::core_v1::{Node, NodeCondition};
use bosun_proto::network::{CHECK_CONDITION, NETWORK_CONDITION, TUNNEL_CONDITION};
use bosun_proto::node_loss::{SHUTTING_DOWN, SIGNED_OFF, STOPPING_PODS};
use bosun_proto::scalars::Time;
use bosun_proto::volumes::VOLUMES_RELEASED;

use crate::kinds::node;

/// The conditions that only the agent can determine. Source: Kubernetes' node conditions, and those of its
/// node-problem-detector.
const KNOWN_BY_THE_AGENT: [&str; 5] = [
    "Ready",
    "MemoryPressure",
    "DiskPressure",
    "PIDPressure",
    "ContainerRuntimeUnhealthy",
];

/// The reason of the condition Ready of a node that fell silent together with all other nodes.
pub const ALL_NODES_SILENT: &str = "AllNodesSilent";

/// The reason and message of the conditions of any other silent node.
const STOPPED: (&str, &str) = ("NodeStatusUnknown", "the node stopped sending heartbeats");

/// The agent sends heartbeats: Ready becomes True, and conditions that were Unknown become False.
pub fn set_ready(node: &mut Node, now: Time) {
    for condition_type in KNOWN_BY_THE_AGENT {
        if condition_type == "Ready" {
            set(
                node,
                condition_type,
                "True",
                ("AgentConnected", "the node's agent is connected"),
                now,
            );
        } else if node::condition(node, condition_type).is_some_and(|condition| condition.status == "Unknown")
        {
            set(
                node,
                condition_type,
                "False",
                ("AgentConnected", "the node's agent is connected"),
                now,
            );
        }
    }
}

/// Sets the conditions that the agent reports: which resources are short on its machine, and whether its container
/// engine responds.
pub fn set_pressure(node: &mut Node, said: &[NodeCondition], now: Time) {
    let is_pressure = |name: &str| name != "Ready" && KNOWN_BY_THE_AGENT.contains(&name);
    for condition in said.iter().filter(|said| is_pressure(&said.r#type)) {
        set_reported(node, condition, now);
    }
}

/// Sets the conditions that the agent reports about the network of pods. The status Unknown removes one.
pub fn set_network(node: &mut Node, said: &[NodeCondition], now: Time) {
    for said in said
        .iter()
        .filter(|said| [NETWORK_CONDITION, CHECK_CONDITION, TUNNEL_CONDITION].contains(&said.r#type.as_str()))
    {
        if said.status == "Unknown" {
            remove(node, &said.r#type);
            continue;
        }
        set_reported(node, said, now);
    }
}

/// Sets a condition whose reason and message also change while its status stays.
fn set_reported(node: &mut Node, said: &NodeCondition, now: Time) {
    set(
        node,
        &said.r#type,
        &said.status,
        (&said.reason, &said.message),
        now,
    );
    let mut conditions = node.status.iter_mut().flat_map(|status| &mut status.conditions);
    if let Some(stored) = conditions.find(|stored| stored.r#type == said.r#type) {
        stored.reason.clone_from(&said.reason);
        stored.message.clone_from(&said.message);
    }
}

/// Sets what an agent reports while it shuts down. After its sign-off, the node counts as one that sends no heartbeats.
pub fn set_shutting_down(node: &mut Node, reason: &str, now: Time) {
    set(
        node,
        SHUTTING_DOWN,
        "True",
        (STOPPING_PODS, "the node's agent shuts down"),
        now,
    );
    if reason == SIGNED_OFF {
        remove(node, SHUTTING_DOWN);
        // Otherwise the reason would stay if the node had been silent just before.
        remove(node, "Ready");
        set(
            node,
            "Ready",
            "Unknown",
            (
                SIGNED_OFF,
                "the node's agent has stopped all pods, and has shut down",
            ),
            now,
        );
    }
}

/// Notes that the agent has released all volumes, if it says so with its sign-off. The next join removes the condition.
pub fn set_volumes_released(node: &mut Node, said: &[NodeCondition], now: Time) {
    let is_said = said
        .iter()
        .any(|said| said.r#type == VOLUMES_RELEASED && said.status == "True");
    if is_said && node::is_signed_off(node) {
        let told = (SIGNED_OFF, "the node's agent has released all volumes");
        set(node, VOLUMES_RELEASED, "True", told, now);
    }
}

/// Removes a condition.
pub fn remove(node: &mut Node, condition_type: &str) {
    if let Some(status) = &mut node.status {
        status
            .conditions
            .retain(|condition| condition.r#type != condition_type);
    }
}

/// The agent sends no heartbeats: its conditions become Unknown.
pub fn set_unreachable(node: &mut Node, now: Time) {
    let mut conditions = node.status.iter_mut().flat_map(|status| &mut status.conditions);
    if let Some(ready) = conditions.find(|condition| condition.reason == ALL_NODES_SILENT) {
        (ready.reason, ready.message) = (STOPPED.0.into(), STOPPED.1.into());
    }
    set_unknown(node, now);
}

/// The condition of a node that is back, and gets no pod until it has answered for its lost pods.
pub const OWES_ENDS: &str = "bosun.dev/LostPods";

/// Gives [`OWES_ENDS`] to a node that returns.
pub(crate) fn set_owes_ends(node: &mut Node, now: Time) {
    let message =
        "the node gets no pod until it has told how its lost pods have ended; see `bosun get lostpods -A`";
    set(node, OWES_ENDS, "True", ("EndsAwaited", message), now);
}

fn set_unknown(node: &mut Node, now: Time) {
    for condition_type in KNOWN_BY_THE_AGENT {
        let told = match node::condition(node, condition_type) {
            Some(_) => STOPPED,
            None if condition_type == "Ready" => {
                ("NodeStatusNeverUpdated", "the node has never sent a heartbeat")
            }
            None => continue,
        };
        set(node, condition_type, "Unknown", told, now);
    }
}

/// No agent sends heartbeats. The conditions of a node that was ready until then say so.
pub fn set_all_silent(node: &mut Node, message: &str, now: Time) {
    if node::is_ready(node) {
        set(node, "Ready", "Unknown", (ALL_NODES_SILENT, message), now);
    }
    set_unknown(node, now);
}

fn set(node: &mut Node, condition_type: &str, status: &str, (reason, message): (&str, &str), now: Time) {
    let conditions = &mut node.status.get_or_insert_default().conditions;
    let present = conditions
        .iter_mut()
        .find(|present| present.r#type == condition_type);
    if present.as_ref().is_some_and(|present| present.status == status) {
        return;
    }
    let condition = NodeCondition {
        r#type: condition_type.into(),
        status: status.into(),
        reason: reason.into(),
        message: message.into(),
        last_heartbeat_time: Some(now),
        last_transition_time: Some(now),
    };
    match present {
        Some(present) => *present = condition,
        None => conditions.push(condition),
    }
}
