//! Removes from an object what its schema does not declare.

use bosun_proto::json::ReadJson;
use bosun_proto::meta_v1::ObjectMeta;
use serde_json::{Value, json};

use super::{FieldPath, IMPLICIT_FIELDS, Role, Schema, whole_number};

/// At most this many unknown fields are named. All are removed.
const NAMED_MAX: usize = 100;

impl Schema {
    /// Removes unknown fields and returns their paths. Also removes a null that is neither allowed nor replaced by a default.
    pub(crate) fn prune(&self, value: &mut Value) -> Vec<String> {
        let mut unknown = Vec::new();
        self.prune_at(value, &FieldPath::Root, self.preserves_unknown, &mut unknown);
        unknown
    }

    fn prune_at(&self, value: &mut Value, path: &FieldPath<'_>, preserves: bool, unknown: &mut Vec<String>) {
        match value {
            Value::Object(fields) => fields.retain(|name, value| {
                let path = FieldPath::Field(path, name);
                if self.role != Role::Field && IMPLICIT_FIELDS.contains(&name.as_str()) {
                    if self.role == Role::Embedded && name == "metadata" {
                        prune_metadata(value, &path, unknown);
                    }
                    return true;
                }
                let Some(schema) = self.field(name) else {
                    if !preserves {
                        note(&path, unknown);
                    }
                    return preserves;
                };
                schema.prune_at(value, &path, schema.preserves_unknown, unknown);
                !value.is_null() || schema.is_nullable || schema.default.is_some()
            }),
            Value::Array(items) => {
                let schema = self.items();
                let preserves = preserves || schema.preserves_unknown;
                for (index, item) in items.iter_mut().enumerate() {
                    schema.prune_at(item, &FieldPath::Index(path, index), preserves, unknown);
                }
            }
            // Go clients cannot read 1.0 into an integer.
            Value::Number(_) => {
                if let Some(whole) = whole_number(value) {
                    *value = whole.into();
                }
            }
            Value::Null | Value::Bool(_) | Value::String(_) => {}
        }
    }
}

/// Leaves malformed metadata as it is, for validation to refuse.
fn prune_metadata(value: &mut Value, path: &FieldPath<'_>, unknown: &mut Vec<String>) {
    let mut names = Vec::new();
    if let Ok(metadata) = ObjectMeta::read(value.clone(), &mut names) {
        *value = json!(metadata);
        for name in &names {
            note(&FieldPath::Field(path, name), unknown);
        }
    }
}

fn note(path: &FieldPath<'_>, unknown: &mut Vec<String>) {
    if unknown.len() < NAMED_MAX {
        unknown.push(path.to_string());
    }
}
