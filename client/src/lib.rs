//! Typed client of the Bosun API: one channel to several servers, generic verbs, and watches and output that resume.
//!
//! Run a command, and print its output:
//!
//! ```no_run
//! use bosun_client::{Client, JobEvent, command};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect().await?;
//! let mut job = client.run_job(command("greeting-1", &["echo", "hello"]));
//! while let Some(event) = job.next().await? {
//!     match event {
//!         JobEvent::Output(output) => print!("{}", output.text),
//!         JobEvent::Result(result) => println!("{:?}", result.outcome()),
//!         _ => {}
//!     }
//! }
//! # Ok(()) }
//! ```
//!
//! List objects, and then follow their changes:
//!
//! ```no_run
//! use bosun_client::proto::{Kind, Resource, core_v1::Pod};
//! use bosun_client::{Client, Query, Step};
//!
//! # async fn example(client: Client) -> Result<(), bosun_client::ApiError> {
//! let query = Query::new(Kind::Pod, "default").labels("app=web");
//! for pod in client.list_as::<Pod>(query.clone()).await? {
//!     println!("{}", pod.metadata().name);
//! }
//! let mut pods = client.follow(query);
//! loop {
//!     if let Step::Change(change) = pods.next().await? {
//!         println!("{:?} {}", change.kind, change.object.metadata().name);
//!     }
//! }
//! # }
//! ```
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
mod connect;
mod custom_kinds;
mod delay_notice;
pub mod endpoint;
mod error;
mod follow;
mod images;
mod invitations;
mod job_records;
mod jobs;
mod kubernetes_api;
mod list;
#[doc(hidden)]
pub mod logins;
mod logs;
mod machine_setup;
mod pod_stream;
mod previews;
#[cfg(test)]
mod resume_tests;
mod retained_logs;
mod retry;
#[cfg(test)]
mod scripted_server;
mod server_side_apply;
mod services;
mod watch;

pub use backup::BackupStream;
/// The objects and messages.
pub use bosun_proto as proto;
/// What [`JobEvents`] returns.
pub use bosun_proto::api::job_event::Event as JobEvent;
pub use causes::{cause_of_status, innermost_cause, with_causes};
pub use client::{Client, Deleted, PatchKind, Written};
pub use cluster::{AddedDataKey, RecoveryReport, ServerEntry, ServerState, Servers};
pub use collection::{DeletedItem, DeletedPart};
pub use connect::ConnectError;
pub use custom_kinds::in_version;
pub use endpoint::AddressError;
pub use error::{ApiError, ApiRefusal, Cause};
pub use follow::{Follow, Step};
pub use jobs::{JobEvents, command};
pub use list::{List, Query};
pub use logs::{LogOptions, LogStream};
pub use pod_stream::{StreamClosed, StreamReceiver, StreamSender};
pub use retry::RetryTimeout;
pub use server_side_apply::{Applied, Effect, ServerSideApply};
pub use watch::{Change, ChangeKind, Watch};
