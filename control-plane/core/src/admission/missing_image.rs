//! Refuses containers without an image where no node can run them. Nodes that run pods as processes of the host need none.

use bosun_proto::Object;
use bosun_proto::pod_runtime::IMAGE_CLASS;

use super::may_run_processes;
use crate::field_error::FieldError;
use crate::kinds::{pod, pod_spec_and_path};
use crate::state::Snapshot;

/// The missing images of a pod, or of the pod template of another object.
pub(super) fn errors(snapshot: &Snapshot, object: &Object) -> Vec<FieldError> {
    let Some((spec, path)) = pod_spec_and_path(object).filter(|(spec, _)| pod::lacks_image(spec)) else {
        return Vec::new();
    };
    let advice = if spec.runtime_class_name.as_deref() == Some(IMAGE_CLASS) {
        "name an image: runtimeClassName asks for it"
    } else if may_run_processes(snapshot) {
        return Vec::new();
    } else {
        "name an image: all nodes of this cluster run images"
    };
    let mut errors = Vec::new();
    for (field, containers) in [
        ("initContainers", &spec.init_containers),
        ("containers", &spec.containers),
    ] {
        for (index, container) in containers.iter().enumerate() {
            if container.image.is_empty() {
                let field = format!("{path}.{field}[{index}].image");
                errors.push(FieldError::required(field, advice));
            }
        }
    }
    errors
}
