//! Private networks: pods of the built-in runtime get addresses of their own, while the machine's interfaces, routes and firewall
//! stay as they are.
//!
//! The supervisor holds a namespace with the bridge. All packets that are not for a pod on that bridge end at the agent's
//! [`Gateway`]. Each private network of a machine has another /24, and a lock file that leads to its namespace. So every agent of
//! the machine can [connect](socket_for) to every such pod.

#![expect(
    clippy::disallowed_methods,
    reason = "an edge like the daemon: its whole job is the real kernel, and no simulation runs it"
)]

mod gateway;
mod packet;
mod routes;
mod sockets;

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;

use anyhow::{Context, Result, bail};
use bosun_proto::network::{Ipv4Net, NODE_PREFIX_LENGTH, PRIVATE_RANGE};
use tokio::net::TcpSocket;

pub use self::gateway::Gateway;
pub use self::routes::{AGENT_ADDRESS, Routes};
use crate::daemon::interfaces;
use crate::daemon::locks::{self, Lock};
use crate::pod_namespace::{Namespace, set_sysctl};

/// No packet leaves the machine, and large ones cost the gateway least.
pub const MTU: u32 = 65_520;
/// How many private networks a machine can have. The rest of the range stands for [host processes](routes).
const NETWORKS_MAX: u32 = 254;

/// The private network of one node.
#[derive(Debug)]
pub struct PrivateNetwork {
    _lock: Lock,
    /// Has the bridge.
    pub namespace: Namespace,
    /// The addresses of the bridge and the pods.
    pub pod_cidr: Ipv4Net,
}

impl PrivateNetwork {
    /// Takes the range that follows from `seed`, or the next free one. A process can have one network only, and cannot connect to
    /// it: closing any descriptor of the lock file releases the lock (fcntl(2)).
    pub fn create(seed: u32) -> Result<Self> {
        let namespace = Namespace::create().context("cannot create a network namespace")?;
        for number in (0..NETWORKS_MAX).map(|step| (seed % NETWORKS_MAX + step) % NETWORKS_MAX) {
            let pod_cidr = range_of((PRIVATE_RANGE.network().to_bits() + (number << 8)).into());
            let Some(lock) = locks::publish(&lock_name(pod_cidr), namespace.0.as_raw_fd())? else {
                continue;
            };
            namespace.enter(|| {
                set_sysctl("ipv4/ip_forward", "1")?;
                // Keeps pods from sending with the addresses that the gateway gives to connections.
                set_sysctl("ipv4/conf/all/rp_filter", "1")?;
                set_sysctl("ipv4/conf/default/rp_filter", "1")?;
                interfaces::set_up_bridge(pod_cidr, MTU)
            })??;
            return Ok(Self {
                _lock: lock,
                namespace,
                pod_cidr,
            });
        }
        bail!("this machine has {NETWORKS_MAX} private networks already; stop another Bosun")
    }
}

/// Whether the machine has the TUN driver, which a [`Gateway`] needs.
pub fn has_tun() -> bool {
    std::fs::File::open("/dev/net/tun").is_ok()
}

/// The address of the name server for the pod with this address.
pub fn name_server(pod: Ipv4Addr) -> Ipv4Addr {
    bosun_proto::network::gateway(range_of(pod))
}

/// A socket that can connect to the pod with this address. `None` if no private network of the machine has the address.
pub fn socket_for(pod: Ipv4Addr) -> Option<io::Result<TcpSocket>> {
    Some(namespace_of(pod)?.enter(TcpSocket::new_v4).flatten())
}

fn namespace_of(pod: Ipv4Addr) -> Option<Namespace> {
    let name = PRIVATE_RANGE.contains(&pod).then(|| lock_name(range_of(pod)))?;
    Namespace::open(&locks::published(&name)?).ok()
}

fn range_of(pod: Ipv4Addr) -> Ipv4Net {
    Ipv4Net::new_assert(pod, NODE_PREFIX_LENGTH).trunc()
}

fn lock_name(pod_cidr: Ipv4Net) -> String {
    format!("private-{}", pod_cidr.network())
}
