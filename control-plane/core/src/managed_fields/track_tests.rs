//! Who owns what after creates, updates and patches.

use bosun_proto::{Object, Time};
use serde_json::{Value, json};

use super::{FieldManager, STATUS, keep_stored_unless_sent, track};

fn object(document: Value) -> Object {
    Object::from_json(document).unwrap().0
}

fn pod(labels: Value, containers: Value) -> Object {
    object(
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "labels": labels}, "spec": {"containers": containers}}),
    )
}

/// The fields by manager.
fn shares(object: &Object) -> Value {
    let entries = object.to_json()["metadata"]["managedFields"].take();
    let entries = entries.as_array().cloned().unwrap_or_default();
    let by_manager = entries.into_iter().map(|mut entry| {
        let manager = entry["manager"].as_str().unwrap().to_owned();
        (manager, entry["fieldsV1"].take())
    });
    Value::Object(by_manager.collect())
}

fn noted(stored: Option<&Object>, mut object: Object, manager: &str, second: i64) -> Object {
    track(
        super::Model::BuiltIn,
        stored,
        &mut object,
        &FieldManager::new(manager),
        Time::from_millis(second * 1_000),
    );
    keep_stored_unless_sent(
        &mut object.metadata_mut().managed_fields,
        stored.map_or(&[], |stored| &stored.metadata().managed_fields),
    );
    object
}

#[test]
fn who_creates_owns_everything_but_what_names_the_object() {
    let ports = json!([{"name": "c", "image": "i", "ports": [{"containerPort": 80}]}]);
    let created = noted(None, pod(json!({"a": "1"}), ports), "kubectl-create", 1);
    let expected = json!({"kubectl-create": {
        "f:metadata": {"f:labels": {".": {}, "f:a": {}}},
        "f:spec": {"f:containers": {".": {}, "k:{\"name\":\"c\"}": {
            ".": {}, "f:name": {}, "f:image": {},
            "f:ports": {".": {}, "k:{\"containerPort\":80,\"protocol\":\"TCP\"}": {".": {}, "f:containerPort": {}}},
        }}},
    }});
    assert_eq!(shares(&created), expected);
    let entry = &created.metadata().managed_fields[0];
    assert_eq!(
        (
            entry.operation.as_str(),
            entry.api_version.as_str(),
            entry.fields_type.as_str()
        ),
        ("Update", "v1", "FieldsV1")
    );
}

#[test]
fn who_changes_a_field_takes_it_and_what_is_gone_has_no_manager() {
    let container = |image: &str| json!([{"name": "c", "image": image}]);
    let created = noted(None, pod(json!({"a": "1", "b": "1"}), container("one")), "one", 1);
    let changed = pod(json!({"a": "2", "c": "1"}), container("two"));
    let changed = noted(Some(&created), changed, "two", 2);
    let expected = json!({
        "one": {
            "f:metadata": {"f:labels": {}},
            "f:spec": {"f:containers": {".": {}, "k:{\"name\":\"c\"}": {".": {}, "f:name": {}}}},
        },
        "two": {
            "f:metadata": {"f:labels": {"f:a": {}, "f:c": {}}},
            "f:spec": {"f:containers": {"k:{\"name\":\"c\"}": {"f:image": {}}}},
        },
    });
    assert_eq!(shares(&changed), expected);
    let times = |object: &Object| -> Vec<_> {
        let entries = &object.metadata().managed_fields;
        entries
            .iter()
            .map(|entry| entry.time.map(Time::as_millis))
            .collect()
    };
    assert_eq!(times(&changed), [Some(1_000), Some(2_000)]);
    let same = noted(Some(&changed), changed.clone(), "three", 3);
    assert_eq!(same, changed, "a write that changes nothing is no write");
}

#[test]
fn the_status_has_managers_of_its_own() {
    let job = |active: i32, parallelism: i32| {
        object(
            json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"},
            "spec": {"parallelism": parallelism}, "status": {"active": active}}),
        )
    };
    let created = noted(None, job(1, 1), "one", 1);
    assert_eq!(
        shares(&created),
        json!({"one": {"f:spec": {"f:parallelism": {}}}})
    );
    let mut changed = job(2, 2);
    let manager = FieldManager::new("one").at(STATUS);
    track(
        super::Model::BuiltIn,
        Some(&created),
        &mut changed,
        &manager,
        Time::from_millis(2_000),
    );
    let entries = &changed.metadata().managed_fields;
    assert_eq!(entries.len(), 2);
    assert_eq!(entries[1].subresource, "status");
    assert_eq!(
        entries[1].fields_v1.as_ref().unwrap().raw,
        "{\"f:status\":{\"f:active\":{}}}"
    );
}

#[test]
fn objects_without_managers_stay_so_and_one_empty_entry_forgets_them() {
    let containers = json!([{"name": "c"}]);
    let plain = pod(json!({}), containers.clone());
    let changed = noted(Some(&plain), pod(json!({"a": "1"}), containers.clone()), "one", 1);
    assert!(changed.metadata().managed_fields.is_empty());

    let created = noted(None, plain, "one", 1);
    let mut reset = created.clone();
    reset.metadata_mut().managed_fields = vec![Default::default()];
    assert!(
        noted(Some(&created), reset, "two", 2)
            .metadata()
            .managed_fields
            .is_empty()
    );
    let mut unaware = created.clone();
    unaware.metadata_mut().managed_fields.clear();
    assert_eq!(noted(Some(&created), unaware, "two", 2), created);
    let mut nonsense = created.clone();
    nonsense.metadata_mut().managed_fields[0].operation = "Wish".into();
    assert_eq!(noted(Some(&created), nonsense, "two", 2), created);
}

#[test]
fn the_oldest_of_too_many_updaters_become_one() {
    let mut current = noted(None, pod(json!({}), json!([{"name": "c"}])), "m0", 0);
    for number in 1..=12 {
        let mut next = current.clone();
        next.metadata_mut()
            .labels
            .insert(format!("l{number}"), "x".into());
        current = noted(Some(&current), next, &format!("m{number}"), number);
    }
    let names: Vec<_> = current
        .metadata()
        .managed_fields
        .iter()
        .map(|entry| entry.manager.clone())
        .collect();
    assert_eq!(names.len(), 10);
    assert_eq!((names[0].as_str(), names[1].as_str()), ("ancient-changes", "m4"));
    let ancient = &shares(&current)["ancient-changes"];
    assert_eq!(
        ancient["f:metadata"]["f:labels"],
        json!({".": {}, "f:l1": {}, "f:l2": {}, "f:l3": {}})
    );
}
