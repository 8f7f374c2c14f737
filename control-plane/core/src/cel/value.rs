//! The values of expressions, and how JSON becomes one. A value is cheap to clone.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE, Engine as _};
use chrono::{DateTime, FixedOffset};
use ipnet::IpNet;
use serde_json::Value as Json;

use super::budget::Error;
use super::functions::{AccessCheck, times};
use super::types::{ListKind, Type, unescape};

/// Bounds the recursion of comparing and dropping. Every object is less deep, but loops can wrap a value again and again.
pub(super) const VALUE_DEPTH_MAX: usize = 160;

/// The value of an expression or variable.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Int(i64),
    Uint(u64),
    Double(f64),
    Text(Arc<str>),
    Bytes(Arc<[u8]>),
    /// In nanoseconds.
    Duration(i64),
    Timestamp(DateTime<FixedOffset>),
    List(Arc<List>),
    Map(Arc<Map>),
    /// Has a schema, so the names of its fields are escaped in expressions.
    Object(Arc<Map>),
    Optional(Option<Arc<Value>>),
    Type(&'static str),
    /// In units of 10^-9.
    Quantity(i128),
    Semver(Arc<str>),
    Ip(IpAddr),
    Cidr(IpNet),
    Url(Arc<str>),
    Format(&'static str),
    Authorizer(Arc<AccessCheck>),
    /// The reason, if the access is allowed.
    Decision(Option<Arc<str>>),
    /// A field or variable without a value. Only an expression that reads it fails.
    Failed(Arc<Error>),
}

/// The elements of a list.
#[derive(Debug)]
pub(crate) struct List {
    pub(super) items: Vec<Value>,
    pub(super) kind: ListKind,
    depth: usize,
}

/// The entries of a map or an object, sorted by key. A `BTreeMap` would take 600 bytes for a single entry.
#[derive(Debug)]
pub(crate) struct Map {
    pub(super) entries: Vec<(Key, Value)>,
    depth: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Bool(bool),
    Int(i64),
    Uint(u64),
    Text(Arc<str>),
}

impl Value {
    /// `declared` tells timestamps from strings, doubles from integers, and sets from lists.
    pub(crate) fn from_json(json: &Json, declared: &Type) -> Self {
        let unknown = Type::Dyn;
        let element = declared.element().unwrap_or(&unknown);
        match (json, declared) {
            (Json::Null, _) => Self::Null,
            (Json::Bool(value), _) => Self::Bool(*value),
            (Json::Number(number), _) => {
                let double = Self::Double(number.as_f64().unwrap_or_default());
                let integer = match declared.name() {
                    "double" => None,
                    "int" => number.as_i64().or_else(|| double.whole()?.try_into().ok()),
                    _ => number.as_i64(),
                };
                integer.map_or(double, Self::Int)
            }
            (Json::String(text), _) => Self::from_formatted(text, declared.name()).unwrap_or_else(|| {
                Self::Failed(Error::Failed(format!("'{text:.40}' is no {declared}")).into())
            }),
            (Json::Array(items), _) => {
                let items = items.iter().map(|item| Self::from_json(item, element)).collect();
                match declared {
                    Type::List(_, _, kind) => Self::list_of_kind(items, kind.clone()),
                    _ => Self::list(items),
                }
            }
            (Json::Object(fields), Type::Object(types)) => {
                let present = fields.iter().filter(|(_, field)| !field.is_null());
                let entries = present.map(|(name, field)| {
                    let declared = types.get(name.as_str()).unwrap_or(&unknown);
                    (Key::text(name), Self::from_json(field, declared))
                });
                Self::Object(Map::new(entries.collect()))
            }
            (Json::Object(fields), _) => {
                let entries = fields
                    .iter()
                    .map(|(name, field)| (Key::text(name), Self::from_json(field, element)));
                Self::Map(Map::new(entries.collect()))
            }
        }
    }

    fn from_formatted(text: &str, type_name: &str) -> Option<Self> {
        match type_name {
            "bytes" => {
                let bytes = BASE64_STANDARD
                    .decode(text)
                    .or_else(|_| BASE64_URL_SAFE.decode(text));
                Some(Self::Bytes(bytes.ok()?.into()))
            }
            "duration" => times::duration_of_field(text).map(Self::Duration),
            "timestamp" => times::timestamp_of_field(text).map(Self::Timestamp),
            _ => Some(Self::text(text)),
        }
    }

    /// A map with strings as keys.
    pub(crate) fn map(entries: &[(&str, Self)]) -> Self {
        let entries = entries
            .iter()
            .map(|(name, value)| (Key::text(name), value.clone()));
        Self::Map(Map::new(entries.collect()))
    }

    pub(super) fn text(text: &str) -> Self {
        Self::Text(text.into())
    }

    pub(super) fn count(count: usize) -> Self {
        Self::Int(count.try_into().unwrap_or(i64::MAX))
    }

    pub(super) fn optional(value: Option<Self>) -> Self {
        Self::Optional(value.map(Arc::new))
    }

    pub(super) fn list(items: Vec<Self>) -> Self {
        Self::list_of_kind(items, ListKind::Atomic)
    }

    pub(super) fn list_of_kind(items: Vec<Self>, kind: ListKind) -> Self {
        let depth = 1 + items.iter().map(Self::depth).max().unwrap_or(0);
        Self::List(Arc::new(List { items, kind, depth }))
    }

    /// The type that an identifier names, as in `type(self) == string`.
    pub(super) fn type_named(identifier: &str) -> Option<Self> {
        const PLAIN: [&str; 10] = [
            "bool",
            "int",
            "uint",
            "double",
            "string",
            "bytes",
            "list",
            "map",
            "type",
            "null_type",
        ];
        Some(Self::Type(match identifier {
            "google.protobuf.Duration" => "duration",
            "google.protobuf.Timestamp" => "timestamp",
            "net.IP" => "IP",
            "net.CIDR" => "CIDR",
            "optional_type" => "optional",
            _ => PLAIN.into_iter().find(|name| *name == identifier)?,
        }))
    }

    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null_type",
            Self::Bool(_) => "bool",
            Self::Int(_) => "int",
            Self::Uint(_) => "uint",
            Self::Double(_) => "double",
            Self::Text(_) => "string",
            Self::Bytes(_) => "bytes",
            Self::Duration(_) => "duration",
            Self::Timestamp(_) => "timestamp",
            Self::List(_) => "list",
            Self::Map(_) | Self::Object(_) => "map",
            Self::Optional(_) => "optional",
            Self::Type(_) => "type",
            Self::Quantity(_) => "Quantity",
            Self::Semver(_) => "Semver",
            Self::Ip(_) => "IP",
            Self::Cidr(_) => "CIDR",
            Self::Url(_) => "URL",
            Self::Format(_) => "Format",
            Self::Authorizer(_) => "Authorizer",
            Self::Decision(_) => "Decision",
            Self::Failed(_) => "error",
        }
    }

    pub(super) fn depth(&self) -> usize {
        match self {
            Self::List(list) => list.depth,
            Self::Map(map) | Self::Object(map) => map.depth,
            Self::Optional(Some(value)) => 1 + value.depth(),
            _ => 0,
        }
    }

    /// 0 unless the value is kept as a string of bytes.
    pub(super) fn byte_count(&self) -> usize {
        match self {
            Self::Text(text) | Self::Semver(text) | Self::Url(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            _ => 0,
        }
    }

    /// Fails unless the value is a bool.
    pub(crate) fn is_true(&self) -> Result<bool, Error> {
        match self {
            Self::Bool(value) => Ok(*value),
            _ => Err(Error::NoOverload),
        }
    }

    /// A number of any type, if it has no fraction.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the cast saturates far beyond 64 bits"
    )]
    pub(super) fn whole(&self) -> Option<i128> {
        match *self {
            Self::Int(number) => Some(number.into()),
            Self::Uint(number) => Some(number.into()),
            Self::Double(number) if number.fract() == 0.0 => Some(number as i128),
            _ => None,
        }
    }

    /// A number of any type.
    pub(super) fn double(&self) -> Option<f64> {
        match *self {
            Self::Double(number) => Some(number),
            _ => self.whole().map(rounded),
        }
    }

    /// The element at an index or key, if there is one.
    pub(super) fn get(&self, key: &Self) -> Result<Option<&Self>, Error> {
        Ok(match (self, key) {
            (Self::List(list), _) => {
                let index = usize::try_from(key.whole().ok_or(Error::NoOverload)?);
                index.ok().and_then(|index| list.items.get(index))
            }
            (Self::Object(map), Self::Text(field)) => map.get(&Key::Text(unescape(field))),
            (Self::Map(map), _) => map.find(key),
            // Its only field is `requestResource`.
            (Self::Authorizer(_), _) => Some(self),
            _ => None,
        })
    }
}

impl Map {
    pub(super) fn new(entries: BTreeMap<Key, Value>) -> Arc<Self> {
        Arc::new(Self {
            depth: 1 + entries.values().map(Value::depth).max().unwrap_or(0),
            entries: entries.into_iter().collect(),
        })
    }

    pub(super) fn get(&self, key: &Key) -> Option<&Value> {
        let index = self.entries.binary_search_by(|(own, _)| own.cmp(key)).ok()?;
        Some(&self.entries[index].1)
    }

    /// A number finds an equal key of any numeric type.
    pub(super) fn find(&self, key: &Value) -> Option<&Value> {
        let Some(number) = key.whole() else {
            return self.get(&Key::of(key)?);
        };
        let keys = [
            i64::try_from(number).map(Key::Int),
            u64::try_from(number).map(Key::Uint),
        ];
        keys.iter().flatten().find_map(|key| self.get(key))
    }
}

impl Key {
    pub(super) fn text(text: &str) -> Self {
        Self::Text(text.into())
    }

    pub(super) fn of(value: &Value) -> Option<Self> {
        Some(match value {
            Value::Bool(value) => Self::Bool(*value),
            Value::Int(number) => Self::Int(*number),
            Value::Uint(number) => Self::Uint(*number),
            Value::Text(text) => Self::Text(text.clone()),
            _ => return None,
        })
    }

    pub(super) fn value(&self) -> Value {
        match self {
            Self::Bool(value) => Value::Bool(*value),
            Self::Int(number) => Value::Int(*number),
            Self::Uint(number) => Value::Uint(*number),
            Self::Text(text) => Value::Text(text.clone()),
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "CEL rounds to the nearest double")]
pub(super) fn rounded(number: i128) -> f64 {
    number as f64
}
