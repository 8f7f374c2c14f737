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

#[cfg(test)]
mod tests {
    use bosun_core::state::Snapshot;
    use bosun_core::volumes::TakenBytes;
    use bosun_proto::core_v1::{NodeSpec, Pod};

    use super::*;

    #[test]
    fn a_pod_can_come_to_a_node_that_was_just_uncordoned() {
        let (pod, taken) = (Pod::default(), TakenBytes::default());
        let requirements = PodRequirements::of(&Snapshot::default(), &pod, Vec::new(), &taken);
        let taint = Taint {
            key: UNSCHEDULABLE.into(),
            effect: "NoSchedule".into(),
            ..Taint::default()
        };
        let spec = NodeSpec {
            taints: vec![taint],
            ..NodeSpec::default()
        };
        let node = Node {
            spec: Some(spec),
            ..Node::default()
        };
        assert_eq!(explain(&requirements, &node), None);
    }

    #[test]
    fn what_a_toleration_covers() {
        let taint = Taint {
            key: "disk".into(),
            value: "slow".into(),
            effect: "NoSchedule".into(),
            ..Taint::default()
        };
        // key, operator, value, effect
        let table = [
            ("disk", "Equal", "slow", "NoSchedule", true),
            ("disk", "", "slow", "", true),
            ("disk", "Equal", "fast", "NoSchedule", false),
            ("disk", "Equal", "slow", "NoExecute", false),
            ("disk", "Exists", "", "NoSchedule", true),
            ("", "Exists", "", "", true),
            ("", "Equal", "slow", "", false),
            ("", "Exists", "", "NoExecute", false),
            ("net", "Exists", "", "", false),
        ];
        for (key, operator, value, effect, expected) in table {
            let toleration = Toleration {
                key: key.into(),
                operator: operator.into(),
                value: value.into(),
                effect: effect.into(),
                toleration_seconds: None,
            };
            assert_eq!(
                tolerates(&[toleration], &taint),
                expected,
                "{key} {operator} {value} {effect}"
            );
        }
        assert!(!tolerates(&[], &taint));
    }
}
