//! Warnings about values that Kubernetes refuses. Releases of Bosun have accepted them, so manifests that have them keep working.
//! `tests/tests/api/kubernetes/` compares these rules with the answers of Kubernetes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bosun_proto::{Kind, Object, Quantity};
use serde_json::Value;

use super::names;

/// More do not help.
const WARNINGS_MAX: usize = 10;
/// Fields whose keys users choose, or that have nothing to check.
const SKIPPED: [&str; 8] = [
    "annotations",
    "data",
    "labels",
    "managedFields",
    "matchLabels",
    "nodeSelector",
    "parameters",
    "status",
];

/// Says what is wrong with a value, if anything.
type Rule = fn(&Value) -> Option<String>;

/// Rules by the end of a path without indexes. A rule for a list gets each element.
const RULES: &[(&str, Rule)] = &[
    (".configMapKeyRef.key", |key| names::data_key(text(key))),
    (".configMapKeyRef.name", |name| names::dns_subdomain(text(name))),
    (".secretKeyRef.key", |key| names::data_key(text(key))),
    (".secretKeyRef.name", |name| names::dns_subdomain(text(name))),
    (".envFrom.configMapRef.name", |name| {
        names::dns_subdomain(text(name))
    }),
    (".envFrom.secretRef.name", |name| names::dns_subdomain(text(name))),
    (".matchFields.values", |name| names::dns_subdomain(text(name))),
    (".resourceFieldRef", divisor),
    (".items.path", hidden_file),
    (".serviceAccountToken.path", hidden_file),
    (".resources.limits", resource_names),
    (".resources.requests", resource_names),
    (".spec.overhead", |_| {
        Some("only a RuntimeClass may set it".into())
    }),
    (".spec.capacity", |capacity| {
        keys(capacity)
            .any(|name| name != "storage")
            .then(|| "a volume has only storage".into())
    }),
    (".spec.hostPath.type", host_path_type),
    (".spec.nodeAffinity", |affinity| {
        affinity["required"]
            .is_null()
            .then(|| "set required, or leave it out".into())
    }),
    (".spec.podCIDR", address_range),
    (".spec.podCIDRs", address_range),
    (".allowedTopologies", topology),
];

pub(super) fn warnings(object: &Object) -> Vec<String> {
    let mut found = Vec::new();
    let prefix = &object.metadata().generate_name;
    if let Some(problem) = names::dns_subdomain(prefix.trim_end_matches('-')).filter(|_| !prefix.is_empty()) {
        found.push(("metadata.generateName".to_owned(), problem));
    }
    // These are large, and no rule is about them.
    if !matches!(
        object.kind(),
        Kind::ConfigMap | Kind::Secret | Kind::Event | Kind::Lease
    ) {
        visit(
            &object.to_json(),
            &mut String::new(),
            &mut String::new(),
            &mut found,
        );
    }
    let warning = |(path, problem)| format!("{path}: Kubernetes would refuse this: {problem}");
    found.into_iter().take(WARNINGS_MAX).map(warning).collect()
}

/// `path` leads to the value, and `fields` is the same without indexes. Both begin with a dot.
fn visit(value: &Value, path: &mut String, fields: &mut String, found: &mut Vec<(String, String)>) {
    let (path_length, fields_length) = (path.len(), fields.len());
    if let Value::Array(elements) = value {
        for (index, element) in elements.iter().enumerate() {
            path.extend(["[", &index.to_string(), "]"]);
            visit(element, path, fields, found);
            path.truncate(path_length);
        }
        return;
    }
    let rules = RULES.iter().filter(|(end, _)| fields.ends_with(end));
    found.extend(
        rules
            .filter_map(|(_, rule)| rule(value))
            .map(|problem| (path[1..].to_owned(), problem)),
    );
    let below = value.as_object().into_iter().flatten();
    for (name, value) in below.filter(|(name, _)| !SKIPPED.contains(&name.as_str())) {
        path.extend([".", name]);
        fields.extend([".", name]);
        visit(value, path, fields, found);
        path.truncate(path_length);
        fields.truncate(fields_length);
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn keys(map: &Value) -> impl Iterator<Item = &String> {
    map.as_object().into_iter().flat_map(|map| map.keys())
}

fn divisor(selector: &Value) -> Option<String> {
    let allowed = if matches!(text(&selector["resource"]), "limits.cpu" | "requests.cpu") {
        "1m 1"
    } else {
        "1 1k 1M 1G 1T 1P 1E 1Ki 1Mi 1Gi 1Ti 1Pi 1Ei"
    };
    let divisor = text(&selector["divisor"]);
    let is_allowed = ["", "0"].contains(&divisor) || allowed.split(' ').any(|one| one == divisor);
    (!is_allowed).then(|| format!("the divisor has to be one of: {allowed}"))
}

fn hidden_file(path: &Value) -> Option<String> {
    let problem = "names that begin with .. are kept for updates of the volume, and the file may be missing";
    text(path).starts_with("..").then(|| problem.into())
}

fn resource_names(amounts: &Value) -> Option<String> {
    let is_no_size = |size: &str| Quantity::from(size).amount().is_err();
    let is_wrong = |name: &&String| {
        name.starts_with("requests.") || name.strip_prefix("hugepages-").is_some_and(is_no_size)
    };
    let wrong = keys(amounts).find(is_wrong)?;
    Some(format!("{} is no name of a resource", names::quoted(wrong)))
}

fn host_path_type(found: &Value) -> Option<String> {
    const TYPES: [&str; 7] = [
        "Directory",
        "DirectoryOrCreate",
        "File",
        "FileOrCreate",
        "Socket",
        "CharDevice",
        "BlockDevice",
    ];
    let is_known = found == "" || TYPES.contains(&text(found));
    (!is_known).then(|| format!("use one of: {}", TYPES.join(", ")))
}

fn address_range(range: &Value) -> Option<String> {
    let parts = text(range).split_once('/');
    let is_range =
        parts.is_some_and(|(address, bits)| address.parse::<IpAddr>().is_ok() && bits.parse::<u8>().is_ok());
    (!is_range).then(|| "write a range of addresses, such as 10.1.0.0/24".into())
}

fn topology(term: &Value) -> Option<String> {
    let requirements = term["matchLabelExpressions"]
        .as_array()
        .map_or(&[][..], Vec::as_slice);
    let mut taken = BTreeSet::new();
    let mut is_right = |requirement: &Value| {
        let values = requirement["values"].as_array().map_or(&[][..], Vec::as_slice);
        let different: BTreeSet<_> = values.iter().map(text).collect();
        let key = text(&requirement["key"]);
        names::qualified_name(key).is_none()
            && taken.insert(key.to_owned())
            && different.len() == values.len().max(1)
    };
    (requirements.is_empty() || !requirements.iter().all(&mut is_right))
        .then(|| "name each label once, with one or more different values".into())
}
