//! Which nodes are suitable for a pod. Each filter explains why a node is not; a node without such a reason is
//! suitable.

mod affinity;
mod host_ports;
mod images;
mod isolation;
mod readiness;
mod resources;
mod taints;
mod volumes;

use std::borrow::Cow;

use bosun_proto::core_v1::Node;

use super::node_info::NodeInfo;
use super::pod_requirements::PodRequirements;

pub(crate) use affinity::NOT_SELECTED;
pub use affinity::selects;
pub(crate) use host_ports::{has_unused_ports, taken_port};
pub(crate) use isolation::explain_policies;
pub(crate) use resources::INSUFFICIENT;
pub(crate) use taints::tolerates;

/// Why a node is not suitable. Follows a number, as in "2 node(s) ...".
pub(crate) type Objection = Cow<'static, str>;

/// The filters whose result cannot change during a batch: evaluated once for all pods with equal requirements.
const LASTING: &[fn(&PodRequirements<'_>, &Node) -> Option<Objection>] = &[
    readiness::explain_unschedulable,
    taints::explain,
    affinity::explain,
    isolation::explain,
    isolation::explain_policies,
    images::explain,
    images::explain_loaded,
    readiness::explain_not_accepting_pods,
    volumes::explain,
];

/// Why a node is not suitable for any pod with these requirements during the batch. The first reason counts.
pub(crate) fn explain_lasting(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    LASTING.iter().find_map(|explain| explain(requirements, node))
}

/// Whether the node matches the pod's node selector and required node affinity.
pub(crate) fn matches_node_affinity(requirements: &PodRequirements<'_>, node: &Node) -> bool {
    affinity::explain(requirements, node).is_none()
}

/// Whether the node isolates pods, or the pod does not need it.
pub(crate) fn meets_isolation(requirements: &PodRequirements<'_>, node: &Node) -> bool {
    isolation::explain(requirements, node).is_none()
}

/// Whether the pod tolerates the node's taints, and the node is not cordoned.
pub(crate) fn is_untainted(requirements: &PodRequirements<'_>, node: &Node) -> bool {
    taints::explain(requirements, node).is_none()
        && readiness::explain_unschedulable(requirements, node).is_none()
}

/// Why a node has no room now. Names every resource that is short.
pub(crate) fn explain_room(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> Vec<Objection> {
    match host_ports::explain(requirements, node_info) {
        Some(reason) => vec![reason],
        None => resources::explain(requirements, node_info),
    }
}

/// True when the node has room now: [`explain_room`] without the text.
pub(crate) fn has_room(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> bool {
    node_info
        .unavailable_to(requirements)
        .leaves_room(node_info.allocatable, &requirements.requests)
        && has_free_ports(requirements, node_info)
}

/// True when no other pod on the node has one of the pod's host ports.
pub(crate) fn has_free_ports(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> bool {
    taken_port(requirements, node_info).is_none()
}
