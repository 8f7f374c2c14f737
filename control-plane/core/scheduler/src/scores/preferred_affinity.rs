//! Prefers the nodes that the pod's preferred node affinity describes.

use bosun_core::kinds::node::selector_terms::term_matches;
use bosun_proto::core_v1::Node;

use super::super::pod_requirements::PodRequirements;
use super::SCORE_MAX;

/// The weight of the preferences that the node meets, as a share of all. The same for all nodes if there are no
/// preferences.
pub(super) fn score(requirements: &PodRequirements<'_>, node: &Node) -> i64 {
    let preferred = requirements.node_affinity.map_or(&[][..], |affinity| {
        &affinity.preferred_during_scheduling_ignored_during_execution
    });
    let (mut met, mut all) = (0, 0);
    for preference in preferred {
        let weight = i64::from(preference.weight);
        all += weight;
        if preference
            .preference
            .as_ref()
            .is_some_and(|term| term_matches(term, node))
        {
            met += weight;
        }
    }
    if all <= 0 { 0 } else { SCORE_MAX * met / all }
}
