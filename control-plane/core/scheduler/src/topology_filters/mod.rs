//! The filters that depend on where other pods run. [`super::filters`] has those that only read the node.

mod pod_affinity;
mod topology_spread;

use bosun_proto::core_v1::Node;

use super::filters::Objection;
use super::topology_counts::TopologyCounts;

/// Why the positions of other pods rule the node out now.
pub(crate) fn explain(topology_counts: &TopologyCounts<'_>, node: &Node) -> Option<Objection> {
    explain_spread_and_affinity(topology_counts, node)
        .or_else(|| pod_affinity::explain_anti_affinity(topology_counts, node))
}

/// The part of [`explain`] that waiting for the end of pods is not sure to cure.
pub(crate) fn explain_spread_and_affinity(
    topology_counts: &TopologyCounts<'_>,
    node: &Node,
) -> Option<Objection> {
    topology_spread::explain(topology_counts, node).or_else(|| pod_affinity::explain(topology_counts, node))
}
