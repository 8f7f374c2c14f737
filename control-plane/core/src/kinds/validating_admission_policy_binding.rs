//! The defaults and checks of ValidatingAdmissionPolicyBindings.

use std::collections::BTreeSet;

use bosun_proto::admissionregistration_v1::{
    ParamRef, ValidatingAdmissionPolicyBinding, ValidatingAdmissionPolicyBindingSpec,
};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Resource, Time};

use super::selector::check_label_selector;
use super::validating_admission_policy::{check_resources, fill_resources};
use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

impl Rules for ValidatingAdmissionPolicyBinding {
    fn fill_defaults(&mut self) {
        if let Some(resources) = &mut self.spec.get_or_insert_default().match_resources {
            fill_resources(resources);
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            if let Some(spec) = &self.spec {
                check.at("spec", |check| check_spec(check, spec));
            }
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("PolicyName"),
        Column::new("ParamRef"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let spec = self.spec.clone().unwrap_or_default();
        let parameter = match spec.param_ref {
            None => "<unset>".to_owned(),
            Some(ParamRef {
                selector: Some(selector),
                ..
            }) => LabelSelector::try_from(&selector)
                .map(|parsed| parsed.to_string())
                .unwrap_or_default(),
            Some(ParamRef { namespace, name, .. }) if namespace.is_empty() => format!("*/{name}"),
            Some(ParamRef { namespace, name, .. }) => format!("{namespace}/{name}"),
        };
        vec![
            spec.policy_name,
            parameter,
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

fn check_spec(check: &mut Check, spec: &ValidatingAdmissionPolicyBindingSpec) {
    check.required_text(
        "policyName",
        &spec.policy_name,
        names::dns_subdomain,
        "name a ValidatingAdmissionPolicy",
    );
    if let Some(reference) = &spec.param_ref {
        check.at("paramRef", |check| check_reference(check, reference));
    }
    if let Some(resources) = &spec.match_resources {
        check.at("matchResources", |check| check_resources(check, resources));
    }
    let mut seen = BTreeSet::new();
    check.each("validationActions", &spec.validation_actions, |check, action| {
        check.one_of("", action, &["Audit", "Deny", "Warn"]);
        if !seen.insert(action.clone()) {
            check.duplicate("", "is in the list twice: remove one");
        }
    });
    if seen.is_empty() {
        check.required("validationActions", "use Deny, Warn or Audit");
    } else if seen.contains("Deny") && seen.contains("Warn") {
        check.invalid("validationActions", "has both Deny and Warn: remove one");
    }
}

fn check_reference(check: &mut Check, reference: &ParamRef) {
    match (&reference.selector, reference.name.as_str()) {
        (None, "") => check.required("", "set name or selector"),
        (None, name) => check.text("name", names::path_segment(name)),
        (Some(selector), "") => check.at("selector", |check| check_label_selector(check, selector)),
        (Some(_), _) => {
            for field in ["name", "selector"] {
                check.forbidden(field, "set only one of name and selector");
            }
        }
    }
    let action = reference
        .parameter_not_found_action
        .as_deref()
        .unwrap_or_default();
    check.one_of("parameterNotFoundAction", action, &["Deny", "Allow"]);
}
