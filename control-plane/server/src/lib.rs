//! The server: raft, API, leader driver and node sessions around the pure core.
//!
//! [`Server::start`] is the whole of it; `main`, the embedded cluster of the CLI and the tests call the same function.

mod api;
mod audit;
mod backup;
mod caller;
mod cluster;
mod config;
#[cfg(feature = "testing")]
pub mod decoders;
mod drained_body;
mod duration_counts;
mod headers;
mod health_warnings;
mod job_records;
mod leader;
mod leader_channel;
mod limited_connection;
mod metrics;
mod nodes;
mod notifications;
mod record_files;
mod refusals;
mod registration;
mod replica;
mod restarting_server;
mod retained_logs;
mod reviews;
mod server;
mod serving;
mod shared_value;
#[cfg(test)]
mod test_leadership;
#[cfg(test)]
mod test_network;
mod time_zones;
mod traces;
mod ui;

pub use backup::Backup;
pub use bosun_raft::{BackupWriter, StorageLimits};
pub use cluster::identity::StoredServer;
pub use cluster::restore::{RETIRED_PREFIX, is_server_data, restore_directory};
pub use config::{Config, Keys, LocalUsers, OpenStore, RestoreFrom, ServerError};
pub use nodes::heartbeats::{self, NodeTimeouts, TimeoutSettings};
pub use notifications::{WebhookCall, WebhookClient, WebhookError};
pub use record_files::Retention;
pub use restarting_server::{OnFullDisk, RestartReason, RestartingServer};
pub use retained_logs::Archive;
pub use server::Server;
pub use shared_value::SharedValue;
pub use traces::{CollectorError, TraceCollector, TraceSampler, TraceSettings};
