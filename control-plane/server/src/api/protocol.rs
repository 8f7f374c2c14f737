//! The protocols of the API.

use bosun_core::refusal::Refusal;
use http::Response;
use tonic::body::Body;

use super::rest;
use crate::refusals::status_of;

/// The protocol of a request. It decides the form of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Grpc,
    Rest,
}

impl Protocol {
    /// gRPC paths consist of a service, whose name contains dots, and a method.
    pub(crate) fn of(path: &str) -> Self {
        let mut parts = path.split('/').skip(1);
        let service = parts.next().unwrap_or_default();
        let is_method = parts.next().is_some() && parts.next().is_none();
        if is_method && service.contains('.') && !service.starts_with('.') {
            Self::Grpc
        } else {
            Self::Rest
        }
    }

    /// A refusal in the form of this protocol.
    pub(crate) fn refused(self, refusal: Refusal) -> Response<Body> {
        match self {
            Self::Grpc => status_of(refusal).into_http(),
            Self::Rest => rest::refused(refusal).map(Body::new),
        }
    }
}
