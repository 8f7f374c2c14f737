//! Reads schemas in Kubernetes' binary form, which Go clients may send.

use prost::DecodeError;
use prost::encoding::{WireType, decode_key, decode_varint};
use serde_json::{Map, Value};

use super::JsonSchemaProps;
use super::keywords::{Form, Keyword, SCHEMA, plain};
use crate::json::ReadJson;
use crate::k8s::apiextensions::v1::CustomResourceDefinition;
use crate::request_size::VALUES_MAX;

/// How deep messages may be nested. Source: serde_json, which reads no deeper text.
const DEPTH_MAX: usize = 128;

const SCHEMA_OR_FLAG: &[Keyword] = &[plain("other", Form::Flag), plain("schema", Form::Schema)];
const SCHEMA_OR_LIST: &[Keyword] = &[
    plain("schema", Form::Schema),
    plain("other", Form::List(&Form::Schema)),
];

/// Fills in the schemas that prost has skipped when it decoded `definition` from `bytes`.
pub(crate) fn read_binary_schemas(
    definition: &mut CustomResourceDefinition,
    bytes: &[u8],
) -> Result<(), DecodeError> {
    let mut reader = Reader {
        values_left: VALUES_MAX,
    };
    let versions = definition.spec.iter_mut().flat_map(|spec| &mut spec.versions);
    for (version, bytes) in versions.zip(numbered(last(bytes, 2), 7)) {
        let schema = (version.schema.as_mut()).and_then(|schema| schema.open_apiv3_schema.as_mut());
        let Some(schema) = schema.filter(|schema| schema.json.is_empty()) else {
            continue;
        };
        let value = reader.value(Form::Schema, last(last(bytes, 4), 1), 0);
        let read = value.and_then(|value| JsonSchemaProps::read(value, &mut Vec::new()).ok());
        *schema = read.ok_or_else(unreadable)?;
    }
    Ok(())
}

#[allow(
    deprecated,
    reason = "prost has no other way to make the error that callers expect"
)]
fn unreadable() -> DecodeError {
    DecodeError::new(format!(
        "openAPIV3Schema is malformed, or has more than {DEPTH_MAX} levels or {VALUES_MAX} values"
    ))
}

struct Reader {
    values_left: usize,
}

impl Reader {
    /// The value of one field. A list or map has one field for each element.
    fn value(&mut self, form: Form, mut bytes: &[u8], depth: usize) -> Option<Value> {
        Some(match form {
            Form::Text => str::from_utf8(bytes).ok()?.into(),
            Form::Flag => (decode_varint(&mut bytes).ok()? != 0).into(),
            Form::Count => decode_varint(&mut bytes).ok()?.cast_signed().into(),
            Form::Number => f64::from_le_bytes(bytes.try_into().ok()?).into(),
            Form::Any => self.json(last(bytes, 1))?,
            Form::Dependency => Value::Null,
            Form::Schema => self.message(SCHEMA, bytes, depth)?.into(),
            Form::SchemaOrFlag => {
                either(self.message(SCHEMA_OR_FLAG, bytes, depth)?).unwrap_or_else(|| false.into())
            }
            Form::SchemaOrList => either(self.message(SCHEMA_OR_LIST, bytes, depth)?).unwrap_or_default(),
            Form::Message(keywords) => self.message(keywords, bytes, depth)?.into(),
            Form::List(form) => self.value(*form, bytes, depth)?,
            Form::Map(form) => self.value(*form, last(bytes, 2), depth + 1)?,
        })
    }

    fn json(&mut self, text: &[u8]) -> Option<Value> {
        if text.is_empty() {
            return Some(Value::Null);
        }
        let values = text.iter().filter(|byte| b"{[,:".contains(byte)).count();
        self.values_left = self.values_left.checked_sub(values)?;
        serde_json::from_slice(text).ok()
    }

    fn message(
        &mut self,
        keywords: &[Keyword],
        mut bytes: &[u8],
        depth: usize,
    ) -> Option<Map<String, Value>> {
        if depth > DEPTH_MAX {
            return None;
        }
        let mut fields = Map::new();
        while !bytes.is_empty() {
            let (number, content) = next_field(&mut bytes)?;
            let Some(keyword) = keywords.get(number - 1) else {
                continue;
            };
            // Go sends every empty text and every false.
            if !keyword.keeps_zero && matches!((keyword.form, content), (Form::Text, []) | (Form::Flag, [0]))
            {
                continue;
            }
            // The name counts too, as in JSON.
            self.values_left = self.values_left.checked_sub(2)?;
            let value = self.value(keyword.form, content, depth + 1)?;
            match (keyword.form, fields.entry(keyword.name).or_insert(Value::Null)) {
                (Form::List(_), Value::Array(items)) => items.push(value),
                (Form::List(_), field) => *field = vec![value].into(),
                (Form::Map(_), field) => field[str::from_utf8(last(content, 1)).ok()?] = value,
                (_, field) => *field = value,
            }
        }
        Some(fields)
    }
}

/// The schema of a message that has a schema or something else.
fn either(mut fields: Map<String, Value>) -> Option<Value> {
    fields.remove("schema").or_else(|| fields.remove("other"))
}

/// The contents of a message's fields with this number.
fn numbered(mut message: &[u8], wanted: usize) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || next_field(&mut message))
        .filter_map(move |(number, content)| (number == wanted).then_some(content))
}

/// The content of a field that is no list; empty if it is absent.
fn last(message: &[u8], number: usize) -> &[u8] {
    numbered(message, number).last().unwrap_or_default()
}

/// Takes the next field: its number, from 1, and its content.
fn next_field<'a>(rest: &mut &'a [u8]) -> Option<(usize, &'a [u8])> {
    let (number, wire_type) = decode_key(rest).ok()?;
    let length = match wire_type {
        WireType::Varint => rest.iter().position(|byte| *byte < 0x80)? + 1,
        WireType::SixtyFourBit => 8,
        WireType::ThirtyTwoBit => 4,
        WireType::LengthDelimited => usize::try_from(decode_varint(rest).ok()?).ok()?,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((usize::try_from(number).ok()?, rest.split_off(..length)?))
}
