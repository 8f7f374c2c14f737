//! Does the node meet the pod's required affinity and anti-affinity to other pods?

use bosun_proto::core_v1::Node;

use super::super::filters::Objection;
use super::super::topology_counts::TopologyCounts;

/// The first of affinity and anti-affinity that the node does not meet.
pub(super) fn explain(topology_counts: &TopologyCounts<'_>, node: &Node) -> Option<Objection> {
    let affinity_terms = &topology_counts.affinity_terms;
    let has_company = affinity_terms
        .iter()
        .all(|domains| domains.count_at(node).is_some_and(|count| count > 0));
    // The first pod that matches its own terms may go to any domain. Source: Kubernetes' pod affinity.
    let may_begin = || {
        topology_counts.may_be_first
            && affinity_terms
                .iter()
                .all(|domains| domains.are_empty() && domains.count_at(node).is_some())
    };
    if !has_company && !may_begin() {
        return Some("node(s) didn't match pod affinity rules".into());
    }
    let mut anti_affinity = topology_counts.anti_affinity.iter();
    let is_taken = anti_affinity.any(|domains| domains.count_at(node).is_some_and(|count| count > 0));
    is_taken.then_some("node(s) didn't match pod anti-affinity rules".into())
}
