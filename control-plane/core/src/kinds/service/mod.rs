//! Services: their rules and columns, and which pods they lead to. Admission gives out their addresses and node ports.

mod defaults;
mod validation;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bosun_proto::core_v1::{LoadBalancerIngress, Pod, Service, ServicePort, ServiceSpec};
use bosun_proto::network::{API_SERVICE, Ranges};
use bosun_proto::{Resource, Time};

use super::{Column, Rules, age, first_few, or_none, pod};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The type of a Service that only the cluster reaches.
pub const CLUSTER_IP: &str = "ClusterIP";
/// The type of a Service that also has a high port on each node.
pub const NODE_PORT: &str = "NodePort";
/// The type of a Service that also has its own ports on each node.
pub const LOAD_BALANCER: &str = "LoadBalancer";
/// The type of a Service that is only an alias in DNS.
pub const EXTERNAL_NAME: &str = "ExternalName";
/// The `clusterIP` of a headless Service.
pub const HEADLESS: &str = "None";
/// The condition of a LoadBalancer that cannot have one of its ports.
pub const PORTS_ERROR: &str = "LoadBalancerPortsError";

/// With the value `true`, a Service has no `ports`, and passes every port of its cluster IP on to the same port of a backend.
pub const ALL_PORTS_ANNOTATION: &str = "bosun.dev/all-ports";
/// Further names of a Service in its namespace, separated by commas. They may have underscores and dots.
pub const ALIASES_ANNOTATION: &str = "bosun.dev/aliases";
/// Each node gets every alias.
pub const ALIASES_MAX: usize = 32;

static NO_SPEC: LazyLock<ServiceSpec> = LazyLock::new(ServiceSpec::default);

impl Rules for Service {
    fn name_problem(name: &str) -> Option<String> {
        names::dns_label(name)
    }

    fn fill_defaults(&mut self) {
        defaults::fill(self.spec.get_or_insert_default());
        let balancer = self
            .status
            .get_or_insert_default()
            .load_balancer
            .get_or_insert_default();
        for entry in balancer.ingress.iter_mut().filter(|entry| !entry.ip.is_empty()) {
            entry.ip_mode.get_or_insert_with(|| "VIP".into());
        }
    }

    fn keep_omitted(&mut self, stored: &Self) {
        let new = self.spec.get_or_insert_default();
        defaults::keep_allocated(new, spec(stored));
        defaults::drop_unusable(new, spec(stored));
        if new.r#type != LOAD_BALANCER {
            let status = self.status.get_or_insert_default();
            status.load_balancer = None;
            status
                .conditions
                .retain(|condition| condition.r#type != PORTS_ERROR);
        }
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = None;
        self.fill_defaults();
    }

    fn validate(&self) -> Vec<FieldError> {
        let annotations = &self.metadata().annotations;
        let has_all_ports = annotations
            .get(ALL_PORTS_ANNOTATION)
            .is_some_and(|value| value == "true");
        Check::collect(|check| {
            check.at("metadata", |check| validation::check_aliases(check, self));
            check.at("spec", |check| {
                validation::check_spec(check, spec(self), has_all_ports);
            });
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| validation::check_update(check, spec(old), spec(self)))
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| validation::check_status(check, self))
    }

    fn warnings(&self) -> Vec<String> {
        let (spec, is_ours) = (spec(self), is_balanced_by_nodes(self));
        let ignored = [
            (
                "externalIPs",
                !spec.external_ips.is_empty(),
                "use the type LoadBalancer or NodePort",
            ),
            (
                "trafficDistribution",
                spec.traffic_distribution.is_some(),
                "nodes choose among all ready backends",
            ),
            (
                "healthCheckNodePort",
                spec.health_check_node_port != 0,
                "nodes do not answer health checks",
            ),
            (
                "loadBalancerIP",
                is_ours && !spec.load_balancer_ip.is_empty(),
                "a LoadBalancer has the addresses of the nodes, unless another balancer is in charge",
            ),
            (
                "externalName",
                spec.r#type != EXTERNAL_NAME && !spec.external_name.is_empty(),
                "it needs the type ExternalName",
            ),
        ];
        let set = ignored.into_iter().filter(|(_, is_set, _)| *is_set);
        set.map(|(field, _, why)| format!("spec.{field} is ignored: {why}"))
            .collect()
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &["spec.clusterIP", "spec.type"];

    fn selectable_field(&self, path: &str) -> String {
        match path {
            "spec.type" => spec(self).r#type.clone(),
            _ => spec(self).cluster_ip.clone(),
        }
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Type"),
        Column::new("Cluster-IP"),
        Column::new("External-IP"),
        Column::new("Port(s)"),
        Column::new("Age"),
        Column::wide("Selector"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let spec = spec(self);
        let balanced = ingress(self).iter().map(|entry| {
            if entry.ip.is_empty() {
                &entry.hostname
            } else {
                &entry.ip
            }
        });
        let addresses = balanced.chain(&spec.external_ips).cloned();
        let external = match spec.r#type.as_str() {
            EXTERNAL_NAME => spec.external_name.clone(),
            LOAD_BALANCER => first_few(addresses, "<pending>"),
            _ => first_few(addresses, "<none>"),
        };
        let ports = spec.ports.iter().map(|port| match port.node_port {
            0 => format!("{}/{}", port.port, port.protocol),
            node_port => format!("{}:{node_port}/{}", port.port, port.protocol),
        });
        vec![
            spec.r#type.clone(),
            or_none(&spec.cluster_ip),
            external,
            or_none(&ports.collect::<Vec<_>>().join(",")),
            age::since(self.metadata().creation_timestamp, now),
            or_none(&selector_text(self)),
        ]
    }
}

/// The entries of [`ALIASES_ANNOTATION`]. An older server may have stored wrong ones.
pub fn aliases(service: &Service) -> impl Iterator<Item = &str> {
    let text = service.metadata().annotations.get(ALIASES_ANNOTATION);
    text.into_iter().flat_map(|text| text.split(',')).map(str::trim)
}

/// Whether the text is a DNS name in lower case, apart from its underscores.
pub fn is_alias(text: &str) -> bool {
    names::dns_subdomain(&text.replace('_', "a")).is_none()
}

/// The spec; an empty one when there is none.
pub fn spec(service: &Service) -> &ServiceSpec {
    service.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// Where clients outside the cluster reach a LoadBalancer.
pub fn ingress(service: &Service) -> &[LoadBalancerIngress] {
    let balancer = service
        .status
        .as_ref()
        .and_then(|status| status.load_balancer.as_ref());
    balancer.map_or(&[], |balancer| &balancer.ingress)
}

/// The labels of the Service's pods; `None` if it selects no pods.
pub fn selector(service: &Service) -> Option<&BTreeMap<String, String>> {
    let spec = spec(service);
    (!spec.selector.is_empty() && spec.r#type != EXTERNAL_NAME).then_some(&spec.selector)
}

/// Whether a pod of the Service's namespace has all labels of the selector.
pub fn selects(service: &Service, pod: &Pod) -> bool {
    let labels = &pod.metadata().labels;
    selector(service)
        .is_some_and(|selector| selector.iter().all(|(key, value)| labels.get(key) == Some(value)))
}

/// The selector in the form of the command line: `app=web,tier=front`.
pub fn selector_text(service: &Service) -> String {
    let labels = spec(service).selector.iter();
    labels
        .map(|(key, value)| format!("{key}={value}"))
        .collect::<Vec<_>>()
        .join(",")
}

/// The port of a pod to which a port of a Service leads; `None` if the pod has no port of that name and protocol.
pub fn target_port(port: &ServicePort, pod: &Pod) -> Option<i32> {
    let target = port.target_port.as_ref()?;
    let Some(name) = target.as_text() else {
        return target.as_int();
    };
    let mut ports = pod::spec(pod).running_ports();
    let found = ports.find(|found| found.name == name && found.protocol == port.protocol)?;
    Some(found.container_port)
}

/// Whether this is the Service that leads to the API.
pub fn is_api(service: &Service) -> bool {
    (
        service.metadata().namespace.as_str(),
        service.metadata().name.as_str(),
    ) == API_SERVICE
}

/// The namespace and name of the Service that tells programs the address of the name server.
pub const DNS_SERVICE: (&str, &str) = ("kube-system", "kube-dns");

/// Whether this is the cluster's own [`DNS_SERVICE`]. A user's Service of that name has another address.
pub fn is_name_server(service: &Service, ranges: Ranges) -> bool {
    let metadata = service.metadata();
    (metadata.namespace.as_str(), metadata.name.as_str()) == DNS_SERVICE
        && spec(service).cluster_ip == ranges.dns_address().to_string()
}

/// True for a LoadBalancer that no controller of a class looks after.
pub fn is_balanced_by_nodes(service: &Service) -> bool {
    spec(service).r#type == LOAD_BALANCER && spec(service).load_balancer_class.is_none()
}

/// Source: Kubernetes' default.
pub(crate) const NODE_PORTS: std::ops::Range<u32> = 30_000..32_768;

/// Whether ports without a node port get one.
pub(crate) fn needs_node_ports(spec: &ServiceSpec) -> bool {
    spec.r#type == NODE_PORT
        || (spec.r#type == LOAD_BALANCER && spec.allocate_load_balancer_node_ports != Some(false))
}

/// Whether the Service has a `healthCheckNodePort`.
pub(crate) fn needs_health_check(spec: &ServiceSpec) -> bool {
    spec.r#type == LOAD_BALANCER && spec.external_traffic_policy == "Local"
}

fn listens_on_nodes(spec: &ServiceSpec) -> bool {
    spec.r#type == NODE_PORT || spec.r#type == LOAD_BALANCER
}

fn has_external_clients(spec: &ServiceSpec) -> bool {
    listens_on_nodes(spec) || (spec.r#type != EXTERNAL_NAME && !spec.external_ips.is_empty())
}
