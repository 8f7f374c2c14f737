//! The backends of a Service, grouped by their ports, and how a pod becomes one.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use bosun_core::kinds::{endpoint_slice, node, pod, service};
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, ObjectReference, Pod, Service};
use bosun_proto::discovery_v1::{Endpoint, EndpointConditions, EndpointPort};
use bosun_proto::network::{gateway, routed_pod_cidr};

/// Backends that can share a slice.
pub(super) struct Group {
    pub(super) address_type: &'static str,
    pub(super) ports: Vec<EndpointPort>,
    /// By [`identity`].
    pub(super) endpoints: BTreeMap<(String, String), Endpoint>,
}

/// The address and the name of the pod. Host processes on one node share their address.
pub(super) fn identity(endpoint: &Endpoint) -> (String, String) {
    let pod = endpoint.target_ref.as_ref().map(|pod| pod.name.clone());
    (endpoint.addresses.concat(), pod.unwrap_or_default())
}

/// Adds a backend to the group with its ports.
pub(super) fn add(groups: &mut Vec<Group>, ports: &[EndpointPort], endpoint: Endpoint) {
    let identity = identity(&endpoint);
    let address_type = endpoint_slice::address_type(&identity.0);
    match groups
        .iter_mut()
        .find(|group| group.address_type == address_type && group.ports == ports)
    {
        Some(group) => drop(group.endpoints.insert(identity, endpoint)),
        None => groups.push(Group {
            address_type,
            ports: ports.to_vec(),
            endpoints: [(identity, endpoint)].into(),
        }),
    }
}

/// All that an endpoint takes from the node of its pod.
#[derive(Default, PartialEq)]
pub(super) struct NodeFacts<'a> {
    gets_traffic: bool,
    gateway: Option<Ipv4Addr>,
    zone: Option<&'a String>,
}

impl<'a> NodeFacts<'a> {
    pub(super) fn of(node: Option<&'a Arc<Node>>) -> Self {
        node.map_or_else(Self::default, |node| Self {
            gets_traffic: node::gets_traffic(node),
            gateway: routed_pod_cidr(node).map(gateway),
            zone: node.metadata().labels.get("topology.kubernetes.io/zone"),
        })
    }
}

/// The selected pods that have an address.
pub(super) fn of_pods(snapshot: &Snapshot, service: &Service) -> Vec<Group> {
    let mut groups = Vec::new();
    for pod in snapshot.pods_selected_by(service) {
        let Some(endpoint) = endpoint(snapshot, service, pod) else {
            continue;
        };
        let ports = service::spec(service).ports.iter().filter_map(|port| {
            Some(EndpointPort {
                port: Some(service::target_port(port, pod)?),
                name: Some(port.name.clone()),
                protocol: Some(port.protocol.clone()),
                app_protocol: port.app_protocol.clone(),
            })
        });
        add(&mut groups, &ports.collect::<Vec<_>>(), endpoint);
    }
    groups
}

fn endpoint(snapshot: &Snapshot, service: &Service, pod: &Pod) -> Option<Endpoint> {
    let (metadata, spec, status) = (pod.metadata(), pod::spec(pod), pod::status(pod));
    let node = NodeFacts::of(snapshot.find("", &spec.node_name));
    // At the gateway, other nodes reach such a pod through the tunnel, so its traffic is encrypted, too.
    let uses_node_network = !status.pod_ip.is_empty() && status.pod_ip == status.host_ip;
    let address = node
        .gateway
        .filter(|_| uses_node_network)
        .or_else(|| status.pod_ip.parse().ok())?;
    let (serving, terminating) = (pod::is_ready(pod) && node.gets_traffic, pod::is_terminating(pod));
    let has_name = !spec.hostname.is_empty() && spec.subdomain == service.metadata().name;
    Some(Endpoint {
        addresses: vec![address.to_string()],
        conditions: Some(EndpointConditions {
            ready: Some(service::spec(service).publish_not_ready_addresses || (serving && !terminating)),
            serving: Some(serving),
            terminating: Some(terminating),
        }),
        hostname: has_name.then(|| spec.hostname.clone()),
        node_name: Some(spec.node_name.clone()).filter(|name| !name.is_empty()),
        zone: node.zone.cloned(),
        target_ref: Some(ObjectReference {
            kind: "Pod".into(),
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            ..ObjectReference::default()
        }),
        ..Endpoint::default()
    })
}
