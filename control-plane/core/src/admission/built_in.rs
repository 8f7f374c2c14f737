//! Bosun's own changes to new objects, whether a client or a controller creates them. They run before the mutating webhooks and again
//! afterwards, so each is idempotent.

use bosun_proto::core_v1::{Pod, PodSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Resource};

use super::{claims, default_account, limit_ranges, priority, runtime_class};
use crate::kinds::{self, pod};
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// Adds the defaults of the object's kind, namespace and classes. The object has its namespace already.
pub(super) fn mutate(snapshot: &Snapshot, object: &mut Object) -> Result<(), Refusal> {
    let key = object.key();
    if let Some(new) = Pod::from_object_mut(object) {
        let metadata = new.metadata.get_or_insert_default();
        return mutate_pod(
            snapshot,
            &key.namespace,
            metadata,
            new.spec.get_or_insert_default(),
        )
        .map_err(|reason| Refusal::Forbidden(key, reason));
    }
    kinds::fill_defaults(object);
    claims::choose_class(snapshot, object);
    Ok(())
}

/// [`mutate`] for a pod or a pod template. The error says why the pod cannot have its PriorityClass or RuntimeClass.
pub(super) fn mutate_pod(
    snapshot: &Snapshot,
    namespace: &str,
    metadata: &mut ObjectMeta,
    spec: &mut PodSpec,
) -> Result<(), String> {
    default_account::resolve(snapshot, namespace, spec);
    priority::resolve(snapshot, namespace, spec)?;
    runtime_class::resolve(snapshot, spec)?;
    pod::fill_spec(spec);
    limit_ranges::fill_defaults(snapshot, namespace, metadata, spec);
    Ok(())
}
