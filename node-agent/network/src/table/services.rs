//! Where connections to a Service go, and the part of the table that sends them there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;

use bosun_proto::network::{Ipv4Net, TCP, UDP, protocol_name};
use bosun_proto::node::{NetworkBackend, NetworkService, NetworkWarning};

use super::loader::Wanted;
use super::{Item, Part, RANGES_MAX, SERVICE_MARK, add_ranges};
use crate::endpoints::{ALL_PORTS, choose, has_all_ports, is_api, port_number, warning};

/// The most ports times backends of a Service. More would keep the node from following all other Services.
const TARGETS_MAX: usize = 20_000;
/// The most ports times backends with session affinity. Each needs a set, and nft is slow to create sets.
const AFFINITY_TARGETS_MAX: usize = 2_000;

/// The most addresses of another load balancer that a Service has on the nodes. Each needs a chain for each port.
const BALANCER_ADDRESSES_MAX: usize = 16;

/// What decides on this node, besides the Service itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LocalFacts {
    pub(crate) node: String,
    /// The address of its host processes.
    pub(crate) gateway: u32,
    /// By protocol and endpoint: the backends that are listed at the gateway, but listen only on the node's address, which is the
    /// `podIP` of a pod with `hostNetwork`.
    pub(crate) redirects: BTreeMap<(u32, SocketAddrV4), SocketAddrV4>,
    /// Where the agent forwards to the API.
    pub(crate) api: Option<SocketAddrV4>,
    /// The namespaces and names of paused pods. The servers cannot withdraw them while they are away.
    pub(crate) paused: BTreeSet<(String, String)>,
    /// The protocols and numbers of node ports on which a program of the machine listens, or that are the `hostPort` of a pod.
    pub(crate) taken_ports: BTreeSet<(u32, u16)>,
    /// nft takes a random number in the key of a map, which shared chains need.
    pub(crate) has_shared_chains: bool,
}

/// An address and port at which clients find a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Frontend {
    /// `None` stands for all addresses of the node.
    pub(crate) address: Option<Ipv4Addr>,
    pub(crate) protocol: u32,
    pub(crate) port: u16,
    pub(crate) backends: BTreeSet<SocketAddrV4>,
    /// The clients that may connect; `None` for all.
    pub(crate) sources: Option<Arc<[Ipv4Net]>>,
    /// 0 without session affinity.
    pub(super) affinity_seconds: u32,
    /// Only for the node and its pods. As with kube-proxy, `externalTrafficPolicy: Local` does not apply to them.
    pub(super) is_internal: bool,
    /// The address is that of another load balancer, and not a cluster IP.
    pub(crate) is_balanced: bool,
}

impl Frontend {
    fn map_of_address(&self) -> &'static str {
        match (self.is_balanced, self.is_internal) {
            (false, _) => "cluster-ips",
            (true, false) => "balancer-ips",
            (true, true) => "internal-balancer-ips",
        }
    }
}

/// The frontends of a Service, and a warning for each one that the node cannot have.
pub(crate) fn frontends(
    service: &NetworkService,
    facts: &LocalFacts,
) -> (Vec<Frontend>, Vec<NetworkWarning>) {
    let Some(cluster_ip) = service.cluster_ip else {
        return (Vec::new(), Vec::new());
    };
    let (mut frontends, mut warnings) = (Vec::new(), Vec::new());
    let mut warn = |message: String| warnings.push(warning(service, message));
    let is_old = |backend: &NetworkBackend| backend.node_local && backend.node == facts.node;
    if service.backends.iter().any(is_old) {
        warn("some backends are older than the network of pods, so other nodes cannot reach them; recreate these pods".to_owned());
    }
    let (ports_max, affinity_seconds) = within_limits(service, &mut warn);
    let sources = source_ranges(service, &mut warn);
    if has_all_ports(service) {
        frontends.extend(for_all_ports(service, facts, affinity_seconds));
    }
    for (index, port) in service.ports.iter().enumerate().take(ports_max) {
        let protocol = port.protocol;
        let balanced = if port.load_balancer { port.port } else { 0 };
        let own = [
            (Some(cluster_ip.into()), port.port, service.internal_local, None),
            (None, port.node_port, service.external_local, sources.clone()),
            (None, balanced, service.external_local, sources.clone()),
        ];
        let foreign = service.balancer_addresses.iter().take(BALANCER_ADDRESSES_MAX);
        let foreign = foreign.map(|address| {
            (
                Some((*address).into()),
                port.port,
                service.external_local,
                sources.clone(),
            )
        });
        for (address, number, only_local, sources) in own.into_iter().chain(foreign) {
            let is_external = address != Some(cluster_ip.into());
            let Some(port) = port_number(number) else {
                continue;
            };
            // The program may be a backend that is a host process.
            let is_own = service
                .backends
                .iter()
                .any(|backend| backend.address == facts.gateway && backend.ports.get(index) == Some(&number));
            if address.is_none() && !is_own && facts.taken_ports.contains(&(protocol, port)) {
                let protocol = protocol_name(protocol);
                warn(format!(
                    "another program listens on port {port}/{protocol}, or a pod has it as hostPort; stop that one, or choose another port"
                ));
                continue;
            }
            let frontend = |is_internal: bool| Frontend {
                address,
                protocol,
                port,
                backends: targets(service, index, facts, only_local && !is_internal),
                sources: sources.clone(),
                affinity_seconds,
                is_internal,
                is_balanced: is_external && address.is_some(),
            };
            let variants = [false]
                .into_iter()
                .chain((only_local && is_external).then_some(true));
            frontends.extend(variants.map(frontend));
        }
    }
    (frontends, warnings)
}

fn for_all_ports(service: &NetworkService, facts: &LocalFacts, affinity_seconds: u32) -> [Frontend; 2] {
    [TCP, UDP].map(|protocol| Frontend {
        address: service.cluster_ip.map(Ipv4Addr::from),
        protocol,
        port: ALL_PORTS,
        backends: targets(service, 0, facts, service.internal_local),
        affinity_seconds,
        ..Frontend::default()
    })
}

/// Where connections to the port with this index go.
fn targets(
    service: &NetworkService,
    index: usize,
    facts: &LocalFacts,
    only_local: bool,
) -> BTreeSet<SocketAddrV4> {
    if is_api(service) {
        return facts.api.into_iter().collect();
    }
    let usable = |backend: &NetworkBackend| {
        can_answer(service, backend, facts) && (!only_local || backend.node == facts.node)
    };
    let protocol = service.ports.get(index).map_or(0, |port| port.protocol);
    let chosen = choose(service, index, usable).into_iter().take(TARGETS_MAX);
    // The kernel translates a destination only once.
    chosen
        .map(|(_, target)| *facts.redirects.get(&(protocol, target)).unwrap_or(&target))
        .collect()
}

/// How many ports of the Service work, and the time of its session affinity.
fn within_limits(service: &NetworkService, warn: &mut dyn FnMut(String)) -> (usize, u32) {
    let (ports, backends) = (service.ports.len().max(1), service.backends.len());
    let ports_max = (TARGETS_MAX / backends.max(1)).max(1);
    if ports > ports_max {
        warn(format!(
            "with this many backends, only the first {ports_max} ports work; split the Service"
        ));
    }
    if backends > TARGETS_MAX {
        warn(format!(
            "only {TARGETS_MAX} backends get connections; split the Service"
        ));
    }
    if service.affinity_seconds > 0 && ports * backends > AFFINITY_TARGETS_MAX {
        warn(format!(
            "session affinity is off above {AFFINITY_TARGETS_MAX} ports times backends; split the Service"
        ));
        return (ports_max, 0);
    }
    (ports_max, service.affinity_seconds)
}

fn source_ranges(service: &NetworkService, warn: &mut dyn FnMut(String)) -> Option<Arc<[Ipv4Net]>> {
    let ranges = service
        .source_ranges
        .iter()
        .flat_map(|range| range.trim().parse());
    let mut ranges = Ipv4Net::aggregate(&ranges.collect());
    if ranges.len() > RANGES_MAX {
        warn(format!(
            "only the lowest {RANGES_MAX} of loadBalancerSourceRanges may connect; join some"
        ));
        ranges.truncate(RANGES_MAX);
    }
    (!service.source_ranges.is_empty()).then(|| ranges.into())
}

fn can_answer(service: &NetworkService, backend: &NetworkBackend, facts: &LocalFacts) -> bool {
    let is_reachable = if backend.node == facts.node {
        !facts
            .paused
            .contains(&(service.namespace.clone(), backend.pod.clone()))
    } else {
        !backend.node_local
    };
    is_reachable && !Ipv4Addr::from(backend.address).is_loopback()
}

/// What the table should have for the Service with this key. A refused Service is left out.
pub(crate) fn wanted(key: &str, service: Option<&NetworkService>, part: Part) -> Wanted {
    let left_out = |service| warning(service, "the Service is left out".to_owned());
    Wanted {
        name: key.to_owned(),
        part,
        fallback: Part::new(),
        warnings: Vec::from_iter(service.map(left_out)),
    }
}

/// The part of the table for the frontends of one Service. The base refuses connections to a cluster IP without backends.
pub(crate) fn part(frontends: &[Frontend], facts: &LocalFacts) -> Part {
    let mut part = Part::new();
    let sources = frontends.iter().find_map(|frontend| frontend.sources.as_ref());
    let sources = sources.map(|ranges| add_ranges(&mut part, ranges));
    for frontend in frontends {
        let Frontend {
            address,
            protocol,
            port,
            ..
        } = frontend;
        let (map, key) = match address {
            Some(address) if *port == ALL_PORTS => ("all-ports", format!("{address} . {protocol}")),
            Some(address) => (
                frontend.map_of_address(),
                format!("{address} . {protocol} . {port}"),
            ),
            None if frontend.is_internal => ("internal-node-ports", format!("{protocol} . {port}")),
            None => ("node-ports", format!("{protocol} . {port}")),
        };
        if frontend.backends.is_empty() {
            // The node would send the packet back to its network, which leads the address here again.
            if frontend.is_balanced {
                part.insert(Item::element(map, key), ": drop".to_owned());
            }
            continue;
        }
        let chain = if address.is_some()
            && *port != ALL_PORTS
            && !frontend.is_balanced
            && frontend.affinity_seconds == 0
            && facts.has_shared_chains
        {
            add_to_shared_chain(&mut part, &key, frontend)
        } else {
            let sources = sources.as_deref().filter(|_| frontend.sources.is_some());
            add_own_chain(&mut part, &key, frontend, sources)
        };
        part.insert(Item::element(map, key), format!(": goto {chain}"));
    }
    part
}

/// All cluster IPs with the same number of backends share a chain and a map. A change takes time for each chain of the table,
/// but hardly any for its elements.
fn add_to_shared_chain(part: &mut Part, key: &str, frontend: &Frontend) -> String {
    let count = frontend.backends.len();
    let name = format!("one-of-{count}");
    let lookup = format!("ip daddr . meta l4proto . th dport . numgen random mod {count}");
    part.insert(
        Item::Map(name.clone()),
        format!("typeof {lookup} : ip daddr . th dport"),
    );
    let rule = format!("meta l4proto {{ tcp, udp, sctp }} dnat ip to {lookup} map @{name}");
    part.insert(Item::Chain(name.clone()), rule);
    for (number, backend) in frontend.backends.iter().enumerate() {
        let element = Item::element(&name, format!("{key} . {number}"));
        part.insert(element, format!(": {} . {}", backend.ip(), backend.port()));
    }
    name
}

/// `sources` is the set of the clients that may connect.
fn add_own_chain(part: &mut Part, key: &str, frontend: &Frontend, sources: Option<&str>) -> String {
    let prefix = if frontend.is_internal {
        "internal"
    } else {
        "service"
    };
    let name = format!("{prefix}-{}", key.replace(" . ", "-"));
    let affinity_seconds = frontend.affinity_seconds;
    let mut rules = vec![format!("ct mark set ct mark | {SERVICE_MARK}")];
    rules.extend(sources.map(|set| format!("ip saddr != @{set} drop")));
    let mut choices = Vec::new();
    for (number, backend) in frontend.backends.iter().enumerate() {
        let target = match backend.port() {
            ALL_PORTS => backend.ip().to_string(),
            _ => backend.to_string(),
        };
        let mut action = format!("meta l4proto {} dnat ip to {target}", frontend.protocol);
        if affinity_seconds > 0 {
            let clients = format!("{name}-{}-{}-{affinity_seconds}", backend.ip(), backend.port());
            let declaration = format!("type ipv4_addr; flags dynamic,timeout; timeout {affinity_seconds}s");
            action = format!("update @{clients} {{ ip saddr }} {action}");
            rules.push(format!("ip saddr @{clients} {action}"));
            part.insert(Item::Set(clients), declaration);
        }
        let left = frontend.backends.len() - number;
        choices.push(format!("numgen random mod {left} 0 {action}"));
    }
    part.insert(Item::Chain(name.clone()), [rules, choices].concat().join("\n"));
    name
}
