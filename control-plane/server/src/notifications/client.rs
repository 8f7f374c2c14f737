//! The connection to the world outside of the cluster, which the program passes in.

use std::fmt;
use std::time::Duration;

use bosun_controllers::notifications::WebhookRequest;
use bytes::Bytes;
use futures::future::BoxFuture;

/// Posts messages, pings and reviews to addresses that users have chosen. It decides which addresses are allowed.
pub trait WebhookClient: fmt::Debug + Send + Sync {
    /// Posts a request. The caller limits the time.
    fn post<'a>(&'a self, request: &'a WebhookRequest) -> BoxFuture<'a, Result<(), WebhookError>>;

    /// Posts a review to an admission or conversion webhook, and returns the body of a successful answer. The caller limits the time.
    fn call<'a>(&'a self, call: &'a WebhookCall) -> BoxFuture<'a, Result<Vec<u8>, String>>;
}

/// A request to an admission or conversion webhook.
#[derive(Clone, Debug)]
pub struct WebhookCall {
    /// Begins with `https://`.
    pub url: String,
    /// The only trusted certificates, in PEM. If empty, those of the machine count.
    pub ca_bundle: Vec<u8>,
    /// JSON.
    pub body: Bytes,
    /// A larger answer is an error.
    pub answer_bytes_max: usize,
}

/// Why a receiver has not taken a request.
///
/// The text is for people. It does not have the address, which may be a secret. It repeats nothing of the answer but the status code:
/// users could read by it what only the server's machine can reach.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WebhookError {
    /// The receiver may take the same request later.
    #[error("{0}")]
    Unavailable(String),
    /// The receiver wants no request for this long.
    #[error("{0}")]
    Throttled(String, Duration),
    /// The receiver has an internal error, which this request may have caused.
    #[error("{0}")]
    Failed(String),
    /// The receiver does not want this request.
    #[error("{0}")]
    Refused(String),
    /// The address is out of use for good.
    #[error("{0}")]
    Gone(String),
}
