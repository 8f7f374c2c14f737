//! Gives gRPC errors the details that standard tools expect, a `google.rpc.Status`.
//!
//! Inside a server, and for released clients, the details are a Kubernetes Status. The server that a client talks to converts them on
//! their way out, so this also covers the authenticator's refusals and the leader's.

use std::collections::HashMap;
use std::convert::Infallible;
use std::task::{Context, Poll};
use std::time::Duration;

use bosun_proto::api::jobs_server;
use bosun_proto::meta_v1;
use futures::FutureExt;
use futures::future::Map;
use http::{HeaderMap, Request, Response};
use http_body_util::BodyExt;
use prost::Message as _;
use tonic::body::Body;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};
use tower::Service;

use crate::headers::{ERROR_DETAILS, FORWARDED_BY};

/// The value of [`ERROR_DETAILS`] that asks for the standard form.
const STANDARD: &str = "google.rpc";
/// Whose reasons are in ErrorInfo.
const DOMAIN: &str = "bosun.dev";
/// The pause that RetryInfo advises if the refusal names none: about the time of an election.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Routes whose errors have the standard form for the clients that want it.
#[derive(Clone)]
pub(crate) struct StandardErrors<S>(pub(crate) S);

type Answer = Result<Response<Body>, Infallible>;

impl<S> Service<Request<Body>> for StandardErrors<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Map<S::Future, fn(Answer) -> Answer>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let headers = request.headers();
        let is_wanted = request.uri().path().split('/').nth(1) == Some(jobs_server::SERVICE_NAME)
            || headers.get(ERROR_DETAILS).is_some_and(|form| form == STANDARD);
        let finish: fn(Answer) -> Answer = if is_wanted && !headers.contains_key(FORWARDED_BY) {
            |answer| answer.map(converted)
        } else {
            |answer| answer
        };
        self.0.call(request).map(finish)
    }
}

/// The status is in the headers or, after messages, in the trailers.
fn converted(mut response: Response<Body>) -> Response<Body> {
    convert(response.headers_mut());
    if response.headers().contains_key(Status::GRPC_STATUS) {
        return response;
    }
    response.map(|body| {
        Body::new(body.map_frame(|mut frame| {
            if let Some(trailers) = frame.trailers_mut() {
                convert(trailers);
            }
            frame
        }))
    })
}

fn convert(headers: &mut HeaderMap) {
    let Some(status) = Status::from_header_map(headers).filter(|status| status.code() != Code::Ok) else {
        return;
    };
    let standard = Status::with_error_details(status.code(), status.message(), details_of(&status));
    let mut metadata = MetadataMap::from_headers(std::mem::take(headers));
    metadata.insert_bin(
        "grpc-status-details-bin",
        MetadataValue::from_bytes(standard.details()),
    );
    *headers = metadata.into_headers();
}

fn details_of(status: &Status) -> ErrorDetails {
    let refusal = meta_v1::Status::decode(status.details()).unwrap_or_default();
    let about = refusal.details.unwrap_or_default();
    let reason = if refusal.reason.is_empty() {
        format!("{:?}", status.code())
    } else {
        refusal.reason
    };
    let facts = [("group", about.group), ("kind", about.kind), ("name", about.name)].into_iter();
    let facts = facts.filter(|(_, value)| !value.is_empty());
    let facts: HashMap<_, _> = facts.map(|(name, value)| (name.to_owned(), value)).collect();
    let mut details = ErrorDetails::with_error_info(upper_snake_case(&reason), DOMAIN, facts);
    for cause in about.causes.into_iter().filter(|cause| !cause.field.is_empty()) {
        details.add_bad_request_violation(cause.field, cause.message);
    }
    if matches!(status.code(), Code::Unavailable | Code::ResourceExhausted) || about.retry_after_seconds > 0 {
        let advised = Duration::from_secs(about.retry_after_seconds.unsigned_abs().into());
        details.set_retry_info(Some(advised.max(RETRY_DELAY)));
    }
    details
}

/// `NotFound` becomes `NOT_FOUND`. Source: the rule for reasons in google.rpc.ErrorInfo.
fn upper_snake_case(word: &str) -> String {
    let mut text = String::new();
    for letter in word.chars() {
        if letter.is_ascii_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(letter.to_ascii_uppercase());
    }
    text
}

#[cfg(test)]
mod tests {
    use bosun_core::refusal::Refusal;

    use super::details_of;
    use crate::refusals::status_of;

    fn wrong_fields(refusal: Refusal) -> Vec<String> {
        let details = details_of(&status_of(refusal));
        let violations = details
            .bad_request()
            .into_iter()
            .flat_map(|bad| &bad.field_violations);
        violations.map(|violation| violation.field.clone()).collect()
    }

    #[test]
    fn the_first_word_of_a_message_is_no_field() {
        assert_eq!(
            wrong_fields(Refusal::BadField("port", "required".into())),
            ["port"]
        );
        assert!(wrong_fields(Refusal::BadRequest("tar: not found".into())).is_empty());
    }
}
