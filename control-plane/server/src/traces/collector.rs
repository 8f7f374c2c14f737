//! The connection to the collector, which the program passes in.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;

/// Sends spans to a collector. Knows its address, and the headers that it wants.
pub trait TraceCollector: fmt::Debug + Send + Sync {
    /// Posts the body of a request of OTLP, in its binary form, and returns the body of the answer. The caller limits the time.
    fn post(&self, body: Bytes) -> BoxFuture<'_, Result<Bytes, CollectorError>>;
}

/// Why a collector has not taken a request, for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CollectorError {
    /// It may take the same request later.
    #[error("{0}")]
    Unavailable(String),
    /// It may take the same request after this time.
    #[error("{0}")]
    Throttled(String, Duration),
    /// It does not want this request.
    #[error("{0}")]
    Refused(String),
}
