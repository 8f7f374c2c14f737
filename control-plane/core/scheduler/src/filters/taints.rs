//! Does the pod tolerate the node's taints?

use bosun_core::kinds::node::taints::UNSCHEDULABLE;
use bosun_core::kinds::{node, toleration};
use bosun_proto::core_v1::{Node, Taint, Toleration};

use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// A toleration of at most this many seconds lets no new pod onto a tainted node. The pod would be evicted at once, and so
/// would each replacement.
const BRIEF_TOLERATION_SECONDS_MAX: i64 = 10;

/// The first taint that keeps the pod away. That of a cordoned node does not count: it goes a moment after the node was
/// uncordoned, and [`super::readiness`] looks at the spec.
pub(super) fn explain(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let taints = node::spec(node).taints.iter();
    let mut keeping_away = taints.filter(|taint| {
        taint.key != UNSCHEDULABLE && (taint.effect == "NoSchedule" || taint.effect == "NoExecute")
    });
    let taint = keeping_away.find(|taint| {
        // The node may need the pod of a CSI driver to release its volumes.
        let is_exempt = requirements.is_daemon && node::taints::is_until_released(taint);
        !is_exempt && !tolerates(requirements.tolerations, taint)
    })?;
    Some(format!("node(s) had untolerated taint {{{}: {}}}", taint.key, taint.value).into())
}

/// True when one of the tolerations covers the taint, for long enough to start a pod.
pub(crate) fn tolerates(tolerations: &[Toleration], taint: &Taint) -> bool {
    toleration::covering(tolerations, taint).is_some_and(|toleration| {
        let seconds = toleration.toleration_seconds;
        seconds.is_none_or(|seconds| seconds > BRIEF_TOLERATION_SECONDS_MAX)
    })
}
