//! What makes a Service, an update of it, and its status valid. Source: the answers of Kubernetes with IPv4 only.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use bosun_proto::core_v1::{Service, ServiceSpec};

use super::{
    ALIASES_ANNOTATION, ALIASES_MAX, ALL_PORTS_ANNOTATION, CLUSTER_IP, EXTERNAL_NAME, HEADLESS,
    LOAD_BALANCER, NODE_PORT, aliases, has_external_clients, ingress, is_alias, listens_on_nodes,
    needs_health_check, spec,
};
use crate::kinds::{addresses, metadata};
use crate::validation::check::Check;
use crate::validation::names;

const AFFINITY_SECONDS_MAX: i64 = 24 * 3600;
const TRAFFIC_POLICIES: [&str; 2] = ["Cluster", "Local"];

pub(super) fn check_aliases(check: &mut Check, service: &Service) {
    if aliases(service).count() > ALIASES_MAX || !aliases(service).all(is_alias) {
        let message = format!(
            "give up to {ALIASES_MAX} DNS names in lower case, separated by commas, such as my_db, db.local"
        );
        check.invalid(&format!("annotations[{ALIASES_ANNOTATION}]"), message);
    }
}

pub(super) fn check_spec(check: &mut Check, spec: &ServiceSpec, has_all_ports: bool) {
    check.one_of(
        "type",
        &spec.r#type,
        &[CLUSTER_IP, NODE_PORT, LOAD_BALANCER, EXTERNAL_NAME],
    );
    if spec.r#type == EXTERNAL_NAME {
        let name = spec
            .external_name
            .strip_suffix('.')
            .unwrap_or(&spec.external_name);
        check.required_text(
            "externalName",
            name,
            names::dns_subdomain,
            "give the DNS name that the Service stands for",
        );
    } else {
        check_address(check, spec);
    }
    check_fields_of_type(check, spec);
    if !has_all_ports {
        check_ports(check, spec);
    } else if !spec.ports.is_empty() || spec.r#type != CLUSTER_IP {
        let message = format!(
            "{ALL_PORTS_ANNOTATION} needs the type ClusterIP and no ports: list ports in a second Service"
        );
        check.forbidden("ports", message);
    }
    metadata::check_labels(check, "selector", &spec.selector);
    check.one_of("sessionAffinity", &spec.session_affinity, &["None", "ClientIP"]);
    if let Some(seconds) = spec
        .session_affinity_config
        .and_then(|config| config.client_ip?.timeout_seconds)
    {
        check.in_range(
            "sessionAffinityConfig.clientIP.timeoutSeconds",
            seconds,
            1,
            AFFINITY_SECONDS_MAX,
        );
    }
    check.each("externalIPs", &spec.external_ips, |check, address| {
        check.text("", addresses::remote_address(address));
    });
    check.each(
        "loadBalancerSourceRanges",
        &spec.load_balancer_source_ranges,
        |check, range| check.text("", addresses::range(range.trim())),
    );
    check.optional(
        "loadBalancerClass",
        spec.load_balancer_class.as_deref(),
        names::qualified_name,
    );
    check.one_of_or_absent(
        "externalTrafficPolicy",
        &spec.external_traffic_policy,
        &TRAFFIC_POLICIES,
    );
    if let Some(policy) = &spec.internal_traffic_policy {
        check.one_of("internalTrafficPolicy", policy, &TRAFFIC_POLICIES);
    }
    if let Some(distribution) = &spec.traffic_distribution {
        check.one_of(
            "trafficDistribution",
            distribution,
            &["PreferClose", "PreferSameZone", "PreferSameNode"],
        );
    }
}

fn check_address(check: &mut Check, spec: &ServiceSpec) {
    let address = spec.cluster_ip.as_str();
    if address == HEADLESS && listens_on_nodes(spec) {
        check.invalid("clusterIP", "a headless Service must have the type ClusterIP");
    } else if !["", HEADLESS].contains(&address) && address.parse::<Ipv4Addr>().is_err() {
        check.invalid(
            "clusterIP",
            format!(
                "{} is neither an IPv4 address nor None: leave it out for a free address",
                names::quoted(address)
            ),
        );
    }
    if !spec.cluster_ips.is_empty() && (address.is_empty() || spec.cluster_ips != [address]) {
        check.invalid("clusterIPs", "may only repeat clusterIP: leave it out");
    }
    let (mut families, mut policies) = (vec!["IPv4"], vec!["SingleStack", "PreferDualStack"]);
    // Such a Service has no address of the cluster, and Kubernetes exports it with both families.
    if address == HEADLESS && spec.selector.is_empty() {
        families.push("IPv6");
        policies.push("RequireDualStack");
    }
    check.at_most("ipFamilies", &spec.ip_families, families.len());
    check.each("ipFamilies", &spec.ip_families, |check, family| {
        check.one_of("", family, &families);
    });
    check.one_of("ipFamilyPolicy", spec.ip_family_policy(), &policies);
}

fn check_fields_of_type(check: &mut Check, spec: &ServiceSpec) {
    let addressed = (spec.r#type != EXTERNAL_NAME, "another type than ExternalName");
    let balanced = (spec.r#type == LOAD_BALANCER, "the type LoadBalancer");
    let external = (has_external_clients(spec), "the type NodePort or LoadBalancer");
    let local = (
        needs_health_check(spec),
        "a LoadBalancer with the externalTrafficPolicy Local",
    );
    for (field, is_set, (is_allowed, needed)) in [
        ("clusterIPs", !spec.cluster_ips.is_empty(), addressed),
        ("ipFamilies", !spec.ip_families.is_empty(), addressed),
        ("ipFamilyPolicy", spec.ip_family_policy.is_some(), addressed),
        (
            "allocateLoadBalancerNodePorts",
            spec.allocate_load_balancer_node_ports.is_some(),
            balanced,
        ),
        ("loadBalancerClass", spec.load_balancer_class.is_some(), balanced),
        (
            "loadBalancerSourceRanges",
            !spec.load_balancer_source_ranges.is_empty(),
            balanced,
        ),
        (
            "externalTrafficPolicy",
            !spec.external_traffic_policy.is_empty(),
            external,
        ),
        ("healthCheckNodePort", spec.health_check_node_port != 0, local),
    ] {
        if is_set && !is_allowed {
            check.forbidden(field, format!("needs {needed}: leave it out"));
        }
    }
}

fn check_ports(check: &mut Check, spec: &ServiceSpec) {
    if spec.ports.is_empty() && spec.cluster_ip != HEADLESS && spec.r#type != EXTERNAL_NAME {
        check.required("ports", "give at least one port, or set clusterIP to None");
    }
    let (mut port_names, mut ports, mut node_ports) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    check.each("ports", &spec.ports, |check, port| {
        addresses::check_port_name(check, &port.name, spec.ports.len());
        addresses::check_port(check, "port", port.port);
        addresses::check_protocol(check, &port.protocol);
        if let Some(target) = &port.target_port {
            addresses::check_pod_port(check, "targetPort", target);
        }
        check.optional("appProtocol", port.app_protocol.as_deref(), names::qualified_name);
        if !port.name.is_empty() && !port_names.insert(port.name.clone()) {
            check.duplicate("name", "another port has this name");
        }
        if !ports.insert((port.port, port.protocol.clone())) {
            check.duplicate("port", "another port has this number and protocol");
        }
        if port.node_port != 0 && spec.r#type == CLUSTER_IP {
            check.forbidden(
                "nodePort",
                "needs the type NodePort or LoadBalancer: leave it out",
            );
        } else if port.node_port != 0 && !node_ports.insert((port.node_port, port.protocol.clone())) {
            check.duplicate("nodePort", "another port has this node port and protocol");
        }
    });
}

pub(super) fn check_update(check: &mut Check, old: &ServiceSpec, new: &ServiceSpec) {
    const WAY_OUT: &str = "delete the Service and recreate it";
    if old.r#type != EXTERNAL_NAME && new.r#type != EXTERNAL_NAME {
        check.unchanged("spec.clusterIP", &old.cluster_ip, &new.cluster_ip, WAY_OUT);
    }
    if old.r#type == LOAD_BALANCER && new.r#type == LOAD_BALANCER {
        check.unchanged(
            "spec.loadBalancerClass",
            &old.load_balancer_class,
            &new.load_balancer_class,
            WAY_OUT,
        );
    }
    if needs_health_check(old) && needs_health_check(new) {
        check.unchanged(
            "spec.healthCheckNodePort",
            &old.health_check_node_port,
            &new.health_check_node_port,
            WAY_OUT,
        );
    }
}

pub(super) fn check_status(check: &mut Check, service: &Service) {
    check.each("status.loadBalancer.ingress", ingress(service), |check, entry| {
        if spec(service).r#type != LOAD_BALANCER {
            check.forbidden("", "needs the type LoadBalancer");
        }
        check.unless_empty("ip", &entry.ip, addresses::address);
        check.unless_empty("hostname", &entry.hostname, addresses::host_name);
        match &entry.ip_mode {
            Some(_) if entry.ip.is_empty() => check.forbidden("ipMode", "needs ip: leave it out"),
            Some(mode) => check.one_of("ipMode", mode, &["VIP", "Proxy"]),
            None => {}
        }
    });
}
