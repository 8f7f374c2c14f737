//! Counts the values of a request before it is decoded.
//!
//! The limit on the bytes of a request does not limit its memory: an empty container takes two bytes in a request, and hundreds
//! when it is decoded.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::encoding::{WireType, decode_key, decode_varint};
use prost::{Message, Name};
use prost_types::field_descriptor_proto::Type;
use prost_types::{DescriptorProto, FileDescriptorSet};

/// The most values that a request may have, field names included. A ConfigMap with 40,000 keys fits, with its managedFields.
pub const VALUES_MAX: usize = 250_000;

/// An object in a list counts as this many values. It may be a container, which takes 1 KB however little it says.
const ELEMENT_VALUES: usize = 4;

/// How deep messages may be nested. Source: prost, which refuses deeper ones.
const DEPTH_MAX: usize = 100;

/// A request has more than this many values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it has more than {0} values, the limit; split the object, or keep long lists in files")]
pub struct TooManyValues(usize);

/// Checks JSON text. Malformed text passes, because the parser has the better message.
pub fn check_json(text: &[u8]) -> Result<(), TooManyValues> {
    if text.len() <= VALUES_MAX / ELEMENT_VALUES {
        return Ok(());
    }
    let (mut values, mut is_in_string) = (0, false);
    let mut bytes = text.iter().filter(|byte| !byte.is_ascii_whitespace());
    let mut previous = 0;
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => drop(bytes.next()),
            // The byte before it has counted as one.
            b'{' if !is_in_string && matches!(previous, b'[' | b',') => values += ELEMENT_VALUES - 1,
            // One of these precedes each value and each field name.
            b'{' | b'[' | b',' | b':' if !is_in_string => values += 1,
            _ => {}
        }
        previous = *byte;
    }
    if values > VALUES_MAX {
        Err(TooManyValues(VALUES_MAX))
    } else {
        Ok(())
    }
}

/// Checks an encoded `M`, which may have `values_max` strings and messages in it.
pub fn check_protobuf<M: Name>(message: &[u8], values_max: usize) -> Result<(), TooManyValues> {
    let mut values = 0;
    if message.len() > values_max / ELEMENT_VALUES {
        count_fields(&format!(".{}", M::full_name()), message, 0, &mut values);
    }
    if values > values_max {
        Err(TooManyValues(values_max))
    } else {
        Ok(())
    }
}

/// Counts the strings and messages in a message of this type, up to the first malformed field, where a decoder stops too.
fn count_fields(type_name: &str, mut rest: &[u8], depth: usize, values: &mut usize) -> Option<()> {
    let nested = NESTED_MESSAGES.get(type_name)?;
    // A bit for each field number. A number that comes again is that of a list or a map.
    let mut seen = 0_u64;
    while !rest.is_empty() && depth <= DEPTH_MAX {
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let length = match wire_type {
            WireType::Varint => decode_varint(&mut rest).ok().map(|_| 0)?,
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::StartGroup | WireType::EndGroup => 0,
            WireType::LengthDelimited => usize::try_from(decode_varint(&mut rest).ok()?).ok()?,
        };
        let content = rest.split_off(..length)?;
        if wire_type == WireType::LengthDelimited {
            let bit = 1 << (number % u64::BITS);
            *values += if seen & bit == 0 { 1 } else { ELEMENT_VALUES };
            seen |= bit;
            if let Some(type_name) = nested.get(&number) {
                count_fields(type_name, content, depth + 1, values);
            }
        }
    }
    Some(())
}

/// By the name of each message type: the numbers of its fields that hold messages, with the names of their types.
type NestedMessages = BTreeMap<String, BTreeMap<u32, String>>;

/// Only the schema tells a message from bytes that look like one, such as a model in a ConfigMap. The first large request reads it.
static NESTED_MESSAGES: LazyLock<NestedMessages> = LazyLock::new(|| {
    let files = FileDescriptorSet::decode(crate::FILE_DESCRIPTOR_SET).expect("the generator wrote it");
    let mut nested = NestedMessages::new();
    for file in &files.file {
        add_types(&format!(".{}", file.package()), &file.message_type, &mut nested);
    }
    nested
});

fn add_types(scope: &str, types: &[DescriptorProto], nested: &mut NestedMessages) {
    for message in types {
        let name = format!("{scope}.{}", message.name());
        add_types(&name, &message.nested_type, nested);
        let fields = (message.field.iter())
            .filter(|field| field.r#type() == Type::Message)
            .map(|field| (field.number().unsigned_abs(), field.type_name().to_owned()));
        nested.insert(name, fields.collect());
    }
}
