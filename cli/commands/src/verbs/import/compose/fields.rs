//! The keys of one service. The conversion takes those that it knows, and each other one gets a warning, so none is dropped in silence.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// What to do about a key that has no equivalent, by the beginning of its path.
const ADVICE: &[(&str, &str)] = &[
    ("cgroup", "the node chooses the cgroups of pods"),
    ("cpu", "set `cpus` instead"),
    ("deploy.placement", "give the pod a nodeSelector"),
    (
        "deploy.resources.reservations.devices",
        "request the GPU in resources.limits, for example nvidia.com/gpu: 1",
    ),
    ("deploy.restart_policy", "the container is always restarted"),
    ("deploy.update_config", "set the strategy of the Deployment"),
    ("develop", "keep using Compose for development"),
    (
        "healthcheck.",
        "pods ignore the image's HEALTHCHECK, so add a healthcheck.test",
    ),
    (
        "devices",
        "mount the device as a hostPath, in a privileged container",
    ),
    (
        "dns",
        "pods use the name servers of their node; set dnsConfig for others",
    ),
    (
        "gpus",
        "request the GPU in resources.limits, for example nvidia.com/gpu: 1",
    ),
    (
        "init",
        "if the program leaves zombie processes, add an init such as tini to the image",
    ),
    (
        "labels",
        "if they configure a proxy such as Traefik, write an Ingress instead",
    ),
    (
        "logging",
        "`bosun logs` shows the output, and a log collector can pass it on",
    ),
    (
        "platform",
        "each node runs the image for its own CPU; choose nodes by the label kubernetes.io/arch",
    ),
    ("post_start", "add lifecycle.postStart to the container"),
    ("pre_stop", "add lifecycle.preStop to the container"),
    (
        "ulimits",
        "containers get the limits of the agent or engine; raise them there",
    ),
];
const GENERAL_ADVICE: &str = "Bosun has no equivalent; check that the service works without it";

/// A service during its conversion.
pub(super) struct Service {
    /// As the Compose file has it.
    pub(super) name: String,
    /// The name of its objects.
    pub(super) label: String,
    pub(super) warnings: Vec<String>,
    pub(super) errors: Vec<String>,
    fields: Value,
}

impl Service {
    pub(super) fn new(name: String, label: String, fields: Map<String, Value>) -> Self {
        Self {
            name,
            label,
            warnings: Vec::new(),
            errors: Vec::new(),
            fields: Value::Object(fields),
        }
    }

    /// Removes the key with this path, such as `deploy.replicas`. Returns the default if it is absent.
    pub(super) fn take<T: DeserializeOwned + Default>(&mut self, path: &str) -> T {
        let value = self
            .fields
            .pointer_mut(&format!("/{}", path.replace('.', "/")))
            .map(Value::take);
        let parsed = value
            .filter(|value| !value.is_null())
            .map(serde_json::from_value)
            .transpose();
        let parsed = parsed.inspect_err(|error| self.refuse(&format!("cannot read {path}: {error}")));
        parsed.ok().flatten().unwrap_or_default()
    }

    /// The last of these keys that is present. Versions of Compose differ in whether they quote a number.
    pub(super) fn take_text(&mut self, paths: &[&str]) -> Option<String> {
        let values: Vec<Value> = paths.iter().map(|path| self.take(path)).collect();
        values.iter().rev().find_map(text_of)
    }

    pub(super) fn warn(&mut self, message: &str) {
        self.warnings.push(format!("service {}: {message}", self.name));
    }

    pub(super) fn refuse(&mut self, message: &str) {
        self.errors.push(format!("service {}: {message}", self.name));
    }

    pub(super) fn warn_of_the_rest(&mut self) {
        for path in remaining(&self.fields.take(), "") {
            let advice = ADVICE.iter().find(|(beginning, _)| path.starts_with(beginning));
            let advice = advice.map_or(GENERAL_ADVICE, |(_, advice)| advice);
            self.warn(&format!("{path} is left out: {advice}"));
        }
    }
}

pub(super) fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        _ => Some(value.to_string()),
    }
}

/// The paths of the keys that have a value. Keys that begin with `x-` mean nothing to Compose either.
pub(super) fn remaining(fields: &Value, prefix: &str) -> Vec<String> {
    let mut paths = Vec::new();
    for (key, value) in fields.as_object().into_iter().flatten() {
        let path = format!("{prefix}{key}");
        let is_section = matches!(
            key.as_str(),
            "deploy" | "healthcheck" | "resources" | "limits" | "reservations"
        );
        match value {
            _ if key.starts_with("x-") => {}
            Value::Null | Value::Bool(false) => {}
            Value::Object(inner) if is_section || inner.is_empty() => {
                paths.extend(remaining(value, &format!("{path}.")));
            }
            _ => paths.push(path),
        }
    }
    paths
}

/// Undoes the doubling of each `$` in the output of Compose.
pub(super) fn unescape(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.replace("$$", "$"),
        Value::Array(items) => items.iter_mut().for_each(unescape),
        Value::Object(fields) => fields.values_mut().for_each(unescape),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Removes the fields without content, so that the conversion can set each field whether or not the file has it.
pub(super) fn prune(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(prune),
        Value::Object(fields) => fields.retain(|name, value| {
            prune(value);
            let is_empty =
                value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Map::is_empty);
            !value.is_null() && (!is_empty || name == "emptyDir")
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
