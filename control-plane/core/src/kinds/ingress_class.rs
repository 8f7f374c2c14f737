//! IngressClasses: defaults, checks, columns.

use std::sync::LazyLock;

use bosun_proto::networking_v1::{IngressClass, IngressClassSpec};
use bosun_proto::{Resource, Time};

use super::{Column, Rules, age, ingress, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

const DEFAULT_ANNOTATION: &str = "ingressclass.kubernetes.io/is-default-class";
/// Source: Kubernetes.
const CONTROLLER_BYTES_MAX: usize = 250;

static NO_SPEC: LazyLock<IngressClassSpec> = LazyLock::new(IngressClassSpec::default);

impl Rules for IngressClass {
    fn fill_defaults(&mut self) {
        if let Some(parameters) = &mut self.spec.get_or_insert_default().parameters {
            parameters.scope.get_or_insert_with(|| "Cluster".into());
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.required_text(
                "spec.controller",
                &spec(self).controller,
                controller_name,
                "name the ingress controller",
            );
            let Some(parameters) = &spec(self).parameters else {
                return;
            };
            check.at("spec.parameters", |check| {
                ingress::check_reference(
                    check,
                    parameters.api_group.as_deref(),
                    &parameters.kind,
                    &parameters.name,
                );
                check.one_of("scope", parameters.scope(), &["Cluster", "Namespace"]);
                if parameters.scope() == "Namespace" {
                    check.required_text(
                        "namespace",
                        parameters.namespace(),
                        names::dns_label,
                        "the scope Namespace needs one",
                    );
                } else if parameters.namespace.is_some() {
                    check.forbidden("namespace", "needs the scope Namespace: leave it out");
                }
            });
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.unchanged(
                "spec.controller",
                &spec(old).controller,
                &spec(self).controller,
                "create another class",
            );
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Controller"),
        Column::new("Parameters"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let parameters = spec(self)
            .parameters
            .as_ref()
            .map(|named| match &named.api_group {
                Some(group) => format!("{}.{group}/{}", named.kind, named.name),
                None => format!("{}/{}", named.kind, named.name),
            });
        vec![
            spec(self).controller.clone(),
            or_none(&parameters.unwrap_or_default()),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// Whether new Ingresses without a class get this one.
pub fn is_default(class: &IngressClass) -> bool {
    class
        .metadata()
        .annotations
        .get(DEFAULT_ANNOTATION)
        .is_some_and(|value| value == "true")
}

fn spec(class: &IngressClass) -> &IngressClassSpec {
    class.spec.as_ref().unwrap_or(&NO_SPEC)
}

fn controller_name(text: &str) -> Option<String> {
    let is_in_paths = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~%!$&'()*+,;=:".contains(&byte);
    let (domain, path) = text.split_once('/').unwrap_or_default();
    let is_valid = text.len() <= CONTROLLER_BYTES_MAX
        && names::dns_subdomain(domain).is_none()
        && !path.is_empty()
        && path.bytes().all(is_in_paths);
    (!is_valid).then(|| format!("{} is not a DNS name with a path: write it like example.com/controller, in at most {CONTROLLER_BYTES_MAX} letters", names::quoted(text)))
}
