//! Which of the suitable nodes is best for a pod. Each score is from 0 (worst) to [`SCORE_MAX`].

mod images;
mod least_allocated;
mod preferred_affinity;
mod preferred_taints;
mod topology;

use super::node_info::NodeInfo;
use super::pod_requirements::PodRequirements;
use super::topology_counts::TopologyCounts;

/// The best score. High enough that one more pod on a node of thousands still makes a difference.
pub(crate) const SCORE_MAX: i64 = 1_000_000;

/// The weight of an even load.
const LEAST_ALLOCATED_WEIGHT: i64 = 1;
/// The weight of spreading one owner's pods.
const OWNER_SPREAD_WEIGHT: i64 = 2;
/// The weight of preferred pod affinity and anti-affinity.
const PREFERRED_PODS_WEIGHT: i64 = 2;
/// The weight of preferred topology spread constraints.
const PREFERRED_SPREAD_WEIGHT: i64 = 2;
/// The weight of preferred node affinity.
const PREFERRED_AFFINITY_WEIGHT: i64 = 2;
/// The weight of untolerated PreferNoSchedule taints.
const PREFERRED_TAINTS_WEIGHT: i64 = 3;
/// The weight of a node's ability to run images. It outweighs load and spreading, because the pod may never start elsewhere.
const IMAGES_WEIGHT: i64 = LEAST_ALLOCATED_WEIGHT + OWNER_SPREAD_WEIGHT + 1;

/// The part of the score that cannot change during a batch.
pub(crate) fn lasting(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> i64 {
    PREFERRED_AFFINITY_WEIGHT * preferred_affinity::score(requirements, node_info.node)
        + IMAGES_WEIGHT * images::score(requirements, node_info.node)
        + PREFERRED_TAINTS_WEIGHT * preferred_taints::score(requirements, node_info.node)
}

/// The part that depends on the positions of other pods.
pub(crate) fn topology(topology_counts: &TopologyCounts<'_>, node_info: &NodeInfo<'_>) -> i64 {
    PREFERRED_PODS_WEIGHT * topology::preferred_pods(topology_counts, node_info.node)
        + PREFERRED_SPREAD_WEIGHT * topology::preferred_spread(topology_counts, node_info.node)
}

/// The part that changes with every pod that is assigned to the node.
pub(crate) fn load(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> i64 {
    LEAST_ALLOCATED_WEIGHT * least_allocated::score(requirements, node_info)
}

/// The part that changes with every pod of the owner: from the number of its pods on this node, and the highest
/// number on any node.
pub(crate) fn spread((siblings, siblings_max): (i64, i64)) -> i64 {
    let spread = if siblings == 0 {
        SCORE_MAX
    } else {
        SCORE_MAX * (siblings_max - siblings) / siblings_max
    };
    OWNER_SPREAD_WEIGHT * spread
}
