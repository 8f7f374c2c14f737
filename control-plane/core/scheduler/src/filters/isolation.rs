//! Does the node isolate pods, as the Pod Security level of their namespace needs it?

use bosun_core::kinds::node;
use bosun_proto::core_v1::Node;
use bosun_proto::pod_runtime::ImageNeed;

use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// Names the label, because users of a namespace may not know of it.
pub(super) fn explain(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let is_unsuitable = requirements.image_need == ImageNeed::Isolation
        && !node::isolates_pods(node, requirements.entry_format);
    is_unsuitable.then_some(Objection::Borrowed(
        "node(s) did not isolate pods (the namespace's label pod-security.kubernetes.io/enforce needs Docker, containerd with \
         CNI, or --runtime builtin or mixed as root)",
    ))
}
