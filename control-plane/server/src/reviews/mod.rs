//! Calls admission webhooks, for requests and for controllers. [`bosun_core::admission::review`] makes the decisions. The transport also
//! serves conversion webhooks.

mod review;
mod services;
mod transport;

pub(crate) use review::{Converter, OnFailure, Review};
pub(crate) use services::PodPorts;
pub(crate) use transport::Transport;
