//! What the recorded answers of Kubernetes cannot show: Bosun's own limits, and the words of its errors.

use std::sync::Arc;

use bosun_proto::k8s::apiextensions::v1::CustomResourceDefinition;
use bosun_proto::{Object, Time};
use serde_json::{Value, json};

use super::{Definition, name_conflict, version_order};
use crate::kinds::{Rules, value_rules};

fn definition(spec: &Value) -> CustomResourceDefinition {
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}});
    let mut definition: CustomResourceDefinition = serde_json::from_value(json!({
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com", "scope": "Cluster", "names": {"kind": "Widget", "plural": "widgets"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    }))
    .unwrap();
    definition.fill_defaults();
    definition.prepare_create(Time::from_seconds(1));
    definition
}

/// The object with its defaults, and the errors of the definition or else of the object.
fn admit(schema: &Value, spec: &Value) -> (Value, String) {
    let definition = Definition::new(Arc::new(definition(schema)));
    let (version, mut object) = (definition.version("v1").unwrap(), json!({"spec": spec}));
    let mut errors = definition.object().validate();
    if errors.is_empty() {
        version.prune(&mut object);
        version.fill_defaults(&mut object);
        errors = version.validate(&object, None);
    }
    (
        object,
        errors
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("\n"),
    )
}

fn list_of(items: Value) -> Value {
    json!({"type": "array", "items": items})
}

#[test]
fn errors_name_the_field_in_the_words_that_clients_look_for() {
    let named = json!({"type": "object", "required": ["name"]});
    let either = json!({"type": "object", "oneOf": [{"required": ["a"]}, {"required": ["b"]}]});
    for (schema, spec, expected) in [
        (list_of(named), json!([{}]), "spec[0].name: Required value"),
        (either, json!({}), "spec.a: Required value"),
        (
            json!({"type": "string", "enum": ["a"]}),
            json!("b"),
            r#"spec: Unsupported value: "b": supported values: "a""#,
        ),
        (
            json!({"type": "string", "pattern": r"\d"}),
            json!("b"),
            r"should match '\d'",
        ),
        (
            list_of(json!({})),
            json!([]),
            "spec.versions[0].schema.openAPIV3Schema.properties[spec].items.type: Required",
        ),
    ] {
        let (_, errors) = admit(&schema, &spec);
        assert!(errors.contains(expected), "{errors}");
    }
}

#[test]
fn the_deepest_schema_works_and_a_deeper_one_is_refused() {
    let deepest = (0..97).fold(json!({"type": "string"}), |items, _| list_of(items));
    let spec = (0..97).fold(json!("a"), |item, _| json!([item]));
    assert_eq!(admit(&deepest, &spec).1, "");
    assert!(admit(&list_of(deepest), &spec).1.contains("more than 100 levels"));
}

#[test]
fn defaults_stop_when_the_object_is_too_large_to_be_stored() {
    let schema = list_of(json!({"type": "string", "default": "a".repeat(100_000)}));
    let (object, _) = admit(&schema, &json!(vec![Value::Null; 1000]));
    assert!(object["spec"][15].is_string() && object["spec"][16].is_null());
}

#[test]
fn defaulted_fields_count_by_their_names_and_by_their_number() {
    for (name, filled) in [("a".repeat(100_000), 16), ("a".to_owned(), 125_001)] {
        let item = json!({"type": "object", "properties": {&name: {"type": "integer", "default": 0}}});
        let (object, _) = admit(&list_of(item), &json!(vec![json!({}); filled + 1]));
        assert!(object["spec"][filled - 1][&name] == 0 && object["spec"][filled][&name].is_null());
    }
}

#[test]
fn defaults_stop_at_the_values_of_one_request_and_the_object_is_refused() {
    let mut numbers = list_of(json!({"type": "integer"}));
    numbers["default"] = json!(vec![0; 10_001]);
    let (object, errors) = admit(&list_of(numbers), &json!(vec![Value::Null; 30]));
    assert!(object["spec"][24].is_array() && object["spec"][25].is_null());
    assert!(errors.contains("more than 250000 values"), "{errors}");
}

#[test]
fn a_check_that_runs_out_of_steps_fails_even_below_not() {
    let schema = list_of(json!({"type": "string", "not": {"enum": ["a".repeat(160_000)]}}));
    assert_eq!(admit(&schema, &json!(vec!["b"; 990])).1, "");
    assert!(admit(&schema, &json!(vec!["b"; 1010])).1.contains("steps"));
}

#[test]
fn even_the_shortest_pattern_takes_steps_for_the_length_of_the_text() {
    let schema = |patterns| json!({"type": "string", "allOf": vec![json!({"pattern": "^a"}); patterns]});
    let text = json!("a".repeat(1_600_000));
    assert_eq!(admit(&schema(90), &text).1, "");
    assert!(admit(&schema(110), &text).1.contains("steps"));
}

#[test]
fn a_write_to_the_status_keeps_what_the_server_has_set() {
    let stored = definition(&json!({}));
    let mut written = CustomResourceDefinition {
        status: None,
        ..stored.clone()
    };
    written.keep_stored(&stored);
    assert_eq!(written, stored);
}

#[test]
fn fields_with_the_names_of_built_in_ones_are_accepted() {
    let schema = json!({"type": "object", "properties": {"csi": {"type": "object"}}});
    let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "spec": {"csi": {}}});
    for object in [
        Object::from(definition(&schema)),
        Object::from_any_json(widget).unwrap().0,
    ] {
        assert_eq!(value_rules::errors(&object, []), []);
    }
}

#[test]
fn names_conflict_only_within_a_group() {
    let widgets = definition(&json!({}));
    assert_eq!(name_conflict(&widgets, &widgets), None);
    for (group, names, conflicts) in [
        ("example.com", json!({"kind": "Gadget"}), false),
        ("example.com", json!({"kind": "WidgetList"}), true),
        ("example.com", json!({"shortNames": ["widget"]}), true),
        ("example.org", json!({"kind": "Widget"}), false),
    ] {
        let new = serde_json::from_value(json!({"spec": {"group": group, "names": names}})).unwrap();
        assert_eq!(name_conflict(&new, &widgets).is_some(), conflicts, "{names}");
    }
}

#[test]
fn stable_and_newer_versions_come_first() {
    let versions = [
        "v10", "v2", "v3beta1", "v1beta10", "v1beta2", "v4alpha1", "a", "v1beta",
    ];
    assert!(versions.is_sorted_by(|one, two| version_order(one, two).is_lt()));
}

#[test]
fn a_placeholder_may_stay_in_the_ca_bundle_but_not_come_back() {
    let with = |bundle: &str| -> CustomResourceDefinition {
        let webhook = json!({"clientConfig": {"caBundle": bundle}});
        serde_json::from_value(json!({"spec": {"conversion": {"webhook": webhook}}})).unwrap()
    };
    // A line break, and the first line of a certificate.
    let (placeholder, certificate) = (with("Cg=="), with("LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0t"));
    assert!(placeholder.validate_update(&placeholder).is_empty());
    assert!(certificate.validate_update(&with("")).is_empty());
    assert_eq!(placeholder.validate_update(&certificate).len(), 1);
}
