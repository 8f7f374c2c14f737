//! Does the node meet the pod's required affinity and anti-affinity to other pods?

use bosun_proto::core_v1::Node;

use super::super::filters::Objection;
use super::super::topology_counts::TopologyCounts;

/// Says if the node's domain lacks the pods that the affinity asks for.
pub(super) fn explain(topology_counts: &TopologyCounts<'_>, node: &Node) -> Option<Objection> {
    let affinity_terms = &topology_counts.affinity_terms;
    let has_company = affinity_terms.iter().all(|domains| domains.has_pods_at(node));
    // The first pod that matches its own terms may go to any domain. Source: Kubernetes' pod affinity.
    let may_begin = || {
        topology_counts.may_be_first
            && affinity_terms
                .iter()
                .all(|domains| domains.are_empty() && domains.count_at(node).is_some())
    };
    (!has_company && !may_begin()).then_some("node(s) didn't match pod affinity rules".into())
}

/// Says if the node's domain has a pod that the anti-affinity forbids.
pub(super) fn explain_anti_affinity(topology_counts: &TopologyCounts<'_>, node: &Node) -> Option<Objection> {
    let mut anti_affinity = topology_counts.anti_affinity.iter();
    let is_taken = anti_affinity.any(|domains| domains.has_pods_at(node));
    is_taken.then_some("node(s) didn't match pod anti-affinity rules".into())
}
