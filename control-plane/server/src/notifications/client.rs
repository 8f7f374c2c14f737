//! The connection to the world outside of the cluster, which the program passes in.

use std::fmt;
use std::time::Duration;

use bosun_controllers::notifications::WebhookRequest;
use futures::future::BoxFuture;

/// Posts messages and pings to addresses that users have chosen. It decides which addresses are allowed.
pub trait WebhookClient: fmt::Debug + Send + Sync {
    /// Posts a request. The caller limits the time.
    fn post<'a>(&'a self, request: &'a WebhookRequest) -> BoxFuture<'a, Result<(), WebhookError>>;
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
