//! Warnings about values that are valid but probably not what the author meant. Source of the rules: Kubernetes'
//! warnings for pods.

use std::collections::BTreeSet;

use bosun_proto::Quantity;
use bosun_proto::core_v1::{Container, EnvVar, PodSpec};

/// The resources that are counted in bytes.
const IN_BYTES: [&str; 2] = ["memory", "ephemeral-storage"];
const NANOS: i128 = 1_000_000_000;

/// The warnings about the spec of a pod, which is at `path`.
pub(super) fn of_pod(spec: &PodSpec, path: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    for (index, volume) in spec.volumes.iter().enumerate() {
        let Some(source) = &volume.volume_source else {
            continue;
        };
        let of_maps = source.config_map.iter().flat_map(|map| &map.items);
        let items = of_maps.chain(source.secret.iter().flat_map(|secret| &secret.items));
        let mut files = BTreeSet::new();
        if let Some(file) = items.map(|item| &item.path).find(|file| !files.insert(*file)) {
            warnings.push(format!(
                "{path}.volumes[{index}]: two items have the path {file:?}, so one hides the other: give each its own"
            ));
        }
    }
    let affinity = spec.affinity.as_deref();
    let near = affinity.and_then(|affinity| affinity.pod_affinity.as_ref());
    let apart = affinity.and_then(|affinity| affinity.pod_anti_affinity.as_ref());
    let near = near
        .into_iter()
        .flat_map(|pods| &pods.required_during_scheduling_ignored_during_execution);
    let apart = apart
        .into_iter()
        .flat_map(|pods| &pods.required_during_scheduling_ignored_during_execution);
    if near.chain(apart).any(|term| term.label_selector.is_none()) {
        warnings.push(format!(
            "{path}.affinity: a term without labelSelector matches no pod: write labelSelector: {{}} for all pods"
        ));
    }
    warnings
}

/// The warnings about a container, which is at `path`.
pub(super) fn of_container(container: &Container, path: &str) -> Vec<String> {
    let mut warnings = hidden_variables(&container.env, path);
    let Some(resources) = &container.resources else {
        return warnings;
    };
    for resource in IN_BYTES {
        let limit = resources.limits.get(resource);
        // Defaults set a request that the author left out to the limit, so it needs no warning of its own.
        let request = resources.requests.get(resource);
        let request = request.filter(|request| Some(*request) != limit);
        for (field, quantity) in [("limits", limit), ("requests", request)] {
            if let Some(quantity) = quantity.filter(|quantity| has_fraction(quantity)) {
                warnings.push(format!(
                    "{path}.resources.{field}[{resource}]: {quantity} is not a whole number of bytes: m stands for thousandths, \
                     M and Mi for millions"
                ));
            }
        }
    }
    warnings
}

pub(super) fn has_fraction(quantity: &Quantity) -> bool {
    quantity.amount().is_ok_and(|amount| amount.nanos() % NANOS != 0)
}

/// Variables that are given twice, unless the later value is made of the earlier one: `$(PATH):/more`.
fn hidden_variables(variables: &[EnvVar], path: &str) -> Vec<String> {
    let mut names = BTreeSet::new();
    let mut warnings = Vec::new();
    for (index, variable) in variables.iter().enumerate() {
        let reference = format!("$({})", variable.name);
        let extends = variable.value != reference && variable.value.contains(&reference);
        if !names.insert(&variable.name) && !extends {
            warnings.push(format!(
                "{path}.env[{index}]: hides the value that {:?} was given before, and apply may drop either: name each variable once",
                variable.name
            ));
        }
    }
    warnings
}
