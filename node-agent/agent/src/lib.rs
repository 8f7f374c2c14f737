//! The node agent: connects to the control plane and runs the pods that are assigned to its node.
//!
//! [`run`] is the entry point. Pure functions decide: [`sync`] which pods there are, and [`pod`] what each pod
//! needs next. The other modules carry that out: [`bosun_runtime`] runs containers, and a session with a server transfers
//! everything else.

mod agent;
mod api_forwarder;
mod config;
mod container_tasks;
mod devices;
mod dns_name;
mod error;
mod images;
mod logs;
mod network;
mod node;
mod own_address;
pub mod pod;
mod pod_connections;
mod reports;
pub mod session;
mod shutdown;
mod streams;
pub mod sync;
mod volumes;

#[cfg(test)]
#[path = "../tests/whole_agent/mod.rs"]
mod whole_agent;

pub use agent::{run, run_supervised};
pub use bosun_csi::DEFAULT_DIRECTORY as KUBELET_DIRECTORY_DEFAULT;
pub use config::{Config, NetworkMode, PODS_DEFAULT};
pub use devices::{Devices, ResourceOption};
pub use dns_name::is_dns_subdomain;
pub use error::AgentError;
pub use session::saved_servers::last_known_servers;
pub use shutdown::{Shutdown, ShutdownMode};
