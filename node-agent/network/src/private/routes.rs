//! Decides where the connections of pods in a private network lead, and which names they see.
//!
//! Host processes on a laptop have loopback addresses, which mean something else in a pod. So pods know each by an [`alias`].
//! Of the machine's loopback, they reach only the agent's port for the API, and the target ports of such backends.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use bosun_proto::network::{API_SERVICE, Ipv4Net, TCP, UDP};
use bosun_proto::node::{NetworkBackend, NetworkService};

use super::packet::Ends;
use crate::View;
use crate::endpoints::{ALL_PORTS, choose, has_all_ports, is_api, port_number};
use crate::relays::{is_reachable, reachable_address};

/// The end of the private range.
const ALIASES: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(10, 191, 254, 0), 23);
/// Where pods reach the agent.
pub const AGENT_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 191, 254, 1);
const API_SERVICE_PORT: u16 = 443;

/// What a gateway knows of the cluster.
#[derive(Debug, Default)]
pub struct Routes {
    /// The Services for the name server.
    pub(super) names: View,
    service_range: Option<Ipv4Net>,
    /// By protocol and the address that a pod uses.
    by_address: BTreeMap<(u32, SocketAddrV4), Route>,
}

#[derive(Debug)]
struct Route {
    backends: Vec<SocketAddrV4>,
    has_affinity: bool,
}

impl Routes {
    /// `api_port` is the port on loopback on which the agent forwards to the API.
    pub fn new(view: &View, node: &str, node_address: IpAddr, api_port: Option<u16>) -> Self {
        let mut routes = Self {
            service_range: view.ranges().map(|ranges| ranges.services),
            ..Self::default()
        };
        // The servers send no records while this is the only Service.
        let api_address = view.ranges().map_or(AGENT_ADDRESS, |ranges| ranges.api_address());
        let mut services = vec![NetworkService {
            namespace: API_SERVICE.0.to_owned(),
            name: API_SERVICE.1.to_owned(),
            cluster_ip: Some(api_address.to_bits()),
            ..NetworkService::default()
        }];
        for mut service in view.services().filter(|service| !is_api(service)).cloned() {
            service
                .backends
                .retain(|backend| is_reachable(view, backend, node, node_address));
            for backend in &mut service.backends {
                if let IpAddr::V4(address) = reachable_address(view, backend) {
                    backend.address = address.to_bits();
                }
            }
            routes.add_service(&service, node);
            for backend in &mut service.backends {
                backend.address = alias(backend.address.into()).to_bits();
            }
            services.push(service);
        }
        if let Some(port) = api_port {
            let agent = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
            routes.add(TCP, SocketAddrV4::new(AGENT_ADDRESS, port), agent);
            routes.add(TCP, SocketAddrV4::new(api_address, API_SERVICE_PORT), agent);
        }
        routes.names = view.with_only(services);
        routes
    }

    /// The addresses to try for a new connection, in this order. `turn` differs with each connection.
    pub(super) fn targets(&self, protocol: u32, ends: Ends, turn: u32) -> Vec<SocketAddrV4> {
        let whole = SocketAddrV4::new(*ends.destination.ip(), ALL_PORTS);
        let route = |address| self.by_address.get(&(protocol, address));
        if let Some(route) = route(ends.destination).or_else(|| route(whole)) {
            let mut backends = route.backends.clone();
            for backend in backends.iter_mut().filter(|backend| backend.port() == ALL_PORTS) {
                backend.set_port(ends.destination.port());
            }
            // With a plain rotation, a client that uses two Services in turn would miss half of their backends.
            let scattered = turn.wrapping_mul(0x9e37_79b9) >> 16;
            let first = if route.has_affinity {
                ends.source.ip().to_bits()
            } else {
                scattered
            };
            backends.rotate_left(first as usize % route.backends.len().max(1));
            return backends;
        }
        let address = ends.destination.ip();
        let is_closed = matches!(address.octets()[0], 0 | 127 | 224..)
            || ALIASES.contains(address)
            || self.service_range.is_some_and(|range| range.contains(address));
        Vec::from_iter((!is_closed).then_some(ends.destination))
    }

    /// Routes the cluster IP to the backends of the port with this index.
    fn add_cluster_ip(
        &mut self,
        service: &NetworkService,
        node: &str,
        index: usize,
        (protocol, port): (u32, u16),
    ) {
        let Some(address) = service.cluster_ip else { return };
        // All ports of a host process would be all ports of the machine's loopback.
        let usable = |backend: &NetworkBackend| {
            (!service.internal_local || backend.node == node)
                && !(port == ALL_PORTS && Ipv4Addr::from(backend.address).is_loopback())
        };
        let route = Route {
            backends: choose(service, index, usable)
                .into_iter()
                .map(|(_, target)| target)
                .collect(),
            has_affinity: service.affinity_seconds > 0,
        };
        self.by_address
            .insert((protocol, SocketAddrV4::new(address.into(), port)), route);
    }

    fn add_service(&mut self, service: &NetworkService, node: &str) {
        if has_all_ports(service) {
            for protocol in [TCP, UDP] {
                self.add_cluster_ip(service, node, 0, (protocol, ALL_PORTS));
            }
        }
        for (index, port) in service.ports.iter().enumerate() {
            for (_, target) in choose(service, index, |backend| {
                Ipv4Addr::from(backend.address).is_loopback()
            }) {
                self.add(
                    port.protocol,
                    SocketAddrV4::new(alias(*target.ip()), target.port()),
                    target,
                );
            }
            if let Some(number) = port_number(port.port) {
                self.add_cluster_ip(service, node, index, (port.protocol, number));
            }
        }
    }

    fn add(&mut self, protocol: u32, address: SocketAddrV4, target: SocketAddrV4) {
        let route = Route {
            backends: vec![target],
            has_affinity: false,
        };
        self.by_address.insert((protocol, address), route);
    }
}

/// The address by which pods know a backend.
fn alias(address: Ipv4Addr) -> Ipv4Addr {
    if address.is_loopback() {
        return ALIASES.network() | (address & ALIASES.hostmask());
    }
    address
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{backend, service, view};

    #[test]
    fn pods_reach_loopback_only_at_the_api_and_at_backends() {
        let view = view([
            service("process", "10.96.0.2", [backend("127.0.1.2", 8080)]),
            service("image", "10.96.0.3", [backend("10.191.0.2", 80)]),
            service("empty", "10.96.0.4", []),
            service("by-hand", "10.96.0.5", [backend("10.191.254.1", 7600)]),
            NetworkService {
                ports: Vec::new(),
                ..service(
                    "all",
                    "10.96.0.6",
                    [backend("10.191.0.2", 0), backend("127.0.1.2", 0)],
                )
            },
        ]);
        let routes = Routes::new(&view, "n", Ipv4Addr::LOCALHOST.into(), Some(7690));
        for (destination, expected) in [
            ("10.96.0.1:443", "127.0.0.1:7690"),
            ("10.191.254.1:7690", "127.0.0.1:7690"),
            ("10.96.0.2:80", "127.0.1.2:8080"),
            ("10.191.255.2:8080", "127.0.1.2:8080"),
            ("10.96.0.3:80", "10.191.0.2:80"),
            ("192.0.2.1:22", "192.0.2.1:22"),
            ("10.96.0.5:80", "10.191.254.1:7600"),
            ("10.96.0.6:81", "10.191.0.2:81"),
            ("10.96.0.3:81", ""),
            ("10.96.0.4:80", ""),
            ("10.191.255.2:22", ""),
            ("10.191.254.1:7600", ""),
            ("127.0.0.1:7600", ""),
            ("0.0.0.0:7600", ""),
        ] {
            let ends = Ends {
                source: "10.191.0.3:1".parse().unwrap(),
                destination: destination.parse().unwrap(),
            };
            assert_eq!(
                format!("{:?}", routes.targets(TCP, ends, 1)),
                format!("[{expected}]"),
                "{destination}"
            );
        }
    }
}
