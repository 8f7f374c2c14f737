//! An object before and after the mutating webhooks: the defaults that they see, and the changes that they may make.

use bosun_proto::core_v1::{Pod, PodTemplateSpec};
use bosun_proto::{Object, Resource, Time};
use serde_json::Value;

use super::internal_error;
use crate::admission::{built_in, check_size, custom, limits, pod_template, request_key};
use crate::kinds::{self, metadata, named_node, pod};
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// Controllers recognise their objects by the labels and annotations that begin like this.
const CONTROLLER_PREFIXES: [&str; 7] = [
    "apps.kubernetes.io/",
    "batch.kubernetes.io/",
    "bosun.dev/",
    "controller-revision-hash",
    "cronjob.kubernetes.io/",
    "deployment.kubernetes.io/",
    "statefulset.kubernetes.io/",
];

/// A client's object as mutating webhooks get it: with its namespace and its defaults.
pub fn candidate(snapshot: &Snapshot, stored: Option<&Object>, object: Object) -> Result<Object, Refusal> {
    let mut object = custom::defaulted(snapshot, object)?;
    check_size(&object)?;
    let key = request_key(&object);
    object.metadata_mut().namespace = key.namespace.to_string();
    if let Some(stored) = stored {
        kinds::keep_omitted(stored, &mut object);
        kinds::fill_defaults(&mut object);
    } else {
        built_in::mutate(snapshot, &mut object)?;
    }
    Ok(object)
}

/// The object that webhooks have made of `original`. They may name an object that has no name yet.
pub fn read_changed(original: &Object, document: Value) -> Result<Object, Refusal> {
    let read = Object::from_json_of(original.kind(), document);
    let (changed, _) = read.map_err(|error| {
        internal_error(&format!(
            "a mutating webhook has made the object unreadable: {error}"
        ))
    })?;
    let (old, new) = (original.metadata(), changed.metadata());
    if (original.api_version(), original.kind_name(), &old.namespace)
        != (changed.api_version(), changed.kind_name(), &new.namespace)
        || (!old.name.is_empty() && old.name != new.name)
    {
        return Err(internal_error(
            "a mutating webhook must not change apiVersion, kind, metadata.namespace or metadata.name",
        ));
    }
    Ok(changed)
}

/// Completes and validates a new object of a controller again, after webhooks have changed it.
pub fn readmit(
    snapshot: &Snapshot,
    original: &Object,
    mut changed: Object,
    now: Time,
) -> Result<Object, Refusal> {
    let key = original.key();
    let forbidden = |why| Refusal::Forbidden(key.clone(), why);
    if let Some(field) = protected_change(snapshot, original, &changed) {
        return Err(forbidden(format!(
            "a mutating webhook has changed {field}, by which the controller recognises the object; let it change the owner instead"
        )));
    }
    changed.copy_status_from(original);
    let asked = std::mem::replace(changed.metadata_mut(), original.metadata().clone());
    let kept = changed.metadata_mut();
    (kept.labels, kept.annotations) = (asked.labels, asked.annotations);
    (kept.finalizers, kept.owner_references) = (asked.finalizers, asked.owner_references);
    if matches!(changed, Object::Pod(_)) {
        built_in::mutate(snapshot, &mut changed)?;
        kinds::prepare_create(&mut changed, now);
    }
    check_size(&changed)?;
    let errors = |object: &Object| {
        [
            metadata::validate(object),
            kinds::validate(object, snapshot.time_zones()),
        ]
        .concat()
    };
    // The errors of the stored template do not count.
    let (before, mut wrong) = (errors(original), errors(&changed));
    wrong.retain(|error| !before.contains(error));
    if !wrong.is_empty() {
        return Err(Refusal::Invalid(original.key(), wrong));
    }
    Ok(changed)
}

/// Compares a controller's new object with the Pod Security level and the limits of its namespace, after the mutating webhooks.
pub fn check_created(snapshot: &Snapshot, object: &Object) -> Result<(), Refusal> {
    let refused = if let Some(new) = Pod::from_object(object) {
        let namespace = &object.metadata().namespace;
        let mutated = PodTemplateSpec {
            metadata: new.metadata.clone(),
            spec: new.spec.clone(),
        };
        let owner = kinds::controller_of(object.metadata()).and_then(|owner| snapshot.by_uid(&owner.uid));
        let asked = owner.and_then(kinds::template).unwrap_or(&mutated);
        pod_template::why_refused(snapshot, namespace, asked, &mutated)
    } else {
        limits::violation(snapshot, object)
    };
    refused.map_or(Ok(()), |why| Err(Refusal::Forbidden(object.key(), why)))
}

/// A change after which the controller would not find the object, and so create another without end.
fn protected_change(snapshot: &Snapshot, original: &Object, changed: &Object) -> Option<String> {
    let (old, new) = (original.metadata(), changed.metadata());
    let controller = kinds::controller_of(old);
    if controller != kinds::controller_of(new) {
        return Some("metadata.ownerReferences".into());
    }
    if old
        .finalizers
        .iter()
        .any(|finalizer| !new.finalizers.contains(finalizer))
    {
        return Some("metadata.finalizers".into());
    }
    for (field, old, new) in [
        ("labels", &old.labels, &new.labels),
        ("annotations", &old.annotations, &new.annotations),
    ] {
        let mut lost = old.keys().filter(|key| old.get(*key) != new.get(*key));
        if let Some(key) = lost.find(|key| CONTROLLER_PREFIXES.iter().any(|prefix| key.starts_with(prefix))) {
            return Some(format!("metadata.{field}[{key}]"));
        }
    }
    let owner = snapshot.owner(&old.namespace, controller?)?;
    let is_lost = match (owner, original, changed) {
        (Object::Deployment(_), ..) => {
            let mut original = original.clone();
            kinds::fill_defaults(&mut original);
            kinds::template(&original) != kinds::template(changed)
        }
        (Object::DaemonSet(_), Object::Pod(old), Object::Pod(new)) => {
            named_node::of_pod(pod::spec(old)) != named_node::of_pod(pod::spec(new))
        }
        _ => false,
    };
    if is_lost {
        return Some("the pod template or the node in spec".into());
    }
    if old.labels == new.labels {
        return None;
    }
    let selector = owner.to_json()["spec"]["selector"].clone();
    let is_selected = |key: &str| {
        let mut expressions = selector["matchExpressions"].as_array().into_iter().flatten();
        selector[key].is_string()
            || selector["matchLabels"][key].is_string()
            || expressions.any(|expression| expression["key"] == key)
    };
    let mut keys = old.labels.keys().chain(new.labels.keys());
    let key = keys.find(|key| old.labels.get(*key) != new.labels.get(*key) && is_selected(key))?;
    Some(format!("metadata.labels[{key}]"))
}
