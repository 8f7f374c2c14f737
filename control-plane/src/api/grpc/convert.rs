//! Converts gRPC messages for the operations, and refusals into statuses.

use bosun_core::refusal::Refusal;
use bosun_proto::{Key, Kind, Object, api};
use prost::Message;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

use crate::headers::{NOT_LED, UNDECIDED};

/// A refusal as a gRPC status; its details are the encoded Kubernetes Status.
pub(crate) fn status_of(refusal: Refusal) -> Status {
    let code = match &refusal {
        Refusal::NotFound(_) => Code::NotFound,
        Refusal::AlreadyExists(_) => Code::AlreadyExists,
        Refusal::Conflict(..) | Refusal::Managed(_) => Code::Aborted,
        Refusal::Invalid(..) | Refusal::BadRequest(_) => Code::InvalidArgument,
        Refusal::Forbidden(..) => Code::FailedPrecondition,
        Refusal::Denied(_) => Code::PermissionDenied,
        Refusal::Blocked { .. } | Refusal::Overloaded(_) => Code::ResourceExhausted,
        Refusal::Expired(_) => Code::OutOfRange,
        Refusal::Unavailable(_) | Refusal::NotLed(_) => Code::Unavailable,
        Refusal::Undecided(_) | Refusal::TooNew { .. } => Code::DeadlineExceeded,
    };
    let mut metadata = MetadataMap::new();
    let marked = match &refusal {
        Refusal::NotLed(_) => Some(NOT_LED),
        Refusal::Undecided(_) => Some(UNDECIDED),
        Refusal::NotFound(_)
        | Refusal::AlreadyExists(_)
        | Refusal::Conflict(..)
        | Refusal::Managed(_)
        | Refusal::Invalid(..)
        | Refusal::Forbidden(..)
        | Refusal::Denied(_)
        | Refusal::Blocked { .. }
        | Refusal::BadRequest(_)
        | Refusal::Expired(_)
        | Refusal::TooNew { .. }
        | Refusal::Overloaded(_)
        | Refusal::Unavailable(_) => None,
    };
    if let Some(mark) = marked {
        metadata.insert(mark, MetadataValue::from_static("true"));
    }
    Status::with_details_and_metadata(
        code,
        refusal.to_string(),
        refusal.to_status().encode_to_vec().into(),
        metadata,
    )
}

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
            Refusal::BadRequest(format!(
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
