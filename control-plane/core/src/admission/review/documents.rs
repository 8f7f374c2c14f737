//! Where webhooks and policies expect another document than the JSON of Bosun's object. Source: Kubernetes.

use std::borrow::Cow;

use serde_json::{Value, json};

/// A document as webhooks and policies see it.
pub(in crate::admission) fn shown(document: &Value) -> Cow<'_, Value> {
    let mut shown = Cow::Borrowed(document);
    let is_role = document["kind"] == "Role" || document["kind"] == "ClusterRole";
    if is_role && document["apiVersion"] == "rbac.authorization.k8s.io/v1" && document["rules"].is_null() {
        shown.to_mut()["rules"] = Value::Null;
    }
    if let Some(labels) = inherited_labels(document) {
        shown.to_mut()["metadata"]["labels"] = labels.clone();
    }
    shown
}

/// Lets `patch` change the document that its webhook has seen.
pub(super) fn patched<E>(
    document: &Value,
    patch: impl FnOnce(&mut Value) -> Result<(), E>,
) -> Result<Value, E> {
    let mut changed = shown(document).into_owned();
    if document["apiVersion"] == "v1" && document["kind"] == "Pod" {
        add_volume_lists(&mut changed);
    }
    patch(&mut changed)?;
    // Only a Job without labels also gets the generated ones, such as `job-name`.
    if let Some(labels) = changed.pointer_mut("/metadata/labels")
        && inherited_labels(document) == Some(&*labels)
    {
        *labels = Value::Null;
    }
    Ok(changed)
}

/// The labels that a new Job without labels will get from its template.
fn inherited_labels(document: &Value) -> Option<&Value> {
    let metadata = document["metadata"].as_object()?;
    let is_new_job =
        document["apiVersion"] == "batch/v1" && document["kind"] == "Job" && !metadata.contains_key("uid");
    let labels = document.pointer("/spec/template/metadata/labels");
    labels.filter(|_| is_new_job && !metadata.contains_key("labels"))
}

/// Injectors append to these lists without a check, because nearly all pods of Kubernetes have a token.
fn add_volume_lists(pod: &mut Value) {
    let Some(spec) = pod.get_mut("spec").and_then(Value::as_object_mut) else {
        return;
    };
    spec.entry("volumes").or_insert(json!([]));
    for field in ["initContainers", "containers"] {
        let containers = spec
            .get_mut(field)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        for container in containers.filter_map(Value::as_object_mut) {
            container.entry("volumeMounts").or_insert(json!([]));
        }
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::{Key, Kind};

    use super::*;
    use crate::admission::apply_operations;

    fn add(document: &Value, path: &str) -> Value {
        let patch = json!([{"op": "add", "path": path, "value": "x"}]).to_string();
        let key = Key::new(Kind::Pod, "", "");
        patched(document, |changed| {
            apply_operations(changed, patch.as_bytes(), &key)
        })
        .unwrap()
    }

    #[test]
    fn a_role_without_rules_has_null() {
        let mut role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role"});
        assert_eq!(shown(&role).get("rules"), Some(&Value::Null));
        role["rules"] = json!([{}]);
        assert_eq!(*shown(&role), role);
    }

    #[test]
    fn a_new_job_shows_the_labels_of_its_template() {
        let spec = json!({"template": {"metadata": {"labels": {"a": "1"}}}});
        let mut job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {}, "spec": spec});
        assert_eq!(
            add(&job, "/metadata/labels/b")["metadata"]["labels"],
            json!({"a": "1", "b": "x"})
        );
        assert!(add(&job, "/spec/managedBy")["metadata"]["labels"].is_null());
        for metadata in [json!({"uid": "u"}), json!({"labels": {"own": "1"}})] {
            job["metadata"] = metadata;
            assert_eq!(*shown(&job), job);
        }
    }

    #[test]
    fn an_injector_can_append_to_a_pod_without_volumes() {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{}]}});
        for list in ["/spec/volumes", "/spec/containers/0/volumeMounts"] {
            assert_eq!(add(&pod, &format!("{list}/-")).pointer(list), Some(&json!(["x"])));
        }
    }
}
