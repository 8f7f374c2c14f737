//! The network of pods on one node (docs/design/network.md). The kernel carries the packets; this crate decides and configures.
//!
//! [`View`] has what the servers have sent. The nftables [`table`], the DNS [`zone`] and the [`relays`] are pure functions of the
//! view. The [`daemon`] is a process of its own, which makes the kernel agree, and outlives the agent. The built-in runtime
//! attaches each [`pod_namespace`] to the daemon's bridge, or to a [`private`] network.

pub mod daemon;
mod endpoints;
pub mod listeners;
pub mod pod_namespace;
pub mod private;
pub mod relays;
mod resolver_config;
mod table;
#[cfg(test)]
mod testing;
mod view;
mod zone;

pub use self::resolver_config::ResolverConfig;
pub use self::table::policies::selects;
pub use self::view::View;

/// The bridge with the node's address in the network of pods. Runtimes attach pods to it.
pub const BRIDGE: &str = "bosun0";
/// The WireGuard interface.
const TUNNEL: &str = "bosun-wg";
/// The port of the node's name server. Not 53, which another program may have on all addresses.
const DNS_PORT: u16 = 7653;
