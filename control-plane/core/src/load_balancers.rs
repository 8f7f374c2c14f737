//! Who gives a LoadBalancer its address: the built-in balancer, or another program such as MetalLB.

use std::net::Ipv4Addr;

use bosun_proto::core_v1::{Endpoints, Node, Service};
use bosun_proto::network::API_SERVICE;

use crate::kinds::{node, service};
use crate::network::SPECIAL_RANGES;
use crate::state::Snapshot;

/// Whether the built-in balancer writes the status of this Service.
pub fn is_built_in(snapshot: &Snapshot, found: &Service) -> bool {
    service::is_balanced_by_nodes(found) && !snapshot.is_load_balancer_off()
}

/// The addresses that another balancer has written into the status, and that nodes serve. None of them takes traffic from a node, a
/// server, a pod or another Service's cluster IP. With `ipMode: Proxy`, the balancer connects to the node port instead.
pub fn foreign_addresses(snapshot: &Snapshot, found: &Service) -> Vec<Ipv4Addr> {
    if service::spec(found).r#type != service::LOAD_BALANCER || is_built_in(snapshot, found) {
        return Vec::new();
    }
    let own_ranges = snapshot
        .ranges()
        .into_iter()
        .flat_map(|ranges| [ranges.pods, ranges.services]);
    let closed: Vec<_> = own_ranges.chain(SPECIAL_RANGES).collect();
    let entries = service::ingress(found).iter();
    entries
        .filter(|entry| entry.ip_mode.as_deref() != Some("Proxy") && !is_of_machine(snapshot, &entry.ip))
        .filter_map(|entry| entry.ip.parse().ok())
        .filter(|address| !closed.iter().any(|range| range.contains::<&Ipv4Addr>(address)))
        .collect()
}

/// Whether a node or a server has this address.
pub fn is_of_machine(snapshot: &Snapshot, address: &str) -> bool {
    let of_nodes = snapshot
        .all::<Node>(None)
        .flat_map(|found| &node::status(found).addresses);
    let servers = snapshot.find::<Endpoints>(API_SERVICE.0, API_SERVICE.1);
    let of_servers = servers
        .iter()
        .flat_map(|servers| &servers.subsets)
        .flat_map(|subset| &subset.addresses);
    of_nodes
        .map(|own| &own.address)
        .chain(of_servers.map(|own| &own.ip))
        .any(|own| own == address)
}
