//! What kubectl sends, and what has to become of it.

use bosun_proto::{Kind, schema};
use serde_json::json;

use super::*;

/// Merges a patch into an object of the kind, both in JSON.
fn merged(kind: Kind, document: Value, patch: Value) -> Result<Value, String> {
    let mut document = document;
    let Value::Object(patch) = patch else {
        panic!("an object")
    };
    merge(&mut document, patch, schema::of_kind(kind)).map(|()| document)
}

fn check(kind: Kind, cases: &[(&str, Value, Value, Value)]) {
    for (what, document, patch, expected) in cases {
        assert_eq!(
            merged(kind, document.clone(), patch.clone()).as_ref(),
            Ok(expected),
            "{what}"
        );
    }
}

#[test]
fn nodes_are_cordoned_and_tainted() {
    let taint = |key: &str| json!({"key": key, "effect": "NoSchedule"});
    check(
        Kind::Node,
        &[
            (
                "cordon",
                json!({"spec": {"podCIDR": "10.0.0.0/24"}}),
                json!({"spec": {"unschedulable": true}}),
                json!({"spec": {"podCIDR": "10.0.0.0/24", "unschedulable": true}}),
            ),
            (
                "uncordon",
                json!({"spec": {"unschedulable": true}}),
                json!({"spec": {"unschedulable": null}}),
                json!({"spec": {}}),
            ),
            (
                "taint: the list has one owner, kubectl sends all of it",
                json!({"spec": {"taints": [taint("a")]}}),
                json!({"spec": {"taints": [taint("b"), taint("a")]}}),
                json!({"spec": {"taints": [taint("b"), taint("a")]}}),
            ),
            (
                "the last taint taken away",
                json!({"spec": {"taints": [taint("a")]}}),
                json!({"spec": {"taints": null}}),
                json!({"spec": {}}),
            ),
        ],
    );
}

#[test]
fn an_image_is_set_in_the_container_of_that_name() {
    let containers = |first: &str, second: &str| {
        json!({"spec": {"template": {"spec": {"containers": [
            {"name": "a", "image": first, "command": ["x"]}, {"name": "b", "image": second}
        ]}}}})
    };
    let patch = json!({"spec": {"template": {"spec": {
        "$setElementOrder/containers": [{"name": "a"}, {"name": "b"}],
        "containers": [{"name": "b", "image": "new"}],
    }}}});
    let expected = containers("one", "new");
    check(
        Kind::ReplicaSet,
        &[("set image", containers("one", "two"), patch, expected)],
    );
}

#[test]
fn apply_changes_adds_and_removes_elements() {
    let spec = |containers: Value| json!({"spec": {"containers": containers}});
    let named = |names: &[&str]| spec(names.iter().map(|name| json!({"name": name})).collect());
    check(
        Kind::Pod,
        &[
            (
                "one goes, one is new, one changes",
                spec(
                    json!([{"name": "a"}, {"name": "b", "env": [{"name": "X", "value": "1"}, {"name": "Y", "value": "2"}]}]),
                ),
                json!({"spec": {
                    "$setElementOrder/containers": [{"name": "c"}, {"name": "b"}],
                    "containers": [
                        {"name": "c", "args": null, "image": "i"},
                        {"name": "b", "$setElementOrder/env": [{"name": "Y"}], "env": [
                            {"name": "Y", "value": "3"}, {"name": "X", "$patch": "delete"}
                        ]},
                        {"name": "a", "$patch": "delete"},
                    ],
                }}),
                spec(
                    json!([{"name": "c", "image": "i"}, {"name": "b", "env": [{"name": "Y", "value": "3"}]}]),
                ),
            ),
            (
                "without an order, new ones go in front, as they do in Kubernetes",
                named(&["a", "b"]),
                named(&["n"]),
                named(&["n", "a", "b"]),
            ),
            (
                "what others have added stays before what it was before",
                named(&["a", "sidecar", "b"]),
                json!({"spec": {"$setElementOrder/containers": [{"name": "a"}, {"name": "b"}]}}),
                named(&["a", "sidecar", "b"]),
            ),
            (
                "the order changes",
                named(&["a", "b", "c"]),
                json!({"spec": {"$setElementOrder/containers": [{"name": "c"}, {"name": "b"}, {"name": "a"}]}}),
                named(&["c", "b", "a"]),
            ),
            (
                "the whole list is replaced",
                named(&["a", "b"]),
                json!({"spec": {"containers": [{"name": "b", "image": "i"}, {"$patch": "replace"}]}}),
                spec(json!([{"name": "b", "image": "i"}])),
            ),
            (
                "tolerations have no key",
                json!({"spec": {"tolerations": [{"key": "a"}]}}),
                json!({"spec": {"tolerations": [{"key": "b"}]}}),
                json!({"spec": {"tolerations": [{"key": "b"}]}}),
            ),
        ],
    );
}

#[test]
fn objects_are_merged_replaced_and_cut_down() {
    let volume = |source: Value| json!({"spec": {"volumes": [source]}});
    check(
        Kind::Pod,
        &[
            (
                "another source for a volume",
                volume(json!({"name": "v", "emptyDir": {}})),
                json!({"spec": {"volumes": [{"$retainKeys": ["name", "hostPath"], "name": "v", "hostPath": {"path": "/x"}}]}}),
                volume(json!({"name": "v", "hostPath": {"path": "/x"}})),
            ),
            (
                "replace",
                json!({"spec": {"nodeSelector": {"a": "1"}}}),
                json!({"spec": {"nodeSelector": {"$patch": "replace", "b": "2"}}}),
                json!({"spec": {"nodeSelector": {"b": "2"}}}),
            ),
            (
                "delete",
                json!({"spec": {"securityContext": {"runAsUser": 1}}}),
                json!({"spec": {"securityContext": {"$patch": "delete"}}}),
                json!({"spec": {"securityContext": {}}}),
            ),
            (
                "labels come and go",
                json!({"metadata": {"labels": {"a": "1", "b": "1"}}}),
                json!({"metadata": {"labels": {"a": null, "c": "1", "d": null}}}),
                json!({"metadata": {"labels": {"b": "1", "c": "1"}}}),
            ),
            (
                "where there was nothing, directives and removals leave nothing",
                json!({}),
                json!({"metadata": {"annotations": {"a": null}, "$retainKeys": ["annotations"]}}),
                json!({"metadata": {"annotations": {}}}),
            ),
        ],
    );
    let selector = json!({"spec": {"selector": {"matchLabels": {"b": "1"}}}});
    let before = json!({"spec": {"selector": {"matchLabels": {"a": "1"}}}});
    check(
        Kind::PodDisruptionBudget,
        &[(
            "the selector of a budget is replaced",
            before,
            selector.clone(),
            selector,
        )],
    );
}

#[test]
fn plain_values_are_added_and_deleted() {
    let finalizers = |names: &[&str]| json!({"metadata": {"finalizers": names}});
    check(
        Kind::Job,
        &[
            (
                "add",
                finalizers(&["x/a"]),
                finalizers(&["x/b", "x/a"]),
                finalizers(&["x/b", "x/a"]),
            ),
            (
                "delete",
                finalizers(&["x/a", "x/b", "x/c"]),
                json!({"metadata": {
                    "$deleteFromPrimitiveList/finalizers": ["x/a"], "$setElementOrder/finalizers": ["x/c", "x/b"]
                }}),
                finalizers(&["x/c", "x/b"]),
            ),
        ],
    );
}

#[test]
fn what_makes_no_sense_is_refused_with_its_place() {
    let refusals = [
        (
            json!({"spec": {"$patch": "remove"}}),
            "spec: $patch: \"remove\" is none of merge, replace and delete",
        ),
        (
            json!({"spec": {"containers": [{"image": "i"}]}}),
            "spec: containers: [0]: needs the field name, by which elements are found",
        ),
        (
            json!({"spec": {"containers": ["c"]}}),
            "spec: containers: [0]: must be an object with the field name",
        ),
        (
            json!({"spec": {"$retainKeys": ["a"], "b": 1}}),
            "spec: $retainKeys: does not name b, which the patch sets",
        ),
        (
            json!({"spec": {"$setElementOrder/containers": 1}}),
            "spec: $setElementOrder/containers: must be a list",
        ),
    ];
    for (patch, expected) in refusals {
        let document = json!({"spec": {"containers": [{"name": "c"}]}});
        assert_eq!(merged(Kind::Pod, document, patch), Err(expected.to_owned()));
    }
}

#[test]
fn one_element_is_not_merged_without_end() {
    let pod = |count| json!({"spec": {"containers": vec![json!({"name": "a"}); count]}});
    assert_eq!(merged(Kind::Pod, pod(1), pod(REPEATS_MAX)), Ok(pod(1)));
    let refused = merged(Kind::Pod, pod(1), pod(REPEATS_MAX + 1)).unwrap_err();
    assert!(
        refused.contains("more than 20 elements have this name"),
        "{refused}"
    );
}
