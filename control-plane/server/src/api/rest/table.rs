//! Tables for `kubectl get`: the server prints the cells, the client aligns them. The columns of each kind are in
//! [`bosun_core::kinds`].

use bosun_core::kinds::{self, Column};
use bosun_proto::{Kind, Object, Time};
use serde::Serialize;
use serde_json::{Value, json};

use super::representation::partial_metadata;
use super::view::View;
use crate::api::custom_versions::CustomVersion;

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
    let mut cells = match custom {
        Some(custom) => custom.version().cells(&object.to_json(), now),
        None => kinds::cells(object, now).into_iter().map(Value::String).collect(),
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
    let others = kinds::columns(kind).iter().map(definition);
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
