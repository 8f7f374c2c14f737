//! Compares two answers. Messages and the causes of refusals do not count: Bosun has its own words.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::recording::{Answer, Case, text};
use super::views;

/// Values are cut to this length, in characters.
const SHOWN_MAX: usize = 300;
/// Ends of the paths of fields for which Go writes "" or {} when they are not set.
const EMPTY_IN_GO: [&str; 8] = [
    ".serviceName",
    "emplate.metadata",
    ".hostPath.type",
    ".reportingComponent",
    ".reportingInstance",
    ".source",
    ".spec",
    ".status",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    /// One accepts the request, and the other refuses it.
    Decision,
    /// Kubernetes refuses the request, and Bosun accepts it with a warning that names the field.
    Warning,
    /// The codes or the reasons differ.
    Code,
    Object,
}

pub(super) struct Difference {
    pub(super) level: Level,
    /// What Kubernetes says, and then what Bosun says.
    pub(super) text: String,
}

pub(super) fn between(case: &Case, ours: &Answer) -> Vec<Difference> {
    let theirs = &case.theirs;
    let both = |level| {
        let text = format!("{} / {}", brief(theirs), brief(ours));
        vec![Difference { level, text }]
    };
    match (theirs.code < 300, ours.code < 300) {
        (false, true) if warns_of_each_cause(case, ours) => both(Level::Warning),
        (false, true) | (true, false) => both(Level::Decision),
        (false, false) if theirs.code == ours.code && theirs.body["reason"] == ours.body["reason"] => {
            Vec::new()
        }
        (true, true) if theirs.code == ours.code => {
            let mut found = Vec::new();
            let [theirs, ours] = [theirs, ours].map(|answer| views::of(case, &answer.body));
            compare(case, "", Some(&theirs), Some(&ours), &mut found);
            found
        }
        (false, false) | (true, true) => both(Level::Code),
    }
}

fn brief(answer: &Answer) -> String {
    if answer.code < 300 {
        return format!("{} {}", answer.code, cut(&answer.warnings.join(" ")));
    }
    let (reason, message) = (text(&answer.body["reason"]), text(&answer.body["message"]));
    let message = message
        .split_once(" is invalid: ")
        .map_or(message, |(_, causes)| causes);
    format!("{} {reason}: {}", answer.code, cut(message))
}

fn cut(text: &str) -> String {
    text.chars()
        .take(SHOWN_MAX)
        .collect::<String>()
        .replace('\n', " ")
}

/// Whether Bosun has a warning for each field that Kubernetes refuses. It names that field, one in it, or the feature that has it.
/// The field that the case has changed counts for all causes, because Kubernetes often names another one, or none.
fn warns_of_each_cause(case: &Case, ours: &Answer) -> bool {
    // Without indexes and keys, and without case: Kubernetes spells some paths as its Go fields.
    let steps = |path: &str| -> Vec<String> {
        let plain: String = path
            .split('[')
            .map(|part| part.rsplit(']').next().unwrap_or(part))
            .collect();
        plain.split('.').map(str::to_lowercase).collect()
    };
    let named = |warning: &String| {
        steps(
            warning
                .split(['"', ' ', ':'])
                .find(|word| word.starts_with(char::is_alphabetic))
                .unwrap_or_default(),
        )
    };
    let warned: Vec<_> = ours.warnings.iter().map(named).collect();
    let is_warned = |field: &str| {
        let field = steps(field);
        let is_about =
            |path: &Vec<String>| path != &["spec"] && (path.starts_with(&field) || field.starts_with(path));
        field != ["spec"] && warned.iter().any(is_about)
    };
    let causes = case.theirs.body["details"]["causes"]
        .as_array()
        .map_or(&[][..], Vec::as_slice);
    let changed = case
        .name
        .split_once(" = ")
        .and_then(|(before, _)| before.rsplit(' ').next());
    changed.is_some_and(is_warned)
        || (!causes.is_empty() && causes.iter().all(|cause| is_warned(text(&cause["field"]))))
}

fn compare(
    case: &Case,
    path: &str,
    theirs: Option<&Value>,
    ours: Option<&Value>,
    found: &mut Vec<Difference>,
) {
    match (theirs, ours) {
        (Some(Value::Object(theirs)), Some(Value::Object(ours))) => {
            let is_pod_spec = ours.contains_key("containers") && !path.contains("emplate");
            let plain = is_pod_spec.then(|| without_account(theirs, ours.clone()));
            let ours = plain.as_ref().unwrap_or(ours);
            for name in theirs.keys().chain(ours.keys()).collect::<BTreeSet<_>>() {
                compare(
                    case,
                    &format!("{path}.{name}"),
                    theirs.get(name),
                    ours.get(name),
                    found,
                );
            }
        }
        (Some(Value::Array(theirs)), Some(Value::Array(ours))) if theirs.len() == ours.len() => {
            for (index, (theirs, ours)) in theirs.iter().zip(ours).enumerate() {
                compare(case, &format!("{path}[{index}]"), Some(theirs), Some(ours), found);
            }
        }
        (Some(Value::Null), None) => {}
        (Some(Value::String(_)), Some(Value::String(_))) if path.ends_with(".message") => {}
        _ if theirs == ours || (case.view != "everything" && is_in_each_object(path, theirs, ours)) => {}
        _ => {
            let [theirs, ours] = [theirs, ours]
                .map(|value| value.map_or_else(|| "absent".into(), |value| cut(&value.to_string())));
            found.push(Difference {
                level: Level::Object,
                text: format!("{path}: {theirs} / {ours}"),
            });
        }
    }
}

/// A pod's spec without what it has got from its account, because Kubernetes was recorded without that admission plugin.
fn without_account(theirs: &Map<String, Value>, mut ours: Map<String, Value>) -> Map<String, Value> {
    if !theirs.contains_key("serviceAccountName") {
        ours.retain(|field, value| match field.as_str() {
            "serviceAccount" | "serviceAccountName" => *value != "default",
            "automountServiceAccountToken" => theirs.contains_key(field),
            _ => true,
        });
    }
    remove_token_volume(&mut ours, "volumes");
    for field in ["initContainers", "containers"] {
        let containers = ours
            .get_mut(field)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        for container in containers.filter_map(Value::as_object_mut) {
            remove_token_volume(container, "volumeMounts");
        }
    }
    ours
}

fn remove_token_volume(object: &mut Map<String, Value>, field: &str) {
    if let Some(Value::Array(items)) = object.get_mut(field) {
        items.retain(|item| item["name"] != "kube-api-access-bosun");
        if items.is_empty() {
            object.remove(field);
        }
    }
}

/// Differences that each object of a kind has. They count once for the kind, in the view `everything`.
fn is_in_each_object(path: &str, theirs: Option<&Value>, ours: Option<&Value>) -> bool {
    let Some(value) = theirs else {
        return path.ends_with(".metadata.generation");
    };
    let shown = value.to_string();
    if ours.is_some() {
        return path == ".spec.taints" && shown.contains("node.kubernetes.io/not-ready");
    }
    let is_empty = ["\"\"", "{}"].contains(&shown.as_str());
    (is_empty && EMPTY_IN_GO.iter().any(|end| path.ends_with(end)))
        || format!("{path}{shown}").contains("deprecated.daemonset.template.generation")
        || (path.starts_with(".spec.volumeClaimTemplates") && path.ends_with("].status"))
        || (path == ".spec.taints" && shown.contains("node.kubernetes.io/not-ready"))
        || (path == ".spec.updateStrategy.rollingUpdate.maxUnavailable" && shown == "1")
        || [".status.daemonEndpoints", ".status.nodeInfo"].contains(&path)
}
