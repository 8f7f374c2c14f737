//! Are the pod's host ports free on the node?

use super::super::node_info::NodeInfo;
use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// Part of the message about a pod that waits because another one has its containerPort.
pub(crate) const PROCESS_PORT_TAKEN: &str =
    "node(s) ran pods as processes, and another pod had one of the containerPorts";

/// One reason, however many ports collide.
pub(super) fn explain(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> Option<Objection> {
    // Collecting the ports in use costs time, so it is left out for pods without host ports.
    let mut wanted = requirements
        .host_ports
        .iter()
        .filter(|port| port.is_on(node_info.node));
    let port = wanted.find(|port| {
        node_info
            .host_ports()
            .iter()
            .any(|taken| taken.collides_with(port))
    })?;
    Some(Objection::Borrowed(if port.is_of_process() {
        PROCESS_PORT_TAKEN
    } else {
        "node(s) didn't have free ports for the requested pod ports"
    }))
}
