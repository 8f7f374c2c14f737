//! Pods that are for one node, but come to it by the scheduler, which waits for room there. Their affinity names the node.
//! Source: Kubernetes' DaemonSets.

use bosun_proto::core_v1::{NodeAffinity, NodeSelectorRequirement, NodeSelectorTerm, PodSpec};

/// The field by which affinity names a node.
const NAME_FIELD: &str = "metadata.name";

/// The only node that this affinity allows, if it names one.
pub fn of_affinity(affinity: &NodeAffinity) -> Option<&str> {
    let required = &affinity.required_during_scheduling_ignored_during_execution;
    let [term] = required.as_ref()?.node_selector_terms.as_slice() else {
        return None;
    };
    term.match_fields
        .iter()
        .find_map(|field| match field.values.as_slice() {
            [name] if field.key == NAME_FIELD && field.operator == "In" => Some(name.as_str()),
            _ => None,
        })
}

/// The node that a pod is for or has, if its spec names one.
pub fn of_pod(spec: &PodSpec) -> Option<&str> {
    if !spec.node_name.is_empty() {
        return Some(&spec.node_name);
    }
    of_affinity(spec.affinity.as_ref()?.node_affinity.as_ref()?)
}

/// Allows the pod only this node. Its nodeSelector and its preferences stay.
pub fn choose(spec: &mut PodSpec, node: &str) {
    let field = NodeSelectorRequirement {
        key: NAME_FIELD.into(),
        operator: "In".into(),
        values: vec![node.into()],
    };
    let term = NodeSelectorTerm {
        match_fields: vec![field],
        ..NodeSelectorTerm::default()
    };
    let affinity = spec.affinity.get_or_insert_default();
    let affinity = affinity.node_affinity.get_or_insert_default();
    let required = &mut affinity.required_during_scheduling_ignored_during_execution;
    required.get_or_insert_default().node_selector_terms = vec![term];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_for_the_node_that_was_chosen_for_it() {
        let mut spec = PodSpec::default();
        assert_eq!(of_pod(&spec), None);
        choose(&mut spec, "n1");
        assert_eq!(of_pod(&spec), Some("n1"));
        choose(&mut spec, "n2");
        assert_eq!(of_pod(&spec), Some("n2"));
        let affinity = spec.affinity.get_or_insert_default();
        let affinity = affinity.node_affinity.get_or_insert_default();
        let required = &mut affinity.required_during_scheduling_ignored_during_execution;
        let terms = &mut required.get_or_insert_default().node_selector_terms;
        terms.push(NodeSelectorTerm::default());
        assert_eq!(of_pod(&spec), None, "either term will do");
        spec.node_name = "n3".into();
        assert_eq!(of_pod(&spec), Some("n3"));
    }
}
