//! Cluster IPs, ports of the nodes and ranges of nodes: which object has each, and the precondition that no second object gets it.

use std::collections::BTreeSet;
use std::fmt;
use std::net::Ipv4Addr;

use bosun_proto::core_v1::{Namespace, Pod, Service};
use bosun_proto::network::{
    Ipv4Net, NODE_PREFIX_LENGTH, PROTOCOLS, Ranges, SETTINGS_NAMESPACE, protocol_name, protocol_number,
};
use bosun_proto::{Key, Kind, Object, Resource};
use imbl::OrdSet;

use super::snapshot::{Snapshot, first_key};
use super::write::Reason;
use crate::kinds::namespace::LOAD_BALANCER_ANNOTATION;
use crate::kinds::{node, pod, service};

/// The first format of entries whose readers all obey [`LOAD_BALANCER_ANNOTATION`].
const BALANCER_SWITCH_FORMAT: u32 = 9;
/// Entries of earlier formats take [`service::DNS_SERVICE`] for a user's.
const DNS_SERVICE_FORMAT: u32 = 8;

/// Something that only one object may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Allocation {
    /// The address of a Service.
    ClusterIp(Ipv4Addr),
    /// A port on all nodes, and the number of its IP protocol.
    Port(i32, u32),
    /// The first address of a node's range.
    PodCidr(Ipv4Addr),
}

impl Allocation {
    /// A node port belongs to its Service for all protocols. Source: Kubernetes.
    pub fn node_port(port: i32) -> impl Iterator<Item = Self> {
        PROTOCOLS
            .into_iter()
            .map(move |(protocol, _)| Self::Port(port, protocol))
    }

    /// All that an object has. `apply` decides by this function, so a change of it needs a new entry format.
    pub fn of(object: Option<&Object>) -> BTreeSet<Self> {
        let mut all = BTreeSet::new();
        match object {
            Some(Object::Node(node)) => {
                let range = node::spec(node).pod_cidr.parse::<Ipv4Net>().ok();
                let range = range.filter(|range| range.prefix_len() == NODE_PREFIX_LENGTH);
                all.extend(range.map(|range| Self::PodCidr(range.network())));
            }
            Some(Object::Service(service)) if service::spec(service).r#type != service::EXTERNAL_NAME => {
                let spec = service::spec(service);
                all.extend(spec.cluster_ip.parse().map(Self::ClusterIp));
                let ports = spec
                    .ports
                    .iter()
                    .map(|port| port.node_port)
                    .chain([spec.health_check_node_port]);
                all.extend(ports.filter(|port| *port != 0).flat_map(Self::node_port));
                if service::is_balanced_by_nodes(service) {
                    let ports = service::ingress(service).iter().flat_map(|entry| &entry.ports);
                    let open = ports.filter(|port| port.error.is_none());
                    all.extend(open.map(|port| Self::Port(port.port, protocol_number(&port.protocol))));
                }
            }
            _ => {}
        }
        all
    }
}

impl fmt::Display for Allocation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterIp(address) => write!(formatter, "the address {address}"),
            Self::Port(port, protocol) => write!(formatter, "port {port}/{}", protocol_name(*protocol)),
            Self::PodCidr(first) => write!(formatter, "the range {first}/{NODE_PREFIX_LENGTH}"),
        }
    }
}

/// Part of the indexes. A set of pairs, because older releases let several Nodes have the same range.
#[derive(Clone, Debug, Default)]
pub(super) struct Allocations(OrdSet<(Allocation, Key)>);

impl Allocations {
    pub(super) fn update(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let (old, new) = (Allocation::of(old), Allocation::of(new));
        for released in old.difference(&new) {
            self.0.remove(&(*released, key.clone()));
        }
        for taken in new.difference(&old) {
            self.0.insert((*taken, key.clone()));
        }
    }
}

/// The precondition of storing an object: what it newly takes is free, and no range changes under the objects that use it.
pub(super) fn check(state: &Snapshot, object: &Object) -> Result<(), Reason> {
    if state.entry_format() < Kind::Service.info().entry_format {
        return Ok(());
    }
    let unavailable = match object {
        Object::Namespace(namespace) if namespace.metadata().name == SETTINGS_NAMESPACE => {
            let user = Ranges::of(namespace).and_then(|ranges| state.user_of_replaced_range(ranges));
            user.map(|_| "another range".to_owned())
        }
        Object::Node(_) | Object::Service(_) => {
            let is_outside = |wanted: Allocation| match wanted {
                Allocation::ClusterIp(address) => state
                    .ranges()
                    .is_some_and(|ranges| !ranges.services.contains(&address)),
                Allocation::Port(..) | Allocation::PodCidr(_) => false,
            };
            let (old, new) = (Allocation::of(state.stored(object)), Allocation::of(Some(object)));
            // Another balancer has an address for each Service, so the ports in their status may be the same.
            let is_foreign = |wanted: &Allocation| match (wanted, object) {
                (Allocation::Port(number, _), Object::Service(found)) if state.is_load_balancer_off() => {
                    let spec = service::spec(found);
                    spec.health_check_node_port != *number
                        && spec.ports.iter().all(|port| port.node_port != *number)
                }
                _ => false,
            };
            let mut wanted = new.difference(&old).copied().filter(|wanted| !is_foreign(wanted));
            let taken = wanted
                .find(|wanted| is_outside(*wanted) || state.other_holder(*wanted, &object.key()).is_some());
            taken.map(|taken| taken.to_string())
        }
        _ => None,
    };
    unavailable.map_or(Ok(()), |what| Err(Reason::NotAllocatable { what }))
}

impl Snapshot {
    /// Whether LoadBalancers without a class are left to another program.
    pub fn is_load_balancer_off(&self) -> bool {
        let settings = self.find::<Namespace>("", SETTINGS_NAMESPACE);
        let choice =
            settings.and_then(|settings| settings.metadata().annotations.get(LOAD_BALANCER_ANNOTATION));
        self.entry_format() >= BALANCER_SWITCH_FORMAT && choice.is_some_and(|choice| choice == "off")
    }

    /// The address ranges of the cluster; `None` until a leader has recorded them.
    pub fn ranges(&self) -> Option<Ranges> {
        Ranges::of(self.find::<Namespace>("", SETTINGS_NAMESPACE)?)
    }

    /// Whether this is the cluster's own Service for the name server.
    pub fn is_name_server(&self, service: &Service) -> bool {
        self.entry_format() >= DNS_SERVICE_FORMAT
            && self
                .ranges()
                .is_some_and(|ranges| service::is_name_server(service, ranges))
    }

    /// An object that has an address in a recorded range which `wanted` would replace. The cluster's own Services do not count.
    pub(crate) fn user_of_replaced_range(&self, wanted: Ranges) -> Option<Key> {
        let recorded = self.ranges()?;
        let has_address = |found: &Service| {
            !service::is_api(found)
                && !self.is_name_server(found)
                && service::spec(found).cluster_ip.parse::<Ipv4Addr>().is_ok()
        };
        if wanted.services != recorded.services
            && let Some(found) = self.all::<Service>(None).find(|found| has_address(found))
        {
            return Some(found.key());
        }
        if wanted.pods == recorded.pods {
            return None;
        }
        let mut pods = self.all::<Pod>(None).filter(|pod| !pod::is_finished(pod));
        let found = pods.find(|pod| {
            let status = pod::status(pod);
            status.pod_ip != status.host_ip
                && status
                    .pod_ip
                    .parse()
                    .is_ok_and(|address: Ipv4Addr| recorded.pods.contains(&address))
        })?;
        Some(found.key())
    }

    /// An object other than `own` that has the allocation.
    pub fn other_holder(&self, wanted: Allocation, own: &Key) -> Option<&Key> {
        let pairs = self.index.allocations.0.range((wanted, first_key())..);
        pairs
            .take_while(|(held, _)| *held == wanted)
            .map(|(_, key)| key)
            .find(|key| *key != own)
    }
}
