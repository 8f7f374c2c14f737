//! The servers' side of heartbeats. docs/design/heartbeats.md follows one from the agent to the leader and back.
//!
//! [`service`] takes a heartbeat on any server, and the [`relay`] passes it on to the leader. The leader records it in its
//! [`sessions`], and [`leases`] responds. The leader's [`monitor`] asks [`liveness`] which nodes have been silent for longer than the
//! [`timeouts`], and writes that to the state. [`lease_record`] makes every later leader wait for the leases that this one has granted.

mod lease_record;
mod leases;
mod liveness;
mod monitor;
mod raft_view;
mod relay;
mod service;
mod sessions;
mod timeouts;

pub(crate) use lease_record::timeouts_in_force;
pub(crate) use leases::BOOT_ID_BYTES_MAX;
pub use leases::Leases;
pub use monitor::{CHECK_INTERVAL, NodeMonitor};
pub use raft_view::RaftView;
pub use relay::{LeaderAnswer, leader_answer};
pub(crate) use service::{Heartbeats, session_over};
pub use sessions::Sessions;
pub use timeouts::{NodeTimeouts, TimeoutSettings};
