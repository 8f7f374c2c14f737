//! Does the node isolate the pod, as its Pod Security level and its NetworkPolicies need it?

use bosun_core::isolation_gaps::{NO_POLICIES, meets_policies};
use bosun_core::kinds::node;
use bosun_proto::core_v1::Node;
use bosun_proto::pod_runtime::ImageNeed;

use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// Names the label, because users of a namespace may not know of it.
pub(super) fn explain(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let is_unsuitable = requirements.image_need == ImageNeed::Isolation && !node::isolates_pods(node);
    is_unsuitable.then_some(Objection::Borrowed(
        "node(s) did not isolate pods (that needs an agent that runs as root without --runtime process, and CNI with containerd; the \
         namespace's label pod-security.kubernetes.io/enforce=privileged allows any node)",
    ))
}

pub(crate) fn explain_policies(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let is_unsuitable = requirements.needs_policies && !meets_policies(node, requirements.image_need);
    is_unsuitable.then_some(Objection::Borrowed(NO_POLICIES))
}
