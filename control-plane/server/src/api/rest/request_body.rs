//! Request bodies: JSON, YAML, or Kubernetes' binary form, which newer Go clients send without asking whether the
//! server supports it.

use axum::body::Body;
use bosun_core::refusal::Refusal;
use bosun_proto::json::ReadJson;
use bosun_proto::request_size::{VALUES_MAX, check_json, check_protobuf};
use bosun_proto::runtime::Unknown;
use bosun_proto::{Kind, Object};
use bosun_yaml::YamlError;
use bytes::Bytes;
use http::{HeaderMap, StatusCode, header};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use prost::{Message, Name};
use serde_json::Value;

use super::json_reader;
use super::responses::RestError;
use super::view::View;
use crate::api::CONTENT_WAIT_MAX;
use crate::api::custom_versions::CustomVersion;

/// The largest body of a request, in bytes. Source: Kubernetes' limit.
const CONTENT_BYTES_MAX: usize = 3 << 20;
/// The first bytes of the binary form.
const MAGIC: &[u8] = b"k8s\0";

/// Reads the whole body.
pub(super) async fn read(body: Body) -> Result<Bytes, RestError> {
    let content = Limited::new(body, CONTENT_BYTES_MAX).collect();
    let Ok(content) = tokio::time::timeout(CONTENT_WAIT_MAX, content).await else {
        return Err(RestError::Http {
            code: StatusCode::REQUEST_TIMEOUT,
            reason: "Timeout",
            message: format!(
                "the request's body has not arrived within {} s",
                CONTENT_WAIT_MAX.as_secs()
            ),
        });
    };
    match content {
        Ok(content) => Ok(content.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(RestError::Http {
            code: StatusCode::PAYLOAD_TOO_LARGE,
            reason: "RequestEntityTooLarge",
            message: format!("the request carries more than {CONTENT_BYTES_MAX} bytes, the limit"),
        }),
        Err(error) => Err(Refusal::BadRequest(format!("the request ended early: {error}")).into()),
    }
}

/// A parsed body.
#[derive(Debug)]
pub(super) enum ParsedBody {
    /// JSON or YAML, and the paths of duplicate fields.
    Text { value: Value, duplicates: Vec<String> },
    /// A message, and the type that its envelope names.
    Binary {
        api_version: String,
        kind: String,
        raw: Bytes,
    },
}

/// The media type of the body, in lower case and without parameters.
pub(super) fn content_type(headers: &HeaderMap) -> String {
    let value = headers.get(header::CONTENT_TYPE);
    let text = value.and_then(|value| value.to_str().ok()).unwrap_or_default();
    text.split(';')
        .next()
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase()
}

/// The error for a body that cannot be parsed.
pub(super) fn invalid_body(error: impl std::fmt::Display) -> RestError {
    Refusal::BadRequest(format!("the body cannot be read: {error}")).into()
}

fn invalid_yaml(error: YamlError) -> RestError {
    let mut message = error.message;
    if let Some(duplicate) = error.duplicate {
        // Clients of Kubernetes know a duplicate field by these words.
        let words = format!("key {:?} already set in map", duplicate.name);
        message = message.replacen(&duplicate.to_string(), &words, 1);
    }
    invalid_body(format!("line {}: {message}", error.line))
}

/// Parses a body that can only be JSON.
pub(super) fn json(content: &[u8]) -> Result<Value, RestError> {
    check_json(content).map_err(invalid_body)?;
    serde_json::from_slice(content).map_err(invalid_body)
}

impl ParsedBody {
    /// Parses a body of the type that the headers name.
    pub(super) fn parse(headers: &HeaderMap, content: &Bytes) -> Result<Self, RestError> {
        match content_type(headers).as_str() {
            // Browsers can send text/plain and forms to any site without permission, so these are not read as JSON.
            "application/json" | "" => {
                check_json(content).map_err(invalid_body)?;
                let (value, duplicates) = json_reader::read(content).map_err(invalid_body)?;
                Ok(Self::Text { value, duplicates })
            }
            "application/yaml" => Self::yaml(content),
            "application/vnd.kubernetes.protobuf" => Self::binary(content),
            other => Err(unsupported_type(
                other,
                "application/json, application/yaml, application/vnd.kubernetes.protobuf",
            )),
        }
    }

    /// Parses YAML, which includes JSON.
    pub(super) fn yaml(content: &Bytes) -> Result<Self, RestError> {
        let text = bosun_yaml::decode(content).map_err(invalid_yaml)?;
        let documents = bosun_yaml::documents_within(&text, VALUES_MAX).map_err(invalid_yaml)?;
        match documents.as_slice() {
            [document] => Ok(Self::Text {
                value: document.to_json(),
                duplicates: Vec::new(),
            }),
            several => Err(invalid_body(format!(
                "{} documents instead of one",
                several.len()
            ))),
        }
    }

    fn binary(content: &Bytes) -> Result<Self, RestError> {
        let envelope = content.strip_prefix(MAGIC).ok_or_else(|| {
            invalid_body("not the binary form of Kubernetes: the first four bytes are wrong")
        })?;
        let Unknown { type_meta, raw, .. } = Unknown::decode(envelope).map_err(invalid_body)?;
        let meta = type_meta.unwrap_or_default();
        Ok(Self::Binary {
            api_version: meta.api_version,
            kind: meta.kind,
            raw,
        })
    }

    /// Converts the body into an object of the kind of `view`. Also returns complaints about unknown and duplicate
    /// fields.
    pub(super) fn object(self, view: View) -> Result<(Object, Vec<String>), RestError> {
        match self {
            Self::Binary {
                api_version,
                kind: named,
                raw,
            } => {
                check_kind(view, &api_version, &named)?;
                let object = view.decode(&raw)?;
                Ok((object, Vec::new()))
            }
            Self::Text {
                mut value,
                duplicates,
            } => {
                let Value::Object(fields) = &mut value else {
                    return Err(invalid_body("it is no object"));
                };
                let text = |name: &str| {
                    fields
                        .get(name)
                        .and_then(Value::as_str)
                        .unwrap_or_default()
                        .to_owned()
                };
                check_kind(view, &text("apiVersion"), &text("kind"))?;
                fields.insert("apiVersion".into(), view.api_version().into());
                fields.insert("kind".into(), view.kind().info().kind.into());
                let (object, unknown) = Object::from_json(view.stored(value)).map_err(invalid_body)?;
                let unknown = unknown.iter().map(|path| view.shown_path(path));
                Ok((object, complaints(unknown, &duplicates)))
            }
        }
    }

    /// Converts the body into a custom object. Also returns complaints about unknown and duplicate fields.
    pub(super) fn custom_object(self, custom: &CustomVersion) -> Result<(Object, Vec<String>), RestError> {
        let Self::Text {
            mut value,
            duplicates,
        } = self
        else {
            return Err(unsupported_type(
                "application/vnd.kubernetes.protobuf",
                "application/json, application/yaml",
            ));
        };
        check_custom_kind(custom, &value)?;
        let pruned = custom.version().prune(&mut value);
        let (mut object, unknown) = Object::from_json_of(Kind::CustomObject, value).map_err(invalid_body)?;
        if !custom.definition().is_namespaced() {
            object.metadata_mut().namespace.clear();
        }
        Ok((object, complaints(unknown.into_iter().chain(pruned), &duplicates)))
    }

    /// Converts the body into another message of the API. Unknown fields are ignored.
    pub(super) fn message<T: Name + Default + ReadJson>(self) -> Result<T, RestError> {
        match self {
            Self::Binary { raw, .. } => {
                check_size::<T>(&raw).and_then(|()| T::decode(raw).map_err(invalid_body))
            }
            Self::Text { value, .. } => T::read(value, &mut Vec::new()).map_err(invalid_body),
        }
    }
}

/// Refuses an encoded `M` that would take too much memory when it is decoded.
pub(super) fn check_size<M: Name>(message: &[u8]) -> Result<(), RestError> {
    check_protobuf::<M>(message, VALUES_MAX).map_err(invalid_body)
}

/// The body's kind must match the path. Clients that use a typed path may leave it out.
fn check_kind(expected: View, api_version: &str, kind: &str) -> Result<(), RestError> {
    let fits = |found: &str, wanted: &str| found.is_empty() || found == wanted;
    if fits(api_version, expected.api_version()) && fits(kind, expected.kind().info().kind) {
        return Ok(());
    }
    let message = format!(
        "the content is a {kind} of {api_version}, but the path is for a {} of {}",
        expected.kind().info().kind,
        expected.api_version()
    );
    Err(Refusal::BadRequest(message).into())
}

/// The body of a custom object must name the kind and version of the path.
pub(super) fn check_custom_kind(custom: &CustomVersion, document: &Value) -> Result<(), Refusal> {
    for (field, wanted) in [("apiVersion", custom.api_version()), ("kind", custom.kind())] {
        if document[field] != wanted {
            return Err(Refusal::BadField(
                field,
                format!("must be \"{wanted}\", to match the path of the request"),
            ));
        }
    }
    Ok(())
}

/// The texts by which Kubernetes reports unknown and duplicate fields.
pub(super) fn complaints(unknown: impl Iterator<Item = String>, duplicates: &[String]) -> Vec<String> {
    let unknown = unknown.map(|path| format!("unknown field \"{path}\""));
    let duplicates = duplicates
        .iter()
        .map(|path| format!("duplicate field \"{path}\""));
    unknown.chain(duplicates).collect()
}

/// The error for an unsupported content type.
pub(super) fn unsupported_type(found: &str, supported: &str) -> RestError {
    RestError::Http {
        code: StatusCode::UNSUPPORTED_MEDIA_TYPE,
        reason: "UnsupportedMediaType",
        message: format!(
            "the body of the request was in an unknown format (\"{found}\") - accepted media types include: {supported}"
        ),
    }
}

#[cfg(test)]
#[path = "request_body_tests.rs"]
mod tests;
