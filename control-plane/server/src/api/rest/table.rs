//! Tables for `kubectl get`: the server prints the cells, the client aligns them. The columns of each kind are in
//! [`bosun_core::kinds`].

use bosun_core::kinds::{self, Column};
use bosun_proto::{Kind, Object, Time};
use serde::Serialize;
use serde_json::{Value, json};

use super::representation::partial_metadata;
use super::view::View;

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
    cells: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    object: Option<Value>,
}

/// The row for an object.
pub(super) fn row(object: &Object, include: IncludeObject, now: Time) -> Row {
    let mut cells = kinds::cells(object, now);
    if kinds::name_first(object.kind()) {
        cells.insert(0, object.metadata().name.clone());
    }
    let object = match include {
        IncludeObject::Nothing => None,
        IncludeObject::Metadata => Some(partial_metadata(object)),
        IncludeObject::Full(view) => Some(view.shown(object)),
    };
    Row { cells, object }
}

/// The column definitions for a kind.
pub(super) fn columns(kind: Kind) -> Value {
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
