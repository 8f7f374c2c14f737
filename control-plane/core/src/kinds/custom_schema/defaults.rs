//! Fills the defaults of a schema into an object, and checks these defaults when the schema is written.

use bosun_proto::request_size::VALUES_MAX;
use serde_json::Value;

use super::validation::Validation;
use super::{FieldPath, Role, Schema};
use crate::validation::check::Check;

/// How much defaults may add to one object, in bytes of JSON. That is more than any object may have, so admission refuses the result.
/// Without a limit, a long default for each element of a long list would fill the memory.
const ADDED_BYTES_MAX: usize = 3 << 19;

/// What defaults have added to an object. Empty maps are short as text and large in memory, so values count too.
#[derive(Default)]
struct Added {
    bytes: usize,
    values: usize,
}

/// The values and field names inside of a value. Validation refuses an object with more than a request may have.
pub(super) fn values_in(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(|item| 1 + values_in(item)).sum(),
        Value::Object(fields) => fields.values().map(|field| 2 + values_in(field)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

impl Schema {
    /// Sets the fields that are absent, or null without being nullable.
    pub(crate) fn fill_defaults(&self, value: &mut Value) {
        self.fill(value, &mut Added::default());
    }

    fn fill(&self, value: &mut Value, added: &mut Added) {
        if added.bytes > ADDED_BYTES_MAX || added.values > VALUES_MAX {
            return;
        }
        if value.is_null() && !self.is_nullable {
            *value = self.counted_default(added);
        }
        match value {
            Value::Object(fields) => {
                for (name, property) in self.defaulted.iter().map(|at| &self.properties[*at]) {
                    if !fields.contains_key(&**name) {
                        added.values += 2;
                        added.bytes += name.len() + r#""":"#.len();
                        fields.insert(name.to_string(), property.counted_default(added));
                    }
                }
                for (name, value) in fields {
                    if let Some(schema) = self.field(name) {
                        schema.fill(value, added);
                    }
                }
            }
            Value::Array(items) => {
                for item in items {
                    self.items().fill(item, added);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    fn counted_default(&self, added: &mut Added) -> Value {
        self.default.as_deref().map_or(Value::Null, |(value, bytes)| {
            added.bytes += bytes;
            added.values += values_in(value);
            value.clone()
        })
    }

    /// Each default has to pass the schema that it stands in.
    pub(super) fn check_defaults(&self, check: &mut Check, validation: &mut Validation) {
        if let Some((default, _)) = self.default.as_deref() {
            if let Some(unknown) = self.prune(&mut default.clone()).first() {
                check.invalid(
                    "default",
                    format!("has the unknown field {unknown}: declare it, or leave it out"),
                );
            }
            let path = FieldPath::Field(&FieldPath::Root, "default");
            for error in validation.errors_of(self, default, None, &path) {
                check.error(error.kind, &error.field, error.message);
            }
        }
        if let Some(items) = &self.items {
            check.at("items", |check| items.check_defaults(check, validation));
        }
        for (name, property) in &self.properties {
            // Metadata has fields that the schema need not declare. It is checked in each object.
            if self.role == Role::Field || &**name != "metadata" {
                check.at(&format!("properties[{name}]"), |check| {
                    property.check_defaults(check, validation);
                });
            }
        }
    }
}
