//! Can the node run containers that have no image?

use bosun_core::kinds::node;
use bosun_proto::core_v1::Node;

use super::super::pod_requirements::PodRequirements;
use super::Objection;

pub(super) fn explain(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let is_unsuitable = requirements.lacks_image && !node::runs_processes(node);
    is_unsuitable.then_some(Objection::Borrowed(
        "node(s) only ran images, and a container of the pod has none",
    ))
}
