//! The schemas and paths of one version of a custom resource.

use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::schema::Described;
use serde_json::{Map, Value, json};

use super::operations::{self, DescribedResource};
use super::schemas::{of_list, reference, with_type};
use super::{Form, version_2};
use crate::api::custom_versions::CustomVersion;
use crate::api::rest::custom_resources::custom_subresources;

const PRESERVES: &str = "x-kubernetes-preserve-unknown-fields";
/// Kubernetes' conformance tests look for the first three words.
const METADATA: &str = "Standard object's metadata: its name, labels, owners and the like.";

/// The schemas of an object and of a list, by name.
pub(super) fn schemas(custom: &CustomVersion, form: Form) -> Value {
    let (definition, version) = (custom.definition(), custom.version());
    let schema = serde_json::from_slice(version.schema_json()).unwrap_or_default();
    let mut object = published(Value::Object(schema), form);
    object["x-kubernetes-group-version-kind"] =
        json!([{"group": definition.group(), "version": version.name(), "kind": custom.kind()}]);
    let (name, list_kind) = (
        schema_name(custom, custom.kind()),
        definition.names().list_kind.as_str(),
    );
    let list = in_form(
        of_list([definition.group(), version.name(), list_kind], &name),
        form,
    );
    let schemas = [(name, object), (schema_name(custom, list_kind), list)];
    Value::Object(schemas.into_iter().collect())
}

/// The paths with their operations.
pub(super) fn paths(custom: &CustomVersion, form: Form) -> Value {
    let definition = custom.definition();
    let resource = DescribedResource {
        api_version: custom.api_version(),
        kind: custom.kind(),
        plural: &definition.names().plural,
        namespaced: definition.is_namespaced(),
        object: &schema_name(custom, custom.kind()),
        list: &schema_name(custom, &definition.names().list_kind),
        parts: custom_subresources(custom),
    };
    let mut paths = Map::new();
    operations::add_resource(&mut paths, &resource);
    for path in paths.values_mut() {
        // `kubectl apply` would send strategic patches.
        if let Some(Value::Object(formats)) = path.pointer_mut("/patch/requestBody/content") {
            formats.remove("application/strategic-merge-patch+json");
        }
        if form == Form::Version2 {
            *path = version_2::path(path);
        }
    }
    paths.into()
}

/// `com.example.v1.Widget`
fn schema_name(custom: &CustomVersion, kind: &str) -> String {
    let group = custom.definition().group().rsplit('.');
    let words: Vec<&str> = group.chain([custom.version().name(), kind]).collect();
    words.join(".")
}

/// One of our own schemas, which are written for version 3.
fn in_form(schema: Value, form: Form) -> Value {
    match form {
        Form::Version2 => version_2::schema(&schema),
        Form::Version3 => schema,
    }
}

/// The schema of a definition as a document has it.
fn published(mut schema: Value, form: Form) -> Value {
    if form == Form::Version2 && schema[PRESERVES] == true {
        return json!({"type": "object"});
    }
    adapt(&mut schema, form);
    add_object_fields(&mut schema, form);
    schema
}

fn adapt(schema: &mut Value, form: Form) {
    if form == Form::Version2 {
        reduce_to_version_2(schema);
    } else if schema["x-kubernetes-int-or-string"] == true && schema["anyOf"].is_null() {
        schema["anyOf"] = json!([{"type": "integer"}, {"type": "string"}]);
    }
    for (keyword, value) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(properties)) => {
                for property in properties.values_mut() {
                    adapt(property, form);
                }
            }
            ("items" | "additionalProperties", value) => adapt(value, form),
            _ => {}
        }
    }
    if schema["x-kubernetes-embedded-resource"] == true && schema["type"] == "object" {
        add_object_fields(schema, form);
    }
}

/// Removes what version 2 cannot say. Clients that validate by it refuse `null` and unlisted fields, so schemas that allow those
/// lose their type and fields. Source: Kubernetes.
fn reduce_to_version_2(schema: &mut Value) {
    let is_nullable = |schema: &Value| schema["nullable"] == true;
    let is_open = is_nullable(schema)
        || (schema[PRESERVES] == true && (schema["type"] == "object" || schema["type"] == "array"));
    let mut required = schema["required"].as_array().cloned().unwrap_or_default();
    required.retain(|name| {
        !is_nullable(&schema["properties"][name.as_str().unwrap_or_default()])
            && !is_nullable(&schema["additionalProperties"])
    });
    let is_untyped = is_open || schema["type"].is_null();
    let Some(keywords) = schema.as_object_mut() else {
        return;
    };
    keywords.retain(|keyword, _| match keyword.as_str() {
        "allOf" | "anyOf" | "default" | "not" | "nullable" | "oneOf" | "required" => false,
        "items" | "properties" | "type" => !is_untyped,
        _ => true,
    });
    if !required.is_empty() {
        keywords.insert("required".into(), required.into());
    }
}

/// Adds apiVersion, kind and metadata to a schema that is a JSON object.
fn add_object_fields(schema: &mut Value, form: Form) {
    if !schema["properties"].is_object() {
        schema["properties"] = json!({});
    }
    let metadata = json!({"description": METADATA, "allOf": [reference(ObjectMeta::schema().name)]});
    schema["properties"]["metadata"] = in_form(metadata, form);
    *schema = with_type(schema.take());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_2_makes_no_client_refuse_a_valid_object() {
        for (field, expected) in [
            (
                json!({"type": "string", "enum": ["a"], "default": "a"}),
                json!({"type": "string", "enum": ["a"]}),
            ),
            (
                json!({"type": "integer", "oneOf": [{"minimum": 1}]}),
                json!({"type": "integer"}),
            ),
            (
                json!({"type": "array", "items": {"type": "string"}, PRESERVES: true}),
                json!({PRESERVES: true}),
            ),
            (
                json!({"type": "object", "required": ["default"], "properties": {"default": {"type": "string", "nullable": true}}}),
                json!({"type": "object", "properties": {"default": {}}}),
            ),
        ] {
            let schema = json!({"type": "object", "properties": {"spec": field}});
            assert_eq!(
                published(schema.clone(), Form::Version2)["properties"]["spec"],
                expected
            );
            assert_eq!(published(schema, Form::Version3)["properties"]["spec"], field);
        }
        let open = json!({"type": "object", "description": "a", PRESERVES: true});
        assert_eq!(published(open, Form::Version2), json!({"type": "object"}));
    }
}
