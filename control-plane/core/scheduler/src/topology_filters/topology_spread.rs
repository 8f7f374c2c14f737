//! Would the pod's required topology spread constraints still hold with the pod on this node?

use bosun_proto::core_v1::Node;

use super::super::filters::Objection;
use super::super::topology_counts::TopologyCounts;

/// The first topology spread constraint that forbids the node.
pub(super) fn explain(topology_counts: &TopologyCounts<'_>, node: &Node) -> Option<Objection> {
    let mut required = topology_counts
        .spread
        .iter()
        .filter(|spread| spread.rule.is_required);
    required.find_map(|spread| {
        let Some(here) = spread.domains.count_at(node) else {
            return Some(
                "node(s) didn't match pod topology spread constraints (missing required label)".into(),
            );
        };
        let is_few = spread.domains.len() < spread.rule.domains_min;
        let least = if is_few { 0 } else { spread.range.0 };
        let skew = here + spread.rule.itself - least;
        (skew > spread.rule.skew_max).then_some("node(s) didn't match pod topology spread constraints".into())
    })
}
