//! Prefers the node with the most unused resources, so that the load is even.

use super::super::node_info::NodeInfo;
use super::super::pod_requirements::PodRequirements;
use super::SCORE_MAX;

/// The mean unused share of processors, memory and pods with the new pod on the node. The number of pods is part of
/// it so that pods without requests are spread, too.
pub(super) fn score(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> i64 {
    let (offered, used, asked) = (node_info.allocatable, node_info.used(), &requirements.requests);
    let shares = [
        (offered.cpu, used.cpu + asked.cpu),
        (offered.memory, used.memory + asked.memory),
        (offered.pods, used.pods + asked.pods),
    ];
    let (mut count, mut sum) = (0, 0);
    for (offered, held) in shares {
        if offered > 0 {
            count += 1;
            sum += share(offered - held, offered);
        }
    }
    if count == 0 { 0 } else { sum / count }
}

/// Divides 64-bit numbers where they suffice, which is faster: this runs for a hundred nodes per pod.
fn share(left: i128, offered: i128) -> i64 {
    let small = i64::try_from(left.max(0)).ok().zip(i64::try_from(offered).ok());
    let share = small.and_then(|(left, offered)| Some(left.checked_mul(SCORE_MAX)? / offered));
    let share = share.unwrap_or_else(|| {
        let share = left.max(0) * i128::from(SCORE_MAX) / offered;
        i64::try_from(share).unwrap_or(SCORE_MAX)
    });
    share.min(SCORE_MAX)
}
