//! What a single rule allows.

use bosun_proto::rbac_v1::PolicyRule;

use super::{AccessRequest, AccessTarget, AccessedObject};

/// Stands for all verbs, groups or resources.
const ALL: &str = "*";

/// Whether the rule allows the request, apart from the namespace.
pub(super) fn allows(rule: &PolicyRule, request: &AccessRequest<'_>) -> bool {
    if !includes(&rule.verbs, request.verb) {
        return false;
    }
    match request.target {
        AccessTarget::Object(object) => {
            let names = &rule.resource_names;
            includes(&rule.api_groups, object.group)
                && rule
                    .resources
                    .iter()
                    .any(|entry| is_resource(entry, object.resource, object.subresource))
                && (names.is_empty() || names.iter().any(|known| known == object.name))
        }
        AccessTarget::Path(path) => rule.non_resource_urls.iter().any(|entry| is_path(entry, path)),
    }
}

/// Whether the rule allows everything that a [part](parts) of another rule does.
pub(super) fn covers(rule: &PolicyRule, part: &AccessRequest<'_>) -> bool {
    // A part without a name is for all names, also for those that this rule does not have.
    let is_for_all_names = matches!(part.target, AccessTarget::Object(object) if object.name.is_empty());
    (rule.resource_names.is_empty() || !is_for_all_names) && allows(rule, part)
}

/// The parts of a rule: each allows one verb, on one resource or path, for one name or for all. They are written like requests,
/// with `*` as in the rule.
pub(super) fn parts(rule: &PolicyRule) -> Vec<AccessRequest<'_>> {
    let names: Vec<&str> = if rule.resource_names.is_empty() {
        vec![""]
    } else {
        rule.resource_names.iter().map(String::as_str).collect()
    };
    let mut targets: Vec<AccessTarget<'_>> = Vec::new();
    for group in &rule.api_groups {
        for entry in &rule.resources {
            let (resource, subresource) = entry.split_once('/').unwrap_or((entry, ""));
            targets.extend(names.iter().map(|&name| {
                AccessTarget::Object(AccessedObject {
                    group,
                    resource,
                    subresource,
                    namespace: "",
                    name,
                })
            }));
        }
    }
    for path in &rule.non_resource_urls {
        targets.push(AccessTarget::Path(path));
    }
    let mut parts = Vec::new();
    for verb in &rule.verbs {
        parts.extend(targets.iter().map(|&target| AccessRequest { verb, target }));
    }
    parts
}

/// How many [parts] the rule has.
pub(super) fn count_parts(rule: &PolicyRule) -> usize {
    let objects = rule
        .api_groups
        .len()
        .saturating_mul(rule.resources.len())
        .saturating_mul(rule.resource_names.len().max(1));
    let targets = objects.saturating_add(rule.non_resource_urls.len());
    targets.saturating_mul(rule.verbs.len())
}

fn includes(entries: &[String], wanted: &str) -> bool {
    entries.iter().any(|entry| entry == ALL || entry == wanted)
}

/// `pods` does not include `pods/log`; `*/log` is that of all resources, and `*` everything.
fn is_resource(entry: &str, resource: &str, subresource: &str) -> bool {
    match entry.split_once('/') {
        None => entry == ALL || subresource.is_empty() && entry == resource,
        Some((of, part)) => !subresource.is_empty() && part == subresource && (of == ALL || of == resource),
    }
}

/// A `*` at the end stands for any letters. `/api/*` does not include `/api`.
pub(super) fn is_path(entry: &str, path: &str) -> bool {
    entry == path || entry.ends_with('*') && path.starts_with(entry.trim_end_matches('*'))
}
