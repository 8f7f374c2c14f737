//! The defaults of a Service, and what an update keeps and drops without saying so. Source: the answers of Kubernetes.

use bosun_proto::core_v1::ServiceSpec;

use super::{
    CLUSTER_IP, EXTERNAL_NAME, LOAD_BALANCER, has_external_clients, listens_on_nodes, needs_health_check,
    needs_node_ports,
};

const AFFINITY_SECONDS: i32 = 3 * 3600;

pub(super) fn fill(spec: &mut ServiceSpec) {
    or_text(&mut spec.r#type, CLUSTER_IP);
    or_text(&mut spec.session_affinity, "None");
    if spec.session_affinity == "ClientIP" {
        let config = spec.session_affinity_config.get_or_insert_default();
        config
            .client_ip
            .get_or_insert_default()
            .timeout_seconds
            .get_or_insert(AFFINITY_SECONDS);
    } else {
        spec.session_affinity_config = None;
    }
    for port in &mut spec.ports {
        or_text(&mut port.protocol, "TCP");
        let target = port.target_port.get_or_insert_default();
        if target.as_int() == Some(0) || target.as_text() == Some("") {
            *target = port.port.into();
        }
    }
    if has_external_clients(spec) {
        or_text(&mut spec.external_traffic_policy, "Cluster");
    }
    if spec.r#type == LOAD_BALANCER {
        spec.allocate_load_balancer_node_ports.get_or_insert(true);
    }
    if spec.cluster_ips.is_empty() && !spec.cluster_ip.is_empty() {
        spec.cluster_ips.push(spec.cluster_ip.clone());
    }
    if spec.r#type == EXTERNAL_NAME {
        // A misspelt policy stays, so that validation refuses it.
        spec.internal_traffic_policy
            .take_if(|policy| policy == "Cluster" || policy == "Local");
    } else {
        spec.internal_traffic_policy
            .get_or_insert_with(|| "Cluster".into());
        spec.ip_family_policy.get_or_insert_with(|| "SingleStack".into());
        if spec.ip_families.is_empty() {
            spec.ip_families.push("IPv4".into());
        }
    }
}

/// Keeps the address and the node ports, which manifests leave out.
pub(super) fn keep_allocated(new: &mut ServiceSpec, old: &ServiceSpec) {
    if new.r#type != EXTERNAL_NAME {
        or_text(&mut new.cluster_ip, &old.cluster_ip);
    }
    // Clients that know only `clusterIP` send the old list back.
    if new.cluster_ip != old.cluster_ip && new.cluster_ips == old.cluster_ips {
        new.cluster_ips.clear();
    }
    if needs_node_ports(new) {
        let named: Vec<i32> = new.ports.iter().map(|port| port.node_port).collect();
        for port in new.ports.iter_mut().filter(|port| port.node_port == 0) {
            let before = old
                .ports
                .iter()
                .find(|before| before.name == port.name && !named.contains(&before.node_port));
            port.node_port = before.map_or(0, |before| before.node_port);
        }
    }
    if needs_health_check(new) && new.health_check_node_port == 0 {
        new.health_check_node_port = old.health_check_node_port;
    }
}

/// Drops the unchanged fields that the new type may not have, so that it is enough to change the type.
pub(super) fn drop_unusable(new: &mut ServiceSpec, old: &ServiceSpec) {
    if new.r#type == EXTERNAL_NAME && old.r#type != EXTERNAL_NAME {
        drop_unchanged(&mut new.cluster_ip, &old.cluster_ip);
        drop_unchanged(&mut new.cluster_ips, &old.cluster_ips);
        drop_unchanged(&mut new.ip_families, &old.ip_families);
        drop_unchanged(&mut new.ip_family_policy, &old.ip_family_policy);
    }
    if !listens_on_nodes(new) && listens_on_nodes(old) {
        for port in &mut new.ports {
            if old.ports.iter().any(|before| before.node_port == port.node_port) {
                port.node_port = 0;
            }
        }
    }
    if new.r#type != LOAD_BALANCER {
        drop_unchanged(
            &mut new.allocate_load_balancer_node_ports,
            &old.allocate_load_balancer_node_ports,
        );
        drop_unchanged(&mut new.load_balancer_class, &old.load_balancer_class);
    }
    if !needs_health_check(new) {
        drop_unchanged(&mut new.health_check_node_port, &old.health_check_node_port);
    }
    if !has_external_clients(new) {
        drop_unchanged(&mut new.external_traffic_policy, &old.external_traffic_policy);
    }
}

fn drop_unchanged<T: Default + PartialEq>(new: &mut T, old: &T) {
    if new == old {
        *new = T::default();
    }
}

fn or_text(text: &mut String, default: &str) {
    if text.is_empty() {
        default.clone_into(text);
    }
}
