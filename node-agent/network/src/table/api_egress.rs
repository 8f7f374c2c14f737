//! Whether an egress rule means to allow the API. Its author names the Service `kubernetes` or its endpoints, but the packets go to
//! the proxy on the pod's node.

use std::net::Ipv4Addr;

use bosun_proto::network::{Ipv4Net, TCP, protocol_number};
use bosun_proto::networking_v1::{IpBlock, NetworkPolicyPeer, NetworkPolicyPort};
use bosun_proto::node::NetworkService;

/// Whether a rule covers an address and a port of the Service `api` or of its endpoints. An empty list covers everything.
pub(super) fn covers(api: &NetworkService, peers: &[NetworkPolicyPeer], ports: &[NetworkPolicyPort]) -> bool {
    let mut blocks = peers.iter().filter_map(|peer| peer.ip_block.as_ref());
    (peers.is_empty() || blocks.any(|block| covers_address(api, block)))
        && (ports.is_empty() || ports.iter().any(|port| covers_port(api, port)))
}

fn covers_address(api: &NetworkService, block: &IpBlock) -> bool {
    let is_excepted = |address: u32| block.except.iter().any(|range| contains(range, address));
    let is_allowed = |address: u32| contains(&block.cidr, address) && !is_excepted(address);
    let servers = || api.backends.iter().map(|backend| backend.address);
    // "Everything except the servers" includes the cluster IP, but is meant to close the API.
    servers().any(is_allowed) || (api.cluster_ip.is_some_and(is_allowed) && !servers().any(is_excepted))
}

fn contains(range: &str, address: u32) -> bool {
    range
        .parse::<Ipv4Net>()
        .is_ok_and(|range| range.contains(&Ipv4Addr::from(address)))
}

/// A named port covers nothing, because it stands for a port of a pod.
fn covers_port(api: &NetworkService, port: &NetworkPolicyPort) -> bool {
    let of_servers = api.backends.iter().flat_map(|backend| &backend.ports);
    let mut numbers = api.ports.iter().map(|port| &port.port).chain(of_servers);
    protocol_number(port.protocol.as_deref().unwrap_or_default()) == TCP
        && port.port.as_ref().is_none_or(|first| {
            let range = first.int_val..=port.end_port.unwrap_or(first.int_val);
            first.str_val.is_empty() && numbers.any(|number| range.contains(&number.cast_signed()))
        })
}
