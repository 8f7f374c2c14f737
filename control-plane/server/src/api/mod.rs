//! The API for clients.
//!
//! Every request first passes [`authentication`], which determines its [`Caller`](crate::caller::Caller). [`forward`]
//! passes on to the leader what only the leader can do. [`grpc`] and [`rest`] translate between their protocol and
//! [`operations`], which does not depend on one. A request reaches the operations only after its [`authorization`].

pub(crate) mod authentication;
pub(crate) mod authorization;
mod completed_writes;
pub(crate) mod custom_versions;
mod decision;
pub(crate) mod delete_collection;
mod ended_stream;
pub(crate) mod forward;
pub(crate) mod grpc;
pub(crate) mod interceptor;
pub(crate) mod jobs;
pub(crate) mod joining_server;
pub(crate) mod last_lines;
pub(crate) mod list;
pub(crate) mod logs;
pub(crate) mod object_operations;
pub(crate) mod operations;
pub(crate) mod pod_ports;
pub(crate) mod pod_streams;
pub(crate) mod previews;
mod protocol;
mod requested_pod;
pub(crate) mod rest;
pub(crate) mod standard_errors;
pub(crate) mod watch;
pub(crate) mod web_sockets;

use std::time::Duration;

/// How long a client may take to send the body of a request, except for streams and container output. Source:
/// Kubernetes' limit for a whole request.
const CONTENT_WAIT_MAX: Duration = Duration::from_mins(1);
