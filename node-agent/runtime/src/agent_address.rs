//! Where programs in a pod with its own network find the agent.

use std::net::{IpAddr, SocketAddr};

use bosun_host::Network;

/// The name that leads to the agent in such pods. The certificate of each server has it, so programs believe the server behind the agent.
pub const API_HOST: &str = "bosun.internal";

/// Any port. Nothing is sent there.
const PORT: u16 = 1;

/// The address of this machine by which a pod reaches it: the one from which connections to the pod come.
pub async fn address_for_pod(network: &dyn Network, pod_address: &str) -> Option<IpAddr> {
    let pod: IpAddr = pod_address.parse().ok()?;
    let target = SocketAddr::new(pod, PORT).to_string();
    network.source_address(&target).await.ok()
}
