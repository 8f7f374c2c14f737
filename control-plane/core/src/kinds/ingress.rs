//! Ingresses: checks and columns. Bosun only stores them, for an ingress controller.

use std::sync::LazyLock;

use bosun_proto::networking_v1::{
    HttpIngressPath, Ingress, IngressBackend, IngressLoadBalancerIngress, IngressRule, IngressSpec,
};
use bosun_proto::{Resource, Time};

use super::{Column, Rules, addresses, age, first_few, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The older way to name the class of an Ingress.
pub const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

static NO_SPEC: LazyLock<IngressSpec> = LazyLock::new(IngressSpec::default);

impl Rules for Ingress {
    fn fill_defaults(&mut self) {
        self.status
            .get_or_insert_default()
            .load_balancer
            .get_or_insert_default();
        // Go clients send an empty message for a rule without paths, which JSON cannot tell from none.
        for rule in &mut self.spec.get_or_insert_default().rules {
            rule.ingress_rule_value.take_if(|value| value.http.is_none());
        }
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = None;
        self.fill_defaults();
    }

    fn validate(&self) -> Vec<FieldError> {
        let spec = spec(self);
        Check::collect(|check| {
            match &spec.default_backend {
                Some(backend) => check.at("spec.defaultBackend", |check| check_backend(check, backend)),
                None if spec.rules.is_empty() => check.required("spec", "give rules or a defaultBackend"),
                None => {}
            }
            check.optional(
                "spec.ingressClassName",
                spec.ingress_class_name.as_deref(),
                names::dns_subdomain,
            );
            check.each("spec.rules", &spec.rules, |check, rule| {
                check.unless_empty("host", &rule.host, |host| {
                    addresses::host_name(without_wildcard(host))
                });
                if rule.ingress_rule_value.is_some() && paths(rule).is_empty() {
                    check.required("http.paths", "give at least one path");
                }
                check.each("http.paths", paths(rule), check_path);
            });
            check.each("spec.tls", &spec.tls, |check, tls| {
                check.each("hosts", &tls.hosts, |check, host| {
                    check.text("", names::dns_subdomain(without_wildcard(host)));
                });
                check.unless_empty("secretName", &tls.secret_name, names::dns_subdomain);
            });
        })
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.each("status.loadBalancer.ingress", entries(self), |check, entry| {
                check.unless_empty("ip", &entry.ip, addresses::address);
                check.unless_empty("hostname", &entry.hostname, addresses::host_name);
            });
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Class"),
        Column::new("Hosts"),
        Column::new("Address"),
        Column::new("Ports"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let spec = spec(self);
        let hosts = spec.rules.iter().map(|rule| rule.host.clone());
        let addresses = entries(self).iter().map(|entry| {
            if entry.ip.is_empty() {
                &entry.hostname
            } else {
                &entry.ip
            }
        });
        vec![
            or_none(spec.ingress_class_name()),
            first_few(hosts.filter(|host| !host.is_empty()), "*"),
            first_few(addresses.cloned(), ""),
            if spec.tls.is_empty() { "80" } else { "80, 443" }.into(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// The spec; an empty one when there is none.
pub fn spec(ingress: &Ingress) -> &IngressSpec {
    ingress.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The paths of a rule.
pub fn paths(rule: &IngressRule) -> &[HttpIngressPath] {
    let http = rule
        .ingress_rule_value
        .as_ref()
        .and_then(|value| value.http.as_ref());
    http.map_or(&[], |http| &http.paths)
}

fn entries(ingress: &Ingress) -> &[IngressLoadBalancerIngress] {
    let balancer = ingress
        .status
        .as_ref()
        .and_then(|status| status.load_balancer.as_ref());
    balancer.map_or(&[], |balancer| &balancer.ingress)
}

fn without_wildcard(host: &str) -> &str {
    host.strip_prefix("*.").unwrap_or(host)
}

fn check_path(check: &mut Check, route: &HttpIngressPath) {
    const FREE: &str = "ImplementationSpecific";
    check.one_of("pathType", route.path_type(), &["Exact", "Prefix", FREE]);
    let (path, is_free) = (&route.path, route.path_type() == FREE);
    if !(path.starts_with('/') || is_free && path.is_empty()) {
        check.invalid("path", "must start with '/'");
    }
    let is_ambiguous = ["//", "%2f", "%2F"].iter().any(|part| path.contains(part))
        || path.split('/').any(|step| step == "." || step == "..");
    if is_ambiguous && !is_free {
        check.invalid("path", "may not contain '//', '%2F', or the steps '.' and '..'");
    }
    check.at("backend", |check| {
        check_backend(check, &route.backend.clone().unwrap_or_default());
    });
}

fn check_backend(check: &mut Check, backend: &IngressBackend) {
    match (&backend.service, &backend.resource) {
        (Some(service), None) => {
            check.required_text("service.name", &service.name, names::dns_label, "name a Service");
            let port = service.port.clone().unwrap_or_default();
            if port.name.is_empty() == (port.number == 0) {
                check.invalid("service.port", "give either name or number");
            } else if port.name.is_empty() {
                addresses::check_port(check, "service.port.number", port.number);
            } else {
                check.text("service.port.name", names::port_name(&port.name));
            }
        }
        (None, Some(resource)) => check.at("resource", |check| {
            check_reference(
                check,
                resource.api_group.as_deref(),
                &resource.kind,
                &resource.name,
            );
        }),
        (None, None) | (Some(_), Some(_)) => check.invalid("", "give either service or resource"),
    }
}

/// A reference to an object of a kind that only the ingress controller knows.
pub(super) fn check_reference(check: &mut Check, group: Option<&str>, kind: &str, name: &str) {
    check.optional("apiGroup", group, names::dns_subdomain);
    check.required_text("kind", kind, names::path_segment, "give the kind of the object");
    check.required_text("name", name, names::path_segment, "give the name of the object");
}
