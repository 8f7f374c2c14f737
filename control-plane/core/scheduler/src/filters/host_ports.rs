//! Are the pod's host ports free on the node?

use bosun_core::kinds::node;

use super::super::node_info::NodeInfo;
use super::super::pod_requirements::{HostPort, PodRequirements};
use super::Objection;

/// One reason, however many ports collide.
pub(super) fn explain(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> Option<Objection> {
    let port = taken_port(requirements, node_info)?;
    let gets_image = requirements.image_need.gets_image(node::runtime(node_info.node)) == Some(true);
    Some(Objection::Borrowed(if port.is_of_process() && gets_image {
        "node(s) had no network for pods, which needs root, and another pod had one of the containerPorts"
    } else if port.is_of_process() {
        "node(s) ran pods as processes, and another pod had one of the containerPorts"
    } else {
        "node(s) didn't have free ports for the requested pod ports"
    }))
}

/// The first of the pod's ports that another pod has, or has reserved, on the node.
pub(crate) fn taken_port<'a>(
    requirements: &PodRequirements<'a>,
    node_info: &NodeInfo<'_>,
) -> Option<HostPort<'a>> {
    // Collecting the ports in use costs time, so it is left out for pods without host ports.
    let mut wanted = requirements
        .host_ports
        .iter()
        .filter(|port| port.is_on(node_info.node));
    wanted
        .find(|port| {
            node_info
                .ports_unavailable_to(requirements)
                .any(|taken| taken.collides_with(port))
        })
        .copied()
}

/// True when no pod on the node has one of the pod's ports. Reservations do not count.
pub(crate) fn has_unused_ports(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> bool {
    let mut wanted = requirements
        .host_ports
        .iter()
        .filter(|port| port.is_on(node_info.node));
    !wanted.any(|port| {
        node_info
            .host_ports()
            .iter()
            .any(|taken| taken.collides_with(port))
    })
}
