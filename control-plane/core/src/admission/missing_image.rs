//! Refuses containers without an image where no node can run them. Nodes that run pods as processes of the host need none.

use bosun_proto::Object;
use bosun_proto::core_v1::PodSpec;

use super::may_run_processes;
use crate::field_error::FieldError;
use crate::kinds::{pod, template};
use crate::state::Snapshot;

/// The missing images of a pod, or of the pod template of another object.
pub(super) fn errors(snapshot: &Snapshot, object: &Object) -> Vec<FieldError> {
    let (spec, path): (&PodSpec, &str) = match object {
        Object::Pod(pod) => (pod::spec(pod), "spec"),
        _ => match template(object).and_then(|template| template.spec.as_deref()) {
            Some(spec) if matches!(object, Object::CronJob(_)) => {
                (spec, "spec.jobTemplate.spec.template.spec")
            }
            Some(spec) => (spec, "spec.template.spec"),
            None => return Vec::new(),
        },
    };
    if !pod::lacks_image(spec) || may_run_processes(snapshot) {
        return Vec::new();
    }
    let mut errors = Vec::new();
    for (field, containers) in [
        ("initContainers", &spec.init_containers),
        ("containers", &spec.containers),
    ] {
        for (index, container) in containers.iter().enumerate() {
            if container.image.is_empty() {
                let field = format!("{path}.{field}[{index}].image");
                errors.push(FieldError::required(
                    field,
                    "name an image: all nodes of this cluster run images",
                ));
            }
        }
    }
    errors
}
