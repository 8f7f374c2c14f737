//! Gives LoadBalancers their ports on the nodes, and publishes addresses of nodes. Nodes listen on the ports in the status that have no
//! error.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

use bosun_core::kinds::service::{self, PORTS_ERROR};
use bosun_core::kinds::{endpoint_slice, node};
use bosun_core::load_balancers;
use bosun_core::network::holder_name;
use bosun_core::plan::Plan;
use bosun_core::state::{Allocation, Change, Snapshot};
use bosun_proto::core_v1::{LoadBalancerIngress, Node, PortStatus, Service, ServicePort};
use bosun_proto::meta_v1::Condition;
use bosun_proto::network::{RESERVED_PORTS, SETTINGS_NAMESPACE, protocol_number};
use bosun_proto::{Key, Object, Resource, Time};

use crate::controller::Controller;

/// The status names at most this many nodes. The others listen, too.
const ADDRESSES_MAX: usize = 16;
const PORT_UNAVAILABLE: &str = "PortUnavailable";

/// Writes the status of LoadBalancers without a class.
pub(crate) struct LoadBalancerController;

impl Controller for LoadBalancerController {
    fn name(&self) -> &'static str {
        "service-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot.load_balancers().cloned().collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let versions = [change.old.as_ref(), change.new.as_ref()];
        match change.object() {
            Object::Service(_) => {
                let [old, new] = versions.map(Allocation::of);
                let releases_port = old
                    .difference(&new)
                    .any(|held| matches!(held, Allocation::Port(..)));
                if releases_port {
                    self.keys(snapshot)
                } else {
                    vec![change.key.clone()]
                }
            }
            Object::Node(_) => {
                let [old, new] = versions.map(|node| ready_address(Node::from_object(node?)?));
                if old == new {
                    Vec::new()
                } else {
                    self.keys(snapshot)
                }
            }
            Object::Namespace(_) if change.key.name == SETTINGS_NAMESPACE => self.keys(snapshot),
            Object::EndpointSlice(slice) => Vec::from_iter(endpoint_slice::service_of(slice)),
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let Some(stored) = snapshot
            .find_key::<Service>(key)
            .filter(|found| service::is_balanced_by_nodes(found))
        else {
            return plan;
        };
        if snapshot.is_load_balancer_off() {
            plan.conclude(
                snapshot,
                &stored.clone().into(),
                handed_over(snapshot, stored).into(),
            );
            return plan;
        }
        let (mut ports, mut first_problem) = (Vec::new(), None);
        for port in &service::spec(stored).ports {
            let problem = problem(snapshot, stored, port);
            ports.push(PortStatus {
                port: port.port,
                protocol: port.protocol.clone(),
                error: problem.as_ref().map(|_| PORT_UNAVAILABLE.into()),
            });
            first_problem = first_problem.or(problem);
        }
        // A new Service gets all of its ports or none. One that has clients does not lose its ports over an added one.
        let mut held = service::ingress(stored).iter().flat_map(|entry| &entry.ports);
        let listens =
            first_problem.is_none() || held.any(|port| port.error.is_none() && ports.contains(port));
        let entries = addresses(snapshot, stored)
            .into_iter()
            .filter(|_| listens)
            .map(|address| LoadBalancerIngress {
                ip: address.to_string(),
                hostname: String::new(),
                ip_mode: Some("VIP".into()),
                ports: ports.clone(),
            });
        let mut changed = stored.as_ref().clone();
        let status = changed.status.get_or_insert_default();
        status.load_balancer.get_or_insert_default().ingress = entries.collect();
        let conditions = &mut status.conditions;
        conditions
            .retain(|found| found.r#type != PORTS_ERROR || Some(&found.message) == first_problem.as_ref());
        if let Some(message) = first_problem
            && conditions.iter().all(|found| found.r#type != PORTS_ERROR)
        {
            plan.warn(key, &stored.metadata().uid, PORT_UNAVAILABLE, &message);
            conditions.push(Condition {
                r#type: PORTS_ERROR.into(),
                status: "True".into(),
                reason: PORT_UNAVAILABLE.into(),
                message,
                last_transition_time: Some(now),
                ..Condition::default()
            });
        }
        plan.conclude(snapshot, &stored.clone().into(), changed.into());
        plan
    }
}

/// The Service without what this controller has written, and with everything that another balancer has.
fn handed_over(snapshot: &Snapshot, stored: &Service) -> Service {
    let mut changed = stored.clone();
    if let Some(status) = &mut changed.status {
        status.conditions.retain(|found| found.r#type != PORTS_ERROR);
        if let Some(balancer) = &mut status.load_balancer {
            let is_own = |entry: &LoadBalancerIngress| {
                !entry.ports.is_empty() && load_balancers::is_of_machine(snapshot, &entry.ip)
            };
            balancer.ingress.retain(|entry| !is_own(entry));
        }
    }
    changed
}

/// Why the nodes cannot listen on a port.
fn problem(snapshot: &Snapshot, service: &Service, port: &ServicePort) -> Option<String> {
    let (key, wanted) = (
        service.key(),
        Allocation::Port(port.port, protocol_number(&port.protocol)),
    );
    let mut others = service::spec(service)
        .ports
        .iter()
        .filter(|other| other.port != port.port);
    let holder = if RESERVED_PORTS.contains(&port.port) {
        "SSH or Bosun itself".to_owned()
    } else if others.any(|other| other.node_port == port.port) {
        "a nodePort of this Service".to_owned()
    } else {
        holder_name(snapshot.other_holder(wanted, &key)?, &key)
    };
    Some(format!(
        "the nodes cannot listen on {wanted}, because it belongs to {holder}: choose another port"
    ))
}

fn addresses(snapshot: &Snapshot, service: &Service) -> BTreeSet<Ipv4Addr> {
    let mut found = BTreeSet::new();
    // With this policy, only nodes that have a backend answer.
    if service::spec(service).external_traffic_policy == "Local" {
        let slices = snapshot.endpoint_slices_of(&service.metadata().namespace, &service.metadata().name);
        let ready = slices
            .flat_map(|slice| &slice.endpoints)
            .filter(|endpoint| endpoint_slice::is_ready(endpoint));
        let names: BTreeSet<&str> = ready
            .filter_map(|endpoint| endpoint.node_name.as_deref())
            .collect();
        found = first_addresses(names.iter().filter_map(|name| snapshot.find("", name)));
    }
    if found.is_empty() {
        found = first_addresses(snapshot.all::<Node>(None));
    }
    // The entries hold the ports, which the Service must not lose while no node is ready.
    if found.is_empty() {
        found = service::ingress(service)
            .iter()
            .filter_map(|entry| entry.ip.parse().ok())
            .collect();
    }
    found
}

fn first_addresses<'a>(nodes: impl Iterator<Item = &'a Arc<Node>>) -> BTreeSet<Ipv4Addr> {
    nodes
        .filter_map(|node| ready_address(node))
        .take(ADDRESSES_MAX)
        .collect()
}

fn ready_address(node: &Node) -> Option<Ipv4Addr> {
    let mut internal = node::status(node)
        .addresses
        .iter()
        .filter(|address| address.r#type == "InternalIP");
    internal
        .find_map(|address| address.address.parse().ok())
        .filter(|_| node::gets_traffic(node))
}
