//! Converts gRPC messages for the operations.

use bosun_core::refusal::Refusal;
use bosun_proto::{Key, Kind, Object, api};

/// The kind a request names.
pub(super) fn kind_of(wire: i32) -> Result<Kind, Refusal> {
    api::Kind::try_from(wire)
        .ok()
        .and_then(|kind| Kind::try_from(kind).ok())
        .ok_or_else(|| {
            let known: Vec<_> = Kind::ALL
                .iter()
                .map(|kind| api::Kind::from(*kind).as_str_name())
                .collect();
            Refusal::UnknownKind(format!(
                "kind: {wire} is none of the known kinds; use one of: {}",
                known.join(", ")
            ))
        })
}

/// The key a request names.
pub(super) fn key_of(kind: i32, namespace: &str, name: &str) -> Result<Key, Refusal> {
    let kind = kind_of(kind)?;
    if name.is_empty() {
        return Err(Refusal::BadRequest("name: required".into()));
    }
    let namespace = match (kind.info().namespaced, namespace) {
        (false, _) => "",
        (true, "") => "default",
        (true, namespace) => namespace,
    };
    Ok(Key::new(kind, namespace, name))
}

/// The object a request carries.
pub(super) fn object_of(wire: Option<api::Object>) -> Result<Object, Refusal> {
    wire.and_then(Object::from_wire)
        .map(bosun_core::admission::without_stray_namespace)
        .ok_or_else(|| Refusal::BadRequest("object: required, with exactly one of its kinds set".into()))
}
