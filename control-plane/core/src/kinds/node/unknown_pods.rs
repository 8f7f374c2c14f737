//! The condition of a node that may run fenced pods which the state does not know, because the cluster has gone back to an earlier
//! state. No agent starts a fenced container while any node has it. docs/design/fencing.md, "After a restore", has the reasons.

use bosun_proto::core_v1::{Node, NodeCondition};

use crate::kinds::node;

const CONDITION: &str = "bosun.dev/UnknownPods";
/// A restore sets this condition as well. Only the node's report ends it, because a machine that is off still has its disk.
const UNKNOWN_DIRECTORIES: &str = "bosun.dev/UnknownDirectories";
/// The condition of the settings' namespace after a node with unknown directories was deleted or replaced.
pub(crate) const DIRECTORIES_LOST: &str = "bosun.dev/DirectoriesLost";

/// Whether the node has not reported its directories since the restore.
pub fn has_unknown_directories(node: &Node) -> bool {
    node::condition(node, UNKNOWN_DIRECTORIES).is_some()
}

/// Whether the servers wait for the report that an agent owes after a restore.
pub fn owes_report(node: &Node) -> bool {
    is_set(node) || has_unknown_directories(node)
}

/// Removes both conditions, because the agent has reported.
pub fn note_report(node: &mut Node) {
    clear(node);
    node::conditions::remove(node, UNKNOWN_DIRECTORIES);
}

/// Whether the node has the condition.
pub fn is_set(node: &Node) -> bool {
    node::condition(node, CONDITION).is_some()
}

/// Gives the condition to a node of a restored state.
///
/// An earlier `bosun declare-off` no longer counts, because the machine may have come back after the backup.
pub fn set(node: &mut Node) {
    node::taints::forget_declared_off(node);
    if !has_unknown_directories(node) {
        node.status
            .get_or_insert_default()
            .conditions
            .push(NodeCondition {
                r#type: UNKNOWN_DIRECTORIES.into(),
                status: "True".into(),
                reason: "Restored".into(),
                message: "the node may have data of claims that the restored cluster does not know".into(),
                ..NodeCondition::default()
            });
    }
    if is_set(node) {
        return;
    }
    node.status.get_or_insert_default().conditions.push(NodeCondition {
        r#type: CONDITION.into(),
        status: "True".into(),
        reason: "Restored".into(),
        message: "the node may run pods that the restored cluster does not know; no fenced pod starts until the node is back, or \
                  `bosun declare-off` says that its machine is off"
            .into(),
        ..NodeCondition::default()
    });
}

/// Removes the condition: nothing runs on the node that the state does not know.
pub fn clear(node: &mut Node) {
    node::conditions::remove(node, CONDITION);
}
