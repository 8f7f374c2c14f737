//! Typed client of the Bosun API: one channel to several servers, generic verbs, watches that resume.
//!
//! What the objects are is `bosun-proto`'s business, what may be done to them the control plane's. This crate decides
//! only when a request may be sent again: reads and writes always, since each write has an id under which it is done
//! once; changes of the cluster itself only when it is certain that no server acted on them.

mod abortable_connection;
mod backup;
mod causes;
mod client;
mod cluster;
mod collection;
mod delay_notice;
pub mod endpoint;
mod error;
mod follow;
mod invitations;
mod job_records;
mod kubernetes_api;
mod list;
mod logs;
mod pod_stream;
#[cfg(test)]
mod resume_tests;
mod retained_logs;
mod retry;
#[cfg(test)]
mod scripted_server;
mod server_side_apply;
mod watch;

pub use backup::BackupStream;
pub use causes::{cause_of_status, innermost_cause, with_causes};
pub use client::{Client, Deleted, PatchKind, Written};
pub use cluster::{AddedDataKey, RecoveryReport, ServerEntry, ServerState, Servers};
pub use collection::{DeletedItem, DeletedPart};
pub use endpoint::AddressError;
pub use error::{ApiError, ApiRefusal, Cause};
pub use follow::{Follow, Step};
pub use list::{List, Query};
pub use logs::{LogOptions, LogStream};
pub use pod_stream::{StreamClosed, StreamReceiver, StreamSender};
pub use retry::RetryTimeout;
pub use server_side_apply::{Applied, Effect, ServerSideApply};
pub use watch::{Change, ChangeKind, Watch};
