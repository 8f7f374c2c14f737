//! Prefers nodes by the pod's preferred affinity and anti-affinity to other pods, and by its preferred topology
//! spread constraints.

use bosun_proto::core_v1::Node;

use super::super::topology_counts::{Spread, TopologyCounts};
use super::SCORE_MAX;

/// The weight of the matching pods in the node's domains, relative to the lowest and highest weight that a node could
/// have.
pub(super) fn preferred_pods(topology_counts: &TopologyCounts<'_>, node: &Node) -> i64 {
    let (mut worth, mut worst, mut best) = (0, 0, 0);
    for (weight, domains) in &topology_counts.preferred {
        let most = domains.range().1;
        worth += weight * domains.count_at(node).unwrap_or(0);
        worst += weight.min(&0) * most;
        best += weight.max(&0) * most;
    }
    share(worth - worst, best - worst)
}

/// How few matching pods the node's domain has, between the domain with the most and the one with the fewest: the
/// mean over the preferred constraints.
pub(super) fn preferred_spread(topology_counts: &TopologyCounts<'_>, node: &Node) -> i64 {
    let preferences = topology_counts
        .spread
        .iter()
        .filter(|spread| !spread.rule.is_required);
    let scores = preferences.map(|spread| emptiness(spread, node));
    let (count, sum) = scores.fold((0, 0), |(count, sum), score| (count + 1, sum + score));
    if count == 0 { 0 } else { sum / count }
}

fn emptiness(spread: &Spread<'_>, node: &Node) -> i64 {
    let (least, most) = spread.range;
    match spread.domains.count_at(node) {
        None => 0,
        Some(_) if least == most => SCORE_MAX,
        Some(here) => share(most - here, most - least),
    }
}

fn share(part: i64, whole: i64) -> i64 {
    if whole <= 0 {
        0
    } else {
        SCORE_MAX * part.clamp(0, whole) / whole
    }
}
