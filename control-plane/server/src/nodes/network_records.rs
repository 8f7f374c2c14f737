//! What nodes need to know of an object for the network. A change of anything else is not sent to them.

use std::net::{Ipv4Addr, SocketAddr};

use base64::prelude::{BASE64_STANDARD, Engine};
use bosun_core::kinds::node::runs_processes;
use bosun_core::kinds::pod;
use bosun_core::kinds::service::{ALIASES_MAX, aliases, is_alias};
use bosun_core::load_balancers;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod, Service};
use bosun_proto::discovery_v1::{Endpoint, EndpointSlice};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::network::{
    PRIVATE_RANGE, TUNNEL_KEY_ANNOTATION, TUNNEL_PORT_ANNOTATION, gateway, offered_pod_cidr, protocol_number,
};
use bosun_proto::networking_v1::NetworkPolicy;
use bosun_proto::node::network_record::Value;
use bosun_proto::node::{
    NetworkBackend, NetworkNamespace, NetworkPeer, NetworkPod, NetworkPort, NetworkService,
};
use bosun_proto::{Key, Object, Resource};

/// `None` if the object is gone, or means nothing to the network.
pub(super) fn record_of(snapshot: &Snapshot, key: &Key) -> Option<Value> {
    match snapshot.get(key)? {
        Object::Node(node) => peer(node).map(Value::Peer),
        // Each node answers for this name itself, because the name server has another address in a private network.
        Object::Service(stored) if snapshot.is_name_server(stored) => None,
        Object::Service(stored) => service(snapshot, stored).map(Value::Service),
        Object::Pod(pod) => Some(Value::Pod(NetworkPod::new(
            pod,
            Some(own_address(snapshot, pod)?),
        ))),
        Object::Namespace(namespace) => Some(Value::Namespace(NetworkNamespace {
            name: key.name.to_string(),
            labels: (*namespace.metadata().labels).clone(),
        })),
        Object::NetworkPolicy(policy) => Some(Value::Policy(NetworkPolicy {
            metadata: Some(ObjectMeta {
                namespace: key.namespace.to_string(),
                name: key.name.to_string(),
                ..ObjectMeta::default()
            }),
            spec: policy.spec.clone(),
        })),
        _ => None,
    }
}

fn peer(node: &Node) -> Option<NetworkPeer> {
    let annotations = &node.metadata().annotations;
    let port = annotations.get(TUNNEL_PORT_ANNOTATION)?.parse().ok()?;
    Some(NetworkPeer {
        node: node.metadata().name.clone(),
        pod_cidr: offered_pod_cidr(node)?.network().to_bits(),
        public_key: BASE64_STANDARD
            .decode(annotations.get(TUNNEL_KEY_ANNOTATION)?)
            .ok()?
            .into(),
        endpoint: SocketAddr::new(internal_ip(node)?.parse().ok()?, port).to_string(),
    })
}

fn internal_ip(node: &Node) -> Option<&str> {
    let mut addresses = node.status.iter().flat_map(|status| &status.addresses);
    Some(&addresses.find(|address| address.r#type == "InternalIP")?.address)
}

/// The address by which policies can tell a pod from all others. Host processes share theirs with the node and with external traffic.
fn own_address(snapshot: &Snapshot, pod: &Pod) -> Option<Ipv4Addr> {
    let pod_cidr = offered_pod_cidr(snapshot.find::<Node>("", &pod::spec(pod).node_name)?)?;
    let address = pod::status(pod).pod_ip.parse().ok()?;
    (pod_cidr.contains(&address) && address != gateway(pod_cidr) && !pod::is_finished(pod)).then_some(address)
}

fn service(snapshot: &Snapshot, service: &Service) -> Option<NetworkService> {
    let (metadata, spec) = (service.metadata(), service.spec.as_ref()?);
    let balancer = service
        .status
        .as_ref()
        .and_then(|status| status.load_balancer.as_ref());
    let is_balanced = load_balancers::is_built_in(snapshot, service);
    let ingress = balancer
        .and_then(|balancer| balancer.ingress.first())
        .filter(|_| is_balanced);
    let granted = || {
        ingress
            .iter()
            .flat_map(|ingress| &ingress.ports)
            .filter(|port| port.error.is_none())
    };
    let ports = spec.ports.iter().map(|port| NetworkPort {
        name: port.name.clone(),
        protocol: protocol_number(&port.protocol),
        port: port.port.unsigned_abs(),
        node_port: port.node_port.unsigned_abs(),
        load_balancer: granted()
            .any(|granted| granted.port == port.port && granted.protocol == port.protocol),
    });
    let (ports, mut backends) = (ports.collect::<Vec<_>>(), Vec::new());
    for slice in snapshot.endpoint_slices_of(&metadata.namespace, &metadata.name) {
        let targets: Vec<u32> = ports
            .iter()
            .map(|port| target_port(slice, port).unwrap_or(0))
            .collect();
        backends.extend(
            slice
                .endpoints
                .iter()
                .filter_map(|endpoint| backend(snapshot, endpoint, &targets)),
        );
    }
    let affinity = spec
        .session_affinity_config
        .as_ref()
        .filter(|_| spec.session_affinity == "ClientIP");
    let affinity = affinity.and_then(|config| config.client_ip.as_ref()?.timeout_seconds);
    let annotated = metadata
        .annotations
        .get("service.beta.kubernetes.io/load-balancer-source-ranges");
    let source_ranges =
        match annotated.filter(|ranges| !ranges.is_empty() && spec.load_balancer_source_ranges.is_empty()) {
            Some(ranges) => ranges.split(',').map(str::to_owned).collect(),
            None => spec.load_balancer_source_ranges.clone(),
        };
    let aliases = aliases(service).filter(|alias| is_alias(alias));
    let foreign = load_balancers::foreign_addresses(snapshot, service);
    Some(NetworkService {
        namespace: metadata.namespace.clone(),
        name: metadata.name.clone(),
        cluster_ip: spec.cluster_ip.parse().ok().map(Ipv4Addr::to_bits),
        external_name: if spec.r#type == "ExternalName" {
            spec.external_name.clone()
        } else {
            String::new()
        },
        ports,
        backends,
        affinity_seconds: affinity.map_or(0, i32::unsigned_abs),
        internal_local: spec.internal_traffic_policy.as_deref() == Some("Local"),
        external_local: spec.external_traffic_policy == "Local",
        source_ranges,
        balancer_addresses: foreign.into_iter().map(Ipv4Addr::to_bits).collect(),
        aliases: aliases.take(ALIASES_MAX).map(str::to_owned).collect(),
    })
}

fn target_port(slice: &EndpointSlice, port: &NetworkPort) -> Option<u32> {
    let found = slice.ports.iter().find(|found| {
        found.name.as_deref().unwrap_or_default() == port.name
            && protocol_number(found.protocol.as_deref().unwrap_or_default()) == port.protocol
    });
    found?.port.map(i32::unsigned_abs)
}

fn backend(snapshot: &Snapshot, endpoint: &Endpoint, ports: &[u32]) -> Option<NetworkBackend> {
    let conditions = endpoint.conditions.unwrap_or_default();
    let (ready, terminating) = (
        conditions.ready != Some(false),
        conditions.terminating == Some(true),
    );
    let serves = ready || (terminating && conditions.serving != Some(false));
    let address: Ipv4Addr = endpoint.addresses.first().filter(|_| serves)?.parse().ok()?;
    let node = endpoint.node_name.clone().unwrap_or_default();
    Some(NetworkBackend {
        address: address.to_bits(),
        ports: ports.to_vec(),
        ready,
        terminating,
        hostname: endpoint.hostname.clone().unwrap_or_default(),
        pod: endpoint
            .target_ref
            .as_ref()
            .map(|pod| pod.name.clone())
            .unwrap_or_default(),
        node_local: snapshot
            .find::<Node>("", &node)
            .is_some_and(|node| is_local_to(node, address)),
        node,
    })
}

/// Docker and the built-in runtime give the same addresses on every machine to pods that are not in the network.
fn is_local_to(node: &Node, address: Ipv4Addr) -> bool {
    let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
    let has_docker = info.is_some_and(|info| info.container_runtime_version.starts_with("docker:"));
    (has_docker || (runs_processes(node) && PRIVATE_RANGE.contains(&address)))
        && !offered_pod_cidr(node).is_some_and(|pod_cidr| pod_cidr.contains(&address))
        && internal_ip(node) != Some(&address.to_string())
}
