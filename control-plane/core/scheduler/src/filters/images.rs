//! Can the node run the pod's containers: those without an image, or as `runtimeClassName` asks?

use bosun_core::kinds::node;
use bosun_proto::core_v1::Node;

use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// An engine would pull another image of that name from a registry.
pub(super) fn explain_loaded(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let is_unsuitable = requirements.has_loaded_image && !node::has_builtin_images(node);
    is_unsuitable.then_some(Objection::Borrowed(
        "node(s) couldn't run a loaded image, which needs --runtime mixed or builtin",
    ))
}

pub(super) fn explain(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    if node::lacks_runtime_class(node, requirements.image_need) {
        return Some(Objection::Borrowed(
            "node(s) did not have the runtime of the pod's runtimeClassName",
        ));
    }
    let gets_image = || {
        requirements
            .image_need
            .gets_image(node::runtime(node))
            .unwrap_or(requirements.has_loaded_image)
    };
    if node::cannot_run_images(node) && gets_image() {
        return Some(Objection::Borrowed(
            "node(s) couldn't run images (the log of their agent says why)",
        ));
    }
    let is_unsuitable = requirements.lacks_image && !node::runs_processes(node);
    is_unsuitable.then_some(Objection::Borrowed(
        "node(s) only ran images, and a container of the pod has none",
    ))
}
