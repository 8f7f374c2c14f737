//! The environment variables of a container: plain values with `$(NAME)` references, fields of the pod, resources,
//! and values of ConfigMaps and Secrets.
//!
//! Values are bytes, not text: a Secret can hold any bytes, and so can an environment variable.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use bosun_proto::core_v1::{Container, EnvFromSource, EnvVarSource, Pod, ResourceFieldSelector};
use bosun_proto::scalars::Amount;

use super::NodeFacts;
use super::api_access;
use super::container_spec::SpecError;
use super::images::address;
use super::network::service_variables;
use super::settings::{SettingsKind, referred_name};

/// The most bytes of a container's variables, and of its command. Linux passes a program at most 6 MiB of both together.
const EXPANDED_BYTES_MAX: usize = 6 << 20;
/// What a variable takes besides its name and value: `=`, a NUL byte and a pointer.
const VARIABLE_BYTES: usize = 10;

/// How many bytes have been made from a spec. Forty variables that each name the one before twice would fill any memory.
#[derive(Default)]
pub(super) struct ExpandedBytes(usize);

impl ExpandedBytes {
    fn add(&mut self, bytes: usize) -> Result<(), String> {
        self.0 += bytes;
        if self.0 > EXPANDED_BYTES_MAX {
            return Err(format!(
                "with its references replaced, the text has more than {EXPANDED_BYTES_MAX} bytes, which no program can be given; \
                 mount large values as files"
            ));
        }
        Ok(())
    }
}

/// All variables of `container`, in order. Those of the agent come first, then those of envFrom, so that `env` wins.
/// Only the variables about devices cannot be replaced.
pub(super) fn environment(
    pod: &Pod,
    container: &Container,
    node: &NodeFacts,
) -> Result<Vec<(String, OsString)>, SpecError> {
    let mut variables = service_variables(pod, node);
    variables.extend(api_access::variables(pod, container, node));
    let mut bytes = ExpandedBytes::default();
    for (index, source) in container.env_from.iter().enumerate() {
        take_all(index, source, pod, node, &mut variables, &mut bytes)?;
    }
    let grant = node.devices.grant(pod, container, node.runs_image(pod));
    let of_devices = grant.map_err(SpecError::devices)?.variables;
    variables.retain(|(name, _)| !of_devices.contains_key(name));
    variables.extend(
        of_devices
            .iter()
            .map(|(name, value)| (name.clone(), value.into())),
    );
    let mut values: BTreeMap<String, OsString> = variables.iter().cloned().collect();
    for variable in &container.env {
        if of_devices.contains_key(&variable.name) {
            continue;
        }
        let too_large = |problem| SpecError::config(format!("env {:?}: {problem}", variable.name));
        let value = match &variable.value_from {
            None => {
                let value = expand(&variable.value, &values, &mut bytes).map_err(too_large)?;
                check(&value, node, || format!("env {:?}: value", variable.name))?;
                Some(value)
            }
            Some(source) => {
                let value = from_source(&variable.name, source, pod, container, node)?;
                bytes
                    .add(value.as_ref().map_or(0, |value| value.len()))
                    .map_err(too_large)?;
                value
            }
        };
        if let Some(value) = value {
            values.insert(variable.name.clone(), value.clone());
            variables.push((variable.name.clone(), value));
        }
    }
    Ok(variables)
}

/// Adds a variable for every key of a ConfigMap or Secret that is a valid name.
fn take_all(
    index: usize,
    source: &EnvFromSource,
    pod: &Pod,
    node: &NodeFacts,
    variables: &mut Vec<(String, OsString)>,
    bytes: &mut ExpandedBytes,
) -> Result<(), SpecError> {
    let config_map = source.config_map_ref.as_ref().map(|found| {
        let name = referred_name(found.local_object_reference.as_ref());
        (SettingsKind::ConfigMap, "configMapRef", name, found.optional)
    });
    let secret = source.secret_ref.as_ref().map(|found| {
        let name = referred_name(found.local_object_reference.as_ref());
        (SettingsKind::Secret, "secretRef", name, found.optional)
    });
    for (kind, field, name, optional) in [config_map, secret].into_iter().flatten() {
        match node.settings.find(kind, namespace(pod), name) {
            Some(found) => {
                let fit = found
                    .data
                    .iter()
                    .filter(|(key, _)| !key.is_empty() && !key.contains(['=', '\0']));
                for (key, value) in fit {
                    let place = || {
                        format!(
                            "envFrom[{index}].{field}: key {key:?} of {} {name:?}",
                            kind.name()
                        )
                    };
                    bytes
                        .add(source.prefix.len() + key.len() + value.len() + VARIABLE_BYTES)
                        .map_err(|problem| SpecError::config(format!("envFrom[{index}]: {problem}")))?;
                    variables.push((
                        format!("{}{key}", source.prefix),
                        variable_value(value, node, place)?,
                    ));
                }
            }
            None if optional == Some(true) => {}
            None => {
                let kind = kind.name();
                return Err(SpecError::config(format!(
                    "envFrom[{index}].{field}: there is no {kind} {name:?}"
                )));
            }
        }
    }
    Ok(())
}

fn namespace(pod: &Pod) -> &str {
    pod.metadata
        .as_ref()
        .map(|meta| meta.namespace.as_str())
        .unwrap_or_default()
}

/// The value of a key, unchanged. `place` names the key for error messages.
fn variable_value(value: &[u8], node: &NodeFacts, place: impl Fn() -> String) -> Result<OsString, SpecError> {
    let value = OsString::from_vec(value.to_vec());
    check(&value, node, place)?;
    Ok(value)
}

/// Returns an error if the container would not get the value unchanged. `place` names where the value comes from.
fn check(value: &OsString, node: &NodeFacts, place: impl Fn() -> String) -> Result<(), SpecError> {
    let problem = if value.as_bytes().contains(&0) {
        "has a NUL byte, which no environment variable can hold"
    } else if node.has_images && value.to_str().is_none() {
        // Engines write variables to a JSON file for runc, and Go's JSON encoder replaces such bytes by U+FFFD.
        "is not valid UTF-8, which container engines require"
    } else {
        return Ok(());
    };
    Err(SpecError::config(format!(
        "{} {problem}; mount it as a file instead",
        place()
    )))
}

/// Replaces `$(NAME)` by the value of NAME. Unknown names stay as they are, and `$$` becomes `$`. Fails when `bytes` reaches its
/// limit.
pub(super) fn expand(
    text: &str,
    values: &BTreeMap<String, OsString>,
    bytes: &mut ExpandedBytes,
) -> Result<OsString, String> {
    bytes.add(text.len())?;
    // Saves a search to the end of the text for each `$(` that is never closed.
    let unclosed_bytes = text.len() - text.rfind(')').map_or(0, |at| at + 1);
    let mut expanded = OsString::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        expanded.push(&rest[..at]);
        let after = &rest[at + 1..];
        if let Some(tail) = after.strip_prefix('$') {
            expanded.push("$");
            rest = tail;
        } else if let Some((name, tail)) = after
            .strip_prefix('(')
            .filter(|open| open.len() > unclosed_bytes)
            .and_then(|open| open.split_once(')'))
        {
            match values.get(name) {
                Some(value) => {
                    bytes.add(value.len())?;
                    expanded.push(value);
                }
                None => expanded.push(&rest[at..rest.len() - tail.len()]),
            }
            rest = tail;
        } else {
            expanded.push("$");
            rest = after;
        }
    }
    expanded.push(rest);
    Ok(expanded)
}

/// [`expand`] for the words of a command, which share one limit.
pub(super) fn expand_command<'a>(
    words: impl Iterator<Item = &'a String>,
    values: &BTreeMap<String, OsString>,
) -> Result<Vec<OsString>, String> {
    let mut bytes = ExpandedBytes::default();
    let words = words.map(|word| expand(word, values, &mut bytes));
    words
        .collect::<Result<_, _>>()
        .map_err(|problem| format!("command: {problem}"))
}

/// `None` if an optional source does not exist. Then the variable is not set.
fn from_source(
    name: &str,
    source: &EnvVarSource,
    pod: &Pod,
    container: &Container,
    node: &NodeFacts,
) -> Result<Option<OsString>, SpecError> {
    let place = |kind: &str| format!("env {name:?}: valueFrom.{kind}");
    if let Some(field) = &source.field_ref {
        let value = pod_field(&field.field_path, pod, node).map(OsString::from);
        return value.map(Some).ok_or_else(|| {
            let place = place("fieldRef.fieldPath");
            SpecError::config(format!(
                "{place}: {:?} is not a field that containers can use",
                field.field_path
            ))
        });
    }
    if let Some(field) = &source.resource_field_ref {
        return resource_field(field, pod, Some(container), node)
            .map(|value| Some(value.into()))
            .map_err(|problem| SpecError::config(format!("{}: {problem}", place("resourceFieldRef"))));
    }
    let config_map = source.config_map_key_ref.as_ref().map(|found| {
        let name = referred_name(found.local_object_reference.as_ref());
        (
            SettingsKind::ConfigMap,
            "configMapKeyRef",
            name,
            &found.key,
            found.optional,
        )
    });
    let secret = source.secret_key_ref.as_ref().map(|found| {
        let name = referred_name(found.local_object_reference.as_ref());
        (
            SettingsKind::Secret,
            "secretKeyRef",
            name,
            &found.key,
            found.optional,
        )
    });
    if let Some((kind, field, name, key, optional)) = config_map.or(secret) {
        let found = node.settings.find(kind, namespace(pod), name);
        return match found.map(|found| found.data.get(key)) {
            Some(Some(value)) => {
                let place = || format!("{}: key {key:?} of {} {name:?}", place(field), kind.name());
                variable_value(value, node, place).map(Some)
            }
            _ if optional == Some(true) => Ok(None),
            None => Err(SpecError::config(format!(
                "{}: there is no {} {name:?}",
                place(field),
                kind.name()
            ))),
            Some(None) => {
                let kind = kind.name();
                Err(SpecError::config(format!(
                    "{}: {kind} {name:?} has no key {key:?}",
                    place(field)
                )))
            }
        };
    }
    match &source.file_key_ref {
        Some(file) if file.optional != Some(true) => Err(SpecError::config(format!(
            "{} is not supported by this agent; set the value in env, or mark the reference optional",
            place("fileKeyRef")
        ))),
        Some(_) => Ok(None),
        None => Ok(Some(OsString::new())),
    }
}

pub(super) fn pod_field(path: &str, pod: &Pod, node: &NodeFacts) -> Option<String> {
    let meta = pod.metadata.clone().unwrap_or_default();
    let spec = pod.spec.as_ref();
    if let Some((map, key)) = path.strip_suffix("']").and_then(|open| open.split_once("['")) {
        let map = match map {
            "metadata.labels" => meta.labels,
            "metadata.annotations" => meta.annotations,
            _ => return None,
        };
        return Some(map.get(key).cloned().unwrap_or_default());
    }
    match path {
        "metadata.name" => Some(meta.name),
        "metadata.namespace" => Some(meta.namespace),
        "metadata.uid" => Some(meta.uid),
        "spec.nodeName" => Some(node.name.clone()),
        "spec.serviceAccountName" => {
            Some(spec.map_or_else(String::new, |spec| spec.service_account_name.clone()))
        }
        "status.hostIP" | "status.hostIPs" => Some(node.address.clone()),
        "status.podIP" | "status.podIPs" => Some(address(pod, node).to_owned()),
        _ => None,
    }
}

/// The amount in units of the divisor, rounded up. Without a limit, the node's allocatable amount counts.
pub(super) fn resource_field(
    field: &ResourceFieldSelector,
    pod: &Pod,
    container: Option<&Container>,
    node: &NodeFacts,
) -> Result<String, String> {
    let named = |name: &str| {
        let spec = pod.spec.as_ref()?;
        let mut all = spec.init_containers.iter().chain(&spec.containers);
        all.find(|other| other.name == name)
    };
    let container = match field.container_name.as_str() {
        "" => container.ok_or("containerName: missing; set the container whose resources are meant")?,
        name => named(name).ok_or_else(|| format!("containerName: there is no container {name:?}"))?,
    };
    let (kind, resource) = field
        .resource
        .split_once('.')
        .filter(|(kind, _)| matches!(*kind, "limits" | "requests"))
        .ok_or_else(|| {
            format!(
                "resource: {:?} is neither limits.NAME nor requests.NAME",
                field.resource
            )
        })?;
    let resources = container.resources.clone().unwrap_or_default();
    let limit = resources.limits.get(resource);
    let stated = match kind {
        "limits" => limit,
        _ => resources.requests.get(resource).or(limit),
    };
    let amount = match stated {
        Some(quantity) => quantity.amount().map_err(|error| error.to_string())?,
        None if kind == "limits" => node
            .allocatable
            .get(resource)
            .copied()
            .unwrap_or(Amount::from_value(0)),
        None => Amount::from_value(0),
    };
    let divisor = match &field.divisor {
        Some(divisor) if !divisor.string.is_empty() => divisor
            .amount()
            .map_err(|error| format!("divisor: {error}"))?
            .nanos(),
        _ => 0,
    };
    let divisor = if divisor <= 0 {
        Amount::from_value(1).nanos()
    } else {
        divisor
    };
    let units = (amount.nanos() + divisor - 1).div_euclid(divisor);
    Ok(units.to_string())
}

#[cfg(test)]
#[path = "environment_tests.rs"]
mod tests;
