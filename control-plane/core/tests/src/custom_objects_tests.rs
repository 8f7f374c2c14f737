//! Custom objects in admission, the state and the controllers. Schemas have tests of their own.

use bosun_core::admission::{self, custom};
use bosun_core::state::{Reason, Snapshot, Write, write_digested};
use bosun_proto::{Key, Kind, Object};
use serde_json::{Value, json};

use crate::Fixture;
use crate::clients::Admit;

const GROUP: &str = "example.com";

fn read(manifest: Value) -> Object {
    Object::from_any_json(manifest).unwrap().0
}

/// Only v1 has the subresource status.
fn definition(kind: &str, plural: &str, scope: &str) -> Object {
    let number = json!({"type": "integer", "default": 1});
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": number, "status": {"type": "string"}}}});
    read(json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{GROUP}")},
        "spec": {"group": GROUP, "scope": scope, "names": {"kind": kind, "plural": plural}, "versions": [
            {"name": "v1", "served": true, "storage": true, "schema": schema, "subresources": {"status": {}}},
            {"name": "v2", "served": true, "schema": schema},
        ]},
    }))
}

/// Also returns the key of the definition.
fn with_widgets() -> (Fixture, Key) {
    let mut fixture = Fixture::with_node();
    let key = fixture
        .create(definition("Widget", "widgets", "Namespaced"))
        .key();
    (fixture, key)
}

fn named(kind: &str, namespace: &str, name: &str) -> Object {
    read(
        json!({"apiVersion": "example.com/v1", "kind": kind, "metadata": {"namespace": namespace, "name": name}}),
    )
}

fn held_widget() -> Object {
    let mut widget = named("Widget", "", "held");
    widget.metadata_mut().finalizers.push("hold".into());
    widget
}

/// Its reference names a version that is not served.
fn dependent(kind: &str, name: &str, uid: &str) -> Object {
    let owner = json!({"apiVersion": "example.com/v0", "kind": kind, "name": name, "uid": uid});
    read(
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "owned", "ownerReferences": [owner]}}),
    )
}

fn admitted(fixture: &mut Fixture, object: Object) -> Vec<Write> {
    let snapshot = fixture.snapshot();
    fixture
        .stamp(|stamp| admission::create(&snapshot, object, stamp))
        .unwrap()
        .writes
}

fn remains(fixture: &mut Fixture, key: &Key) -> bool {
    fixture.settle();
    fixture.snapshot().get(key).is_some()
}

fn release(fixture: &mut Fixture, key: &Key) {
    fixture
        .try_patch(key, &json!({"metadata": {"finalizers": null}}), admission::update)
        .unwrap();
}

#[test]
fn the_subresource_decides_who_writes_the_status_and_what_raises_the_generation() {
    let all = json!({"spec": 2, "status": "new", "metadata": {"labels": {"a": "b"}}});
    let cases: [(&str, Admit, Value, &str); 8] = [
        ("v1", admission::update, all.clone(), r#"[2,2,null,{"a":"b"}]"#),
        ("v1", admission::update_status, all.clone(), r#"[1,1,"new",null]"#),
        (
            "v1",
            admission::update,
            json!({"spec": null, "unknown": 1}),
            "[1,1,null,null]",
        ),
        (
            "v2",
            admission::update,
            json!({"status": "new"}),
            r#"[2,1,"new",null]"#,
        ),
        ("v2", admission::update_status, all, "has no subresource status"),
        (
            "v1",
            admission::update_status,
            json!({"status": 1}),
            r#"Widget.example.com "a" is invalid: status"#,
        ),
        (
            "v1",
            admission::update,
            json!({"metadata": {"resourceVersion": null}}),
            "must be specified for an update",
        ),
        (
            "v1",
            admission::update,
            json!({"apiVersion": "example.com/v2"}),
            "the version of the request",
        ),
    ];
    for (version, admit, patch, expected) in cases {
        let (mut fixture, _) = with_widgets();
        let api_version = format!("{GROUP}/{version}");
        let new =
            json!({"apiVersion": api_version, "kind": "Widget", "metadata": {"name": "a"}, "status": "old"});
        let key = fixture.create(read(new)).key();
        let found = fixture.try_patch(&key, &patch, admit).err().unwrap_or_else(|| {
            let stored = fixture.snapshot().get(&key).unwrap().to_json();
            let metadata = &stored["metadata"];
            json!([
                metadata["generation"],
                stored["spec"],
                stored["status"],
                metadata["labels"]
            ])
            .to_string()
        });
        assert!(found.contains(expected), "{version} {patch}: {found}");
    }
}

#[test]
fn an_update_without_a_change_writes_only_to_migrate() {
    let (mut fixture, _) = with_widgets();
    let key = fixture.create(named("Widget", "", "a")).key();
    let snapshot = fixture.snapshot();
    for (storage, writes) in [("example.com/v1", 0), ("example.com/v2", 1)] {
        let same = admission::update(&snapshot, snapshot.get(&key).unwrap().clone(), fixture.now()).unwrap();
        let mut converted = same.object.to_json();
        converted["apiVersion"] = storage.into();
        assert_eq!(
            custom::for_storage(&snapshot, same, read(converted))
                .unwrap()
                .writes
                .len(),
            writes
        );
    }
}

#[test]
fn a_restored_state_lists_and_counts_each_kind_by_itself() {
    let mut fixture = Fixture::with_node();
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: other}}");
    fixture.apply(
        "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {count/bs.example.com: 2}}}",
    );
    for (kind, plural) in [("A", "as"), ("B", "bs"), ("Ba", "bas")] {
        fixture.create(definition(kind, plural, "Namespaced"));
        for (namespace, name) in [("default", "1"), ("default", "2"), ("other", "0")] {
            fixture.create(named(kind, namespace, name));
        }
    }
    fixture.restart_server();
    let snapshot = fixture.snapshot();
    let name = |object: &Object| object.metadata().name.clone();
    let listed = |namespace| {
        snapshot
            .custom_objects(GROUP, "B", namespace)
            .map(name)
            .collect::<String>()
    };
    assert_eq!([listed(None), listed(Some("other"))], ["120", "0"]);
    let first = Key::custom(GROUP, "B", "default", "1");
    assert_eq!(snapshot.list_after(&first).map(name).collect::<String>(), "20");
    let refusal = fixture
        .try_create(named("B", "", "3"))
        .unwrap_err()
        .to_status_of_resource("bs")
        .message;
    assert!(
        refusal.starts_with(r#"bs.example.com "3" is forbidden: exceeded quota"#),
        "{refusal}"
    );
    fixture
        .try_patch(&first, &json!({"spec": 2}), admission::update)
        .unwrap();

    let digested = |state: &Snapshot| {
        let mut bytes = Vec::new();
        write_digested(state, &mut bytes).unwrap();
        bytes
    };
    let changed = fixture.snapshot().get(&first).unwrap().clone();
    assert_ne!(digested(&snapshot), digested(&snapshot.showing(changed)));
}

#[test]
fn a_quota_reports_a_kind_while_it_is_defined() {
    let (mut fixture, widgets) = with_widgets();
    let quota = "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {count/widgets.example.com: 2}}}";
    let quota = fixture.try_apply(quota).unwrap().remove(0);
    let used = |fixture: &mut Fixture| {
        fixture.settle();
        fixture.snapshot().get(&quota).unwrap().to_json()["status"]["used"].clone()
    };
    assert_eq!(used(&mut fixture), json!({"count/widgets.example.com": "0"}));
    fixture.delete(&widgets, None);
    assert_eq!(used(&mut fixture), Value::Null);
}

#[test]
fn apply_rejects_what_another_write_has_overtaken() {
    let (mut fixture, widgets) = with_widgets();
    let [first, second] =
        ["as", "bs"].map(|plural| admitted(&mut fixture, definition("Same", plural, "Cluster")));
    fixture.must(first);
    assert!(matches!(
        fixture.execute(second).unwrap_err().reason,
        Reason::NotAllocatable { .. }
    ));

    let late = admitted(&mut fixture, named("Widget", "", "late"));
    fixture.delete(&widgets, None);
    assert_eq!(
        fixture.execute(late.clone()).unwrap_err().reason,
        Reason::NotFound
    );
    assert!(!remains(&mut fixture, &widgets));
    fixture.create(definition("Widget", "widgets", "Cluster"));
    assert_eq!(fixture.execute(late).unwrap_err().reason, Reason::NotFound);
}

#[test]
fn dependents_follow_a_custom_owner_of_either_scope() {
    for (scope, propagation) in [
        ("Namespaced", "Background"),
        ("Cluster", "Foreground"),
        ("Cluster", "Orphan"),
    ] {
        let mut fixture = Fixture::with_node();
        fixture.create(definition("Event", "events", scope));
        let owner = fixture.create(named("Event", "", "a"));
        let map = fixture
            .create(dependent("Event", "a", &owner.metadata().uid))
            .key();
        assert!(remains(&mut fixture, &map));
        fixture.delete(&owner.key(), Some(propagation));
        assert!(!remains(&mut fixture, &owner.key()));
        assert_eq!(remains(&mut fixture, &map), propagation == "Orphan");
    }
}

#[test]
fn an_owner_is_missing_only_once_its_kind_is_defined() {
    let mut fixture = Fixture::with_node();
    let map = fixture.create(dependent("Widget", "a", "1")).key();
    assert!(remains(&mut fixture, &map));
    fixture.create(definition("Widget", "widgets", "Cluster"));
    assert!(!remains(&mut fixture, &map));
}

#[test]
fn a_definition_goes_after_its_objects_and_their_dependents() {
    use bosun_controllers::Controller as _;
    use bosun_controllers::garbage_collection::GarbageCollectionController;

    let (mut fixture, widgets) = with_widgets();
    let held = fixture.create(held_widget());
    let map = fixture
        .create(dependent("Widget", "held", &held.metadata().uid))
        .key();
    fixture.delete(&widgets, None);
    assert!(remains(&mut fixture, &widgets) && remains(&mut fixture, &map));
    assert_eq!(
        fixture
            .try_create(named("Widget", "", "late"))
            .unwrap_err()
            .code(),
        403
    );
    release(&mut fixture, &held.key());
    let plan = GarbageCollectionController.reconcile(&fixture.snapshot(), &widgets, fixture.now());
    assert_eq!(plan.writes.iter().map(Write::key).collect::<Vec<_>>(), [map]);
    assert!(!remains(&mut fixture, &widgets));
}

#[test]
fn a_namespace_waits_for_custom_objects_as_long_as_they_have_a_definition() {
    let (mut fixture, widgets) = with_widgets();
    fixture.create(held_widget());
    let namespace = Key::new(Kind::Namespace, "", "default");
    fixture.delete(&namespace, None);
    assert!(remains(&mut fixture, &namespace));
    let told = fixture.snapshot().get(&namespace).unwrap().to_json().to_string();
    assert!(told.contains("hold in widgets"), "{told}");
    fixture.delete(&widgets, None);
    release(&mut fixture, &widgets);
    fixture.create(definition("Widget", "widgets", "Cluster"));
    assert!(!remains(&mut fixture, &namespace));
}

#[test]
fn the_history_counts_json_text_once() {
    let (mut fixture, _) = with_widgets();
    let key = fixture.create(named("Widget", "", "a")).key();
    let before = fixture.snapshot().version();
    for letter in ["a", "b", "c", "d", "e", "f"] {
        let stored = fixture.snapshot().get(&key).unwrap().clone();
        let Object::CustomObject(old) = &stored else {
            panic!("another kind")
        };
        let mut large = old.as_ref().clone();
        large.status = format!("\"{}\"", letter.repeat(1 << 20)).into();
        fixture.must(vec![Write::replace(&stored, large)]);
    }
    assert!(fixture.snapshot().history().since(before).is_ok());
}
