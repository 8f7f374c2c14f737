//! What servers, agents and clients agree on about the network of pods: its ranges, its fixed addresses, and the marks on objects.

use std::net::Ipv4Addr;

pub use ipnet::Ipv4Net;

use crate::core_v1::{Namespace, Node, Pod};
use crate::node::{NetworkPod, NetworkPort};
use crate::{Kind, Resource};

/// The DNS domain of every cluster.
pub const CLUSTER_DOMAIN: &str = "cluster.local";
/// The namespace and name of the Service that leads to the API.
pub const API_SERVICE: (&str, &str) = ("default", "kubernetes");
/// The length of the prefix of a node's `spec.podCIDR`.
pub const NODE_PREFIX_LENGTH: u8 = 24;
/// The `container` of a server's own stream to the port of a webhook. Agents count such streams apart from those of users.
pub const WEBHOOK_STREAM: &str = "(webhook)";
/// The `container` of a user's port-forward. Only such a stream may lead to the loopback interface of a pod.
pub const PORT_FORWARD_STREAM: &str = "(port-forward)";
/// The default UDP port of the tunnel between nodes.
pub const TUNNEL_PORT: u16 = 7691;
/// SSH, the servers, the agent's API forwarder, its name server and its tunnel. A Service on one of them would cut the nodes off.
pub const RESERVED_PORTS: [i32; 5] = [22, 7600, 7690, 7653, TUNNEL_PORT as i32];
/// The addresses that the built-in runtime gives to pods on nodes outside the network of pods. Every machine has the same ones.
pub const PRIVATE_RANGE: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(10, 191, 0, 0), 16);

/// The Namespace whose annotations have the settings of the network. Nobody can delete it.
pub const SETTINGS_NAMESPACE: &str = "kube-system";
/// On that Namespace: the range for pods.
pub const POD_CIDR_ANNOTATION: &str = "bosun.dev/pod-cidr";
/// On that Namespace: the range for Services.
pub const SERVICE_CIDR_ANNOTATION: &str = "bosun.dev/service-cidr";
/// On that Namespace: each new value asks all nodes to probe their peers, and to answer in [`CHECK_CONDITION`].
pub const CHECK_ANNOTATION: &str = "bosun.dev/network-check";

/// On a Node whose agent may change routes: its public key for WireGuard, in base64. The agent sets it when it joins.
pub const TUNNEL_KEY_ANNOTATION: &str = "bosun.dev/wireguard-key";
/// On such a Node: the UDP port of its tunnel.
pub const TUNNEL_PORT_ANNOTATION: &str = "bosun.dev/wireguard-port";
/// Part of `status.declaredFeatures` of such a Node if its pods get addresses from its `spec.podCIDR`.
pub const POD_ADDRESSES: &str = "bosun.dev/pod-addresses";
/// The condition of a Node that says whether it is in the network of pods, and if not, why. Unknown or absent while the cluster does
/// not use the network.
pub const NETWORK_CONDITION: &str = "PodNetwork";
/// The condition of a Node with the result of its latest probes. The reason is the value of [`CHECK_ANNOTATION`].
pub const CHECK_CONDITION: &str = "PeersReachable";
/// The condition that a Node has while no other node answers its regular probes through the tunnel.
pub const TUNNEL_CONDITION: &str = "bosun.dev/TunnelBlocked";

/// The numbers of the IP protocols that ports can have, with their names in the API.
pub const PROTOCOLS: [(u32, &str); 3] = [(TCP, "TCP"), (UDP, "UDP"), (132, "SCTP")];
/// The number of TCP.
pub const TCP: u32 = 6;
/// The number of UDP.
pub const UDP: u32 = 17;

/// The address ranges of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ranges {
    /// Each node gets a part of this range for its pods.
    pub pods: Ipv4Net,
    /// The cluster IPs of Services.
    pub services: Ipv4Net,
}

impl Ranges {
    /// Room for 8,192 nodes and 65,000 Services.
    pub const DEFAULT: Self = Self {
        pods: Ipv4Net::new_assert(Ipv4Addr::new(10, 192, 0, 0), 11),
        services: Ipv4Net::new_assert(Ipv4Addr::new(10, 96, 0, 0), 16),
    };

    /// The ranges in the annotations of [`SETTINGS_NAMESPACE`]. `None` until a leader has recorded them.
    pub fn of(namespace: &Namespace) -> Option<Self> {
        let annotation = |name| namespace.metadata().annotations.get(name);
        Self::parse(
            annotation(POD_CIDR_ANNOTATION)?,
            annotation(SERVICE_CIDR_ANNOTATION)?,
        )
    }

    /// Reads two ranges in CIDR notation.
    pub fn parse(pods: &str, services: &str) -> Option<Self> {
        Some(Self {
            pods: pods.parse::<Ipv4Net>().ok()?.trunc(),
            services: services.parse::<Ipv4Net>().ok()?.trunc(),
        })
    }

    /// The cluster IP of [`API_SERVICE`].
    pub fn api_address(&self) -> Ipv4Addr {
        nth_address(self.services, 1)
    }

    /// Where pods find the name server of their node. No Service gets this address.
    pub fn dns_address(&self) -> Ipv4Addr {
        nth_address(self.services, 10)
    }
}

/// Whether two ranges have an address in common.
pub fn overlap(first: Ipv4Net, second: Ipv4Net) -> bool {
    first.contains(&second) || second.contains(&first)
}

/// The address of the node itself in its `spec.podCIDR`. Other nodes reach its host processes there.
pub fn gateway(pod_cidr: Ipv4Net) -> Ipv4Addr {
    nth_address(pod_cidr, 1)
}

fn nth_address(range: Ipv4Net, offset: u32) -> Ipv4Addr {
    range.network().to_bits().wrapping_add(offset).into()
}

/// The `spec.podCIDR` of a node whose agent has a key for the tunnel.
pub fn offered_pod_cidr(node: &Node) -> Option<Ipv4Net> {
    node.metadata().annotations.get(TUNNEL_KEY_ANNOTATION)?;
    let pod_cidr: Ipv4Net = node.spec.as_ref()?.pod_cidr.parse().ok()?;
    (pod_cidr.prefix_len() == NODE_PREFIX_LENGTH).then(|| pod_cidr.trunc())
}

/// Like [`offered_pod_cidr`], unless the node has reported that it stays out of the network.
pub fn routed_pod_cidr(node: &Node) -> Option<Ipv4Net> {
    let mut conditions = node.status.iter().flat_map(|status| &status.conditions);
    let stays_out = conditions.any(|found| found.r#type == NETWORK_CONDITION && found.status == "False");
    offered_pod_cidr(node).filter(|_| !stays_out)
}

/// The number of the IP protocol of a port. The default is TCP.
pub fn protocol_number(name: &str) -> u32 {
    let found = PROTOCOLS.iter().find(|(_, known)| *known == name);
    found.map_or(TCP, |(number, _)| *number)
}

/// The name of an IP protocol in the API.
pub fn protocol_name(number: u32) -> &'static str {
    let found = PROTOCOLS.iter().find(|(known, _)| *known == number);
    found.map_or("TCP", |(_, name)| name)
}

/// The key of the record about an object.
pub fn record_key(kind: Kind, namespace: &str, name: &str) -> String {
    format!("{}/{namespace}/{name}", kind.info().plural)
}

/// The key of the record with the settings.
pub const SETTINGS_KEY: &str = "settings";

impl NetworkPod {
    /// What NetworkPolicies need to know of a pod. `address` is its own address.
    pub fn new(pod: &Pod, address: Option<Ipv4Addr>) -> Self {
        let specs = pod.spec.iter();
        let containers = specs.flat_map(|spec| spec.containers.iter().chain(&spec.init_containers));
        let named = containers
            .flat_map(|container| &container.ports)
            .filter(|port| !port.name.is_empty());
        let ports = named.map(|port| NetworkPort {
            name: port.name.clone(),
            protocol: protocol_number(&port.protocol),
            port: port.container_port.unsigned_abs(),
            ..NetworkPort::default()
        });
        let metadata = pod.metadata();
        Self {
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            labels: (*metadata.labels).clone(),
            address: address.map(Ipv4Addr::to_bits),
            ports: ports.collect(),
            paused: false,
            host_ports: Vec::new(),
            port_mappings: Vec::new(),
        }
    }
}
