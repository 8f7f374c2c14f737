//! The JSON of [`CustomObject`], whose fields only its definition knows. Schemas are not known in this crate.

use std::mem;

use bytes::Bytes;
use serde::ser::SerializeMap;
use serde_json::{Map, Value};

use crate::absent_kinds::ABSENT_KINDS;
use crate::custom_v1::CustomObject;
use crate::json::{self, Message, ReadJson, SchemaError};
use crate::{Kind, Resource, request_size};

/// How deep a custom object may be nested. serde_json reads 128 levels, and lists, reviews and managedFields add some.
pub const DEPTH_MAX: usize = 100;

/// The groups that the API serves without a row in the kind table.
const OTHER_GROUPS: [&str; 4] = [
    "authentication.k8s.io",
    "authorization.k8s.io",
    "events.k8s.io",
    "metrics.k8s.io",
];

/// The fields of a manifest that are not part of `content`.
const OWN_FIELDS: [&str; 4] = ["apiVersion", "kind", "metadata", "status"];

/// Whether a definition may add kinds to this API group: it has a dot, and Bosun does not serve it itself.
pub fn is_custom_group(group: &str) -> bool {
    group.contains('.')
        && !OTHER_GROUPS.contains(&group)
        && Kind::ALL.iter().all(|kind| kind.info().group != group)
        && ABSENT_KINDS.iter().all(|absent| absent.group != group)
}

/// The group and the version of an `apiVersion`.
pub fn split_api_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

impl CustomObject {
    /// The API group.
    pub fn group(&self) -> &str {
        split_api_version(&self.api_version).0
    }

    /// The version within the group.
    pub fn version(&self) -> &str {
        split_api_version(&self.api_version).1
    }

    /// Reads a manifest. Also gives the paths of the unknown fields of its metadata, which were left out.
    pub fn from_json(value: Value) -> Result<(Self, Vec<String>), SchemaError> {
        let mut unknown = Vec::new();
        let mut object = Self::read(value, &mut unknown)?;
        for (field, text) in [("apiVersion", &object.api_version), ("kind", &object.kind)] {
            if text.is_empty() {
                return Err(SchemaError::at(field, "missing"));
            }
        }
        // The buffer has grown in steps, and a stored object would keep its spare room.
        object.content = Bytes::copy_from_slice(&object.content);
        Ok((object, unknown))
    }

    /// The manifest. Leaves out `content` and `status` if they are malformed, which [`CustomObject::check`] finds.
    pub fn to_json(&self) -> Value {
        let mut fields = self.other_fields();
        let metadata = serde_json::to_value(self.metadata()).expect("metadata has no failing parts");
        fields.insert("apiVersion".into(), self.api_version.as_str().into());
        fields.insert("kind".into(), self.kind.as_str().into());
        fields.insert("metadata".into(), metadata);
        Value::Object(fields)
    }

    /// Appends the manifest with this `apiVersion`, without parsing anything. Only for objects that were stored or read from JSON.
    pub fn write_json(&self, api_version: &str, out: &mut Vec<u8>) {
        append(out, br#"{"apiVersion":"#, &api_version);
        append(out, br#","kind":"#, &self.kind);
        append(out, br#","metadata":"#, self.metadata());
        if let [b'{', fields @ .., b'}'] = &self.content[..]
            && !fields.is_empty()
        {
            out.push(b',');
            out.extend_from_slice(fields);
        }
        if !self.status.is_empty() {
            out.extend_from_slice(br#","status":"#);
            out.extend_from_slice(&self.status);
        }
        out.push(b'}');
    }

    /// Checks the JSON in an object that has come in the binary form.
    pub fn check(&self) -> Result<(), SchemaError> {
        parsed("status", &self.status)?;
        match parsed("content", &self.content)? {
            None => Ok(()),
            Some(Value::Object(fields)) => match OWN_FIELDS.iter().find(|own| fields.contains_key(**own)) {
                Some(own) => Err(SchemaError::at(
                    "content",
                    format!("must not have {own:?}: set the message's own field of that name"),
                )),
                None => Ok(()),
            },
            Some(other) => Err(SchemaError::mismatch("an object", &other).below("content")),
        }
    }

    /// The fields of `content`, and the status.
    fn other_fields(&self) -> Map<String, Value> {
        let mut fields: Map<String, Value> = serde_json::from_slice(&self.content).unwrap_or_default();
        if let Ok(status) = serde_json::from_slice(&self.status) {
            fields.insert("status".into(), status);
        }
        fields
    }
}

impl Message for CustomObject {
    fn read_field(&mut self, field: &str, value: Value, unknown: &mut Vec<String>) -> json::Read {
        match field {
            "apiVersion" => self.api_version = ReadJson::read(value, unknown)?,
            "kind" => self.kind = ReadJson::read(value, unknown)?,
            "metadata" => self.metadata = ReadJson::read(value, unknown)?,
            _ if is_deeper(&value, DEPTH_MAX) => {
                let message = format!("is nested deeper than {DEPTH_MAX} levels, the limit");
                return Err(SchemaError::new(message));
            }
            "status" => self.status = Bytes::copy_from_slice(value.to_string().as_bytes()),
            // The fields of a `Value` are sorted, so equal manifests give equal bytes.
            _ => {
                let mut content = Vec::from(mem::take(&mut self.content));
                let before = if content.pop().is_some() { b"," } else { b"{" };
                append(&mut content, before, &field);
                append(&mut content, b":", &value);
                content.push(b'}');
                self.content = content.into();
            }
        }
        Ok(None)
    }

    fn write_fields<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        map.serialize_entry("metadata", self.metadata())?;
        for (field, value) in self.other_fields() {
            map.serialize_entry(&field, &value)?;
        }
        Ok(())
    }
}

impl serde::Serialize for CustomObject {
    /// With apiVersion and kind, because they do not follow from the type.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serde::Serialize::serialize(&self.to_json(), serializer)
    }
}

json::implement_deserialize!(CustomObject);

fn append(out: &mut Vec<u8>, before: &[u8], value: &impl serde::Serialize) {
    out.extend_from_slice(before);
    serde_json::to_writer(out, value).expect("the value has string keys, and a Vec takes any bytes");
}

fn parsed(field: &str, text: &[u8]) -> Result<Option<Value>, SchemaError> {
    if text.is_empty() {
        return Ok(None);
    }
    request_size::check_json(text).map_err(|error| SchemaError::at(field, error.to_string()))?;
    serde_json::from_slice(text)
        .map(Some)
        .map_err(|error| SchemaError::at(field, format!("is not valid JSON: {error}")))
}

fn is_deeper(value: &Value, levels: usize) -> bool {
    match value {
        Value::Array(items) => levels == 0 || items.iter().any(|item| is_deeper(item, levels - 1)),
        Value::Object(fields) => levels == 0 || fields.values().any(|item| is_deeper(item, levels - 1)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
