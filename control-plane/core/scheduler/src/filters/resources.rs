//! Does the node have enough unused resources for the pod's requests?

use super::super::node_info::NodeInfo;
use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// Kubernetes' word for a lack of room. It is stored in the conditions of pods, where the report of the queue looks for it.
pub(crate) const INSUFFICIENT: &str = "Insufficient";

/// Each resource that is short, unless only a reservation makes it so.
pub(super) fn explain(requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> Vec<Objection> {
    let objections: Vec<Objection> = node_info
        .unavailable_to(requirements)
        .lacking(node_info.allocatable, &requirements.requests)
        .map(|resource| {
            if resource == "pods" {
                "Too many pods".into()
            } else {
                format!("{INSUFFICIENT} {resource}").into()
            }
        })
        .collect();
    if !objections.is_empty()
        && node_info
            .used()
            .leaves_room(node_info.allocatable, &requirements.requests)
    {
        return vec!["node(s) had room that is reserved for another pod".into()];
    }
    objections
}
