//! Defaults and checks of the parts that webhooks, policies and conversions have in common: rules and addresses.

use bosun_proto::admissionregistration_v1::{RuleWithOperations, WebhookClientConfig};

use crate::validation::check::Check;
use crate::validation::names;

pub(super) fn fill_rule(rule: &mut RuleWithOperations) {
    let rule = rule.rule.get_or_insert_default();
    rule.scope.get_or_insert_with(|| "*".into());
}

pub(super) fn check_rule(check: &mut Check, rule: &RuleWithOperations) {
    check_list(check, "operations", &rule.operations, "*");
    check.each("operations", &rule.operations, |check, operation| {
        check.one_of("", operation, &["*", "CONNECT", "CREATE", "DELETE", "UPDATE"]);
    });
    let Some(rule) = &rule.rule else { return };
    check_list(check, "apiGroups", &rule.api_groups, "*");
    for (field, values, all) in [
        ("apiVersions", &rule.api_versions, "*"),
        ("resources", &rule.resources, "*/*"),
    ] {
        check_list(check, field, values, all);
        check.each(field, values, |check, value| {
            if value.is_empty() {
                check.required("", "give a name, or remove the element");
            }
        });
    }
    check_overlaps(check, &rule.resources);
    check.one_of(
        "scope",
        rule.scope.as_deref().unwrap_or_default(),
        &["*", "Cluster", "Namespaced"],
    );
}

fn check_list(check: &mut Check, field: &str, values: &[String], all: &str) {
    if values.is_empty() {
        check.required(field, format!("name at least one, or \"{all}\" for all"));
    } else if values.len() > 1 && values.iter().any(|value| value == all) {
        check.invalid(
            field,
            format!("\"{all}\" matches everything: remove the other elements"),
        );
    }
}

/// Like Kubernetes, this refuses only a resource that comes after a wildcard for it.
fn check_overlaps(check: &mut Check, resources: &[String]) {
    let mut earlier = std::collections::BTreeSet::new();
    check.each("resources", resources, |check, name| {
        if let Some((resource, part)) = name.split_once('/')
            && (earlier.contains(&format!("{resource}/*")) || earlier.contains(&format!("*/{part}")))
        {
            check.invalid("", "an earlier element matches it already: remove it");
        }
        earlier.insert(name.clone());
    });
    let last = resources
        .iter()
        .rfind(|name| !name.is_empty() && !name.contains('/'));
    if earlier.contains("*") && last.is_some_and(|name| name != "*") {
        check.invalid(
            "resources",
            "\"*\" matches all resources: name only subresources beside it",
        );
    }
}

pub(super) fn check_client_config(check: &mut Check, config: &WebhookClientConfig) {
    match (&config.url, &config.service) {
        (Some(url), None) => check.text("url", url_problem(url)),
        (None, Some(service)) => check.at("service", |check| {
            for (field, value) in [("name", &service.name), ("namespace", &service.namespace)] {
                if value.is_empty() {
                    check.required(field, format!("give the {field} of the Service"));
                }
            }
            if let Some(port) = service.port {
                check.in_range("port", port, 1, 65_535);
            }
            check.optional("path", service.path.as_deref(), path_problem);
        }),
        (Some(_), Some(_)) | (None, None) => check.required("", "give exactly one of url and service"),
    }
}

fn url_problem(url: &str) -> Option<String> {
    let host = url
        .strip_prefix("https://")
        .and_then(|rest| rest.split('/').next());
    let is_valid = host.is_some_and(|host| !host.is_empty() && !host.contains(['@', ' ']))
        && !url.contains(['?', '#'])
        && !url.contains(char::is_control);
    (!is_valid)
        .then(|| "must have the form https://HOST[:PORT][/PATH], without user, query and fragment".into())
}

fn path_problem(path: &str) -> Option<String> {
    match path.strip_prefix('/') {
        Some(steps) => steps.split_terminator('/').find_map(names::dns_subdomain),
        None => (!path.is_empty()).then(|| "must begin with /".into()),
    }
}
