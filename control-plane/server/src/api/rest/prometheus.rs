//! `/metrics`, for monitoring programs. [`crate::metrics`] says what is in it.

use axum::body::Body;
use axum::response::Response;
use http::{Method, StatusCode};
use tokio_stream::wrappers::ReceiverStream;

use super::query::Query;
use super::responses::{RestError, response_of_type};
use crate::metrics::Metrics;

pub(super) const PATH: &str = "/metrics";

pub(super) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The parameter with the name of a metric. It may be there several times. Source: the libraries of Prometheus.
const NAME: &str = "name[]";

/// Responds to a request.
pub(super) fn response(method: &Method, query: &Query, metrics: &Metrics) -> Result<Response, RestError> {
    if method != Method::GET {
        return Err(RestError::method_not_allowed(method));
    }
    let names = query.all(NAME).map(str::to_owned).collect();
    let pieces = ReceiverStream::new(metrics.write(names)?);
    Ok(response_of_type(
        StatusCode::OK,
        CONTENT_TYPE,
        Body::from_stream(pieces),
    ))
}
