//! Converts errors of raft into refusals of the API, and refusals into gRPC statuses.

use bosun_core::refusal::Refusal;
use bosun_raft::{ProposeError, ReadError};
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
        Refusal::Invalid(..) | Refusal::BadRequest(_) | Refusal::BadField(..) | Refusal::UnknownKind(_) => {
            Code::InvalidArgument
        }
        Refusal::Forbidden(..) | Refusal::NamespaceTerminating(_) | Refusal::Reviewed(_) => {
            Code::FailedPrecondition
        }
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
        | Refusal::NamespaceTerminating(_)
        | Refusal::Denied(_)
        | Refusal::Reviewed(_)
        | Refusal::Blocked { .. }
        | Refusal::BadRequest(_)
        | Refusal::BadField(..)
        | Refusal::UnknownKind(_)
        | Refusal::Expired(_)
        | Refusal::TooNew { .. }
        | Refusal::Overloaded(_)
        | Refusal::Unavailable(_) => None,
    };
    if let Some(mark) = marked {
        metadata.insert(mark, MetadataValue::from_static("true"));
    }
    // Our clients act on the reason, for example by a retry. So a webhook does not get to choose it.
    let mut details = refusal.to_status();
    refusal.reason().clone_into(&mut details.reason);
    Status::with_details_and_metadata(
        code,
        refusal.to_string(),
        details.encode_to_vec().into(),
        metadata,
    )
}

/// Why a read cannot be guaranteed to be current, in the terms of the API. A retry, or another server, may succeed.
pub(crate) fn refusal_of_read(error: ReadError) -> Refusal {
    match error {
        ReadError::ForwardToLeader(_) | ReadError::NoLeader | ReadError::Outage { .. } => {
            Refusal::NotLed(error.to_string())
        }
        ReadError::Unanswered { .. } | ReadError::Behind { .. } | ReadError::Stopped { .. } => {
            Refusal::Unavailable(error.to_string())
        }
    }
}

/// Why raft did not take a proposal, in the terms of the API.
pub(crate) fn refusal_of_proposal(error: ProposeError) -> Refusal {
    match error {
        ProposeError::TooLarge { .. } | ProposeError::KindTooNew { .. } => {
            Refusal::BadRequest(error.to_string())
        }
        ProposeError::ForwardToLeader(_)
        | ProposeError::NoLeader
        | ProposeError::ClusterForming
        | ProposeError::ServerTooOld { .. } => Refusal::NotLed(error.to_string()),
        ProposeError::Unknown | ProposeError::Stopped { .. } => Refusal::Undecided(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_surely_not_done_is_told_so_that_clients_repeat_it() {
        assert_eq!(
            refusal_of_proposal(ProposeError::NoLeader).reason(),
            "ServiceUnavailable"
        );
        assert_eq!(
            refusal_of_proposal(ProposeError::ClusterForming).reason(),
            "ServiceUnavailable"
        );
        assert_eq!(refusal_of_proposal(ProposeError::Unknown).reason(), "Timeout");
        let reason = "the disk is full".to_owned();
        assert_eq!(
            refusal_of_proposal(ProposeError::Stopped { reason }).reason(),
            "Timeout"
        );
        let (bytes, most) = (2, 1);
        assert_eq!(
            refusal_of_proposal(ProposeError::TooLarge { bytes, most }).reason(),
            "BadRequest"
        );
    }
}
