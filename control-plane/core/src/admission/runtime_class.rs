//! Gives pods the overhead and the scheduling of their RuntimeClass. Source: Kubernetes. [`crate::isolation_gaps`] deals with a class or
//! a handler that does not exist.

use std::collections::BTreeMap;

use bosun_proto::core_v1::{Pod, PodSpec};
use bosun_proto::k8s::node::v1::RuntimeClass;
use bosun_proto::{Object, Quantity, Resource};

use crate::isolation_gaps;
use crate::kinds::{self, pod};
use crate::state::Snapshot;

/// The class that a spec names, if it exists.
pub fn of<'a>(snapshot: &'a Snapshot, spec: &PodSpec) -> Option<&'a RuntimeClass> {
    snapshot
        .find::<RuntimeClass>("", spec.runtime_class_name.as_deref()?)
        .map(AsRef::as_ref)
}

/// The warning about a class that nodes cannot provide.
pub(super) fn warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let (spec, path) = kinds::pod_spec_and_path(object)?;
    Some(format!(
        "{path}.runtimeClassName: {}",
        isolation_gaps::class_gap(snapshot, spec)?
    ))
}

/// Adds the settings of the class that the spec names. Idempotent.
///
/// # Errors
/// In which field the spec contradicts its class, for people.
pub(super) fn resolve(snapshot: &Snapshot, spec: &mut PodSpec) -> Result<(), String> {
    let Some(class) = of(snapshot, spec) else {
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

/// Gives an updated pod back what it has got from its class, so that its manifest can be applied again.
pub(super) fn keep(snapshot: &Snapshot, stored: &Object, object: &mut Object) {
    let Object::Pod(stored) = stored else { return };
    let kept = pod::spec(stored);
    let (Some(class), Some(updated)) = (of(snapshot, kept), Pod::from_object_mut(object)) else {
        return;
    };
    let spec: &mut PodSpec = updated.spec.get_or_insert_default();
    if spec.overhead.is_empty() {
        spec.overhead.clone_from(&kept.overhead);
    }
    let Some(scheduling) = &class.scheduling else {
        return;
    };
    for (label, value) in &kept.node_selector {
        if scheduling.node_selector.contains_key(label) {
            spec.node_selector
                .entry(label.clone())
                .or_insert_with(|| value.clone());
        }
    }
    for toleration in &scheduling.tolerations {
        if kept.tolerations.contains(toleration) && !spec.tolerations.contains(toleration) {
            spec.tolerations.push(toleration.clone());
        }
    }
}

fn amounts(quantities: &BTreeMap<String, Quantity>) -> impl Iterator<Item = (&String, i64)> {
    quantities.iter().map(|(name, quantity)| (name, quantity.milli()))
}
