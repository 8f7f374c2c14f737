//! The schemas of kinds and of everything they contain.

use std::collections::BTreeMap;

use bosun_proto::authentication_v1::TokenRequest;
use bosun_proto::autoscaling_v1::Scale;
use bosun_proto::core_v1::Binding;
use bosun_proto::meta_v1::{DeleteOptions, ListMeta, ObjectMeta, Status};
use bosun_proto::policy_v1::Eviction;
use bosun_proto::schema::{self, Described, Field, Message, Shape};
use serde_json::{Map, Value, json};

use super::group_version_kind;
use crate::api::rest::view::View;

/// Kubernetes' conformance tests look for the first two words.
const API_VERSION: &str =
    "APIVersion defines the version of the API that this is written for, such as batch/v1.";
const KIND: &str = "What this is.";

/// The schemas of these views, of lists of them, and of the other messages in requests and responses, by name.
pub(super) fn of_views(views: &[View]) -> Map<String, Value> {
    // Messages that are sent alone but not stored.
    let messages = [
        DeleteOptions::schema(),
        Status::schema(),
        Scale::schema(),
        Eviction::schema(),
        Binding::schema(),
        TokenRequest::schema(),
    ];
    let mut open = vec![ListMeta::schema(), ObjectMeta::schema()];
    open.extend(messages);
    let mut schemas = Map::new();
    for view in views {
        let message = view.schema();
        let mut object = with_type(of_message(message));
        object["x-kubernetes-group-version-kind"] = json!([group_version_kind(*view)]);
        schemas.insert(message.name.into(), object);
        let (group, version) = view.group_version();
        let list_kind = format!("{}List", view.kind().info().kind);
        schemas.insert(
            list_name(*view),
            of_list([group, version, &list_kind], message.name),
        );
        open.extend(inner(message));
    }
    while let Some(message) = open.pop() {
        if schemas.contains_key(message.name) {
            continue;
        }
        let mut found = of_message(message);
        if messages.iter().any(|known| known.name == message.name) {
            found = with_type(found);
        }
        schemas.insert(message.name.into(), found);
        open.extend(inner(message));
    }
    schemas
}

fn inner(message: &'static Message) -> impl Iterator<Item = &'static Message> {
    message.fields.iter().filter_map(Field::message)
}

pub(super) fn list_name(view: View) -> String {
    format!("{}List", view.schema().name)
}

pub(super) fn reference(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

/// The schema of a list, from its own group, version and kind, and the name of the schema of its items.
pub(super) fn of_list([group, version, name]: [&str; 3], item: &str) -> Value {
    let mut list = with_type(json!({
        "type": "object",
        "required": ["items"],
        "properties": {
            "items": {"type": "array", "items": reference(item)},
            "metadata": reference(ListMeta::schema().name),
        },
    }));
    list["x-kubernetes-group-version-kind"] = json!([{"group": group, "version": version, "kind": name}]);
    list
}

/// Adds `apiVersion` and `kind`, which messages that are sent alone have.
pub(super) fn with_type(mut schema: Value) -> Value {
    schema["properties"]["apiVersion"] = json!({"type": "string", "description": API_VERSION});
    schema["properties"]["kind"] = json!({"type": "string", "description": KIND});
    schema
}

fn of_message(message: &Message) -> Value {
    let properties: BTreeMap<_, _> = message
        .fields
        .iter()
        .map(|field| (field.name, of_field(field)))
        .collect();
    let required = message.fields.iter().filter(|field| field.is_required);
    let required: Vec<_> = required.map(|field| field.name).collect();
    let mut schema = json!({"type": "object"});
    // Go's clients drop an empty map, and then find the document changed.
    if !properties.is_empty() {
        schema["properties"] = json!(properties);
    }
    if !message.description.is_empty() {
        schema["description"] = message.description.into();
    }
    if !required.is_empty() {
        schema["required"] = json!(required);
    }
    if message.atomic {
        schema["x-kubernetes-map-type"] = "atomic".into();
    }
    schema
}

fn of_field(field: &Field) -> Value {
    let merging = field.merging;
    let mut schema = match field.shape {
        // A plain reference must have no other fields beside it.
        Shape::One => match field.value {
            schema::Value::Message(message) => json!({"allOf": [reference(message.name)]}),
            value => of_value(value),
        },
        Shape::List => json!({"type": "array", "items": of_value(field.value)}),
        Shape::Map => json!({"type": "object", "additionalProperties": of_value(field.value)}),
    };
    if !field.description.is_empty() {
        schema["description"] = field.description.into();
    }
    if !merging.default.is_empty() {
        schema["default"] = merging.default.into();
    }
    if field.shape == Shape::List {
        let list_type = match (merging.list_map_keys, merging.list_set) {
            ([], false) => "atomic",
            ([], true) => "set",
            _ => "map",
        };
        schema["x-kubernetes-list-type"] = list_type.into();
    }
    if !merging.list_map_keys.is_empty() {
        schema["x-kubernetes-list-map-keys"] = json!(merging.list_map_keys);
    }
    if merging.atomic {
        schema["x-kubernetes-map-type"] = "atomic".into();
    }
    if !merging.patch_strategy.is_empty() {
        schema["x-kubernetes-patch-strategy"] = merging.patch_strategy.into();
    }
    if !merging.patch_merge_key.is_empty() {
        schema["x-kubernetes-patch-merge-key"] = merging.patch_merge_key.into();
    }
    schema
}

fn of_value(value: schema::Value) -> Value {
    match value {
        schema::Value::Text => json!({"type": "string"}),
        schema::Value::Flag => json!({"type": "boolean"}),
        schema::Value::Int32 => json!({"type": "integer", "format": "int32"}),
        schema::Value::Int64 => json!({"type": "integer", "format": "int64"}),
        schema::Value::Bytes => json!({"type": "string", "format": "byte"}),
        schema::Value::Time | schema::Value::MicroTime => json!({"type": "string", "format": "date-time"}),
        schema::Value::Quantity => json!({"oneOf": [{"type": "string"}, {"type": "number"}]}),
        schema::Value::IntOrString => {
            json!({"format": "int-or-string", "oneOf": [{"type": "integer"}, {"type": "string"}]})
        }
        schema::Value::FieldsV1 | schema::Value::RawExtension => json!({"type": "object"}),
        schema::Value::Message(message) => reference(message.name),
    }
}
