//! The metrics of Services, their backends, Ingresses and NetworkPolicies.

use std::collections::BTreeSet;

use bosun_proto::Resource;
use bosun_proto::core_v1::Service;
use bosun_proto::discovery_v1::EndpointSlice;
use bosun_proto::networking_v1::{Ingress, NetworkPolicy};

use super::text::push_label;
use super::{Measured, Metric, Samples, add_time, gauge, true_or_false};
use crate::kinds::{ingress, network_policy, service};

impl Measured for Service {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_service_created",
            "When a Service was created, in seconds since 1970.",
            add_created,
        ),
        gauge(
            "kube_service_info",
            "The addresses of a Service.",
            |found: &Self, samples| {
                let spec = service::spec(found);
                let labels = [
                    ("cluster_ip", spec.cluster_ip.as_str()),
                    ("external_name", &spec.external_name),
                    ("external_traffic_policy", &spec.external_traffic_policy),
                    ("load_balancer_ip", &spec.load_balancer_ip),
                ];
                samples.add(&labels, 1);
            },
        ),
        gauge(
            "kube_service_spec_type",
            "The type of a Service.",
            |found: &Self, samples| {
                samples.add(&[("type", &service::spec(found).r#type)], 1);
            },
        ),
        gauge(
            "kube_service_status_load_balancer_ingress",
            "Where clients reach a LoadBalancer.",
            |found: &Self, samples| {
                for entry in service::ingress(found) {
                    samples.add(&[("ip", &entry.ip), ("hostname", &entry.hostname)], 1);
                }
            },
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "service", &self.metadata().name);
        push_label(labels, "uid", &self.metadata().uid);
    }
}

impl Measured for EndpointSlice {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_endpointslice_created",
            "When an EndpointSlice was created, in seconds since 1970.",
            add_created,
        ),
        gauge(
            "kube_endpointslice_endpoints",
            "The backends in an EndpointSlice.",
            add_endpoints,
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "endpointslice", &self.metadata().name);
    }
}

impl Measured for Ingress {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_ingress_created",
            "When an Ingress was created, in seconds since 1970.",
            add_created,
        ),
        gauge(
            "kube_ingress_info",
            "The class of an Ingress.",
            |found: &Self, samples| {
                let annotated = found.metadata().annotations.get(ingress::CLASS_ANNOTATION);
                let class = ingress::spec(found).ingress_class_name.as_ref().or(annotated);
                samples.add(&[("ingressclass", class.map_or("_default", String::as_str))], 1);
            },
        ),
        gauge(
            "kube_ingress_path",
            "The routes of an Ingress to Services.",
            add_paths,
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "ingress", &self.metadata().name);
    }
}

impl Measured for NetworkPolicy {
    const METRICS: &'static [Metric<Self>] = &[
        gauge(
            "kube_networkpolicy_created",
            "When a NetworkPolicy was created, in seconds since 1970.",
            add_created,
        ),
        gauge(
            "kube_networkpolicy_spec_ingress_rules",
            "How many rules a NetworkPolicy has for incoming connections.",
            |policy: &Self, samples| samples.add(&[], network_policy::spec(policy).ingress.len()),
        ),
        gauge(
            "kube_networkpolicy_spec_egress_rules",
            "How many rules a NetworkPolicy has for outgoing connections.",
            |policy: &Self, samples| samples.add(&[], network_policy::spec(policy).egress.len()),
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        push_label(labels, "namespace", &self.metadata().namespace);
        push_label(labels, "networkpolicy", &self.metadata().name);
    }
}

fn add_created<R: Resource>(object: &R, samples: &mut Samples<'_>) {
    add_time(samples, object.metadata().creation_timestamp);
}

fn add_endpoints(slice: &EndpointSlice, samples: &mut Samples<'_>) {
    for endpoint in &slice.endpoints {
        let conditions = endpoint.conditions.unwrap_or_default();
        let target = endpoint.target_ref.clone().unwrap_or_default();
        let labels = [
            ("address", endpoint.addresses.first().map_or("", String::as_str)),
            ("ready", conditions.ready.map_or("", true_or_false)),
            ("serving", conditions.serving.map_or("", true_or_false)),
            ("terminating", conditions.terminating.map_or("", true_or_false)),
            ("hostname", endpoint.hostname()),
            ("endpoint_nodename", endpoint.node_name()),
            ("endpoint_zone", endpoint.zone()),
            ("targetref_kind", &target.kind),
            ("targetref_name", &target.name),
            ("targetref_namespace", &target.namespace),
        ];
        samples.add(&labels, 1);
    }
}

fn add_paths(found: &Ingress, samples: &mut Samples<'_>) {
    // An Ingress may repeat a route, but Prometheus refuses a repeated sample.
    let mut seen = BTreeSet::new();
    for rule in &ingress::spec(found).rules {
        for path in ingress::paths(rule)
            .iter()
            .filter(|path| seen.insert((&rule.host, &path.path, &path.path_type)))
        {
            let Some(service) = path.backend.as_ref().and_then(|backend| backend.service.as_ref()) else {
                continue;
            };
            let port = service.port.clone().unwrap_or_default();
            let port = if port.name.is_empty() {
                port.number.to_string()
            } else {
                port.name
            };
            let labels = [
                ("host", rule.host.as_str()),
                ("path", &path.path),
                ("path_type", path.path_type()),
                ("service_name", &service.name),
                ("service_port", &port),
            ];
            samples.add(&labels, 1);
        }
    }
}
