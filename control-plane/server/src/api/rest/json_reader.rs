//! Parses JSON and reports duplicate fields by path. The last value counts, as in Go.

use std::cell::RefCell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

/// At most this many duplicate fields are reported: the path of each may be nearly as long as the document.
const DUPLICATES_MAX: usize = 10;

/// The value, and the paths of duplicate fields.
pub(super) fn read(bytes: &[u8]) -> Result<(Value, Vec<String>), serde_json::Error> {
    let duplicates = RefCell::default();
    let mut text = serde_json::Deserializer::from_slice(bytes);
    let path = JsonPath {
        parent: None,
        segment: PathSegment::Root,
    };
    let value = ValueReader {
        path: &path,
        duplicates: &duplicates,
    }
    .deserialize(&mut text)
    .map_err(with_depth_limit)?;
    text.end()?;
    Ok((value, duplicates.into_inner()))
}

/// serde_json names neither its limit nor a way out, and tells this error from others only by its text.
fn with_depth_limit(error: serde_json::Error) -> serde_json::Error {
    if !error.to_string().starts_with("recursion limit") {
        return error;
    }
    Error::custom(format!(
        "{error}: a body may be nested 127 levels deep, and a schema or custom object 100; use fewer levels"
    ))
}

/// A position in the document, linked to its parents. The text of a path is only made when it is needed.
struct JsonPath<'a> {
    parent: Option<&'a JsonPath<'a>>,
    segment: PathSegment<'a>,
}

enum PathSegment<'a> {
    Root,
    Field(&'a str),
    Item(usize),
}

impl fmt::Display for JsonPath<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(parent) = self.parent {
            parent.fmt(formatter)?;
        }
        match self.segment {
            PathSegment::Root => Ok(()),
            PathSegment::Field(name)
                if self
                    .parent
                    .is_some_and(|parent| matches!(parent.segment, PathSegment::Root)) =>
            {
                formatter.write_str(name)
            }
            PathSegment::Field(name) => write!(formatter, ".{name}"),
            PathSegment::Item(index) => write!(formatter, "[{index}]"),
        }
    }
}

#[derive(Clone, Copy)]
struct ValueReader<'a> {
    path: &'a JsonPath<'a>,
    duplicates: &'a RefCell<Vec<String>>,
}

impl<'de> DeserializeSeed<'de> for ValueReader<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueReader<'_> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(Number::from_f64(value).map_or(Value::Null, Value::Number))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_string<E: Error>(self, value: String) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut read = Vec::new();
        loop {
            let path = JsonPath {
                parent: Some(self.path),
                segment: PathSegment::Item(read.len()),
            };
            let item = ValueReader {
                path: &path,
                duplicates: self.duplicates,
            };
            match items.next_element_seed(item)? {
                Some(value) => read.push(value),
                None => return Ok(Value::Array(read)),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut read = Map::new();
        while let Some(name) = fields.next_key::<String>()? {
            let path = JsonPath {
                parent: Some(self.path),
                segment: PathSegment::Field(&name),
            };
            let value = fields.next_value_seed(ValueReader {
                path: &path,
                duplicates: self.duplicates,
            })?;
            if read.contains_key(&name) && self.duplicates.borrow().len() < DUPLICATES_MAX {
                self.duplicates.borrow_mut().push(path.to_string());
            }
            read.insert(name, value);
        }
        Ok(Value::Object(read))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn data_is_read_as_serde_reads_it_and_double_fields_are_named() {
        let text = br#"{"a": 1, "b": [{"c": null, "c": -2.5}, "x", true], "a": 18446744073709551615, "d": {"e": {}, "e": []}}"#;
        let (value, duplicates) = read(text).unwrap();
        assert_eq!(
            value,
            json!({"a": u64::MAX, "b": [{"c": -2.5}, "x", true], "d": {"e": []}})
        );
        assert_eq!(duplicates, ["b[0].c", "a", "d.e"]);
        for wrong in [&b"{"[..], b"{} {}", b"", b"{\"a\":}"] {
            assert!(read(wrong).is_err());
        }
    }

    #[test]
    fn a_long_path_is_not_repeated_for_every_duplicate() {
        let text = format!(
            r#"{{"{}": {{{}"a": 1}}}}"#,
            "x".repeat(1_000),
            r#""a": 1,"#.repeat(1_000)
        );
        assert_eq!(read(text.as_bytes()).unwrap().1.len(), DUPLICATES_MAX);
    }

    #[test]
    fn a_deep_document_is_refused_and_does_not_exhaust_the_stack() {
        let deep = [vec![b'['; 100_000], vec![b']'; 100_000]].concat();
        assert!(read(&deep).unwrap_err().to_string().contains("127 levels"));
    }
}
