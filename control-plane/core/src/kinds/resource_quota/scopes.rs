//! The scopes of a ResourceQuota: which objects it counts, and which scopes go together.

use bosun_proto::Object;
use bosun_proto::core_v1::{PodSpec, ResourceQuotaSpec, ScopedResourceSelectorRequirement};

use crate::kinds::{persistent_volume_claim, pod, priority_class, resource_names};
use crate::validation::check::Check;

const SCOPES: [&str; 7] = [
    "BestEffort",
    "CrossNamespacePodAffinity",
    "NotBestEffort",
    "NotTerminating",
    "PriorityClass",
    "Terminating",
    "VolumeAttributesClass",
];

/// Whether the object is in all scopes of a quota. `apply` decides by this function, so a change of it needs a new entry format.
pub(crate) fn covers(spec: &ResourceQuotaSpec, object: &Object) -> bool {
    spec.scopes
        .iter()
        .all(|scope| is_in(object, scope, "Exists", &[]))
        && expressions(spec)
            .iter()
            .all(|term| is_in(object, &term.scope_name, &term.operator, &term.values))
}

/// The system PriorityClasses that a quota opens to its namespace. With a further scope, some pods of the class would have no limit,
/// so such a quota opens none.
pub(crate) fn granted_classes(spec: &ResourceQuotaSpec) -> impl Iterator<Item = &String> {
    let is_by_class = spec.scopes.iter().all(|scope| scope == "PriorityClass");
    let named: &[String] = match expressions(spec) {
        [term] if is_by_class && term.scope_name == "PriorityClass" && term.operator == "In" => &term.values,
        _ => &[],
    };
    named.iter().filter(|name| priority_class::is_built_in(name))
}

fn expressions(spec: &ResourceQuotaSpec) -> &[ScopedResourceSelectorRequirement] {
    spec.scope_selector
        .as_ref()
        .map_or(&[], |selector| &selector.match_expressions[..])
}

fn is_in(object: &Object, scope: &str, operator: &str, values: &[String]) -> bool {
    let selects = |class: &str| {
        let is_listed = !class.is_empty() && values.iter().any(|value| value == class);
        match operator {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "Exists" => !class.is_empty(),
            _ => class.is_empty(),
        }
    };
    match object {
        Object::Pod(found) => {
            let spec = pod::spec(found);
            match scope {
                "Terminating" => spec.active_deadline_seconds.is_some(),
                "NotTerminating" => spec.active_deadline_seconds.is_none(),
                "BestEffort" => pod::qos_class(spec) == "BestEffort",
                "NotBestEffort" => pod::qos_class(spec) != "BestEffort",
                "PriorityClass" => selects(&spec.priority_class_name),
                "CrossNamespacePodAffinity" => names_other_namespaces(spec),
                _ => false,
            }
        }
        Object::PersistentVolumeClaim(claim) if scope == "VolumeAttributesClass" => selects(
            persistent_volume_claim::spec(claim)
                .volume_attributes_class_name
                .as_deref()
                .unwrap_or_default(),
        ),
        _ => false,
    }
}

/// Whether pods with this spec are in the scope CrossNamespacePodAffinity.
pub(crate) fn names_other_namespaces(spec: &PodSpec) -> bool {
    let Some(affinity) = &spec.affinity else {
        return false;
    };
    let near = affinity.pod_affinity.iter().map(|rules| {
        (
            &rules.required_during_scheduling_ignored_during_execution,
            &rules.preferred_during_scheduling_ignored_during_execution,
        )
    });
    let apart = affinity.pod_anti_affinity.iter().map(|rules| {
        (
            &rules.required_during_scheduling_ignored_during_execution,
            &rules.preferred_during_scheduling_ignored_during_execution,
        )
    });
    near.chain(apart).any(|(required, preferred)| {
        let preferred = preferred
            .iter()
            .filter_map(|weighted| weighted.pod_affinity_term.as_ref());
        required
            .iter()
            .chain(preferred)
            .any(|term| !term.namespaces.is_empty() || term.namespace_selector.is_some())
    })
}

pub(super) fn check_all(check: &mut Check, spec: &ResourceQuotaSpec) {
    check.each("spec.scopes", &spec.scopes, |check, scope| {
        check_scope(check, spec, scope, spec.scopes.iter());
    });
    check.each(
        "spec.scopeSelector.matchExpressions",
        expressions(spec),
        |check, term| {
            let all = expressions(spec).iter().map(|other| &other.scope_name);
            check.at("scopeName", |check| {
                check_scope(check, spec, &term.scope_name, all);
            });
            if term.scope_name.ends_with("Class") {
                check.one_of(
                    "operator",
                    &term.operator,
                    &["In", "NotIn", "Exists", "DoesNotExist"],
                );
            } else {
                check.one_of("operator", &term.operator, &["Exists"]);
            }
            match (term.operator.as_str(), term.values.len()) {
                ("In" | "NotIn", 0) => check.required("values", "name at least one class"),
                ("Exists" | "DoesNotExist", 1..) => {
                    check.invalid("values", "only In and NotIn have values: leave them out");
                }
                _ => {}
            }
        },
    );
}

fn check_scope<'a>(
    check: &mut Check,
    spec: &ResourceQuotaSpec,
    scope: &str,
    mut all: impl Iterator<Item = &'a String>,
) {
    if !SCOPES.contains(&scope) {
        return check.one_of("", scope, &SCOPES);
    }
    if let Some(opposite) = scope.strip_prefix("Not")
        && all.any(|other| other == opposite)
    {
        check.invalid(
            "",
            format!("no pod is both {scope} and {opposite}: use two quotas"),
        );
    }
    let allowed: &[&str] = match scope {
        "BestEffort" => &["pods"],
        "VolumeAttributesClass" => &["persistentvolumeclaims", "requests.storage"],
        _ => &[
            "pods",
            "cpu",
            "memory",
            "requests.cpu",
            "requests.memory",
            "limits.cpu",
            "limits.memory",
        ],
    };
    let mut names = spec.hard.keys();
    if let Some(name) =
        names.find(|name| resource_names::is_of_quotas(name) && !allowed.contains(&name.as_str()))
    {
        check.invalid(
            "",
            format!("the scope {scope} does not apply to {name}: move that to a quota without this scope"),
        );
    }
}
