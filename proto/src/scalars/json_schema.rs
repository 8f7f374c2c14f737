//! The schema in a CustomResourceDefinition, kept as JSON text. Reading checks the type of each keyword; what the keywords mean is
//! left to bosun-core.

mod binary;
mod keywords;

use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

pub(crate) use binary::read_binary_schemas;
use keywords::{Form, Keyword, SCHEMA};

use super::JsonSchemaProps;
use crate::json::{ReadJson, SchemaError, implement_deserialize, read_at};

/// At most this many unknown keywords are named, because each path repeats the names of the fields above it.
const UNKNOWN_NAMED_MAX: usize = 20;

impl JsonSchemaProps {
    /// The schema as a tree; null if the bytes are no JSON, which only a binary client can send.
    pub fn to_value(&self) -> Value {
        serde_json::from_slice(&self.json).unwrap_or_default()
    }
}

impl Serialize for JsonSchemaProps {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_value().serialize(serializer)
    }
}

impl ReadJson for JsonSchemaProps {
    fn read(mut value: Value, unknown: &mut Vec<String>) -> Result<Self, SchemaError> {
        normalize(Form::Schema, &mut value, unknown)?;
        let text = value.to_string().into_bytes().into_boxed_slice();
        Ok(Self { json: text.into() })
    }
}

implement_deserialize!(JsonSchemaProps);

/// Checks a value, and gives it the one spelling that Kubernetes prints.
fn normalize(form: Form, value: &mut Value, unknown: &mut Vec<String>) -> Result<(), SchemaError> {
    match (form, &mut *value) {
        (Form::Text, _) => *value = String::read(value.take(), unknown)?.into(),
        (Form::Flag, _) => *value = bool::read(value.take(), unknown)?.into(),
        (Form::Count, _) => *value = i64::read(value.take(), unknown)?.into(),
        (Form::Number | Form::Any, Value::Number(number)) => {
            // 1.0 becomes 1.
            let float = number.as_f64().filter(|_| number.is_f64());
            if let Some(Ok(whole)) = float.map(|float| float.to_string().parse::<i64>()) {
                *number = whole.into();
            }
        }
        (Form::Any | Form::Dependency, _) | (Form::SchemaOrFlag, Value::Bool(_)) => {}
        (Form::SchemaOrList, Value::Array(_)) => normalize(Form::List(&Form::Schema), value, unknown)?,
        (Form::Schema | Form::SchemaOrFlag | Form::SchemaOrList, _) => {
            normalize(Form::Message(SCHEMA), value, unknown)?;
        }
        (Form::Message(_), Value::Null) => *value = Map::new().into(),
        (Form::Message(keywords), Value::Object(fields)) => normalize_fields(keywords, fields, unknown)?,
        (Form::List(form), Value::Array(items)) => {
            for (index, item) in items.iter_mut().enumerate() {
                read_at(
                    || format!("[{index}]"),
                    unknown,
                    |unknown| normalize(*form, item, unknown),
                )?;
            }
        }
        (Form::Map(form), Value::Object(entries)) => {
            for (name, entry) in entries {
                read_at(
                    || name.clone(),
                    unknown,
                    |unknown| normalize(*form, entry, unknown),
                )?;
            }
        }
        (Form::Number, other) => return Err(SchemaError::mismatch("a number", other)),
        (Form::List(_), other) => return Err(SchemaError::mismatch("a list", other)),
        (Form::Message(_) | Form::Map(_), other) => return Err(SchemaError::mismatch("an object", other)),
    }
    Ok(())
}

fn normalize_fields(
    keywords: &[Keyword],
    fields: &mut Map<String, Value>,
    unknown: &mut Vec<String>,
) -> Result<(), SchemaError> {
    for (name, value) in &mut *fields {
        let Some(keyword) = keywords.iter().find(|keyword| keyword.name == name) else {
            if unknown.len() < UNKNOWN_NAMED_MAX {
                unknown.push(name.clone());
            }
            *value = Value::Null;
            continue;
        };
        if value.is_null() {
            continue;
        }
        let known = unknown.len();
        read_at(
            || name.clone(),
            unknown,
            |unknown| normalize(keyword.form, value, unknown),
        )?;
        // Kubernetes drops unknown keywords below these without a word, even in a strict request.
        if matches!(keyword.form, Form::SchemaOrFlag | Form::SchemaOrList) {
            unknown.truncate(known);
        }
        if !keyword.keeps_zero && is_zero(value) {
            *value = Value::Null;
        }
    }
    fields.retain(|_, value| !value.is_null());
    Ok(())
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Bool(flag) => !flag,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Null | Value::Number(_) => false,
    }
}
