//! Admission of the containers that `kubectl debug` adds to a pod.

use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::pod_runtime::from_image;
use bosun_proto::{Object, Resource, Time};

use super::update::{completed, stored_for};
use super::{Admitted, check_size, pod_security, pod_status};
use crate::kinds::{node, pod};
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// The subresource whose writes change only `spec.ephemeralContainers`.
pub const EPHEMERAL_CONTAINERS: &str = "ephemeralcontainers";

const AS_HOST_PROCESS: &str = "spec.ephemeralContainers: image, targetContainerName and most of securityContext are ignored: the pod \
                               runs as host processes, and so does the command of this container";

/// Adds ephemeral containers to a pod; ignores everything else in the request.
pub fn update_ephemeral_containers(
    snapshot: &Snapshot,
    asked: Object,
    now: Time,
) -> Result<Admitted, Refusal> {
    let stored = stored_for(snapshot, &asked)?;
    let mut object = with_ephemeral_containers_of(snapshot, &stored, &asked);
    if object.spec_equal(&stored) {
        return Ok(Admitted {
            writes: Vec::new(),
            object: stored,
            warnings: Vec::new(),
        });
    }
    object.metadata_mut().generation += 1;
    check_size(&object)?;
    let (Some(old), Some(new)) = (Pod::from_object(&stored), Pod::from_object(&object)) else {
        return Err(Refusal::BadRequest("only pods have ephemeral containers".into()));
    };
    let wrong = pod::ephemeral_container_errors(pod::spec(old), pod::spec(new));
    if !wrong.is_empty() {
        return Err(Refusal::Invalid(object.key(), wrong));
    }
    let mut warnings = pod_security::check(snapshot, Some(&stored), &object)?;
    // `kubectl debug` would wait for the container without a word.
    if !pod::is_active(old) {
        let reason = "the pod has ended or is being deleted, so it starts no ephemeral container: use `kubectl debug --copy-to`";
        return Err(Refusal::Forbidden(object.key(), reason.into()));
    }
    let its_node = snapshot.find::<Node>("", &pod::spec(old).node_name);
    let has_images = from_image(old).or_else(|| its_node.map(|found| !node::runs_processes(found)));
    if has_images == Some(false) {
        warnings.push(AS_HOST_PROCESS.into());
    }
    let writes = pod_status::transition(snapshot, old, new.as_ref().clone(), now);
    Ok(Admitted {
        writes,
        object,
        warnings,
    })
}

/// The stored object with the changes that a write to the subresource can make.
pub(super) fn with_ephemeral_containers_of(snapshot: &Snapshot, stored: &Object, asked: &Object) -> Object {
    let (Some(old), Some(new)) = (Pod::from_object(stored), Pod::from_object(asked)) else {
        return stored.clone();
    };
    let mut changed = old.as_ref().clone();
    changed
        .spec
        .get_or_insert_default()
        .ephemeral_containers
        .clone_from(&pod::spec(new).ephemeral_containers);
    let mut changed = Object::from(changed);
    changed
        .metadata_mut()
        .managed_fields
        .clone_from(&asked.metadata().managed_fields);
    completed(snapshot, stored, changed)
}
