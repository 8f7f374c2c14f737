//! Responses: JSON documents, and errors as a Kubernetes Status.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bosun_core::refusal::Refusal;
use bosun_proto::meta_v1::{ListMeta, Status, StatusDetails};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use serde::Serialize;
use serde_json::Value;

use crate::headers::{NOT_LED, UNDECIDED};

/// Why a request failed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RestError {
    /// A refusal of the core or of the operations.
    Refused(Refusal),
    /// A problem with the HTTP request itself.
    Http {
        code: StatusCode,
        /// A single word that programs use to tell errors apart.
        reason: &'static str,
        message: String,
    },
    /// A complete Status, with details about something that is not an object of the state.
    Status(Box<Status>),
}

impl From<Refusal> for RestError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl RestError {
    /// Nothing has this path.
    pub(crate) fn no_such_path() -> Self {
        Self::Http {
            code: StatusCode::NOT_FOUND,
            reason: "NotFound",
            message: "the server could not find the requested resource".into(),
        }
    }

    /// A query parameter has a value that the request cannot have.
    pub(crate) fn invalid_parameter(name: &str, problem: &str) -> Self {
        Self::Http {
            code: StatusCode::UNPROCESSABLE_ENTITY,
            reason: "Invalid",
            message: format!("{name}: {problem}"),
        }
    }

    /// The path exists, but does not support this method.
    pub(crate) fn method_not_allowed(method: &http::Method) -> Self {
        Self::Http {
            code: StatusCode::METHOD_NOT_ALLOWED,
            reason: "MethodNotAllowed",
            message: format!("{method} is not supported for what this path names"),
        }
    }

    fn status(&self) -> Status {
        match self {
            Self::Refused(refusal) => refusal.to_status(),
            Self::Http {
                code,
                reason,
                message,
            } => Status {
                status: "Failure".into(),
                message: message.clone(),
                reason: (*reason).into(),
                details: Some(StatusDetails::default()),
                code: code.as_u16().into(),
                ..Status::default()
            },
            Self::Status(status) => (**status).clone(),
        }
    }
}

impl IntoResponse for RestError {
    fn into_response(self) -> Response {
        let status = self.status();
        let code = u16::try_from(status.code)
            .ok()
            .and_then(|code| StatusCode::from_u16(code).ok())
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = json_response(code, &status_document(status));
        // For the server that forwards the request: whether it may retry elsewhere.
        let mark = match &self {
            Self::Refused(Refusal::NotLed(_)) => Some(NOT_LED),
            Self::Refused(Refusal::Undecided(_)) => Some(UNDECIDED),
            Self::Refused(_) | Self::Http { .. } | Self::Status(_) => None,
        };
        let headers = response.headers_mut();
        if let Some(mark) = mark {
            headers.insert(HeaderName::from_static(mark), HeaderValue::from_static("true"));
        }
        if code == StatusCode::SERVICE_UNAVAILABLE || matches!(self, Self::Refused(Refusal::Overloaded(_))) {
            // Nothing was done. With this header, Kubernetes clients retry by themselves.
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

/// A Status as a document, with apiVersion and kind.
pub(crate) fn status_document(mut status: Status) -> Value {
    status.metadata.get_or_insert_with(ListMeta::default);
    typed_document("v1", "Status", &status)
}

/// A Status that reports success, with the object concerned.
pub(crate) fn success_response(code: StatusCode, details: Option<StatusDetails>) -> Response {
    let status = Status {
        status: "Success".into(),
        details,
        code: if code == StatusCode::OK {
            0
        } else {
            code.as_u16().into()
        },
        ..Status::default()
    };
    json_response(code, &status_document(status))
}

/// A message with apiVersion and kind.
pub(crate) fn typed_document(api_version: &str, kind: &str, message: &impl Serialize) -> Value {
    let mut document = serde_json::to_value(message).expect("messages have string keys and no failing parts");
    if let Value::Object(fields) = &mut document {
        fields.insert("apiVersion".into(), api_version.into());
        fields.insert("kind".into(), kind.into());
    }
    document
}

/// A JSON document.
pub(crate) fn json_response(code: StatusCode, document: &impl Serialize) -> Response {
    let bytes = serde_json::to_vec(document).expect("documents have string keys and no failing parts");
    response_of_type(code, "application/json", Body::from(bytes))
}

/// A response with this content type.
pub(crate) fn response_of_type(code: StatusCode, content_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = code;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(
        header::CACHE_CONTROL,
        HeaderValue::from_static("no-cache, private"),
    );
    response
}

/// A response has at most this many warnings, and one that counts the others. Clients refuse a response with too many headers.
const WARNINGS_MAX: usize = 100;

/// Adds warnings, which kubectl prints. 299 is the code for warnings of any kind.
pub(crate) fn add_warnings(headers: &mut HeaderMap, warnings: &[String]) {
    let (shown, others) = warnings.split_at(warnings.len().min(WARNINGS_MAX));
    let rest = (!others.is_empty()).then(|| format!("and {} more warnings", others.len()));
    for warning in shown.iter().chain(&rest) {
        let printable = |char: char| {
            if char.is_ascii() && !char.is_ascii_control() {
                char
            } else {
                '?'
            }
        };
        let quoted: String = warning
            .chars()
            .map(printable)
            .collect::<String>()
            .replace('\\', "\\\\")
            .replace('"', "\\\"");
        if let Ok(value) = HeaderValue::from_str(&format!("299 - \"{quoted}\"")) {
            headers.append(header::WARNING, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_quoted_and_cannot_add_headers() {
        let mut headers = HeaderMap::new();
        add_warnings(&mut headers, &["unknown field \"a\\b\"\r\nX: é".to_owned()]);
        assert_eq!(
            headers[header::WARNING],
            r#"299 - "unknown field \"a\\b\"??X: ?""#
        );
    }

    #[test]
    fn surplus_warnings_are_only_counted() {
        let mut headers = HeaderMap::new();
        add_warnings(&mut headers, &vec!["unknown field".to_owned(); 40_000]);
        let last = headers.get_all(header::WARNING).iter().nth(WARNINGS_MAX).unwrap();
        assert_eq!(
            (headers.len(), last.to_str().unwrap()),
            (101, r#"299 - "and 39900 more warnings""#)
        );
    }

    #[test]
    fn only_what_was_surely_not_done_asks_for_another_try() {
        let answer = |refusal| RestError::Refused(refusal).into_response();
        let not_led = answer(Refusal::NotLed("no".into()));
        assert_eq!(not_led.headers()[header::RETRY_AFTER], "1");
        assert!(not_led.headers().contains_key(NOT_LED));
        let undecided = answer(Refusal::Undecided("?".into()));
        assert_eq!(undecided.status(), StatusCode::GATEWAY_TIMEOUT);
        assert!(!undecided.headers().contains_key(header::RETRY_AFTER));
    }
}
