//! Does the node accept new pods at all?

use bosun_core::kinds::node;
use bosun_proto::Resource;
use bosun_proto::core_v1::Node;

use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// A cordoned node. Tolerating all taints does not help: only pods of DaemonSets start there, and pods that name its taint.
pub(super) fn explain_unschedulable(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let is_cordoned = node::spec(node).unschedulable && !requirements.ignores_cordon;
    is_cordoned.then_some(Objection::Borrowed("node(s) were unschedulable"))
}

/// A node that is not ready, even if it does not have the taint yet, or that is being deleted.
pub(super) fn explain_not_accepting_pods(
    _requirements: &PodRequirements<'_>,
    node: &Node,
) -> Option<Objection> {
    if node::accepts_daemon_pods(node) {
        None
    } else if node.metadata().deletion_timestamp.is_some() {
        Some(Objection::Borrowed("node(s) were being deleted"))
    } else {
        Some(Objection::Borrowed("node(s) were not ready"))
    }
}
