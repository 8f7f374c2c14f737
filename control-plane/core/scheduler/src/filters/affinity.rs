//! Does the node match the pod's node selector and required node affinity?

use std::collections::BTreeMap;

use bosun_core::kinds::node::selector_terms::term_matches;
use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, NodeAffinity};

use super::super::pod_requirements::PodRequirements;
use super::Objection;

/// One reason for both, in Kubernetes' words.
pub(crate) const NOT_SELECTED: Objection =
    Objection::Borrowed("node(s) didn't match Pod's node affinity/selector");

pub(super) fn explain(requirements: &PodRequirements<'_>, node: &Node) -> Option<Objection> {
    let is_selected = selects(requirements.node_selector, requirements.node_affinity, node);
    (!is_selected).then_some(NOT_SELECTED)
}

/// Whether the node has the labels of the selector, and meets what the affinity requires.
pub fn selects(
    node_selector: &BTreeMap<String, String>,
    node_affinity: Option<&NodeAffinity>,
    node: &Node,
) -> bool {
    let labels = &node.metadata().labels;
    let has_labels = node_selector
        .iter()
        .all(|(key, value)| labels.get(key) == Some(value));
    let required = node_affinity.and_then(|affinity| {
        affinity
            .required_during_scheduling_ignored_during_execution
            .as_ref()
    });
    has_labels
        && required.is_none_or(|required| {
            required
                .node_selector_terms
                .iter()
                .any(|term| term_matches(term, node))
        })
}
