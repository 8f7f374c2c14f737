//! Owns the fields that only a server writes. `get -o yaml` prints them; in a manifest they say nothing about what its author
//! wants, and some would keep the object from being created again.

use bosun_proto::Object;
use bosun_proto::custom::{is_custom_group, split_api_version};
use serde_json::{Map, Value};

/// What the server writes into the metadata of every object. `uid` and `resourceVersion` stay: they say which object, and which
/// version of it, the manifest was made from.
const METADATA: &[&str] = &[
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "generation",
    "managedFields",
    "selfLink",
];
/// The labels that mark a Job's pods, new and old: they hold the uid of the Job that the manifest was made from.
const CONTROLLER_UID: &[&str] = &["batch.kubernetes.io/controller-uid", "controller-uid"];
/// What the server sets together with them.
const JOB_NAME: &[&str] = &["batch.kubernetes.io/job-name", "job-name"];

/// Removes them from an object.
pub(super) fn remove(object: &mut Value) {
    let kind = object.get("kind").and_then(Value::as_str).unwrap_or_default();
    let (is_job, is_node) = (kind == "Job", kind == "Node");
    let is_custom = is_custom(object["apiVersion"].as_str());
    if let Some(fields) = object.as_object_mut()
        && !is_node
        && !is_custom
    {
        // A Node is created with its status, which says what it can hold. Only the definition of a custom object says who writes its status.
        fields.remove("status");
    }
    if let Some(metadata) = fields_at(object, "/metadata") {
        metadata.retain(|field, _| !METADATA.contains(&field.as_str()));
    }
    let manual = object.pointer("/spec/manualSelector") == Some(&Value::Bool(true));
    if is_job && !manual && !is_custom {
        remove_generated_selector(object);
    }
}

/// Whether a document with this `apiVersion` is a custom object. Only the cluster knows whether it has the kind.
pub(super) fn is_custom(api_version: Option<&str>) -> bool {
    is_custom_group(split_api_version(api_version.unwrap_or_default()).0)
}

/// A stored object as its author would write it.
pub(crate) fn authored(object: &Object) -> Value {
    let mut value = object.to_json();
    remove(&mut value);
    if let Some(fields) = value.as_object_mut() {
        fields.remove("status");
    }
    if let Some(metadata) = fields_at(&mut value, "/metadata") {
        metadata.remove("uid");
        metadata.remove("resourceVersion");
    }
    value
}

/// A Job that is created again gets another uid, by which it finds its pods.
fn remove_generated_selector(job: &mut Value) {
    let mut is_generated = false;
    for labels in ["/spec/template/metadata/labels", "/metadata/labels"] {
        let Some(labels) = fields_at(job, labels) else {
            continue;
        };
        if CONTROLLER_UID.iter().any(|label| labels.contains_key(*label)) {
            is_generated = true;
            labels.retain(|label, _| ![CONTROLLER_UID, JOB_NAME].concat().contains(&label.as_str()));
        }
    }
    if is_generated && let Some(spec) = fields_at(job, "/spec") {
        spec.remove("selector");
    }
}

fn fields_at<'v>(value: &'v mut Value, pointer: &str) -> Option<&'v mut Map<String, Value>> {
    value.pointer_mut(pointer)?.as_object_mut()
}

#[cfg(test)]
mod tests {
    use super::{authored, remove};
    use bosun_proto::Object;
    use serde_json::{Value, json};

    fn check(mut object: Value, expected: &Value) {
        remove(&mut object);
        assert_eq!(object, *expected);
    }

    #[test]
    fn what_the_server_writes_goes() {
        let metadata = json!({
            "name": "x", "uid": "u", "resourceVersion": "7", "creationTimestamp": "2026-01-01T00:00:00Z", "generation": 2,
            "managedFields": [], "selfLink": "/x", "labels": {"controller-uid": "mine"},
        });
        let kept =
            json!({"name": "x", "uid": "u", "resourceVersion": "7", "labels": {"controller-uid": "mine"}});
        check(
            json!({"kind": "Pod", "metadata": metadata, "spec": {"hostname": "h"}, "status": {"phase": "Failed"}}),
            &json!({"kind": "Pod", "metadata": kept, "spec": {"hostname": "h"}}),
        );
        let node = json!({"kind": "Node", "status": {"capacity": {"cpu": "1"}}});
        check(node.clone(), &node);
        check(json!([1]), &json!([1]));
    }

    #[test]
    fn an_object_is_shown_as_its_author_wrote_it() {
        let node = json!({
            "apiVersion": "v1", "kind": "Node", "metadata": {"name": "n", "uid": "u", "resourceVersion": "7", "labels": {"a": "b"}},
            "spec": {"unschedulable": true}, "status": {"phase": "x"},
        });
        let node = Object::from_json(node).unwrap().0;
        assert_eq!(
            authored(&node),
            json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n", "labels": {"a": "b"}}, "spec": {"unschedulable": true}})
        );
    }

    #[test]
    fn the_selector_of_a_job_goes_when_it_is_generated() {
        let job = |labels: Value, selector: Value| json!({"kind": "Job", "metadata": {"labels": labels}, "spec": {"selector": selector, "template": {"metadata": {"labels": labels}}}});
        let generated = json!({"batch.kubernetes.io/controller-uid": "u", "controller-uid": "u", "job-name": "x", "app": "a"});
        let mut expected = job(json!({"app": "a"}), json!(null));
        expected["spec"].as_object_mut().unwrap().remove("selector");
        check(
            job(generated.clone(), json!({"matchLabels": {"controller-uid": "u"}})),
            &expected,
        );

        let mut manual = job(generated, json!({"matchLabels": {"controller-uid": "u"}}));
        manual["spec"]["manualSelector"] = json!(true);
        check(manual.clone(), &manual);
        let own = job(
            json!({"job-name": "x"}),
            json!({"matchLabels": {"job-name": "x"}}),
        );
        check(own.clone(), &own);
    }
}
