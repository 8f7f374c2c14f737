//! The headers of our own, by name. gRPC calls them metadata.

/// From clients: the id of a write, which all repetitions of it share.
pub(crate) const REQUEST_ID: &str = "bosun-request-id";

/// From clients: the form in which they want the details of gRPC errors.
pub(crate) const ERROR_DETAILS: &str = "bosun-error-details";

/// On requests from another server that forwards them: its number. Such a request is not forwarded again. The authenticator
/// removes this header and the next one from requests that cannot come from a server.
pub(crate) const FORWARDED_BY: &str = "bosun-forwarded-by";

/// On forwarded requests: who sent them to that server.
pub(crate) const CALLER: &str = "bosun-caller";

/// On forwarded requests: the client, for the audit log. That is its IP address and perhaps the number of its Linux user. Without it, there
/// is no line about the request if the server that forwards it has a certificate, because that server writes one.
pub(crate) const CLIENT: &str = "bosun-client";

/// On a refusal because another server leads: the address of that one.
pub(crate) const LEADER: &str = "bosun-leader";

/// On a refusal because this server does not lead: nothing was done, and another server may do it.
pub(crate) const NOT_LED: &str = "bosun-not-led";

/// On the answer to a write of unknown outcome. A client that repeats the write under the same request id learns the
/// outcome.
pub(crate) const UNDECIDED: &str = "bosun-undecided";
