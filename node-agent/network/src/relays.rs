//! Services on a node that leaves routes and firewall alone: the names for hosts files, and the ports that the agent relays.
//!
//! A name leads straight to the backends if they listen on the ports of the Service. Otherwise it leads to a relay.
//! A name that would reach another program leads [nowhere](NOWHERE).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use bosun_proto::network::{CLUSTER_DOMAIN, TCP, gateway};
use bosun_proto::node::{NetworkBackend, NetworkService, NetworkWarning};

use crate::View;
use crate::endpoints::{choose, hostname, is_api, port_number, warning};

/// The broadcast address of loopback. TCP cannot connect to it, so not even a program that listens on all addresses answers.
/// A missing name would not do: the resolver would go on to ask the node's name servers for it.
const NOWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 255, 255, 255));

/// Where the relays of a node can listen.
#[derive(Clone, Copy, Debug)]
pub struct Addresses {
    /// The node's address, for node ports.
    pub node: IpAddr,
    /// Where pods with their own network reach the node. Without such pods, each Service gets a loopback address.
    pub gateway: Option<IpAddr>,
    /// Keeps the loopback addresses of several agents on one machine apart.
    pub offset: u32,
}

/// One port to relay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relay {
    /// Where connections go.
    pub backends: Vec<SocketAddr>,
    /// Names the Service. The agent adds a message if it cannot listen.
    pub warning: NetworkWarning,
}

/// A namespace, a name within it, and one of its addresses.
type Name = (String, String, IpAddr);

/// What a node does for all Services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    names: BTreeSet<Name>,
    /// The entries of `names` with a protocol and port on which neither a relay nor a backend of the Service listens.
    unserved: BTreeSet<(Name, (u32, u16))>,
    /// By the address to listen on.
    pub relays: BTreeMap<SocketAddr, Relay>,
    /// What cannot work in this way.
    pub warnings: Vec<NetworkWarning>,
}

impl Plan {
    /// Pods find the API by their variables, so its Service is left out.
    pub fn new(view: &View, node: &str, addresses: Addresses) -> Self {
        let mut plan = Self::default();
        for service in view.services().filter(|service| !is_api(service)) {
            let (count, mut service) = (service.backends.len(), service.clone());
            // Nodes on loopback share their machine, and so its containers.
            service.backends.retain(|backend| {
                backend.node == node || addresses.node.is_loopback() || !is_container(view, backend)
            });
            if service.backends.len() < count {
                let message = "containers on other nodes cannot be reached; `bosun network check` says why";
                plan.warnings.push(warning(&service, message.to_owned()));
            }
            plan.add(view, &service, addresses);
        }
        plan
    }

    /// The lines for the hosts file of pods in a namespace. `own` is a pod's own name in that namespace, with its address.
    pub fn hosts(&self, of_namespace: &str, own: Option<&(String, IpAddr)>) -> String {
        let line = |(namespace, name, address): &Name| {
            let full = format!("{name}.{namespace}.svc.{CLUSTER_DOMAIN}");
            let short = if namespace == of_namespace { name } else { "" };
            format!("{address}\t{full} {full}. {name}.{namespace}.svc {name}.{namespace} {short}\n")
        };
        let own = own.map(|(name, address)| (of_namespace.to_owned(), name.clone(), *address));
        self.names.union(&BTreeSet::from_iter(own)).map(line).collect()
    }

    /// Gives up a relay that cannot listen. The name of its Service would lead to the program that has the port.
    pub fn give_up(&mut self, address: SocketAddr, message: String) {
        if let Some(Relay { backends, warning }) = self.relays.remove(&address) {
            // A name that leads straight to a backend does not depend on the node ports there.
            if backends.iter().all(|backend| backend.ip() != address.ip()) {
                self.lead_nowhere((warning.namespace.clone(), warning.name.clone(), address.ip()));
            }
            self.warnings.push(NetworkWarning { message, ..warning });
        }
    }

    /// Gives up the relays on the TCP ports of these host processes, which could not listen on all addresses otherwise.
    pub fn leave_to_pods(&mut self, ports: &BTreeSet<u16>) {
        let taken = self
            .relays
            .keys()
            .filter(|address| ports.contains(&address.port()));
        for address in taken.copied().collect::<Vec<_>>() {
            let message = format!(
                "the agent cannot relay port {}, because a pod has it; choose another port",
                address.port()
            );
            self.give_up(address, message);
        }
    }

    /// Keeps names from leading to other programs. `listening` returns the protocols and ports on which programs of the node listen.
    pub fn avoid_listeners(&mut self, listening: impl FnOnce() -> BTreeSet<(u32, u16)>) {
        let unserved = std::mem::take(&mut self.unserved);
        let listening = if unserved.is_empty() {
            BTreeSet::new()
        } else {
            listening()
        };
        for (name, _) in unserved.into_iter().filter(|(_, port)| listening.contains(port)) {
            self.lead_nowhere(name);
        }
    }

    fn lead_nowhere(&mut self, name: Name) {
        if self.names.remove(&name) {
            self.names.insert((name.0, name.1, NOWHERE));
        }
    }

    fn add(&mut self, view: &View, service: &NetworkService, addresses: Addresses) {
        let lacks = |what| {
            warning(
                service,
                format!("{what} needs the routed network, which this node does not have"),
            )
        };
        let named = |name: &str, address| (service.namespace.clone(), name.to_owned(), address);
        if !service.external_name.is_empty() {
            self.warnings.push(lacks("an ExternalName"));
        }
        if service.affinity_seconds > 0 || service.internal_local || service.external_local {
            self.warnings.push(lacks("session affinity or a traffic policy"));
        }
        let mut targets = BTreeSet::new();
        for backend in service.backends.iter().filter(|backend| backend.ready) {
            let address = reachable_address(view, backend);
            targets.insert(address);
            self.names
                .insert(named(&format!("{}.{}", hostname(backend), service.name), address));
        }
        if let Some(cluster_ip) = service.cluster_ip {
            let loopback =
                Ipv4Addr::from(0x7f80_0000 | (cluster_ip.wrapping_add(addresses.offset) % 0x7f_ffff));
            let has_same_ports =
                |backend: &NetworkBackend| service.ports.iter().map(|port| &port.port).eq(&backend.ports);
            let is_direct = service.backends.iter().all(has_same_ports);
            let front = (!is_direct).then(|| addresses.gateway.unwrap_or(loopback.into()));
            if let Err(what) = self.add_relays(view, service, front, addresses.node) {
                self.warnings.push(lacks(what));
            }
            if front.is_some() || targets.is_empty() {
                // The loopback address of a container leads to that container. That of a host process refuses connections now, and
                // works later, so a client may keep it.
                let idle = addresses.gateway.map_or(loopback.into(), |_| NOWHERE);
                let address = front.unwrap_or(idle);
                targets = BTreeSet::from([address]);
                let unserved = self.unserved_ports(view, service, address, addresses.node);
                self.unserved.extend(
                    unserved
                        .into_iter()
                        .map(|port| (named(&service.name, address), port)),
                );
            }
        }
        let has_targets = !targets.is_empty();
        targets.retain(|address| !self.leads_elsewhere(service, *address));
        if has_targets && targets.is_empty() {
            targets.insert(NOWHERE);
        }
        self.names
            .extend(targets.into_iter().map(|address| named(&service.name, address)));
    }

    /// The ports of a Service that have neither a relay at this address nor a backend that listens on the node.
    fn unserved_ports(
        &self,
        view: &View,
        service: &NetworkService,
        address: IpAddr,
        node: IpAddr,
    ) -> Vec<(u32, u16)> {
        let ports = service.ports.iter().enumerate().filter_map(|(index, port)| {
            let number = port_number(port.port)?;
            let has_relay = port.protocol == TCP && self.relays.contains_key(&(address, number).into());
            let mut backends = choose(service, index, |_| true).into_iter();
            let has_backend = backends
                .any(|(backend, target)| (reachable_address(view, backend), target.port()) == (node, number));
            (!has_relay && !has_backend).then_some((port.protocol, number))
        });
        ports.collect()
    }

    /// Adds the relays that are possible. The error names what is not.
    fn add_relays(
        &mut self,
        view: &View,
        service: &NetworkService,
        front: Option<IpAddr>,
        node: IpAddr,
    ) -> Result<(), &'static str> {
        let mut result = Ok(());
        for (index, port) in service.ports.iter().enumerate() {
            let chosen = choose(service, index, |_| true).into_iter();
            let backends: Vec<_> = chosen
                .map(|(backend, target)| SocketAddr::new(reachable_address(view, backend), target.port()))
                .collect();
            let balanced = (port.load_balancer && service.source_ranges.is_empty()).then_some(node);
            if port.load_balancer && balanced.is_none() {
                result = Err("loadBalancerSourceRanges");
            }
            let fronts = [
                (front, port.port),
                (Some(node), port.node_port),
                (balanced, port.port),
            ];
            for address in fronts
                .into_iter()
                .filter_map(|(ip, port)| Some(SocketAddr::new(ip?, port_number(port)?)))
            {
                // A host process listens on this port itself, or may want to. A relay would keep it from binding all addresses.
                if backends.is_empty() || backends.contains(&SocketAddr::new(node, address.port())) {
                    continue;
                }
                if port.protocol != TCP {
                    result = Err("a node port or another targetPort for UDP or SCTP");
                } else if self
                    .relays
                    .get(&address)
                    .is_some_and(|other| !other.is_of(service))
                {
                    result =
                        Err("a port that differs from its targetPort, and that another Service has too,");
                } else {
                    let (backends, warning) = (backends.clone(), warning(service, String::new()));
                    self.relays.insert(address, Relay { backends, warning });
                }
            }
        }
        result
    }

    /// Whether a port of the Service is the relay of another Service at this address.
    fn leads_elsewhere(&self, service: &NetworkService, address: IpAddr) -> bool {
        let ports = service.ports.iter().filter_map(|port| port_number(port.port));
        ports
            .filter_map(|port| self.relays.get(&SocketAddr::new(address, port)))
            .any(|relay| !relay.is_of(service))
    }
}

impl Relay {
    fn is_of(&self, service: &NetworkService) -> bool {
        self.warning.name == service.name && self.warning.namespace == service.namespace
    }
}

fn is_container(view: &View, backend: &NetworkBackend) -> bool {
    let address = Ipv4Addr::from(backend.address);
    backend.node_local
        || view
            .pod_cidr(&backend.node)
            .is_some_and(|pods| pods.contains(&address) && address != gateway(pods))
}

/// This node has no route to the address that another node has in the network of pods.
fn reachable_address(view: &View, backend: &NetworkBackend) -> IpAddr {
    let address = Ipv4Addr::from(backend.address);
    let is_of_node = view.pod_cidr(&backend.node).map(gateway) == Some(address);
    let peer = view.peer(&backend.node).filter(|_| is_of_node);
    let endpoint = peer.and_then(|peer| peer.endpoint.parse::<SocketAddr>().ok());
    endpoint.map_or(address.into(), |endpoint| endpoint.ip())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{backend, service, view};

    fn plan(gateway: Option<&str>, pod: &str) -> (String, Plan) {
        let view = view([
            service("empty", "10.96.0.2", []),
            service("other", "10.96.0.3", [backend(pod, 8080)]),
            service("same", "10.96.0.4", [backend(pod, 80)]),
            service("second", "10.96.0.5", [backend(pod, 8081)]),
        ]);
        let gateway = gateway.map(|address| address.parse().unwrap());
        let plan = Plan::new(
            &view,
            "n",
            Addresses {
                node: Ipv4Addr::LOCALHOST.into(),
                gateway,
                offset: 0,
            },
        );
        let describe = |(_, name, address): &Name| match plan.relays.get(&(*address, 80).into()) {
            Some(relay) => format!("{name} relayed to {:?}", relay.backends),
            None if *address == NOWHERE => format!("{name} nowhere"),
            None if address.to_string() == pod => format!("{name} direct"),
            None => format!("{name} refused"),
        };
        let services = plan.names.iter().filter(|(_, name, _)| !name.contains('.'));
        (services.map(describe).collect::<Vec<_>>().join(", "), plan)
    }

    #[test]
    fn only_ports_that_differ_are_relayed() {
        let (names, plan) = plan(None, "127.0.0.1");
        assert_eq!(
            names,
            "empty refused, other relayed to [127.0.0.1:8080], same direct, second relayed to [127.0.0.1:8081]"
        );
        assert!(plan.hosts("default", None).contains(" same.default same\n"));
        assert!(plan.hosts("far", None).contains(" same.default \n"));
    }

    #[test]
    fn a_name_without_backends_leads_nowhere_while_another_program_has_its_port() {
        for (port, expected) in [(80, "empty"), (81, "")] {
            let (_, mut plan) = plan(None, "127.0.0.1");
            plan.avoid_listeners(|| [(TCP, port)].into());
            let nowhere = plan.names.iter().filter(|(_, _, address)| *address == NOWHERE);
            assert_eq!(
                nowhere.map(|(_, name, _)| name.as_str()).collect::<String>(),
                expected
            );
        }
    }

    #[test]
    fn a_name_never_leads_to_what_else_has_the_port() {
        let (names, mut plan) = plan(Some("172.17.0.1"), "172.17.0.2");
        assert_eq!(
            names,
            "empty nowhere, other relayed to [172.17.0.2:8080], same direct, second nowhere"
        );
        plan.give_up("172.17.0.1:80".parse().unwrap(), "in use".to_owned());
        assert!(!plan.hosts("default", None).contains("172.17.0.1"));
        assert!(
            plan.warnings
                .iter()
                .map(|warning| &warning.name)
                .eq(["second", "other"])
        );
    }
}
