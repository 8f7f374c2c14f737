//! Writes the Rust code for Kubernetes JSON, message by message, from the descriptors. Derived serde code will not do: it
//! loses the path of a wrong value and the names of unknown fields wherever a message stands inline in another.

use std::collections::BTreeSet;
use std::fmt::Write;

use heck::{ToSnakeCase, ToUpperCamelCase};
use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

use super::options::is_set;
use super::{HEADER, TIMES};

/// How the names of Kubernetes' packages begin.
pub(crate) const PREFIX: &str = "k8s.io.";
/// The only one of them whose messages have no fields in JSON: they wrap objects in the binary form, or are scalars.
const BINARY_ONLY: &str = "k8s.io.apimachinery.pkg.runtime";
/// Its JSON is written by hand in `proto/src/custom.rs`.
const CUSTOM_OBJECT: &str = "k8s.io.api.custom.v1.CustomObject";

/// The implementations of `crate::json::Message` and `crate::times::Times`, which bosun-proto includes.
/// `scalars` are left to hand-written code.
pub(crate) fn generate(pool: &DescriptorPool, scalars: &[&str]) -> String {
    let messages = messages(pool, scalars);
    let timed = with_times(&messages);
    let mut code = HEADER.to_owned();
    for message in &messages {
        json_code(&mut code, message)
            .and_then(|()| times_code(&mut code, message, &timed))
            .expect("writing to a String does not fail");
    }
    code
}

/// The messages that have fields in JSON.
pub(crate) fn messages(pool: &DescriptorPool, scalars: &[&str]) -> Vec<MessageDescriptor> {
    pool.all_messages()
        .filter(|message| message.package_name().starts_with(PREFIX) && message.package_name() != BINARY_ONLY)
        .filter(|message| !message.is_map_entry() && !scalars.contains(&message.full_name()))
        .collect()
}

fn json_code(code: &mut String, message: &MessageDescriptor) -> std::fmt::Result {
    if message.full_name() == CUSTOM_OBJECT {
        return Ok(());
    }
    let name = rust_type(message);
    let inline = message.fields().find(|field| is_set(field, "inline"));
    writeln!(code, "impl crate::json::Message for {name} {{")?;
    writeln!(
        code,
        "fn read_field(&mut self, field: &str, value: Value, unknown: &mut Vec<String>) -> Read {{"
    )?;
    writeln!(code, "match field {{")?;
    for field in message.fields().filter(|field| !is_set(field, "inline")) {
        let read = if is_set(&field, "objects") {
            "crate::json::read_objects"
        } else {
            "ReadJson::read"
        };
        writeln!(
            code,
            "{:?} => self.{} = {read}(value, unknown)?,",
            field.name(),
            rust_field(&field)
        )?;
    }
    match &inline {
        Some(field) => {
            writeln!(
                code,
                "_ => return crate::json::read_inline(&mut self.{}, field, value, unknown),",
                rust_field(field)
            )?;
        }
        None => writeln!(code, "_ => return Ok(Some(value)),")?,
    }
    writeln!(code, "}}\nOk(None)\n}}")?;
    writeln!(
        code,
        "fn write_fields<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {{"
    )?;
    for field in message.fields() {
        let rust = rust_field(&field);
        if is_set(&field, "inline") {
            writeln!(
                code,
                "if let Some(inline) = &self.{rust} {{ inline.write_fields(map)?; }}"
            )?;
        } else if let Some(write) = special_writer(&field) {
            writeln!(
                code,
                "crate::json::{write}(map, {:?}, &self.{rust})?;",
                field.name()
            )?;
        } else if is_set(&field, "always") || is_set(&field, "printed") {
            writeln!(code, "map.serialize_entry({:?}, &self.{rust})?;", field.name())?;
        } else {
            writeln!(
                code,
                "crate::json::write_entry(map, {:?}, &self.{rust})?;",
                field.name()
            )?;
        }
    }
    writeln!(code, "Ok(())\n}}\n}}")?;
    writeln!(code, "crate::json::implement_serde!({name});")
}

fn times_code(code: &mut String, message: &MessageDescriptor, timed: &BTreeSet<String>) -> std::fmt::Result {
    if !timed.contains(message.full_name()) {
        return Ok(());
    }
    let (mut drop_zero, mut is_finer, mut cut) = (String::new(), String::new(), String::new());
    for field in message.fields() {
        let rust = rust_field(&field);
        match field.kind() {
            Kind::Message(inner) if TIMES.contains(&inner.full_name()) => {
                writeln!(drop_zero, "crate::times::drop_zero_time(&mut self.{rust});")?;
                writeln!(is_finer, "|| crate::times::is_finer(self.{rust})")?;
                writeln!(cut, "crate::times::cut(&mut self.{rust});")?;
            }
            Kind::Message(inner) if timed.contains(inner.full_name()) => {
                writeln!(drop_zero, "self.{rust}.drop_zero_times();")?;
                writeln!(is_finer, "|| self.{rust}.has_finer_times()")?;
                writeln!(cut, "self.{rust}.cut_times();")?;
            }
            _ => {}
        }
    }
    let name = rust_type(message);
    writeln!(
        code,
        "impl crate::times::Times for {name} {{\nfn drop_zero_times(&mut self) {{\n{drop_zero}}}\n\
         fn has_finer_times(&self) -> bool {{\nfalse {is_finer}}}\nfn cut_times(&mut self) {{\n{cut}}}\n}}"
    )
}

/// The function of `crate::json` for a field that serde would write in another form than Kubernetes.
fn special_writer(field: &FieldDescriptor) -> Option<&'static str> {
    if is_set(field, "objects") {
        Some("write_objects")
    } else if is_map_of_bytes(field) {
        Some("write_base64")
    } else {
        (field.kind() == Kind::Bytes).then_some("write_bytes")
    }
}

/// Whether the field is a map of bytes, such as the data of a Secret. Its values are base64 in JSON.
fn is_map_of_bytes(field: &FieldDescriptor) -> bool {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind() == Kind::Bytes,
        _ => false,
    }
}

/// The messages that hold a Time somewhere below them.
fn with_times(messages: &[MessageDescriptor]) -> BTreeSet<String> {
    let mut timed = BTreeSet::new();
    loop {
        let before = timed.len();
        for message in messages {
            let holds = message.fields().any(|field| match field.kind() {
                Kind::Message(inner) => {
                    TIMES.contains(&inner.full_name()) || timed.contains(inner.full_name())
                }
                _ => false,
            });
            if holds {
                timed.insert(message.full_name().to_owned());
            }
        }
        if timed.len() == before {
            return timed;
        }
    }
}

/// The path of the type that prost writes for a message.
pub(crate) fn rust_type(message: &MessageDescriptor) -> String {
    let package = message.package_name().replace('.', "::");
    format!(
        "crate::generated::{package}::{}",
        message.name().to_upper_camel_case()
    )
}

/// The name of the field that prost writes.
fn rust_field(field: &FieldDescriptor) -> String {
    let name = snake_case(field.name());
    match name.as_str() {
        "type" | "continue" | "ref" | "use" | "in" | "for" | "match" | "mod" | "where" | "enum" => {
            format!("r#{name}")
        }
        _ => name,
    }
}

/// `hostIPs` is host_ips, not host_i_ps.
pub(crate) fn snake_case(name: &str) -> String {
    name.replace("IPs", "Ips")
        .replace("CIDRs", "Cidrs")
        .replace("URLs", "Urls")
        .to_snake_case()
}
