//! The same description as one OpenAPI 2 document, for Terraform's provider, kubectl up to 1.28 and `kubectl explain
//! --output=plaintext-openapiv2`. Converted from the documents of version 3.

use serde_json::{Map, Value, json};

/// Converts a document of version 3.
pub(super) fn document(version_3: &Value) -> Value {
    json!({
        "swagger": "2.0",
        "info": version_3["info"],
        "paths": mapped(&version_3["paths"], path),
        "definitions": mapped(&version_3["components"]["schemas"], schema),
    })
}

/// Converts each value of an object.
fn mapped(fields: &Value, change: fn(&Value) -> Value) -> Value {
    let fields = fields.as_object().into_iter().flatten();
    let changed = fields.map(|(name, value)| (name.clone(), change(value)));
    Value::Object(changed.collect())
}

/// Converts each element of a list.
fn each(list: &Value, change: fn(&Value) -> Value) -> Vec<Value> {
    list.as_array().into_iter().flatten().map(change).collect()
}

/// Converts a schema of a built-in kind.
pub(super) fn schema(version_3: &Value) -> Value {
    let mut schema = Map::new();
    for (name, value) in version_3.as_object().into_iter().flatten() {
        let value = match name.as_str() {
            "$ref" => definition(value),
            "items" | "additionalProperties" => self::schema(value),
            "properties" => mapped(value, self::schema),
            // Version 2 allows other fields beside a reference.
            "allOf" => {
                schema.insert("$ref".into(), definition(&value[0]["$ref"]));
                continue;
            }
            // Quantities, ports and the like, which can be written as a string or a number. Source: Kubernetes'
            // documents.
            "oneOf" => {
                schema.insert("type".into(), "string".into());
                continue;
            }
            _ => value.clone(),
        };
        schema.insert(name.clone(), value);
    }
    schema.into()
}

fn definition(reference: &Value) -> Value {
    let reference = reference.as_str().unwrap_or_default();
    reference
        .replace("#/components/schemas/", "#/definitions/")
        .into()
}

/// Converts a path with its operations.
pub(super) fn path(version_3: &Value) -> Value {
    let mut path = Map::new();
    for (name, value) in version_3.as_object().into_iter().flatten() {
        let value = match name.as_str() {
            "parameters" => each(value, parameter).into(),
            _ => operation(value),
        };
        path.insert(name.clone(), value);
    }
    path.into()
}

fn parameter(version_3: &Value) -> Value {
    let mut parameter = version_3.clone();
    if let Some(fields) = parameter.as_object_mut() {
        fields.remove("schema");
        fields.insert("type".into(), version_3["schema"]["type"].clone());
    }
    parameter
}

/// In version 2, the body of a request is a parameter, and formats are in a field of their own.
fn operation(version_3: &Value) -> Value {
    let mut operation = version_3.clone();
    let mut parameters = each(&version_3["parameters"], parameter);
    let formats = |content: &Value| -> Vec<String> {
        let formats = content.as_object().into_iter().flatten();
        formats.map(|(format, _)| format.clone()).collect()
    };
    let of_first = |content: &Value| {
        let first = content.as_object().and_then(|formats| formats.values().next());
        first.map_or(Value::Null, |first| schema(&first["schema"]))
    };
    if let Some(fields) = operation.as_object_mut()
        && let Some(body) = fields.remove("requestBody")
    {
        let content = &body["content"];
        fields.insert("consumes".into(), formats(content).into());
        // The options of a delete request are optional.
        let required = version_3["x-kubernetes-action"]
            .as_str()
            .is_some_and(|action| !action.starts_with("delete"));
        parameters
            .push(json!({"name": "body", "in": "body", "required": required, "schema": of_first(content)}));
    }
    let answer = &version_3["responses"]["200"];
    operation["produces"] = formats(&answer["content"]).into();
    operation["parameters"] = parameters.into();
    operation["responses"] =
        json!({"200": {"description": answer["description"], "schema": of_first(&answer["content"])}});
    operation
}
