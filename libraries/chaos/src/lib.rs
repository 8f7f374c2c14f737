//! A cluster of real processes on this machine, faults for it, and a verdict on the workloads that ran meanwhile.
//!
//! `bosun up --servers` uses the [`Cluster`], `bosun chaos` also the [`Faults`] and a [`trial`]. Bosun's own chaos test uses the cluster
//! and the faults, with clients and checks of its own. Nothing here prints.
#![expect(
    clippy::disallowed_methods,
    reason = "this crate is about real processes, files and sockets"
)]

mod cluster;
mod disk_damage;
mod faults;
mod layout;
mod machine;
mod network;
mod process_table;
mod processes;
mod random;
mod slow_disk;
pub mod trial;
mod wall_clock;

pub use cluster::{Awakening, Cluster};
pub use faults::{Fault, Faults, PlannedFault};
pub use layout::{Layout, remove_directory};
pub use machine::{Machine, Needs};
pub use network::{Network, run_tool};
pub use random::Random;

/// The time in milliseconds since 1970.
pub fn now_ms() -> i64 {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    i64::try_from(since_epoch.unwrap_or_default().as_millis()).expect("milliseconds since 1970")
}
