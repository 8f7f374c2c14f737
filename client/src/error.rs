//! Errors of requests, decoded so that programs can branch on them and people can read them.

use bosun_proto::meta_v1;
use prost::Message;
use std::error::Error as _;
use std::fmt;
use tonic::{Code, Status};

use crate::causes::cause_of_status;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// A server understood the request and refused it.
    #[error("{0}")]
    Refused(Box<ApiRefusal>),
    /// A watch cannot resume, because the server no longer has the changes after that version. List again.
    #[error("the changes after version {resource_version} are no longer kept; list again")]
    TooOld {
        /// The version of the request.
        resource_version: String,
    },
    /// No server could be reached.
    #[error("no server answers at {}: {detail}", addresses.join(", "))]
    Unreachable {
        /// The addresses that were tried.
        addresses: Vec<String>,
        /// The error of the last attempt.
        detail: String,
        /// Whether the request may have arrived nevertheless, because the connection broke while it was being sent.
        sent: bool,
    },
    /// There was no response in time. A write may have happened.
    #[error("no answer within the time limit{}", if detail.is_empty() { String::new() } else { format!(" ({detail})") })]
    Timeout {
        /// More details, if the server sent some.
        detail: String,
    },
    /// This client does not understand the response.
    #[error("unexpected answer from the server ({code}): {message}")]
    Unexpected {
        /// The gRPC code.
        code: String,
        /// The message of the response.
        message: String,
    },
}

/// A refusal as the server explains it (a meta.v1 Status).
#[derive(Clone, Debug, Default)]
pub struct ApiRefusal {
    /// A word for programs: NotFound, AlreadyExists, Conflict, Invalid, Forbidden ...
    pub reason: String,
    /// A sentence for people.
    pub message: String,
    /// The HTTP status that corresponds to the reason.
    pub code: i32,
    /// The name of the object concerned, if there is one.
    pub name: String,
    /// Its kind.
    pub kind: String,
    /// The details, field by field.
    pub causes: Vec<Cause>,
    /// When to retry, in seconds; 0 without advice.
    pub retry_after_seconds: i32,
}

/// A single problem.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// A word for programs: FieldValueRequired, FieldValueInvalid ...
    pub reason: String,
    /// A sentence for people.
    pub message: String,
    /// The path of the field, for example `spec.template.spec.containers[0].image`; may be empty.
    pub field: String,
}

impl fmt::Display for ApiRefusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl ApiError {
    /// The reason word of a refusal.
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Refused(refusal) => Some(&refusal.reason),
            Self::TooOld { .. }
            | Self::Unreachable { .. }
            | Self::Timeout { .. }
            | Self::Unexpected { .. } => None,
        }
    }

    /// Whether the server is older than the kind in the request, and so has no objects of it.
    pub fn is_unknown_kind(&self) -> bool {
        self.has_cause("UnknownKind")
    }

    /// Whether the object does not exist.
    pub fn is_not_found(&self) -> bool {
        self.reason() == Some("NotFound")
    }

    /// Whether an object of that name exists already.
    pub fn is_already_exists(&self) -> bool {
        self.reason() == Some("AlreadyExists")
    }

    /// Whether the object has changed since it was read.
    pub fn is_conflict(&self) -> bool {
        self.reason() == Some("Conflict")
    }

    /// Whether the server does not know the call, because it is older than this client.
    pub fn is_unknown_call(&self) -> bool {
        matches!(self, Self::Unexpected { code, .. } if *code == format!("{:?}", Code::Unimplemented))
    }

    /// Whether a PodDisruptionBudget forbids an eviction for now. It may go through once other pods are healthy.
    pub fn is_held_by_budget(&self) -> bool {
        self.has_cause("DisruptionBudget")
    }

    fn has_cause(&self, reason: &str) -> bool {
        match self {
            Self::Refused(refusal) => refusal.causes.iter().any(|cause| cause.reason == reason),
            Self::TooOld { .. }
            | Self::Unreachable { .. }
            | Self::Timeout { .. }
            | Self::Unexpected { .. } => false,
        }
    }

    /// Whether the problem is in the servers and not in the request, so that a retry may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Refused(_) if self.is_held_by_budget() => false,
            Self::Unreachable { .. } | Self::Timeout { .. } => true,
            Self::Refused(refusal) => {
                matches!(
                    refusal.reason.as_str(),
                    "ServiceUnavailable" | "ServerTimeout" | "Timeout" | "TooManyRequests"
                )
            }
            Self::TooOld { .. } | Self::Unexpected { .. } => false,
        }
    }

    /// Whether it is certain that no server has carried out the request.
    pub fn surely_not_done(&self) -> bool {
        match self {
            Self::Unreachable { sent, .. } => !sent,
            Self::Refused(refusal) => {
                matches!(refusal.reason.as_str(), "ServiceUnavailable" | "TooManyRequests")
            }
            Self::Timeout { .. } | Self::TooOld { .. } | Self::Unexpected { .. } => false,
        }
    }

    /// The same error for a request that an earlier attempt may have carried out.
    pub(crate) fn in_doubt(self) -> Self {
        match self {
            Self::Unreachable {
                addresses, detail, ..
            } => Self::Unreachable {
                addresses,
                detail,
                sent: true,
            },
            Self::Refused(refusal) if Self::Refused(refusal.clone()).surely_not_done() => Self::Timeout {
                detail: refusal.message,
            },
            other => other,
        }
    }

    /// Decodes the status of a call. `addresses` are those of the channel.
    pub fn from_status(status: &Status, addresses: &[String]) -> Self {
        if let Some(refusal) = refusal(status) {
            return Self::Refused(Box::new(refusal));
        }
        // The chain of sources shows what failed: the channel's connector reports an I/O error "not connected".
        let detail = problem(status);
        match status.code() {
            // A connection that ends during a request can have any of these codes.
            Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal
                if status.source().is_some() =>
            {
                Self::Unreachable {
                    addresses: addresses.to_vec(),
                    detail,
                    sent: !never_connected(status),
                }
            }
            Code::Unavailable => plain_refusal(status, "ServiceUnavailable", 503),
            Code::DeadlineExceeded => Self::Timeout {
                detail: status.message().to_owned(),
            },
            Code::NotFound => plain_refusal(status, "NotFound", 404),
            Code::AlreadyExists => plain_refusal(status, "AlreadyExists", 409),
            Code::Aborted => plain_refusal(status, "Conflict", 409),
            Code::InvalidArgument => plain_refusal(status, "Invalid", 422),
            Code::Unauthenticated => plain_refusal(status, "Unauthorized", 401),
            Code::PermissionDenied | Code::FailedPrecondition => plain_refusal(status, "Forbidden", 403),
            Code::ResourceExhausted => plain_refusal(status, "TooManyRequests", 429),
            Code::Unimplemented => Self::Unexpected {
                code: format!("{:?}", status.code()),
                message: "it is older than this program, and does not know the call; upgrade the servers"
                    .to_owned(),
            },
            Code::Ok
            | Code::Cancelled
            | Code::Unknown
            | Code::OutOfRange
            | Code::Internal
            | Code::DataLoss => Self::Unexpected {
                code: format!("{:?}", status.code()),
                message: status.message().to_owned(),
            },
        }
    }
}

/// The Kubernetes Status inside a gRPC status, if the server put one there.
fn refusal(status: &Status) -> Option<ApiRefusal> {
    if status.details().is_empty() {
        return None;
    }
    let mut refusal = ApiRefusal::from(meta_v1::Status::decode(status.details()).ok()?);
    if refusal.message.is_empty() {
        status.message().clone_into(&mut refusal.message);
    }
    Some(refusal)
}

impl From<meta_v1::Status> for ApiRefusal {
    fn from(status: meta_v1::Status) -> Self {
        let details = status.details.unwrap_or_default();
        let causes = details.causes.into_iter().map(|cause| Cause {
            reason: cause.reason,
            message: cause.message,
            field: cause.field,
        });
        Self {
            reason: status.reason,
            message: status.message,
            code: status.code,
            name: details.name,
            kind: details.kind,
            causes: causes.collect(),
            retry_after_seconds: details.retry_after_seconds,
        }
    }
}

fn plain_refusal(status: &Status, reason: &str, code: i32) -> ApiError {
    ApiError::Refused(Box::new(ApiRefusal {
        reason: reason.to_owned(),
        message: status.message().to_owned(),
        code,
        ..ApiRefusal::default()
    }))
}

/// The actual problem, which the chain of sources names last.
fn problem(status: &Status) -> String {
    let mut message = cause_of_status(status);
    // The TLS library adds the address of its documentation.
    if message.contains("without sending TLS close_notify") {
        "the server has closed the connection".clone_into(&mut message);
    }
    message
}

/// Whether the chain of sources contains the error of the dialler.
fn never_connected(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if error
            .downcast_ref::<std::io::Error>()
            .is_some_and(|error| error.kind() == std::io::ErrorKind::NotConnected)
        {
            return true;
        }
        source = error.source();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_decoded_from_the_details() {
        let cause = meta_v1::StatusCause {
            reason: "FieldValueInvalid".into(),
            message: "must not be negative".into(),
            field: "spec.replicas".into(),
        };
        let details = meta_v1::StatusDetails {
            name: "x".into(),
            kind: "jobs".into(),
            causes: vec![cause],
            ..Default::default()
        };
        let status = meta_v1::Status {
            reason: "Invalid".into(),
            message: "no".into(),
            code: 422,
            details: Some(details),
            ..Default::default()
        };
        let wire = Status::with_details(Code::InvalidArgument, "no", status.encode_to_vec().into());
        let error = ApiError::from_status(&wire, &[]);
        let ApiError::Refused(refusal) = &error else {
            panic!("{error:?}")
        };
        assert_eq!(
            (refusal.reason.as_str(), refusal.code, refusal.name.as_str()),
            ("Invalid", 422, "x")
        );
        assert_eq!(refusal.causes[0].field, "spec.replicas");
        assert!(!error.is_transient());
    }

    #[test]
    fn plain_codes_have_a_reason_too() {
        let error = ApiError::from_status(&Status::not_found("gone"), &[]);
        assert!(error.is_not_found() && error.to_string() == "gone");
        let error = ApiError::from_status(&Status::unavailable("no leader"), &[]);
        assert!(error.is_transient() && error.surely_not_done());
        let error = ApiError::from_status(&Status::deadline_exceeded(""), &[]);
        assert!(error.is_transient() && !error.surely_not_done());
    }

    /// Seen when a server was killed: the command line gave up although another server would have answered.
    #[test]
    fn a_request_that_went_down_with_its_connection_may_have_been_done() {
        let mut status = Status::cancelled("operation was canceled");
        status.set_source(std::sync::Arc::new(std::io::Error::other("connection lost")));
        let error = ApiError::from_status(&status, &[]);
        assert!(error.is_transient() && !error.surely_not_done(), "{error:?}");
        let mut status = Status::unknown("transport error");
        let end = "peer closed connection without sending TLS close_notify: https://docs.rs/rustls";
        status.set_source(std::sync::Arc::new(std::io::Error::other(end)));
        let text = ApiError::from_status(&status, &[]).to_string();
        assert!(text.ends_with("the server has closed the connection"), "{text}");
        // A server that cancels a request says so in its own status, and that is final.
        let error = ApiError::from_status(&Status::cancelled("no"), &[]);
        assert!(!error.is_transient(), "{error:?}");
    }
}
