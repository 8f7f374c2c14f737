//! Any JSON, kept as text in a binary field.

use bytes::Bytes;
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::RawExtension;
use crate::json::{ReadJson, SchemaError, implement_deserialize};

impl Serialize for RawExtension {
    /// Bytes that are no JSON (they can only come from a binary client) are shown as null.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serde_json::from_slice::<Value>(&self.raw)
            .unwrap_or_default()
            .serialize(serializer)
    }
}

impl ReadJson for RawExtension {
    fn read(value: Value, _unknown: &mut Vec<String>) -> Result<Self, SchemaError> {
        Ok(Self {
            raw: Bytes::from(value.to_string()),
        })
    }
}

implement_deserialize!(RawExtension);
