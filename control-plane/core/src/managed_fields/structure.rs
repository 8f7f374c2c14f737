//! The structure of a document for server-side apply: which parts have managers of their own, and the steps that lead
//! to them.

use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::schema::{self, Described, Field, Message, Shape};
use serde_json::{Map, Value};

use super::field_set::FieldSet;
use crate::kinds::custom_schema::{Merging, Role, Schema, UNDECLARED};

/// The structure of a value.
#[derive(Clone, Copy, Debug)]
pub(super) enum Structure<'s> {
    /// A single value, whatever it contains: a manager that changes a part of it owns all of it.
    Whole,
    /// An object with fields.
    Fields(&'static Message),
    /// A map with entries.
    Entries,
    /// A list whose elements are found by these of their fields.
    Elements(&'static [&'static str], &'static Message),
    /// A list of different values.
    Values,
    /// An object or map in a custom object. If the schema gives no type, any other value there is a single one.
    CustomObject(&'s Schema),
    /// A list in a custom object that is a set, or has keys.
    CustomList(&'s Schema),
}

/// A part of a value that has managers of its own.
pub(super) struct Part<'v> {
    /// As in a [`FieldSet`].
    pub(super) step: String,
    pub(super) value: &'v Value,
    pub(super) structure: Structure<'v>,
}

impl<'s> Structure<'s> {
    pub(super) fn of_schema(schema: &'s Schema) -> Self {
        match schema.merging {
            Merging::Atomic => Self::Whole,
            Merging::Names => Self::CustomObject(schema),
            Merging::Set | Merging::Keys(_) => Self::CustomList(schema),
        }
    }

    pub(super) fn of(field: &Field) -> Self {
        let merging = field.merging;
        match (field.shape, field.message()) {
            (Shape::One, Some(message)) => Self::of_message(message),
            (Shape::Map, _) if !merging.atomic => Self::Entries,
            (Shape::List, Some(message)) if !merging.list_map_keys.is_empty() => {
                Self::Elements(merging.list_map_keys, message)
            }
            (Shape::List, _) if merging.list_set => Self::Values,
            (Shape::One | Shape::List | Shape::Map, _) => Self::Whole,
        }
    }

    fn of_message(message: &'static Message) -> Self {
        if message.atomic {
            Self::Whole
        } else {
            Self::Fields(message)
        }
    }

    /// Whether it is a map or list, which exists as long as it has elements. In a custom object, an empty one exists too.
    pub(super) fn is_collection(self) -> bool {
        matches!(self, Self::Entries | Self::Elements(..) | Self::Values)
    }

    /// The structure of the part that this step leads to.
    pub(super) fn below(self, step: &str) -> Self {
        match self {
            Self::Fields(message) => {
                let field = step.strip_prefix("f:").and_then(|name| message.field(name));
                field.map_or(Self::Whole, Self::of)
            }
            Self::Elements(_, message) => Self::of_message(message),
            Self::CustomObject(schema) if step == "f:metadata" && schema.role != Role::Field => {
                Self::Fields(ObjectMeta::schema())
            }
            Self::CustomObject(schema) => {
                let field = step.strip_prefix("f:").and_then(|name| schema.field(name));
                Self::of_schema(field.unwrap_or(&UNDECLARED))
            }
            Self::CustomList(schema) if matches!(schema.merging, Merging::Keys(_)) => {
                Self::of_schema(schema.items())
            }
            Self::Whole | Self::Entries | Self::Values | Self::CustomList(_) => Self::Whole,
        }
    }

    /// The step that leads to an element of a list.
    pub(super) fn step_to(self, element: &Value) -> String {
        match self {
            Self::Elements(keys, message) => {
                let value = |key: &str| element.get(key).cloned().or_else(|| left_out(message, key));
                let keys: Map<String, Value> = keys
                    .iter()
                    .filter_map(|key| Some(((*key).to_owned(), value(key)?)))
                    .collect();
                format!("k:{}", Value::Object(keys))
            }
            Self::CustomList(schema) if matches!(schema.merging, Merging::Keys(_)) => {
                format!("k:{}", schema.identity_of(element))
            }
            Self::Whole
            | Self::Fields(_)
            | Self::Entries
            | Self::Values
            | Self::CustomObject(_)
            | Self::CustomList(_) => format!("v:{element}"),
        }
    }

    /// The parts of a value; empty when the value has another structure.
    pub(super) fn parts(self, value: &'s Value) -> Vec<Part<'s>> {
        let part = |step: String, value| Part {
            structure: self.below(&step),
            step,
            value,
        };
        match (self, value) {
            (Self::Fields(_) | Self::Entries | Self::CustomObject(_), Value::Object(fields)) => fields
                .iter()
                .map(|(name, value)| part(format!("f:{name}"), value))
                .collect(),
            (Self::Elements(..) | Self::Values | Self::CustomList(_), Value::Array(elements)) => elements
                .iter()
                .map(|element| part(self.step_to(element), element))
                .collect(),
            _ => Vec::new(),
        }
    }

    /// Removes the fields that are null in place of an object. The manager no longer wants these, as if it had left them out.
    pub(super) fn remove_null_objects(self, value: &mut Value) {
        match (self, value) {
            (Self::Fields(_), Value::Object(fields)) => fields.retain(|name, value| {
                let below = self.below(&format!("f:{name}"));
                below.remove_null_objects(value);
                !(value.is_null() && matches!(below, Self::Fields(_)))
            }),
            (Self::Elements(..), Value::Array(elements)) => {
                for element in elements {
                    self.below("").remove_null_objects(element);
                }
            }
            _ => {}
        }
    }

    /// The part of a value that has these fields.
    pub(super) fn extract(self, value: &Value, fields: &FieldSet) -> Value {
        let parts = self.parts(value).into_iter().filter_map(|part| {
            let extracted = part.structure.extract(part.value, fields.below.get(&part.step)?);
            Some((part.step, extracted))
        });
        match self {
            Self::CustomObject(_) if !value.is_object() => value.clone(),
            Self::Whole => value.clone(),
            Self::Fields(_) | Self::Entries | Self::CustomObject(_) => parts
                .map(|(step, part)| (step["f:".len()..].to_owned(), part))
                .collect(),
            Self::Elements(..) | Self::Values | Self::CustomList(_) => parts.map(|(_, part)| part).collect(),
        }
    }

    /// All fields that a document sets.
    pub(super) fn set_by(self, document: &Value) -> FieldSet {
        let mut set = self.fields_of(document);
        // The object as a whole is never owned, even by an empty document.
        set.itself = false;
        set
    }

    /// All fields of a value; the value itself when it has none.
    pub(super) fn fields_of(self, value: &Value) -> FieldSet {
        let mut set = FieldSet::default();
        let parts = self.parts(value);
        set.itself = parts.is_empty();
        for part in parts {
            let mut branch = part.structure.fields_of(part.value);
            // Elements and entries are owned themselves, not only the fields in them.
            branch.itself |= !self.declares(&part);
            set.put(part.step, branch);
        }
        set
    }

    /// Whether a part is a field that the schema has by name.
    fn declares(self, part: &Part<'_>) -> bool {
        match self {
            Self::Fields(_) => true,
            Self::CustomObject(schema) => {
                matches!(part.structure, Structure::Fields(_))
                    || schema.property(&part.step["f:".len()..]).is_some()
            }
            Self::Whole | Self::Entries | Self::Elements(..) | Self::Values | Self::CustomList(_) => false,
        }
    }
}

/// The value of a key that an element leaves out.
fn left_out(message: &Message, key: &str) -> Option<Value> {
    let field = message.field(key)?;
    match field.value {
        schema::Value::Text if field.is_required || !field.merging.default.is_empty() => {
            Some(field.merging.default.into())
        }
        schema::Value::Int32 | schema::Value::Int64 if field.is_required => Some(0.into()),
        _ => None,
    }
}
