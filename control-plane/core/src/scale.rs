//! The replicas of workloads and custom objects, in the one form that the subresource `scale`, autoscalers and budgets share.

use std::sync::Arc;

use bosun_proto::autoscaling_v1::{Scale, ScaleSpec, ScaleStatus};
use bosun_proto::autoscaling_v2::HorizontalPodAutoscaler;
use bosun_proto::custom::split_api_version;
use bosun_proto::k8s::apiextensions::v1::CustomResourceSubresourceScale;
use bosun_proto::meta_v1::{self, ObjectMeta};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Key, Kind, Object, Resource};
use serde_json::{Value, json};

use crate::json_path;
use crate::kinds::{
    deployment, horizontal_pod_autoscaler, replica_set, replication_controller, stateful_set,
};
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// The built-in kinds that have a scale.
pub const KINDS: [Kind; 4] = [
    Kind::Deployment,
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::StatefulSet,
];

/// The scale of an object. For a custom object, the paths of its own version count, and a missing number is 0.
pub fn of(snapshot: &Snapshot, object: &Object) -> Result<Scale, Refusal> {
    let text = |selector: Option<&meta_v1::LabelSelector>| {
        let selector = selector.and_then(|selector| LabelSelector::try_from(selector).ok());
        selector.unwrap_or_default().to_string()
    };
    let (wanted, replicas, selector) = match object {
        Object::Deployment(object) => {
            let (spec, status) = (deployment::spec(object), deployment::status(object));
            (spec.replicas, status.replicas, text(spec.selector.as_ref()))
        }
        Object::ReplicaSet(object) => {
            let (spec, status) = (replica_set::spec(object), replica_set::status(object));
            (spec.replicas, status.replicas, text(spec.selector.as_ref()))
        }
        Object::ReplicationController(object) => (
            replication_controller::spec(object).replicas,
            replication_controller::status(object).replicas,
            text(replication_controller::selector(object).as_ref()),
        ),
        Object::StatefulSet(object) => {
            let (spec, status) = (stateful_set::spec(object), stateful_set::status(object));
            (spec.replicas, status.replicas, text(spec.selector.as_ref()))
        }
        _ => {
            let (paths, document) = (custom_paths(snapshot, object)?, object.to_json());
            let number = |path: &str| i32::try_from(json_path::at(&document, path)?.as_i64()?).ok();
            let selector = paths.label_selector_path.as_deref();
            let selector = selector.and_then(|path| json_path::at(&document, path)?.as_str());
            (
                number(&paths.spec_replicas_path).or(Some(0)),
                number(&paths.status_replicas_path).unwrap_or(0),
                selector.unwrap_or_default().to_owned(),
            )
        }
    };
    let metadata = object.metadata();
    Ok(Scale {
        metadata: Some(ObjectMeta {
            name: metadata.name.clone(),
            namespace: metadata.namespace.clone(),
            uid: metadata.uid.clone(),
            resource_version: metadata.resource_version.clone(),
            creation_timestamp: metadata.creation_timestamp,
            ..ObjectMeta::default()
        }),
        spec: Some(ScaleSpec {
            replicas: wanted.unwrap_or(1),
        }),
        status: Some(ScaleStatus { replicas, selector }),
    })
}

/// How many replicas an object asks for; `None` if it has no scale.
pub fn replicas(snapshot: &Snapshot, object: &Object) -> Option<i32> {
    Some(of(snapshot, object).ok()?.spec?.replicas)
}

/// The merge patch that sets the replicas of an object.
pub fn patch(snapshot: &Snapshot, object: &Object, replicas: i32) -> Result<Value, Refusal> {
    let path = if KINDS.contains(&object.kind()) {
        ".spec.replicas"
    } else {
        custom_paths(snapshot, object)?.spec_replicas_path.as_str()
    };
    let fields = path.trim_start_matches('.').rsplit('.');
    if fields.clone().count() > bosun_proto::custom::DEPTH_MAX {
        return Err(Refusal::BadRequest(
            "the definition's specReplicasPath is deeper than an object may be".into(),
        ));
    }
    Ok(fields.fold(json!(replicas), |inner, field| json!({field: inner})))
}

/// The key of the workload that an autoscaler names, in any version of its group. `None` for a kind that the cluster does not know or
/// that is in no namespace: the right to create an autoscaler must not reach beyond its namespace.
pub fn target_of(snapshot: &Snapshot, autoscaler: &HorizontalPodAutoscaler) -> Option<Key> {
    let (target, namespace) = (
        horizontal_pod_autoscaler::target(autoscaler),
        &autoscaler.metadata().namespace,
    );
    let named = (split_api_version(&target.api_version).0, target.kind.as_str());
    match KINDS
        .into_iter()
        .find(|kind| (kind.info().group, kind.info().kind) == named)
    {
        Some(kind) => Some(Key::new(kind, namespace, &target.name)),
        None => snapshot
            .key_of(&target.api_version, &target.kind, namespace, &target.name)
            .filter(Key::is_namespaced),
    }
}

/// The autoscalers that name an object and are not being deleted.
pub fn autoscalers_of<'a>(
    snapshot: &'a Snapshot,
    object: &'a Object,
) -> impl Iterator<Item = &'a Arc<HorizontalPodAutoscaler>> {
    let metadata = object.metadata();
    snapshot
        .all::<HorizontalPodAutoscaler>(Some(&metadata.namespace))
        .filter(move |autoscaler| {
            horizontal_pod_autoscaler::target(autoscaler).name == metadata.name
                && autoscaler.metadata().deletion_timestamp.is_none()
                && target_of(snapshot, autoscaler) == Some(object.key())
        })
}

/// The warning for an update that changes replicas which an autoscaler will change again.
pub(crate) fn warning(snapshot: &Snapshot, stored: &Object, object: &Object) -> Option<String> {
    if !KINDS.contains(&object.kind()) {
        return None;
    }
    let autoscaler = &autoscalers_of(snapshot, object).next()?.metadata().name;
    let (old, new) = (replicas(snapshot, stored)?, replicas(snapshot, object)?);
    // 0 is the way to pause an autoscaler.
    (old != new && old != 0 && new != 0).then(|| {
        format!(
            "spec.replicas: changes from {old} to {new}, but the HorizontalPodAutoscaler {autoscaler} sets it, too; leave it out \
             of manifests"
        )
    })
}

fn custom_paths<'a>(
    snapshot: &'a Snapshot,
    object: &Object,
) -> Result<&'a CustomResourceSubresourceScale, Refusal> {
    let definition = snapshot.definition_of(&object.key());
    let paths = definition.and_then(|definition| definition.version(object.api_version())?.scale());
    paths.ok_or_else(|| Refusal::BadRequest(format!("a {} cannot be scaled", object.kind_name())))
}
