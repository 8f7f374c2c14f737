//! Values that Kubernetes refuses wherever they are. The tables find a value by the end of its path, without indexes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bosun_proto::Quantity;
use serde_json::Value;

use crate::kinds::metadata::BUILT_IN_FINALIZERS;
use crate::validation::names;

/// Objects, and the fields that they need.
const REQUIRED: &[(&str, &[&str])] = &[
    (".appArmorProfile", &["type"]),
    (".csi", &["driver"]),
    (".csi.controllerExpandSecretRef", &["name", "namespace"]),
    (".csi.controllerPublishSecretRef", &["name", "namespace"]),
    (".csi.nodeExpandSecretRef", &["name", "namespace"]),
    (".csi.nodePublishSecretRef", &["name", "namespace"]),
    (".dnsConfig.options", &["name"]),
    (".resizePolicy", &["resourceName", "restartPolicy"]),
    (".resourceClaims", &["name"]),
    (".spec.csi", &["volumeHandle"]),
    (".spec.dataSourceRef", &["kind", "name"]),
    (".spec.nodeAffinity", &["required"]),
    (".status.conditions", &["type", "status"]),
    (".sysctls", &["name"]),
    (".volumeClaimTemplate.spec.dataSource", &["kind", "name"]),
    (".volumeClaimTemplates.spec.dataSource", &["kind", "name"]),
    (".volumes.ephemeral", &["volumeClaimTemplate"]),
];

/// Lists, and the field that has to differ between their elements. Without a field, the elements themselves have to.
const UNIQUE: &[(&str, &str)] = &[
    (".allowedTopologies", ""),
    (".allowedTopologies.matchLabelExpressions", "/key"),
    (".allowedTopologies.matchLabelExpressions.values", ""),
    (".matchLabelKeys", ""),
    (".resizePolicy", "/resourceName"),
    (".sysctls", "/name"),
    (".volumeDevices", "/devicePath"),
    (".volumeDevices", "/name"),
];

/// Texts, and what they may be.
const ONE_OF: &[(&str, &[&str])] = &[
    (".preemptionPolicy", &["PreemptLowerPriority", "Never"]),
    (".resizePolicy.resourceName", &["cpu", "memory"]),
    (
        ".resizePolicy.restartPolicy",
        &["NotRequired", "RestartContainer"],
    ),
    (".seLinuxChangePolicy", &["Recursive", "MountOption"]),
    (
        ".spec.hostPath.type",
        &[
            "Directory",
            "DirectoryOrCreate",
            "File",
            "FileOrCreate",
            "Socket",
            "CharDevice",
            "BlockDevice",
            "",
        ],
    ),
    (".spec.volumeMode", &["Filesystem", "Block"]),
    (".unhealthyPodEvictionPolicy", &["IfHealthyBudget", "AlwaysAllow"]),
    (".volumeBindingMode", &["Immediate", "WaitForFirstConsumer"]),
];

/// Says what is wrong with a value, if anything.
type Rule<T> = fn(&T) -> Option<String>;

/// Texts, and their forms.
const FORMS: &[(&str, Rule<str>)] = &[
    (
        ".allowedTopologies.matchLabelExpressions.key",
        names::qualified_name,
    ),
    (".configMapKeyRef.key", names::data_key),
    (".configMapKeyRef.name", names::dns_subdomain),
    (".csi.driver", names::csi_driver),
    (".devicePath", |path| {
        names::path_below(path.trim_start_matches('/'))
    }),
    (".dnsConfig.searches", search_domain),
    (".envFrom.configMapRef.name", names::dns_subdomain),
    (".envFrom.secretRef.name", names::dns_subdomain),
    (".items.path", hidden_file),
    (".matchFields.values", names::dns_subdomain),
    (".secretKeyRef.key", names::data_key),
    (".secretKeyRef.name", names::dns_subdomain),
    (".serviceAccountToken.path", hidden_file),
    (".spec.finalizers", finalizer),
    (".spec.hostnameOverride", names::dns_subdomain),
    (".spec.podCIDR", address_range),
    (".spec.podCIDRs", address_range),
    (".spec.runtimeClassName", names::dns_subdomain),
    (".spec.serviceName", names::dns_label),
    (".hostAliases.ip", address),
    (".status.conditions.type", names::qualified_name),
    (".status.nominatedNodeName", names::dns_subdomain),
    (".status.podIP", address),
    (".status.podIPs.ip", address),
];

/// Objects, and the rules that need more than one of their fields.
const RULES: &[(&str, Rule<Value>)] = &[
    (".allowedTopologies", topology),
    (".appArmorProfile", app_armor),
    (".parameters", |map| {
        keys(map).any(String::is_empty).then(|| "a key is empty".into())
    }),
    (".projected", projected_paths),
    (".resourceClaims", resource_claim),
    (".resourceFieldRef", divisor),
    (".resources.limits", resource_names),
    (".resources.requests", resource_names),
    (".spec.capacity", |capacity| {
        keys(capacity)
            .any(|name| name != "storage")
            .then(|| "a volume has only storage".into())
    }),
    (".spec.dataSourceRef", data_source),
];

/// What is wrong with the value at the path `fields`. The elements of a list have the same path, and need calls of their own.
pub(super) fn problems(fields: &str, value: &Value) -> impl Iterator<Item = String> {
    let mut found = Vec::new();
    match value {
        Value::String(text) => {
            let unknown = rows(ONE_OF, fields).filter(|allowed| !allowed.contains(&text.as_str()));
            found.extend(
                unknown.map(|allowed| format!("use one of: {}", allowed.join(", ").trim_end_matches(", "))),
            );
            found.extend(rows(FORMS, fields).filter_map(|form| form(text)));
        }
        Value::Array(elements) => {
            let keys = |key| elements.iter().filter_map(move |element| element.pointer(key));
            let repeated = rows(UNIQUE, fields).filter_map(|key| repeated(keys(key)));
            found.extend(repeated.map(|key| format!("{key} is there twice")));
        }
        Value::Object(_) => {
            let missing = rows(REQUIRED, fields)
                .flatten()
                .filter(|name| is_unset(&value[**name]));
            found.extend(missing.map(|name| format!("set {name}")));
            found.extend(rows(RULES, fields).filter_map(|rule| rule(value)));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
    found.into_iter()
}

fn rows<T: Copy>(table: &[(&str, T)], fields: &str) -> impl Iterator<Item = T> {
    table
        .iter()
        .filter(move |(end, _)| fields.ends_with(end))
        .map(|(_, row)| *row)
}

/// The first value that is equal to an earlier one, as JSON.
fn repeated<'a>(values: impl Iterator<Item = &'a Value>) -> Option<String> {
    let mut seen = BTreeSet::new();
    values
        .map(Value::to_string)
        .find(|value| !seen.insert(value.clone()))
}

fn is_unset(value: &Value) -> bool {
    value.is_null() || value == "" || value.as_array().is_some_and(Vec::is_empty)
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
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
    let nanos = |quantity: &str| {
        Quantity::from(quantity)
            .amount()
            .ok()
            .map(bosun_proto::scalars::Amount::nanos)
    };
    let is_allowed =
        ["", "0"].contains(&divisor) || allowed.split(' ').any(|one| nanos(one) == nanos(divisor));
    (!is_allowed).then(|| format!("the divisor has to be one of: {allowed}"))
}

fn hidden_file(path: &str) -> Option<String> {
    let problem = "names that begin with .. are kept for updates of the volume";
    path.starts_with("..").then(|| problem.into())
}

fn resource_names(amounts: &Value) -> Option<String> {
    keys(amounts).find_map(|name| crate::kinds::resource_names::misused_prefix(name))
}

fn address(address: &str) -> Option<String> {
    let is_plain = address
        .parse::<IpAddr>()
        .is_ok_and(|address| address == address.to_canonical());
    (!is_plain).then(|| "write a plain IPv4 or IPv6 address".into())
}

fn address_range(range: &str) -> Option<String> {
    let is_first_of_range = || {
        let (address, prefix) = range.split_once('/')?;
        let bits = match address.parse().ok()? {
            IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
            IpAddr::V6(address) => address.to_bits(),
        };
        Some(bits.checked_shl(prefix.parse().ok()?).unwrap_or(0) == 0)
    };
    (is_first_of_range() != Some(true))
        .then(|| "write a range by its first address, such as 10.1.0.0/24".into())
}

fn finalizer(name: &str) -> Option<String> {
    let is_qualified = name.contains('/') || BUILT_IN_FINALIZERS.contains(&name);
    (!is_qualified).then(|| "put a domain in front, as in example.com/name".into())
}

fn topology(term: &Value) -> Option<String> {
    let mut requirements = elements(&term["matchLabelExpressions"]).peekable();
    (requirements.peek().is_none() || requirements.any(|requirement| is_unset(&requirement["values"])))
        .then(|| "name a label, with one or more values".into())
}

fn app_armor(profile: &Value) -> Option<String> {
    ((profile["type"] == "Localhost") == is_unset(&profile["localhostProfile"]))
        .then(|| "the type Localhost needs localhostProfile, and the other types have none".into())
}

fn projected_paths(volume: &Value) -> Option<String> {
    let sources = elements(&volume["sources"])
        .filter_map(Value::as_object)
        .flat_map(|source| source.values());
    let paths = sources
        .flat_map(|source| elements(&source["items"]))
        .map(|item| &item["path"]);
    repeated(paths).map(|path| format!("the path {path} is there twice"))
}

fn resource_claim(claim: &Value) -> Option<String> {
    (is_unset(&claim["resourceClaimName"]) == is_unset(&claim["resourceClaimTemplateName"]))
        .then(|| "set either resourceClaimName or resourceClaimTemplateName".into())
}

fn data_source(source: &Value) -> Option<String> {
    match text(&source["apiGroup"]) {
        "" => (source["kind"] != "PersistentVolumeClaim")
            .then(|| "only the kind PersistentVolumeClaim needs no apiGroup".into()),
        group => names::dns_subdomain(group),
    }
}

/// A DNS name that may also have underscores and a final dot, or only a dot.
fn search_domain(text: &str) -> Option<String> {
    let name = text.strip_suffix('.').unwrap_or(text).replace('_', "x");
    let is_valid = text == "." || names::dns_subdomain(&name).is_none();
    names::dns_subdomain(text).filter(|_| !is_valid)
}
