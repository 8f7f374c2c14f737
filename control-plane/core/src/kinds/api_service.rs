//! APIServices. They are stored so that charts install, and change nothing about what the API serves.

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::k8s::apiregistration::v1::{
    ApiService, ApiServiceCondition, ApiServiceSpec, ApiServiceStatus,
};
use bosun_proto::scalars::Time;

use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

static NO_SPEC: LazyLock<ApiServiceSpec> = LazyLock::new(ApiServiceSpec::default);

const AVAILABLE: &str = "Available";
const NOT_SERVED: &str =
    "Bosun passes no requests on to other API servers; it serves metrics.k8s.io and custom resources itself";

impl Rules for ApiService {
    fn name_problem(name: &str) -> Option<String> {
        names::path_segment(name)
    }

    fn fill_defaults(&mut self) {
        if let Some(service) = &mut self.spec.get_or_insert_default().service {
            service.port.get_or_insert(443);
        }
    }

    fn prepare_create(&mut self, now: Time) {
        let conditions = vec![ApiServiceCondition {
            r#type: AVAILABLE.into(),
            status: "False".into(),
            last_transition_time: Some(now.whole_seconds()),
            reason: "NotSupported".into(),
            message: NOT_SERVED.into(),
        }];
        self.status = Some(ApiServiceStatus { conditions });
    }

    fn validate(&self) -> Vec<FieldError> {
        let spec = spec(self);
        Check::collect(|check| {
            let name = format!("{}.{}", spec.version, spec.group);
            if self.metadata().name != name {
                check.invalid(
                    "metadata.name",
                    format!("must be version and group: {}", names::quoted(&name)),
                );
            }
            check.at("spec", |check| check_spec(check, spec));
        })
    }

    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.each("status.conditions", conditions(self), |check, condition| {
                check.one_of("status", &condition.status, &["True", "False", "Unknown"]);
            });
        })
    }

    fn warnings(&self) -> Vec<String> {
        vec![format!("spec is ignored: {NOT_SERVED}")]
    }

    const COLUMNS: &'static [Column] = &[Column::new("Service"), Column::new(AVAILABLE), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        let service = match &spec(self).service {
            Some(service) => format!("{}/{}", service.namespace, service.name),
            None => "Local".into(),
        };
        let available = match conditions(self).iter().find(|said| said.r#type == AVAILABLE) {
            Some(said) if said.status == "True" || said.reason.is_empty() => said.status.clone(),
            Some(said) => format!("{} ({})", said.status, said.reason),
            None => "Unknown".into(),
        };
        vec![
            service,
            available,
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

fn spec(service: &ApiService) -> &ApiServiceSpec {
    service.spec.as_ref().unwrap_or(&NO_SPEC)
}

fn conditions(service: &ApiService) -> &[ApiServiceCondition] {
    service.status.as_ref().map_or(&[], |status| &status.conditions)
}

/// Source of the rules: Kubernetes' validation of APIServices.
fn check_spec(check: &mut Check, spec: &ApiServiceSpec) {
    if spec.group.is_empty() && spec.version != "v1" {
        check.required("group", "name the API group");
    }
    check.unless_empty("group", &spec.group, names::dns_subdomain);
    check.text("version", names::dns_label(&spec.version));
    if spec.version.starts_with(|first: char| first.is_ascii_digit()) {
        check.invalid("version", "must begin with a letter, as v1 does");
    }
    check.in_range("groupPriorityMinimum", spec.group_priority_minimum, 1, 20_000);
    check.in_range("versionPriority", spec.version_priority, 1, 1_000);
    if spec.insecure_skip_tls_verify && (spec.service.is_none() || !spec.ca_bundle.is_empty()) {
        check.invalid(
            "insecureSkipTLSVerify",
            "is only for a service without caBundle: leave it out",
        );
    }
    if let Some(service) = &spec.service {
        check.required_text(
            "service.namespace",
            &service.namespace,
            |_| None,
            "say where the Service is",
        );
        check.required_text("service.name", &service.name, |_| None, "name the Service");
        check.in_range("service.port", service.port.unwrap_or(0), 1, 65_535);
    } else if !spec.ca_bundle.is_empty() {
        check.invalid("caBundle", "is only for a service: leave it out");
    }
}
