//! The servers' side of heartbeats. docs/design/heartbeats.md follows one from the agent to the leader and back.
//!
//! [`service`] takes a heartbeat on any server, and the [`relay`] passes it on to the leader. The leader records it in its
//! [`sessions`]. The leader's [`monitor`] asks [`liveness`] which nodes have been silent for longer than the [`timeouts`], and writes
//! that to the state. [`lease_record`] makes every later leader wait for the leases that this one has granted.

mod lease_record;
mod liveness;
pub(crate) mod monitor;
mod relay;
mod service;
mod sessions;
mod timeouts;

pub(crate) use lease_record::timeouts_in_force;
pub use liveness::Liveness;
pub(crate) use service::{BOOT_ID_BYTES_MAX, Heartbeats, session_over};
pub use sessions::{ReceivedHeartbeat, Sessions};
pub(crate) use timeouts::milliseconds;
pub use timeouts::{NodeTimeouts, TimeoutSettings};
