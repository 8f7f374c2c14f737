//! The defaults and checks of ValidatingAdmissionPolicies. `admission::policies` applies them to requests.

use std::collections::BTreeSet;

use bosun_proto::admissionregistration_v1::{
    MatchResources, ParamKind, ValidatingAdmissionPolicy, ValidatingAdmissionPolicySpec, Variable,
};
use bosun_proto::custom::split_api_version;
use bosun_proto::{Resource, Time};

use super::admission_rules::{check_rule, fill_rule};
use super::selector::check_label_selector;
use super::{Column, Rules, age, match_conditions};
use crate::cel::{Checker, Type, is_identifier, message_problem};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// Each variable gets a map of all earlier ones.
const VARIABLES_MAX: usize = 256;
/// Source: Kubernetes.
const AUDIT_ANNOTATIONS_MAX: usize = 20;

impl Rules for ValidatingAdmissionPolicy {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.failure_policy.get_or_insert_with(|| "Fail".into());
        if let Some(resources) = &mut spec.match_constraints {
            fill_resources(resources);
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            if let Some(spec) = &self.spec {
                check.at("spec", |check| {
                    check_selection(check, spec);
                    check_expressions(check, spec, &self.metadata().name);
                });
            }
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Validations"),
        Column::new("ParamKind"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let spec = self.spec.as_ref();
        let parameter = spec.and_then(|spec| spec.param_kind.as_ref());
        vec![
            spec.map_or(0, |spec| spec.validations.len()).to_string(),
            parameter.map_or("<unset>".into(), |kind| {
                format!("{}/{}", kind.api_version, kind.kind)
            }),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

pub(super) fn fill_resources(resources: &mut MatchResources) {
    resources.match_policy.get_or_insert_with(|| "Equivalent".into());
    resources.namespace_selector.get_or_insert_default();
    resources.object_selector.get_or_insert_default();
    for rule in resources
        .resource_rules
        .iter_mut()
        .chain(&mut resources.exclude_resource_rules)
    {
        fill_rule(rule.rule_with_operations.get_or_insert_default());
    }
}

pub(super) fn check_resources(check: &mut Check, resources: &MatchResources) {
    check.one_of(
        "matchPolicy",
        resources.match_policy.as_deref().unwrap_or_default(),
        &["Equivalent", "Exact"],
    );
    for (field, selector) in [
        ("namespaceSelector", &resources.namespace_selector),
        ("objectSelector", &resources.object_selector),
    ] {
        if let Some(selector) = selector {
            check.at(field, |check| check_label_selector(check, selector));
        }
    }
    for (field, rules) in [
        ("resourceRules", &resources.resource_rules),
        ("excludeResourceRules", &resources.exclude_resource_rules),
    ] {
        check.each(field, rules, |check, named| {
            let mut seen = BTreeSet::new();
            check.each("resourceNames", &named.resource_names, |check, name| {
                check.unless_empty("", name, names::path_segment);
                if !seen.insert(name.clone()) {
                    check.duplicate("", "is in the list twice: remove one");
                }
            });
            if let Some(rule) = &named.rule_with_operations {
                check_rule(check, rule);
            }
        });
    }
}

fn check_selection(check: &mut Check, spec: &ValidatingAdmissionPolicySpec) {
    check.one_of(
        "failurePolicy",
        spec.failure_policy.as_deref().unwrap_or_default(),
        &["Fail", "Ignore"],
    );
    if let Some(ParamKind { api_version, kind }) = &spec.param_kind {
        let (group, version) = split_api_version(api_version);
        check.unless_empty("paramKind.apiVersion", group, names::dns_subdomain);
        check.required_text(
            "paramKind.apiVersion",
            version,
            names::lettered_label,
            "name a version, such as v1",
        );
        check.required_text(
            "paramKind.kind",
            &kind.to_lowercase(),
            names::lettered_label,
            "name a kind, such as ConfigMap",
        );
    }
    check.at("matchConstraints", |check| {
        let Some(resources) = &spec.match_constraints else {
            return check.required("", "say which requests the policy is for");
        };
        check_resources(check, resources);
        if resources.resource_rules.is_empty() {
            check.required("resourceRules", "say which requests the policy is for");
        }
    });
}

fn check_expressions(check: &mut Check, spec: &ValidatingAdmissionPolicySpec, policy: &str) {
    let mut checker = match_conditions::checker();
    if spec.param_kind.is_some() {
        checker.declare("params", Type::Dyn);
    }
    match_conditions::check(check, &spec.match_conditions, &mut checker);
    declare_variables(check, &spec.variables, &mut checker);
    if spec.validations.is_empty() && spec.audit_annotations.is_empty() {
        for field in ["validations", "auditAnnotations"] {
            check.required(field, "a policy needs a validation or an audit annotation");
        }
    }
    check.each("validations", &spec.validations, |check, validation| {
        checker.compile(check, "expression", &validation.expression, &["bool"]);
        check.unless_empty("message", &validation.message, message_problem);
        if let Some(reason) = &validation.reason {
            check.one_of(
                "reason",
                reason,
                &["Forbidden", "Invalid", "RequestEntityTooLarge"],
            );
        }
    });
    check.at_most("auditAnnotations", &spec.audit_annotations, AUDIT_ANNOTATIONS_MAX);
    let mut seen = BTreeSet::new();
    check.each(
        "auditAnnotations",
        &spec.audit_annotations,
        |check, annotation| {
            checker.compile(
                check,
                "valueExpression",
                &annotation.value_expression,
                &["string", "null_type"],
            );
            check.text(
                "key",
                names::qualified_name(&format!("{policy}/{}", annotation.key)),
            );
            if !seen.insert(annotation.key.clone()) {
                check.duplicate("key", "another annotation has this key");
            }
        },
    );
    checker.forget("authorizer");
    check.each("validations", &spec.validations, |check, validation| {
        if !validation.message_expression.is_empty() {
            checker.compile(
                check,
                "messageExpression",
                &validation.message_expression,
                &["string"],
            );
        }
    });
}

fn declare_variables(check: &mut Check, variables: &[Variable], checker: &mut Checker) {
    check.at_most("variables", variables, VARIABLES_MAX);
    let mut fields = Vec::new();
    for (index, Variable { name, expression }) in variables.iter().take(VARIABLES_MAX).enumerate() {
        check.at(&format!("variables[{index}]"), |check| {
            let problem = |name: &str| {
                (!is_identifier(name))
                    .then(|| "use letters, digits and '_', and no keyword of CEL".to_owned())
            };
            check.required_text("name", name, problem, "give the variable a name");
            let checked = checker.compile(check, "expression", expression, &[]);
            fields.push((
                name.as_str(),
                checked.map_or(Type::Dyn, |checked| checked.result.without_objects()),
            ));
        });
        checker.declare("variables", Type::object(&fields));
    }
}
