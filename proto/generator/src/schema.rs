//! Writes the static table of `proto/src/schema.rs`: messages and fields as Kubernetes JSON has them, with their comments and with the
//! options that say how changes to them are merged.

use std::collections::BTreeMap;
use std::fmt::Write;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor, Value};

use super::options::{is_set, is_set_on_message, value_of};
use super::{HEADER, json};

/// The statics `M0`, `M1` ... and the implementations of `crate::schema::Described`, which bosun-proto includes.
pub(crate) fn generate(pool: &DescriptorPool, scalars: &[&str]) -> String {
    let messages = json::messages(pool, scalars);
    let numbers: BTreeMap<_, _> = messages
        .iter()
        .enumerate()
        .map(|(number, message)| (message.full_name(), number))
        .collect();
    let mut code = HEADER.to_owned();
    for (number, message) in messages.iter().enumerate() {
        message_code(&mut code, number, message, &numbers).expect("writing to a String does not fail");
    }
    code
}

fn message_code(
    code: &mut String,
    number: usize,
    message: &MessageDescriptor,
    numbers: &BTreeMap<&str, usize>,
) -> std::fmt::Result {
    let path = message.path();
    let description = comment(message, path);
    let atomic = is_set_on_message(message, "atomic_message");
    writeln!(
        code,
        "static M{number}: Message = Message {{ name: {:?}, description: {description:?}, atomic: {atomic}, fields: &[",
        upstream_name(message)
    )?;
    for (name, field) in json_fields(message) {
        field_code(code, &name, &field, numbers)?;
    }
    writeln!(code, "] }};")?;
    writeln!(
        code,
        "impl crate::schema::Described for {} {{ fn schema() -> &'static Message {{ &M{number} }} }}",
        json::rust_type(message)
    )
}

/// The fields by their names in JSON, with those of messages that stand inline.
fn json_fields(message: &MessageDescriptor) -> BTreeMap<String, FieldDescriptor> {
    let mut fields = BTreeMap::new();
    for field in message.fields() {
        match field.kind() {
            Kind::Message(inner) if is_set(&field, "inline") => fields.extend(json_fields(&inner)),
            _ => {
                fields.insert(field.name().to_owned(), field);
            }
        }
    }
    fields
}

fn field_code(
    code: &mut String,
    name: &str,
    field: &FieldDescriptor,
    numbers: &BTreeMap<&str, usize>,
) -> std::fmt::Result {
    let description = comment(field.parent_message(), field.path());
    let (shape, kind) = if field.is_map() {
        let entry = field.kind();
        let entry = entry.as_message().expect("a map is a list of entries");
        ("Map", entry.map_entry_value_field().kind())
    } else if field.is_list() {
        ("List", field.kind())
    } else {
        ("One", field.kind())
    };
    let is_required = is_set(field, "always") || is_set(field, "required");
    writeln!(
        code,
        "Field {{ name: {name:?}, description: {description:?}, shape: Shape::{shape}, value: {}, is_required: {is_required}, merging: {} }},",
        value_code(&kind, numbers),
        merging_code(field)
    )
}

fn value_code(kind: &Kind, numbers: &BTreeMap<&str, usize>) -> String {
    match kind {
        Kind::Bool => "Value::Flag".into(),
        Kind::Int32 => "Value::Int32".into(),
        Kind::Int64 => "Value::Int64".into(),
        Kind::String => "Value::Text".into(),
        Kind::Bytes => "Value::Bytes".into(),
        Kind::Message(inner) => match numbers.get(inner.full_name()) {
            Some(number) => format!("Value::Message(&M{number})"),
            None if inner.name() == "JSONSchemaProps" => "Value::RawExtension".into(),
            // A scalar written by hand, under its own name.
            None => format!("Value::{}", inner.name()),
        },
        other => panic!("Kubernetes has no fields of the type {other:?}"),
    }
}

fn merging_code(field: &FieldDescriptor) -> String {
    let text = |name| match value_of(field, name) {
        Some(Value::String(text)) => text,
        _ => String::new(),
    };
    let list_map_keys: Vec<String> = match value_of(field, "list_map_key") {
        Some(Value::List(keys)) => keys
            .iter()
            .filter_map(|key| key.as_str().map(str::to_owned))
            .collect(),
        _ => Vec::new(),
    };
    let (list_set, atomic) = (is_set(field, "list_set"), is_set(field, "atomic"));
    let (key, strategy, default) = (text("patch_merge_key"), text("patch_strategy"), text("default"));
    let is_plain = list_map_keys.is_empty()
        && !list_set
        && !atomic
        && [&key, &strategy, &default].iter().all(|text| text.is_empty());
    if is_plain {
        return "&PLAIN".into();
    }
    let strategy = if strategy.is_empty() && !key.is_empty() {
        "merge"
    } else {
        &strategy
    };
    format!(
        "&Merging {{ list_map_keys: &{list_map_keys:?}, list_set: {list_set}, atomic: {atomic}, patch_merge_key: {key:?}, \
         patch_strategy: {strategy:?}, default: {default:?} }}"
    )
}

/// The comment before a message or field, as one line.
fn comment(message: &MessageDescriptor, path: &[i32]) -> String {
    let file = message.parent_file_descriptor_proto();
    let info = file.source_code_info.as_ref();
    let mut locations = info.iter().flat_map(|info| &info.location);
    let text = locations
        .find(|location| location.path == path)
        .map_or("", |location| location.leading_comments());
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The name in Kubernetes' OpenAPI documents: `io.k8s.api.batch.v1.Job` for the message `k8s.io.api.batch.v1.Job`.
fn upstream_name(message: &MessageDescriptor) -> String {
    let name = message.full_name();
    format!("io.k8s.{}", name.strip_prefix(json::PREFIX).unwrap_or(name))
        // Upstream keeps these two groups with their servers.
        .replace(
            ".api.apiextensions.",
            ".apiextensions-apiserver.pkg.apis.apiextensions.",
        )
        .replace(
            ".api.apiregistration.",
            ".kube-aggregator.pkg.apis.apiregistration.",
        )
}
