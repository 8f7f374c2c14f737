//! What there is to know about Kubernetes messages at run time: their fields by JSON name, what these mean, and how
//! changes to them are merged. The static table is generated from the comments and options in the .proto files.

use crate::Kind;

/// A message with fields.
#[derive(Debug)]
pub struct Message {
    /// Upstream's name: `io.k8s.api.batch.v1.Job`.
    pub name: &'static str,
    /// What it is, in a sentence; empty for messages that few people look up.
    pub description: &'static str,
    /// Whether server-side apply takes all of it as one value.
    pub atomic: bool,
    /// Sorted by name. Of objects without apiVersion and kind, as in the message itself.
    pub fields: &'static [Field],
}

/// A field of a message.
#[derive(Debug)]
pub struct Field {
    /// The name in JSON.
    pub name: &'static str,
    /// What it is, in a sentence or two; empty for fields that few people look up.
    pub description: &'static str,
    /// Whether it holds one value, a list or a map.
    pub shape: Shape,
    /// What the value is, or each one in the list or map.
    pub value: Value,
    /// Whether clients have to give it.
    pub is_required: bool,
    /// How changes to it are merged.
    pub merging: &'static Merging,
}

/// How many values a field holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One.
    One,
    /// A list of values.
    List,
    /// Values by names.
    Map,
}

/// What a value is.
#[derive(Clone, Copy, Debug)]
pub enum Value {
    /// A string.
    Text,
    /// True or false.
    Flag,
    /// A whole number of 32 bits.
    Int32,
    /// A whole number of 64 bits.
    Int64,
    /// A string with base64.
    Bytes,
    /// A string with date and time, to the second.
    Time,
    /// A string with date and time, to the microsecond.
    MicroTime,
    /// An amount of a resource: a string such as `500m`, or a number.
    Quantity,
    /// A number or a string.
    IntOrString,
    /// Any object: the fields that a manager owns.
    FieldsV1,
    /// Any JSON. Only the program that wrote it knows what it means.
    RawExtension,
    /// An object with fields.
    Message(&'static Message),
}

/// How changes to a field are merged. Source of the rules: Kubernetes' documentation of server-side apply and of
/// `kubectl patch`.
#[derive(Debug, PartialEq, Eq)]
pub struct Merging {
    /// The fields by which server-side apply knows the elements of the list. Without them and [`Merging::list_set`], a list is
    /// taken as one value.
    pub list_map_keys: &'static [&'static str],
    /// Whether server-side apply takes the list as a set of values.
    pub list_set: bool,
    /// Whether server-side apply takes the map as one value.
    pub atomic: bool,
    /// The field by which a strategic merge patch knows the elements of the list; empty when they have none.
    pub patch_merge_key: &'static str,
    /// Upstream's words for what a strategic merge patch does, with commas between them. Empty: it merges objects and maps, and
    /// replaces everything else.
    pub patch_strategy: &'static str,
    /// What a text means that is left out, where the field is one of the keys of a list.
    pub default: &'static str,
}

/// How most fields are merged.
pub(crate) static PLAIN: Merging = Merging {
    list_map_keys: &[],
    list_set: false,
    atomic: false,
    patch_merge_key: "",
    patch_strategy: "",
    default: "",
};

/// A message of the generated code that is in the table: every one that has fields in JSON.
pub trait Described {
    /// What the table says about it.
    fn schema() -> &'static Message;
}

/// The message that an object of the kind is.
pub fn of_kind(kind: Kind) -> &'static Message {
    crate::with_message_type!(kind, Resource => Resource::schema())
}

impl Message {
    /// The field of that name in JSON.
    pub fn field(&self, name: &str) -> Option<&'static Field> {
        let found = self.fields.binary_search_by(|field| field.name.cmp(name));
        found.ok().map(|position| &self.fields[position])
    }
}

impl Field {
    /// The message that the value, or each one in the list or map, is; `None` for plain values.
    pub fn message(&self) -> Option<&'static Message> {
        match self.value {
            Value::Message(message) => Some(message),
            Value::Text
            | Value::Flag
            | Value::Int32
            | Value::Int64
            | Value::Bytes
            | Value::Time
            | Value::MicroTime
            | Value::Quantity
            | Value::IntOrString
            | Value::FieldsV1
            | Value::RawExtension => None,
        }
    }
}
