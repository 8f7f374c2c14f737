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

#[cfg(test)]
mod tests {
    use crate::state::Write;
    use crate::testing::{Fixture, objects_from_yaml};

    #[test]
    fn an_image_may_be_missing_where_pods_are_processes() {
        let spec = "{restartPolicy: Never, containers: [{name: a, command: [sh]}]}";
        let manifests = [
            (
                format!("{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {spec}}}"),
                "spec.containers[0].image",
            ),
            (
                format!(
                    "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{template: {{spec: {spec}}}}}}}"
                ),
                "spec.template.spec.containers[0].image",
            ),
        ];
        for (runtime, is_refused) in [("process://0.1", false), ("docker://20.10", true)] {
            let mut fixture = Fixture::default();
            let node = format!(
                "{{apiVersion: v1, kind: Node, metadata: {{name: n}}, status: {{nodeInfo: {{containerRuntimeVersion: '{runtime}'}}}}}}"
            );
            let node = objects_from_yaml(&node).unwrap().remove(0);
            fixture
                .execute(vec![Write::Create(node)])
                .expect("the name is free");
            for (manifest, field) in &manifests {
                let object = objects_from_yaml(manifest).unwrap().remove(0);
                let refused = fixture
                    .try_create(object)
                    .err()
                    .map(|refusal| refusal.to_string());
                assert_eq!(refused.is_some(), is_refused, "{runtime}: {refused:?}");
                assert!(refused.is_none_or(|why| why.contains(field)));
            }
        }
    }
}
