//! Calls admission webhooks, for requests and for controllers. [`bosun_core::admission::review`] makes the decisions. Also converts
//! custom objects, which may need a webhook too.

mod conversion;
mod conversion_review;
mod custom_version;
mod review;
mod services;
mod transport;

pub(crate) use custom_version::CustomVersion;
pub(crate) use review::{Converter, OnFailure, Review};
pub(crate) use services::PodPorts;
pub(crate) use transport::Transport;
