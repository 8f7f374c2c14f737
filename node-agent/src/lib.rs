//! The node agent: connects to the control plane and runs the pods that are assigned to its node.
//!
//! [`run`] is the entry point. Pure functions decide: [`sync`] which pods there are, and [`pod`] what each pod
//! needs next. The other modules carry that out: [`runtime`] runs containers, and a session with a server transfers
//! everything else.

mod agent;
mod api_forwarder;
mod attempt;
mod config;
mod container_tasks;
mod detour;
mod error;
mod health;
mod heartbeat;
mod join_attempts;
mod known_servers;
pub mod leaderless;
pub mod lease;
mod linux;
mod log_requests;
mod log_uploads;
mod meter;
mod nfs_exports;
mod node_object;
mod outbox;
mod own_address;
mod paused_pods;
pub mod pod;
mod pod_network;
mod pressure;
mod report;
mod requeue;
pub mod runtime;
mod server_clients;
mod server_user;
mod session;
mod session_client;
mod shutdown;
mod standby;
mod streams;
pub mod sync;
mod volume_directories;
mod volume_files;

pub use agent::{run, run_supervised};
pub use config::{Config, PODS_DEFAULT};
pub use error::AgentError;
pub use shutdown::{Shutdown, ShutdownMode};
