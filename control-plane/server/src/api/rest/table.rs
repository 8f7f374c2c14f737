//! Tables for `kubectl get`: the server prints the cells, the client aligns them. The columns of each kind are in
//! [`bosun_core::kinds`].

use bosun_core::kinds::{self, Column};
use bosun_proto::{Kind, Object, Time};
use serde::Serialize;
use serde_json::{Value, json};

use super::representation::partial_metadata;
use super::view::View;
use crate::api::custom_versions::CustomVersion;

/// The columns of built-in kinds that are not strings. Source: Kubernetes.
const TYPES: [(Kind, &str, &[&str]); 12] = [
    (Kind::CronJob, "boolean", &["Suspend"]),
    (Kind::CronJob, "integer", &["Active"]),
    (
        Kind::CsiDriver,
        "boolean",
        &[
            "AttachRequired",
            "PodInfoOnMount",
            "StorageCapacity",
            "RequiresRepublish",
        ],
    ),
    (
        Kind::DaemonSet,
        "integer",
        &["Desired", "Current", "Ready", "Up-to-date", "Available"],
    ),
    (Kind::MutatingWebhookConfiguration, "integer", &["Webhooks"]),
    (Kind::PodDisruptionBudget, "integer", &["Allowed Disruptions"]),
    (Kind::PriorityClass, "boolean", &["Global-Default"]),
    (Kind::PriorityClass, "integer", &["Value"]),
    (Kind::ReplicaSet, "integer", &["Desired", "Current", "Ready"]),
    (
        Kind::ReplicationController,
        "integer",
        &["Desired", "Current", "Ready"],
    ),
    (Kind::ValidatingAdmissionPolicy, "integer", &["Validations"]),
    (Kind::ValidatingWebhookConfiguration, "integer", &["Webhooks"]),
];

/// What of the object a row contains, besides its cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IncludeObject {
    Nothing,
    Metadata,
    Full(View),
}

/// A row of a table.
#[derive(Serialize)]
pub(super) struct Row {
    cells: Vec<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    object: Option<Value>,
}

/// The row for an object.
pub(super) fn row(object: &Object, custom: Option<&CustomVersion>, include: IncludeObject, now: Time) -> Row {
    let mut cells = if let Some(custom) = custom {
        custom.version().cells(&object.to_json(), now)
    } else {
        let texts = kinds::columns(object.kind())
            .iter()
            .zip(kinds::cells(object, now));
        texts
            .map(|(column, text)| cell(type_of(object.kind(), column), text))
            .collect()
    };
    if kinds::name_first(object.kind()) {
        cells.insert(0, object.metadata().name.as_str().into());
    }
    let object = match include {
        IncludeObject::Nothing => None,
        IncludeObject::Metadata => Some(partial_metadata(object)),
        IncludeObject::Full(view) => Some(view.shown(object)),
    };
    Row { cells, object }
}

/// The column definitions for a kind.
pub(super) fn columns(kind: Kind, custom: Option<&CustomVersion>) -> Value {
    if let Some(custom) = custom {
        let others = custom.version().columns().iter().map(|column| {
            json!({
                "name": column.name, "type": column.r#type, "format": column.format,
                "description": column.description, "priority": column.priority,
            })
        });
        return std::iter::once(name_definition()).chain(others).collect();
    }
    let name = kinds::name_first(kind).then(name_definition);
    let others = kinds::columns(kind).iter().map(|column| {
        let mut definition = definition(column);
        definition["type"] = type_of(kind, column).into();
        definition
    });
    name.into_iter().chain(others).collect()
}

/// The definition of the column with the name.
pub(super) fn name_definition() -> Value {
    json!({"name": "Name", "type": "string", "format": "name", "description": "The object's name.", "priority": 0})
}

/// The definition of another column.
pub(super) fn definition(column: &Column) -> Value {
    json!({"name": column.name, "type": "string", "format": "", "description": "", "priority": i32::from(column.wide)})
}

fn type_of(kind: Kind, column: &Column) -> &'static str {
    let mut rows = TYPES.iter();
    match rows.find(|(of, _, names)| *of == kind && names.contains(&column.name)) {
        Some((_, column_type, _)) => column_type,
        None if column.name == "Created At" => "date",
        None => "string",
    }
}

/// As in Kubernetes, `True` stays a text even in a boolean column.
fn cell(column_type: &str, text: String) -> Value {
    match column_type {
        "boolean" | "integer" => serde_json::from_str(&text).unwrap_or(Value::String(text)),
        _ => Value::String(text),
    }
}
