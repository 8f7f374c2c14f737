//! The keys of one service. The conversion takes those that it knows, and each other one gets a warning, so none is dropped in silence.

use super::warnings::{Concern, Warning};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// What to do about a key that has no equivalent, by the beginning of its path.
const ADVICE: &[(&[&str], &str)] = &[
    (
        &["cgroup"],
        "left out, because the node chooses the cgroups of pods",
    ),
    (&["cpu"], "left out; set `cpus` instead"),
    (&["deploy.placement"], "left out, so the service runs on any node"),
    (
        &["deploy.resources.reservations.devices", "gpus"],
        "left out; request the GPU in the Deployment's resources.limits, for example nvidia.com/gpu: 1",
    ),
    (&["deploy.restart_policy"], "left out; set `restart` instead"),
    (&["develop"], "left out; keep using Compose for development"),
    (
        &["healthcheck."],
        "left out, because no check is known; add a healthcheck.test",
    ),
    (
        &["devices"],
        "left out; mount the device from /dev, in a privileged container",
    ),
    (
        &["dns"],
        "left out, because pods use the name servers of their node",
    ),
    (
        &["init"],
        "left out; if the program leaves zombie processes, add an init such as tini to the image",
    ),
    (
        &["labels"],
        "left out; if they configure a proxy such as Traefik, set x-bosun.domain instead",
    ),
    (
        &["logging"],
        "left out; `bosun logs` shows the output, and a log collector can pass it on",
    ),
    (
        &["platform"],
        "left out, because each node runs the image for its own CPU",
    ),
    (
        &["ulimits"],
        "left out, because containers get the limits of the agent or engine; raise them there",
    ),
];
pub(super) const GENERAL_ADVICE: &str =
    "left out, because Bosun has no equivalent; check that the service works without it";

/// A service during its conversion.
pub(super) struct Service {
    /// As the Compose file has it.
    pub(super) name: String,
    /// The name of its objects.
    pub(super) label: String,
    pub(super) warnings: Vec<Warning>,
    pub(super) errors: Vec<String>,
    /// The words of its health check.
    pub(super) check: Vec<String>,
    fields: Value,
}

impl Service {
    pub(super) fn new(name: String, label: String, fields: Map<String, Value>) -> Self {
        Self {
            name,
            label,
            warnings: Vec::new(),
            errors: Vec::new(),
            check: Vec::new(),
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

    /// The key with this path, which stays in the service.
    pub(super) fn peek(&self, path: &str) -> &Value {
        path.split('.').fold(&self.fields, |value, key| &value[key])
    }

    /// The last of these keys that is present. Versions of Compose differ in whether they quote a number.
    pub(super) fn take_text(&mut self, paths: &[&str]) -> Option<String> {
        let values: Vec<Value> = paths.iter().map(|path| self.take(path)).collect();
        values.iter().rev().find_map(text_of)
    }

    pub(super) fn warn(&mut self, concern: Concern, kind: &'static str, detail: impl Into<String>) {
        self.warnings.push(Warning {
            concern,
            kind,
            subject: self.name.clone(),
            detail: detail.into(),
        });
    }

    pub(super) fn refuse(&mut self, message: &str) {
        self.errors.push(format!("service {}: {message}", self.name));
    }

    pub(super) fn warn_of_the_rest(&mut self) {
        // A typing error here would drop a schedule or a domain.
        for path in remaining(&self.fields["x-bosun"], "x-bosun.") {
            self.refuse(&format!(
                "{path} is unknown, or lacks the key that it belongs to; the keys are schedule with time_zone, domain with port, and parameters"
            ));
        }
        for path in remaining(&self.fields.take(), "") {
            let advice = ADVICE
                .iter()
                .find(|(beginnings, _)| beginnings.iter().any(|beginning| path.starts_with(beginning)));
            self.warn(
                Concern::Detail,
                advice.map_or(GENERAL_ADVICE, |(_, advice)| advice),
                path,
            );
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
            "deploy" | "update_config" | "healthcheck" | "resources" | "limits" | "reservations"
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

/// Enough of a digest to tell the versions of one thing apart.
pub(in crate::verbs) fn digest(content: &Value) -> String {
    format!(
        "{:x}",
        bytes::Bytes::copy_from_slice(&bosun_identity::sha256(content.to_string().as_bytes())[..5])
    )
}
