//! Custom objects: their forms and limits.

use bosun_proto::custom::{DEPTH_MAX, is_custom_group};
use bosun_proto::custom_v1::CustomObject;
use bosun_proto::{Key, Object, Resource};
use serde_json::{Value, json};

fn widget(mut fields: Value) -> Value {
    fields["apiVersion"] = "example.com/v1".into();
    fields["kind"] = "Widget".into();
    fields["metadata"] = json!({"name": "a.b", "namespace": "n"});
    fields
}

#[test]
fn every_form_gives_the_manifest_back() {
    for fields in [
        json!({}),
        json!({"status": null}),
        json!({"z\"": [1.5, {}], "content": "}", "plural": null, "status": {"a": i64::MAX}}),
    ] {
        let manifest = widget(fields);
        assert!(Object::from_json(manifest.clone()).is_err());
        let (object, unknown) = Object::from_any_json(manifest.clone()).unwrap();
        assert!(unknown.is_empty());
        assert_eq!(object.key(), Key::custom("example.com", "Widget", "n", "a.b"));
        assert_eq!(object.to_json(), manifest);
        assert_eq!(serde_json::to_value(&object).unwrap(), manifest);
        let custom = CustomObject::from_object(&object).unwrap();
        assert_eq!(custom.check(), Ok(()));
        let mut text = Vec::new();
        custom.write_json("example.com/v1", &mut text);
        assert_eq!(serde_json::from_slice::<Value>(&text).unwrap(), manifest);
    }
}

#[test]
fn the_order_of_fields_does_not_change_the_bytes() {
    let manifest = widget(serde_json::from_str(r#"{"b": {"d": 1, "c": 2}, "a": 3}"#).unwrap());
    let (object, _) = CustomObject::from_json(manifest).unwrap();
    assert_eq!(object.content, r#"{"a":3,"b":{"c":2,"d":1}}"#);
}

#[test]
fn depth_has_a_limit() {
    let read = |levels: usize| {
        let nested = (0..levels).fold(json!(1), |inner, _| json!([inner]));
        CustomObject::from_json(widget(json!({"spec": nested})))
    };
    assert!(read(DEPTH_MAX).is_ok());
    assert_eq!(read(DEPTH_MAX + 1).unwrap_err().path, "spec");
}

#[test]
fn malformed_bytes_are_found() {
    for (content, status, path) in [
        ("{", "", "content"),
        ("[]", "", "content"),
        (r#"{"metadata":{}}"#, "", "content"),
        ("{}", "ready", "status"),
    ] {
        let object = CustomObject {
            content: content.into(),
            status: status.into(),
            ..CustomObject::default()
        };
        assert_eq!(object.check().unwrap_err().path, path, "{content}");
    }
}

#[test]
fn built_in_groups_are_not_custom() {
    for group in ["", "apps", "bosun.dev", "events.k8s.io", "resource.k8s.io"] {
        assert!(!is_custom_group(group), "{group}");
    }
    assert!(is_custom_group("gateway.networking.k8s.io"));
}
