//! Gives pods the overhead and the scheduling of their RuntimeClass. Source: Kubernetes, which also refuses a pod whose class does not
//! exist. Here such a pod only gets a warning, because releases have run it.

use std::collections::BTreeMap;

use bosun_proto::Quantity;
use bosun_proto::core_v1::PodSpec;
use bosun_proto::k8s::node::v1::RuntimeClass;

use crate::state::Snapshot;

/// Adds the settings of the class that the spec names. Idempotent.
///
/// # Errors
/// In which field the spec contradicts its class, for people.
pub(super) fn resolve(snapshot: &Snapshot, spec: &mut PodSpec) -> Result<(), String> {
    let name = spec.runtime_class_name.as_deref();
    let Some(class) = name.and_then(|name| snapshot.find::<RuntimeClass>("", name)) else {
        return Ok(());
    };
    if let Some(overhead) = &class.overhead {
        if !spec.overhead.is_empty() && !amounts(&spec.overhead).eq(amounts(&overhead.pod_fixed)) {
            return Err(
                "spec.overhead differs from the overhead of the pod's RuntimeClass: leave it out".into(),
            );
        }
        spec.overhead.clone_from(&overhead.pod_fixed);
    }
    let Some(scheduling) = &class.scheduling else {
        return Ok(());
    };
    for (label, wanted) in &scheduling.node_selector {
        let own = spec
            .node_selector
            .entry(label.clone())
            .or_insert_with(|| wanted.clone());
        if own != wanted {
            return Err(format!(
                "spec.nodeSelector[{label}] is {own:?}, but the pod's RuntimeClass asks for {wanted:?}: leave it out"
            ));
        }
    }
    for toleration in &scheduling.tolerations {
        if !spec.tolerations.contains(toleration) {
            spec.tolerations.push(toleration.clone());
        }
    }
    Ok(())
}

fn amounts(quantities: &BTreeMap<String, Quantity>) -> impl Iterator<Item = (&String, i64)> {
    quantities.iter().map(|(name, quantity)| (name, quantity.milli()))
}
