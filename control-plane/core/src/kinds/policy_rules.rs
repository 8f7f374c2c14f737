//! What Roles and ClusterRoles have in common: the checks of their rules, and the column. What the rules allow is decided in
//! [`crate::access::rbac`].

use bosun_proto::Kind;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::rbac_v1::PolicyRule;

use super::Column;
use crate::validation::check::Check;

/// The column of both kinds. Source: kubectl, which shows no age for them.
pub(super) const COLUMNS: &[Column] = &[Column::new("Created At")];

/// The cell for [`COLUMNS`].
pub(super) fn cells(metadata: &ObjectMeta) -> Vec<String> {
    let created = metadata.creation_timestamp.map(|time| time.to_string());
    vec![created.unwrap_or_else(|| "<unknown>".to_owned())]
}

/// Checks the rules of a role of this kind.
pub(super) fn check(check: &mut Check, role: Kind, rules: &[PolicyRule]) {
    check.each("rules", rules, |check, rule| {
        if rule.verbs.is_empty() {
            check.required("verbs", "name at least one, such as get; * stands for all");
        }
        if rule.non_resource_urls.is_empty() {
            check_resources(check, rule);
        } else {
            check_paths(check, role, rule);
        }
    });
}

fn check_resources(check: &mut Check, rule: &PolicyRule) {
    if rule.api_groups.is_empty() {
        check.required(
            "apiGroups",
            "name at least one, such as batch; \"\" is the group of pods, and * stands for all",
        );
    }
    if rule.resources.is_empty() {
        check.required("resources", "name at least one, such as pods; * stands for all");
    }
}

fn check_paths(check: &mut Check, role: Kind, rule: &PolicyRule) {
    const FIELD: &str = "nonResourceURLs";
    if role.info().namespaced {
        check.invalid(
            FIELD,
            "paths are in no namespace: use a ClusterRole and a ClusterRoleBinding",
        );
    }
    if !(rule.api_groups.is_empty() && rule.resources.is_empty() && rule.resource_names.is_empty()) {
        check.invalid(
            FIELD,
            "a rule is either for resources or for paths: make two rules",
        );
    }
}
