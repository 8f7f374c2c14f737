//! What admission adds to the kinds of the network: the address and node ports of a Service, the class of an Ingress, and a warning
//! for a NetworkPolicy. `apply` checks again that an address or port is free.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use bosun_proto::core_v1::{Node, Service, ServiceSpec};
use bosun_proto::networking_v1::{Ingress, IngressClass, NetworkPolicy};
use bosun_proto::pod_runtime::{IMAGE_CLASS, NodeRuntime};
use bosun_proto::{Key, Object, Resource};

use crate::field_error::FieldError;
use crate::kinds::{ingress, ingress_class, node, service};
use crate::network::FreeNumbers;
use crate::refusal::Refusal;
use crate::state::{Allocation, Snapshot};

/// Gives a valid Service the address and node ports that it lacks, and checks those that it asks for.
pub(super) fn allocate(snapshot: &Snapshot, object: &mut Object) -> Result<(), Refusal> {
    let Some(service) = Service::from_object_mut(object) else {
        return Ok(());
    };
    let (key, is_api) = (service.key(), service::is_api(service));
    let is_name_server = snapshot.is_name_server(service);
    if is_name_server && service::selector(service).is_some() {
        let message = "the address of this Service always leads to the cluster's name server: for your own pods, use another name, or \
                       `kubectl replace --force` without clusterIP";
        return Err(Refusal::Invalid(
            key,
            vec![FieldError::forbidden("spec.selector", message)],
        ));
    }
    let mut free = FreeNumbers::new(&service.metadata().uid, snapshot.version());
    let spec = service.spec.get_or_insert_default();
    if spec.r#type == service::EXTERNAL_NAME || spec.cluster_ip == service::HEADLESS {
        return Ok(());
    }
    let Some(ranges) = snapshot.ranges() else {
        let message = "the cluster has no range for Services yet, because it is new: try again";
        return Err(Refusal::Unavailable(message.into()));
    };
    let range = ranges.services;
    let usable = range.network().to_bits().saturating_add(1)..range.broadcast().to_bits();
    let problem = |address: Ipv4Addr| {
        if !usable.contains(&address.to_bits()) {
            Some("is not a usable address")
        } else if (address == ranges.dns_address() && !is_name_server)
            || (address == ranges.api_address() && !is_api)
        {
            Some("is reserved")
        } else {
            snapshot
                .other_holder(Allocation::ClusterIp(address), &key)
                .map(|_| "is already allocated")
        }
    };
    let refusal = |error| Refusal::Invalid(key.clone(), vec![error]);
    let invalid = |message: String| refusal(FieldError::invalid("spec.clusterIP", message));
    if spec.cluster_ip.is_empty() {
        let address = free.pick(usable.clone(), |bits| problem(bits.into()).is_none());
        let used_up = || {
            invalid(format!(
                "the range for Services, {range}, is used up: delete a Service, or set clusterIP to None"
            ))
        };
        spec.cluster_ip = Ipv4Addr::from(address.ok_or_else(used_up)?).to_string();
        spec.cluster_ips = vec![spec.cluster_ip.clone()];
    } else if let Some(problem) = spec.cluster_ip.parse().ok().and_then(problem) {
        return Err(invalid(format!(
            "{}: provided IP {problem} in the range for Services, {range}: leave it out for a free address",
            spec.cluster_ip
        )));
    }
    allocate_node_ports(snapshot, &key, spec, &mut free).map_err(refusal)
}

fn allocate_node_ports(
    snapshot: &Snapshot,
    key: &Key,
    spec: &mut ServiceSpec,
    free: &mut FreeNumbers,
) -> Result<(), FieldError> {
    let (first, last) = (service::NODE_PORTS.start, service::NODE_PORTS.end - 1);
    let holder =
        |port: i32| Allocation::node_port(port).find_map(|wanted| snapshot.other_holder(wanted, key));
    let mut own: BTreeSet<i32> = spec
        .ports
        .iter()
        .flat_map(|port| [port.node_port, port.port])
        .collect();
    own.insert(spec.health_check_node_port);
    let mut allocated = |asked: i32| {
        if asked == 0 {
            let is_free =
                |port: u32| !own.contains(&port.cast_signed()) && holder(port.cast_signed()).is_none();
            let used_up = || {
                format!("the node ports from {first} to {last} are used up: delete a Service that has one")
            };
            let port = free
                .pick(service::NODE_PORTS, is_free)
                .ok_or_else(used_up)?
                .cast_signed();
            own.insert(port);
            Ok(port)
        } else if !service::NODE_PORTS.contains(&asked.cast_unsigned()) {
            Err(format!(
                "{asked} is out of range: must be from {first} to {last}; the type LoadBalancer listens on other ports"
            ))
        } else if let Some(holder) = holder(asked) {
            let holder = crate::network::holder_name(holder, key);
            Err(format!(
                "{asked}: provided port is already allocated to {holder}: leave it out for a free port"
            ))
        } else {
            Ok(asked)
        }
    };
    for index in 0..spec.ports.len() {
        let port = &spec.ports[index];
        let mut asked = port.node_port;
        if asked == 0 && !service::needs_node_ports(spec) {
            continue;
        }
        if asked == 0 {
            // The protocols of one port share a node port. Source: Kubernetes.
            let is_unused = |shared: &i32| {
                !spec
                    .ports
                    .iter()
                    .any(|other| other.node_port == *shared && other.protocol == port.protocol)
            };
            let siblings = spec.ports.iter().filter(|other| other.port == port.port);
            asked = siblings.map(|other| other.node_port).find(is_unused).unwrap_or(0);
        }
        let invalid = |message| FieldError::invalid(format!("spec.ports[{index}].nodePort"), message);
        spec.ports[index].node_port = allocated(asked).map_err(invalid)?;
    }
    if service::needs_health_check(spec) {
        let invalid = |message| FieldError::invalid("spec.healthCheckNodePort", message);
        spec.health_check_node_port = allocated(spec.health_check_node_port).map_err(invalid)?;
    }
    Ok(())
}

/// Gives a new Ingress without a class the default one: of several, the newest. Returns an error if the Ingress names two classes.
pub(super) fn choose_ingress_class(snapshot: &Snapshot, object: &mut Object) -> Option<FieldError> {
    let ingress = Ingress::from_object_mut(object)?;
    let annotated = ingress
        .metadata()
        .annotations
        .get(ingress::CLASS_ANNOTATION)
        .cloned();
    let class = &mut ingress.spec.get_or_insert_default().ingress_class_name;
    if annotated.is_none() && class.is_none() {
        let defaults = snapshot
            .all::<IngressClass>(None)
            .filter(|class| ingress_class::is_default(class));
        // Kubernetes knows only whole seconds, and then takes the lowest name.
        let newest = defaults.map(|class| class.metadata()).min_by_key(|class| {
            (
                std::cmp::Reverse(class.creation_timestamp.map(|time| time.seconds)),
                class.name.clone(),
            )
        });
        *class = newest.map(|class| class.name.clone());
    }
    (annotated? != *class.as_ref()?).then(|| {
        let message = format!(
            "differs from the annotation {}: remove that",
            ingress::CLASS_ANNOTATION
        );
        FieldError::invalid("spec.ingressClassName", message)
    })
}

/// The warning for a NetworkPolicy that some nodes cannot enforce.
pub(super) fn policy_warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    NetworkPolicy::from_object(object)?;
    let mut unable = snapshot
        .all::<Node>(None)
        .filter(|node| !node::enforces_network_policies(node));
    let Some(first) = unable.next().map(|node| &node.metadata().name) else {
        let mixed = snapshot
            .all::<Node>(None)
            .find(|node| node::runtime(node) == NodeRuntime::Mixed)?;
        return Some(format!(
            "spec is not enforced for host processes, as on node {}: give the pods runtimeClassName: {IMAGE_CLASS}",
            mixed.metadata().name
        ));
    };
    let others = match unable.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!(
        "spec is not enforced on node {first}{others}: pods there have no addresses of their own in the network of pods, which needs \
         images and an agent that may change routes"
    ))
}
