//! What Services mean for the life of a pod: its variables, and the wait before it is stopped.

use std::ffi::OsString;
use std::net::Ipv4Addr;

use bosun_host::WallTime;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::network::{API_SERVICE, PRIVATE_RANGE, TCP, gateway, protocol_name, protocol_number};
use bosun_proto::node::{NetworkPort, NetworkPortMapping};
use bosun_runtime::PodBridge;
use chrono::TimeDelta;

use super::images::uses_host_network;
use super::{Cause, ContainerRecord, NodeFacts, PodRecord};

/// The longest wait of a backend before it is stopped.
const DRAIN_MAX: TimeDelta = TimeDelta::seconds(5);
/// How much later than its own node the other nodes and ingress controllers may stop choosing a backend.
const PROPAGATION_TIME: TimeDelta = TimeDelta::seconds(1);
/// How often a backend checks whether it is still chosen.
const DRAIN_CHECK_INTERVAL: TimeDelta = TimeDelta::milliseconds(200);

/// How the pods of a node reach Services at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// They do not.
    Off,
    /// By hosts files and relays.
    Relayed,
    /// The node would be in the network of pods, but the cluster does not use it.
    Unused,
    /// The node is joining the network, and containers wait.
    Starting,
    /// The node is in the network.
    Routed(PodBridge),
}

impl Reach {
    /// The node's bridge, if it is in the network.
    pub fn bridge(self) -> Option<PodBridge> {
        match self {
            Self::Routed(bridge) => Some(bridge),
            Self::Off | Self::Relayed | Self::Unused | Self::Starting => None,
        }
    }
}

/// Whether the built-in runtime gives the pod a network of its own.
pub(crate) fn has_builtin_network(pod: &Pod, node: &NodeFacts) -> bool {
    node.has_pod_networks && node.runs_image(pod) && !uses_host_network(pod)
}

/// Where the pod gets its address. `None` leaves that to an engine; the built-in runtime uses the node's network then.
pub(super) fn bridge_for(pod: &Pod, node: &NodeFacts) -> Option<PodBridge> {
    if has_builtin_network(pod, node) {
        return Some(node.reach.bridge().unwrap_or(PodBridge::PRIVATE));
    }
    node.reach
        .bridge()
        .filter(|_| node.has_images && !uses_host_network(pod))
}

/// The pod's address, if it is in the node's [private network](bosun_network::private).
pub(crate) fn private_address(pod: &Pod, node: &NodeFacts) -> Option<Ipv4Addr> {
    let address: Ipv4Addr = pod.status.as_ref()?.pod_ip.parse().ok()?;
    let is_routed = node
        .reach
        .bridge()
        .is_some_and(|bridge| bridge.pod_cidr.contains(&address));
    (node.has_pod_networks && PRIVATE_RANGE.contains(&address) && !is_routed).then_some(address)
}

/// Notes in `hostIP` of the record which address of its node a host process has, if that is the one in the network of pods. The
/// address does not change once a container has started.
pub(crate) fn choose_host_address(record: &mut PodRecord, node: &NodeFacts) {
    if node.has_images || uses_host_network(&record.pod) || has_builtin_network(&record.pod, node) {
        return;
    }
    if let Some(bridge) = node.reach.bridge().filter(|_| !record.has_begun()) {
        record.pod.status.get_or_insert_default().host_ip = gateway(bridge.pod_cidr).to_string();
    }
    // A new record takes a reported address that is not the machine's for the pod's own.
    if let Some(status) = record
        .pod
        .status
        .as_mut()
        .filter(|status| !status.pod_ip.is_empty())
    {
        status.host_ip = std::mem::take(&mut status.pod_ip);
    }
}

/// The `hostPort`s of a pod on which other machines reach it.
pub(crate) fn host_ports(pod: &Pod) -> Vec<NetworkPort> {
    let ports = pod.spec.iter().flat_map(|spec| spec.running_ports());
    let ports = ports.filter(|port| port.host_port != 0 && !port.host_ip.starts_with("127."));
    let ports = ports.map(|port| NetworkPort {
        protocol: protocol_number(&port.protocol),
        port: port.host_port.unsigned_abs(),
        ..NetworkPort::default()
    });
    ports.collect()
}

/// The `hostPort`s that the agent and its daemon forward to a pod. Pods have no IPv6.
pub(crate) fn port_mappings(pod: &Pod, node: &NodeFacts) -> Vec<NetworkPortMapping> {
    let spec = pod.spec.iter().filter(|_| has_builtin_network(pod, node));
    let ports = spec.flat_map(|spec| spec.running_ports());
    let ports = ports.filter(|port| port.host_port != 0 && !port.host_ip.contains(':'));
    let mappings = ports.map(|port| NetworkPortMapping {
        protocol: protocol_number(&port.protocol),
        host_address: port.host_ip.parse().ok().map(Ipv4Addr::to_bits),
        host_port: port.host_port.unsigned_abs(),
        port: port.container_port.unsigned_abs(),
    });
    mappings.collect()
}

/// The TCP ports that a pod declares, if it shares the network of its node.
pub(crate) fn process_ports<'a>(pod: &'a Pod, node: &NodeFacts) -> impl Iterator<Item = u16> + use<'a> {
    let spec = pod
        .spec
        .as_ref()
        .filter(|_| !(node.has_images || has_builtin_network(pod, node)) || uses_host_network(pod));
    let ports = spec.into_iter().flat_map(|spec| spec.running_ports());
    ports
        .filter(|port| protocol_number(&port.protocol) == TCP)
        .filter_map(|port| u16::try_from(port.container_port).ok())
}

/// Until when a pod that is being stopped goes on serving, so that no node sends a connection to a closed port. The wait takes at
/// most half of the grace period. `None` if the pod can be stopped now.
pub(super) fn drain_until(record: &mut PodRecord, node: &NodeFacts, now: WallTime) -> Option<WallTime> {
    let ending = record
        .ending
        .filter(|ending| !ending.at_once && record.containers.iter().any(ContainerRecord::is_alive))?;
    if !(ending.cause == Cause::Deleted || (ending.cause == Cause::Shutdown && !node.is_embedded)) {
        return None;
    }
    let pod = record.pod.metadata();
    let backends = node
        .network
        .services_in(&pod.namespace)
        .flat_map(|service| &service.backends);
    let own: Vec<_> = backends.filter(|backend| backend.pod == pod.name).collect();
    if own.is_empty() && record.drained_at.is_none() {
        return None;
    }
    let until = record
        .drained_at
        .get_or_insert(now + DRAIN_MAX.min((ending.kill_at - now) / 2));
    let is_chosen = own.iter().any(|backend| !backend.terminating);
    *until = (*until)
        .min(ending.kill_at)
        .min(now + if is_chosen { DRAIN_MAX } else { PROPAGATION_TIME });
    (now < *until).then(|| (*until).min(now + DRAIN_CHECK_INTERVAL))
}

/// Whether a backend has to leave its Services by not being ready. A deleted one leaves by its deletionTimestamp.
pub(super) fn drains_for_shutdown(record: &PodRecord) -> bool {
    record.drained_at.is_some()
        && record
            .ending
            .is_some_and(|ending| ending.cause == Cause::Shutdown)
}

/// Whether the cluster IPs of Services work in the pod.
pub(super) fn reaches_cluster_ips(pod: &Pod, node: &NodeFacts) -> bool {
    node.reach.bridge().is_some() || has_builtin_network(pod, node)
}

/// The variables for the Services in the pod's namespace, as the kubelet sets them.
pub(super) fn service_variables(pod: &Pod, node: &NodeFacts) -> Vec<(String, OsString)> {
    let mut variables = Vec::new();
    if !reaches_cluster_ips(pod, node)
        || pod
            .spec
            .as_ref()
            .is_some_and(|spec| spec.enable_service_links == Some(false))
    {
        return variables;
    }
    // Libraries take the variables of the API as a sign that the pod has a token, so those are set with the token.
    for service in node
        .network
        .services_in(&pod.metadata().namespace)
        .filter(|service| service.name != API_SERVICE.1)
    {
        let Some(address) = service.cluster_ip.map(Ipv4Addr::from) else {
            continue;
        };
        let mut set = |suffix: &str, value: &dyn ToString| {
            let name = format!("{}_{suffix}", service.name)
                .to_uppercase()
                .replace('-', "_");
            variables.push((name, value.to_string().into()));
        };
        set("SERVICE_HOST", &address);
        for (index, port) in service.ports.iter().enumerate() {
            let (number, protocol) = (port.port, protocol_name(port.protocol).to_lowercase());
            let url = format!("{protocol}://{address}:{number}");
            if index == 0 {
                set("SERVICE_PORT", &number);
                set("PORT", &url);
            }
            if !port.name.is_empty() {
                set(&format!("SERVICE_PORT_{}", port.name), &number);
            }
            set(&format!("PORT_{number}_{protocol}"), &url);
            set(&format!("PORT_{number}_{protocol}_PROTO"), &protocol);
            set(&format!("PORT_{number}_{protocol}_PORT"), &number);
            set(&format!("PORT_{number}_{protocol}_ADDR"), &address);
        }
    }
    variables
}

#[cfg(test)]
pub(super) mod testing {
    use bosun_proto::Kind;
    use bosun_proto::network::{SETTINGS_KEY, record_key};
    use bosun_proto::node::network_record::Value;
    use bosun_proto::node::{NetworkChanges, NetworkRecord, NetworkService, NetworkSettings};
    use prost::Message;

    use super::*;

    /// Puts the node into a network with these Services.
    pub(in crate::pod) fn route(node: &mut NodeFacts, services: Vec<NetworkService>) {
        let settings = NetworkSettings {
            pod_cidr: "10.192.0.0/11".to_owned(),
            service_cidr: "10.96.0.0/16".to_owned(),
            check_id: String::new(),
        };
        let services = services.into_iter().map(|service| {
            (
                record_key(Kind::Service, &service.namespace, &service.name),
                Value::Service(service),
            )
        });
        let records = services.chain([(SETTINGS_KEY.to_owned(), Value::Settings(settings))]);
        let records = records.map(|(key, value)| {
            NetworkRecord {
                key,
                value: Some(value),
            }
            .encode_to_vec()
            .into()
        });
        node.network.apply(NetworkChanges {
            replace: true,
            records: records.collect(),
            more: false,
        });
        node.reach = Reach::Routed(PodBridge {
            pod_cidr: "10.192.0.0/24".parse().unwrap(),
            mtu: 1420,
        });
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::node::{NetworkBackend, NetworkService};

    use super::testing::route;
    use super::*;
    use crate::pod::Signalled;
    use crate::pod::testing::simple;

    #[test]
    fn a_backend_is_stopped_a_second_after_its_node_has_withdrawn_it_but_does_not_wait_for_ever() {
        for (grace, withdrawn_at, expected) in [(30, 0, 1), (30, 2, 3), (30, 99, 5), (4, 99, 2)] {
            let mut life = simple("Always");
            life.step();
            life.started("a");
            let pod = life.record.pod.metadata().clone();
            let signalled_at = (0..10).find(|second| {
                let backend = NetworkBackend {
                    pod: pod.name.clone(),
                    terminating: *second >= withdrawn_at,
                    ..NetworkBackend::default()
                };
                let service = NetworkService {
                    namespace: pod.namespace.clone(),
                    backends: vec![backend],
                    ..NetworkService::default()
                };
                route(&mut life.node, vec![service]);
                life.at(*second).delete(grace);
                life.record.containers[0].progress.signalled == Signalled::Terminate
            });
            assert_eq!(signalled_at, Some(expected), "{grace} {withdrawn_at}");
        }
    }
}
