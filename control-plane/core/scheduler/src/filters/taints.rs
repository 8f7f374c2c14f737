//! Does the pod tolerate the node's taints?

use bosun_core::kinds::node::taints::UNSCHEDULABLE;
use bosun_core::kinds::{node, toleration};
use bosun_proto::core_v1::{Node, Taint, Toleration};

use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// The first taint that keeps the pod away. That of a cordoned node does not count: it goes a moment after the node was
/// uncordoned, and [`super::readiness`] looks at the spec.
pub(super) fn explain(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let taints = node::spec(node).taints.iter();
    let mut keeping_away = taints.filter(|taint| {
        taint.key != UNSCHEDULABLE && (taint.effect == "NoSchedule" || taint.effect == "NoExecute")
    });
    let taint = keeping_away.find(|taint| !tolerates(requirements.tolerations, taint))?;
    Some(format!("node(s) had untolerated taint {{{}: {}}}", taint.key, taint.value).into())
}

/// True when one of the tolerations covers the taint.
pub(crate) fn tolerates(tolerations: &[Toleration], taint: &Taint) -> bool {
    toleration::covering(tolerations, taint).is_some()
}
