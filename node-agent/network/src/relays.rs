//! Services on a node that leaves routes and firewall alone: the names for hosts files, and the ports that the agent relays.
//!
//! A name leads straight to the backends if they listen on the ports of the Service. Otherwise it leads to a relay.
//! A name that would reach another program leads [nowhere](NOWHERE). Pods in a [private network](crate::private) need none of this
//! themselves, but only a relay reaches them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use bosun_proto::network::{CLUSTER_DOMAIN, Ipv4Net, PRIVATE_RANGE, TCP, gateway, protocol_name};
use bosun_proto::node::{NetworkBackend, NetworkService, NetworkWarning};

use crate::View;
use crate::endpoints::{choose, has_all_ports, hostname, is_api, port_number, port_of, warning};

/// The broadcast address of loopback. TCP cannot connect to it, so not even a program that listens on all addresses answers.
/// A missing name would not do: the resolver would go on to ask the node's name servers for it.
const NOWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 255, 255, 255));
/// The addresses of relays to single pods of private networks.
const POD_FRONTS: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(127, 64, 0, 0), 10);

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
    /// Names the Service, or the pod of a `hostPort`. The agent adds a message if it cannot listen.
    pub warning: NetworkWarning,
    is_host_port: bool,
}

/// A namespace, a name within it, and one of its addresses.
type Name = (String, String, IpAddr);

/// What a node does for all Services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    names: BTreeSet<Name>,
    /// By the full name of a Service: its aliases, each after a space.
    aliases: BTreeMap<String, String>,
    /// The entries of `names` with a protocol and port on which neither a relay nor a backend of the Service listens.
    unserved: BTreeSet<(Name, (u32, u16))>,
    /// By the address to listen on.
    pub relays: BTreeMap<SocketAddr, Relay>,
    /// What cannot work in this way.
    pub warnings: Vec<NetworkWarning>,
    /// The `hostPort`s that do not work. Each warning names a pod.
    pub pod_warnings: Vec<NetworkWarning>,
}

impl Plan {
    /// Names, and all relays for Services.
    pub fn new(view: &View, node: &str, addresses: Addresses) -> Self {
        Self::with_each_service(view, node, addresses.node, |plan, service| {
            plan.add(view, service, addresses);
        })
    }

    /// For a node whose pods are all in its private network: only the relays for external traffic.
    pub fn for_external_traffic(view: &View, node: &str, address: IpAddr) -> Self {
        Self::with_each_service(view, node, address, |plan, service| {
            if let Err(what) = plan.add_relays(view, service, None, address) {
                plan.warnings.push(lacks(service, what));
            }
        })
    }

    /// Pods find the API by their variables, so its Service is left out.
    fn with_each_service(
        view: &View,
        node: &str,
        address: IpAddr,
        add: impl Fn(&mut Self, &NetworkService),
    ) -> Self {
        let mut plan = Self::default();
        for service in view.services().filter(|service| !is_api(service)) {
            let (count, mut service) = (service.backends.len(), service.clone());
            service
                .backends
                .retain(|backend| is_reachable(view, backend, node, address));
            if service.backends.len() < count {
                let message = "containers on other nodes cannot be reached; `bosun network check` says why";
                plan.warnings.push(warning(&service, message.to_owned()));
            }
            if !service.balancer_addresses.is_empty() {
                plan.warnings
                    .push(lacks(&service, "the address of another load balancer"));
            }
            add(&mut plan, &service);
        }
        plan
    }

    /// Adds the `hostPort`s of pods of the built-in runtime. For pods in `routed`, the kernel serves all addresses but loopback.
    pub fn add_host_ports(&mut self, view: &View, node: IpAddr, routed: Option<Ipv4Net>) {
        for (pod, address) in view
            .local_pods()
            .filter_map(|pod| Some((pod, Ipv4Addr::from(pod.address?))))
        {
            let is_routed = routed.is_some_and(|range| range.contains(&address));
            for mapping in &pod.port_mappings {
                let Some((host_port, port)) = port_number(mapping.host_port).zip(port_number(mapping.port))
                else {
                    continue;
                };
                let front = match mapping.host_address.map(Ipv4Addr::from) {
                    Some(named) if named.is_loopback() || !is_routed => named.into(),
                    None if !is_routed => node,
                    None | Some(Ipv4Addr::UNSPECIFIED) if mapping.protocol == TCP => {
                        Ipv4Addr::LOCALHOST.into()
                    }
                    None | Some(_) => continue,
                };
                let mut warning = NetworkWarning {
                    namespace: pod.namespace.clone(),
                    name: pod.name.clone(),
                    ..NetworkWarning::default()
                };
                if mapping.protocol == TCP {
                    let (front, backends) = (SocketAddr::new(front, host_port), vec![(address, port).into()]);
                    self.give_up(front, taken_by_pod(host_port));
                    self.relays.insert(
                        front,
                        Relay {
                            backends,
                            warning,
                            is_host_port: true,
                        },
                    );
                } else {
                    let protocol = protocol_name(mapping.protocol);
                    warning.message = format!(
                        "the agent cannot relay the hostPort {host_port}/{protocol}; use hostNetwork"
                    );
                    self.pod_warnings.push(warning);
                }
            }
        }
    }

    /// The lines for the hosts file of pods in a namespace. `own` is a pod's own name in that namespace, with its address.
    pub fn hosts(&self, of_namespace: &str, own: Option<&(String, IpAddr)>) -> String {
        let line = |(namespace, name, address): &Name| {
            let full = format!("{name}.{namespace}.svc.{CLUSTER_DOMAIN}");
            let short = if namespace == of_namespace { name } else { "" };
            let aliases = self.aliases.get(&full).filter(|_| namespace == of_namespace);
            let aliases = aliases.map_or("", String::as_str);
            format!("{address}\t{full} {full}. {name}.{namespace}.svc {name}.{namespace} {short}{aliases}\n")
        };
        let own = own.map(|(name, address)| (of_namespace.to_owned(), name.clone(), *address));
        self.names.union(&BTreeSet::from_iter(own)).map(line).collect()
    }

    /// Gives up a relay that cannot listen. The name of its Service would lead to the program that has the port.
    pub fn give_up(&mut self, address: SocketAddr, message: String) {
        if let Some(Relay {
            backends,
            warning,
            is_host_port,
        }) = self.relays.remove(&address)
        {
            if is_host_port {
                return self.pod_warnings.push(NetworkWarning { message, ..warning });
            }
            let of_pod = self
                .names
                .iter()
                .filter(|name| name.2 == address.ip() && is_in(POD_FRONTS, name.2));
            for name in of_pod.cloned().collect::<Vec<_>>() {
                self.lead_nowhere(name);
            }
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
            self.give_up(address, taken_by_pod(address.port()));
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
        let lacks = |what| lacks(service, what);
        let named = |name: &str, address| (service.namespace.clone(), name.to_owned(), address);
        for alias in &service.aliases {
            let full = format!("{}.{}.svc.{CLUSTER_DOMAIN}", service.name, service.namespace);
            self.aliases.entry(full).or_default().extend([" ", alias]);
        }
        if !service.external_name.is_empty() {
            self.warnings.push(lacks("an ExternalName"));
        }
        if service.affinity_seconds > 0 || service.internal_local || service.external_local {
            self.warnings.push(lacks("session affinity or a traffic policy"));
        }
        // An engine's network may have the same range.
        let is_private = |backend: &NetworkBackend| {
            addresses.gateway.is_none() && is_in(PRIVATE_RANGE, reachable_address(view, backend))
        };
        let mut targets = BTreeSet::new();
        for backend in service.backends.iter().filter(|backend| backend.ready) {
            let mut address = reachable_address(view, backend);
            if is_private(backend) {
                if service.cluster_ip.is_some() && backend.hostname.is_empty() {
                    continue;
                }
                address = self.add_pod_relays(service, backend, addresses.offset);
            }
            targets.insert(address);
            self.names
                .insert(named(&format!("{}.{}", hostname(backend), service.name), address));
        }
        if let Some(cluster_ip) = service.cluster_ip {
            let loopback =
                Ipv4Addr::from(0x7f80_0000 | (cluster_ip.wrapping_add(addresses.offset) % 0x7f_ffff));
            let has_same_ports =
                |backend: &NetworkBackend| service.ports.iter().map(|port| &port.port).eq(&backend.ports);
            let is_direct =
                service.backends.iter().all(has_same_ports) && !service.backends.iter().any(is_private);
            let front = (!is_direct).then(|| addresses.gateway.unwrap_or(loopback.into()));
            if let Err(what) = self.add_relays(view, service, front, addresses.node) {
                self.warnings.push(lacks(what));
            }
            if front.is_some() || targets.is_empty() {
                // The loopback address of a container leads to that container. That of a host process refuses connections now, and
                // works later, so a client may keep it.
                let idle = addresses.gateway.map_or(loopback.into(), |_| NOWHERE);
                let mut address = front.unwrap_or(idle);
                if has_all_ports(service) {
                    // No relay can listen on all ports, so the name would lead to any program of the machine.
                    address = NOWHERE;
                    self.warnings
                        .extend(front.map(|_| lacks("a relay for all ports")));
                }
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
        targets.retain(|address| is_in(POD_FRONTS, *address) || !self.leads_elsewhere(service, *address));
        if has_targets && targets.is_empty() {
            targets.insert(NOWHERE);
        }
        self.names
            .extend(targets.into_iter().map(|address| named(&service.name, address)));
    }

    /// Relays the TCP ports of one backend in a private network. Returns the address for its name.
    fn add_pod_relays(&mut self, service: &NetworkService, backend: &NetworkBackend, offset: u32) -> IpAddr {
        let front = POD_FRONTS.network()
            | (Ipv4Addr::from(backend.address.wrapping_add(offset)) & POD_FRONTS.hostmask());
        let ports = service
            .ports
            .iter()
            .enumerate()
            .filter(|(_, port)| port.protocol == TCP);
        for port in ports.filter_map(|(index, _)| port_of(backend, index)) {
            let pod = (Ipv4Addr::from(backend.address), port).into();
            self.relays
                .insert((front, port).into(), Relay::of(service, vec![pod]));
        }
        front.into()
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
            // A relay does not check the addresses of its clients.
            let external = service.source_ranges.is_empty().then_some(node);
            if external.is_none() && (port.load_balancer || port.node_port != 0) {
                result = Err("loadBalancerSourceRanges");
            }
            let fronts = [
                (front, port.port),
                (external, port.node_port),
                (external.filter(|_| port.load_balancer), port.port),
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
                    result = Err("a relay for UDP or SCTP, as for a node port or another targetPort,");
                } else if self
                    .relays
                    .get(&address)
                    .is_some_and(|other| !other.is_of(service))
                {
                    result =
                        Err("a port that differs from its targetPort, and that another Service has too,");
                } else {
                    self.relays.insert(address, Relay::of(service, backends.clone()));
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
    fn of(service: &NetworkService, backends: Vec<SocketAddr>) -> Self {
        Self {
            backends,
            warning: warning(service, String::new()),
            is_host_port: false,
        }
    }

    fn is_of(&self, service: &NetworkService) -> bool {
        self.warning.name == service.name && self.warning.namespace == service.namespace
    }
}

fn lacks(service: &NetworkService, what: &str) -> NetworkWarning {
    warning(
        service,
        format!("{what} needs the routed network, which this node does not have"),
    )
}

fn taken_by_pod(port: u16) -> String {
    format!("the agent cannot relay port {port}, because a pod has it; choose another port")
}

fn is_in(range: Ipv4Net, address: IpAddr) -> bool {
    matches!(address, IpAddr::V4(address) if range.contains(&address))
}

/// Whether the node with this name and address reaches a backend. Nodes on loopback share their machine, and so its containers.
pub(crate) fn is_reachable(view: &View, backend: &NetworkBackend, node: &str, address: IpAddr) -> bool {
    backend.node == node || address.is_loopback() || !is_container(view, backend)
}

fn is_container(view: &View, backend: &NetworkBackend) -> bool {
    let address = Ipv4Addr::from(backend.address);
    backend.node_local
        || view
            .pod_cidr(&backend.node)
            .is_some_and(|pods| pods.contains(&address) && address != gateway(pods))
}

/// This node has no route to the address that another node has in the network of pods.
pub(crate) fn reachable_address(view: &View, backend: &NetworkBackend) -> IpAddr {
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
    fn a_pod_in_a_private_network_is_reached_only_by_relays() {
        assert!(
            plan(None, "10.191.0.2")
                .0
                .contains("same relayed to [10.191.0.2:80]")
        );
        let view = view(["a", "b"].map(|name| service(name, "None", [backend("10.191.0.2", 8080)])));
        let node = Ipv4Addr::LOCALHOST.into();
        assert_eq!(Plan::for_external_traffic(&view, "n", node), Plan::default());
        let mut plan = Plan::new(
            &view,
            "n",
            Addresses {
                node,
                gateway: None,
                offset: 0,
            },
        );
        let front = *plan.relays.keys().next().unwrap();
        assert!(plan.names.iter().map(|name| name.2).eq([front.ip(); 4]));
        plan.give_up(front, "in use".to_owned());
        assert!(plan.names.iter().map(|name| name.2).eq([NOWHERE; 4]));
    }

    #[test]
    fn a_service_with_source_ranges_has_no_relay_for_external_clients() {
        for (ranges, load_balancer, expected) in [
            (None, true, "[80, 30080] 0"),
            (None, false, "[30080] 0"),
            (Some("192.0.2.0/24"), true, "[] 1"),
            (Some("192.0.2.0/24"), false, "[] 1"),
        ] {
            let mut service = service("a", "10.96.0.2", [backend("10.191.0.2", 8080)]);
            service.source_ranges = Vec::from_iter(ranges.map(str::to_owned));
            service.ports[0].node_port = 30080;
            service.ports[0].load_balancer = load_balancer;
            let plan = Plan::for_external_traffic(&view([service]), "n", Ipv4Addr::LOCALHOST.into());
            let ports: Vec<_> = plan.relays.keys().map(SocketAddr::port).collect();
            assert_eq!(format!("{ports:?} {}", plan.warnings.len()), expected);
        }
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
