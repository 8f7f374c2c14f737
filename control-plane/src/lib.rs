//! The server: raft, API, leader driver and node sessions around the pure core.
//!
//! [`Server::start`] is the whole of it; `main`, the embedded cluster of the CLI and the tests call the same function.

mod api;
mod audit;
mod backup;
mod cluster;
mod config;
#[cfg(feature = "testing")]
pub mod decoders;
mod headers;
mod job_records;
mod leader;
mod limited_connection;
mod metrics;
mod nodes;
mod notifications;
pub mod raft;
mod record_files;
mod replica;
mod retained_logs;
mod server;
mod server_channel;
mod serving;
#[cfg(test)]
mod test_network;
mod time_zones;
mod traces;
mod ui;

pub use backup::Backup;
pub use cluster::keys::is_keyring_in_use;
pub use config::{Config, Keys, LocalUsers, RestoreFrom, ServerError};
pub use leader::NodeTimeouts;
pub use notifications::{WebhookClient, WebhookError};
pub use raft::{BackupWriter, StorageLimits};
pub use record_files::Retention;
pub use retained_logs::Archive;
pub use server::Server;
pub use traces::{CollectorError, TraceCollector, TraceSampler, TraceSettings};
