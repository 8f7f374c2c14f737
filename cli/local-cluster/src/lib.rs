//! Starts a cluster of real processes on this machine: its ports, directories and logs, readiness, signals and clean-up.
//!
//! A [`Layout`] starts a [`Cluster`] for `bosun up --servers`, `bosun chaos`, tests and benchmarks. Nothing here prints.
#![expect(
    clippy::disallowed_methods,
    reason = "this crate is about real processes, files and sockets"
)]

mod cluster;
mod layout;
mod machine;
mod network;
mod pod_ports;
mod process;
pub mod process_table;
mod processes;
mod slow_disk;
mod wall_clock;

pub use cluster::{Awakening, Cluster, is_ready, uptime_seconds};
pub use layout::{Layout, Supervision, free_addresses, remove_directory};
pub use machine::{Machine, Needs};
pub use network::{Network, run_tool};
pub use pod_ports::{Connection, PodPorts};
pub use process::Process;
pub use processes::Processes;
pub use slow_disk::SlowDisk;
pub use wall_clock::OFF_MAX_SECONDS;

/// The time in milliseconds since 1970.
pub fn now_ms() -> i64 {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    i64::try_from(since_epoch.unwrap_or_default().as_millis()).expect("milliseconds since 1970")
}
