//! CustomResourceDefinitions. A definition is established by the write that creates it, and refused if one of its names is taken.
//! `custom_schema` has what its schemas mean.

mod columns;
mod definition;
#[cfg(test)]
mod definition_tests;
mod validation;
mod version_checks;

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeSet;
use std::sync::LazyLock;

use bosun_proto::k8s::apiextensions::v1::{
    CustomResourceConversion, CustomResourceDefinition, CustomResourceDefinitionCondition,
    CustomResourceDefinitionNames, CustomResourceDefinitionSpec,
};
use bosun_proto::{Resource, Time};
pub use definition::{Definition, Version};
use serde_json::Value;
pub use validation::client_config;

use super::{Column, Rules};
use crate::field_error::FieldError;
use crate::json_path;
use crate::validation::check::Check;

/// Keeps a deleted definition until its objects are gone. Source: Kubernetes.
pub const FINALIZER: &str = "customresourcecleanup.apiextensions.k8s.io";

/// The conditions that the server sets, as type, reason and message.
const NAMES_ACCEPTED: [&str; 3] = [
    "NamesAccepted",
    "NoConflicts",
    "no other definition of the group has these names",
];
const ESTABLISHED: [&str; 3] = ["Established", "InitialNamesAccepted", "the kind is served"];
const TERMINATING: [&str; 3] = [
    "Terminating",
    "InstanceDeletionPending",
    "the objects of the kind are deleted first",
];

impl Rules for CustomResourceDefinition {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        let names = spec.names.get_or_insert_default();
        if names.singular.is_empty() {
            names.singular = names.kind.to_lowercase();
        }
        if names.list_kind.is_empty() && !names.kind.is_empty() {
            names.list_kind = format!("{}List", names.kind);
        }
        let conversion = spec.conversion.get_or_insert_with(|| CustomResourceConversion {
            strategy: "None".into(),
            webhook: None,
        });
        let webhook = conversion.webhook.as_mut();
        if let Some(service) = webhook.and_then(|webhook| webhook.client_config.as_mut()?.service.as_mut()) {
            service.port.get_or_insert(443);
        }
    }

    fn prepare_create(&mut self, now: Time) {
        self.status = None;
        add_condition(self, NAMES_ACCEPTED, now);
        add_condition(self, ESTABLISHED, now);
        show_spec_in_status(self);
    }

    fn keep_omitted(&mut self, _stored: &Self) {
        // The accepted names include their defaults.
        self.fill_defaults();
        show_spec_in_status(self);
    }

    fn keep_stored(&mut self, stored: &Self) {
        let is_of_server = |condition: &CustomResourceDefinitionCondition| {
            [NAMES_ACCEPTED[0], ESTABLISHED[0], TERMINATING[0]].contains(&condition.r#type.as_str())
        };
        let kept = stored.status.iter().flat_map(|status| &status.conditions);
        let conditions = &mut self.status.get_or_insert_default().conditions;
        conditions.retain(|condition| !is_of_server(condition));
        conditions.splice(..0, kept.filter(|condition| is_of_server(condition)).cloned());
        show_spec_in_status(self);
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| validation::check_definition(check, self))
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| validation::check_update(check, old, self))
    }

    fn warnings(&self) -> Vec<String> {
        columns::warnings(spec(self))
    }

    const COLUMNS: &'static [Column] = &[Column::new("Created At")];

    fn cells(&self, _now: Time) -> Vec<String> {
        vec![
            self.metadata()
                .creation_timestamp
                .unwrap_or_default()
                .whole_seconds()
                .to_string(),
        ]
    }
}

/// The spec; an empty one if there is none.
pub fn spec(definition: &CustomResourceDefinition) -> &CustomResourceDefinitionSpec {
    static EMPTY: LazyLock<CustomResourceDefinitionSpec> = LazyLock::new(Default::default);
    definition.spec.as_ref().unwrap_or(&EMPTY)
}

/// The names of the kind; empty ones if there are none.
pub fn names(definition: &CustomResourceDefinition) -> &CustomResourceDefinitionNames {
    static EMPTY: LazyLock<CustomResourceDefinitionNames> = LazyLock::new(Default::default);
    spec(definition).names.as_ref().unwrap_or(&EMPTY)
}

/// The error of a definition that wants a name of another definition in its group.
pub fn name_conflict(new: &CustomResourceDefinition, other: &CustomResourceDefinition) -> Option<FieldError> {
    /// The names for paths and commands, and those for manifests. The two sets may overlap.
    fn claimed(definition: &CustomResourceDefinition) -> [BTreeSet<&String>; 2] {
        let names = names(definition);
        let resources = [&names.plural, &names.singular]
            .into_iter()
            .chain(&names.short_names);
        [resources.collect(), [&names.kind, &names.list_kind].into()]
    }
    let owner = &other.metadata().name;
    if spec(new).group != spec(other).group || new.metadata().name == *owner {
        return None;
    }
    let (wanted, taken) = (claimed(new), claimed(other));
    let name = wanted
        .iter()
        .zip(&taken)
        .find_map(|(wanted, taken)| wanted.intersection(taken).next())?;
    let message = format!(
        "\"{name}\" is already in use by {owner}: choose another name, or change that definition first"
    );
    Some(FieldError::invalid("spec.names", message))
}

/// Adds [`FINALIZER`] and the condition Terminating.
pub fn mark_terminating(definition: &mut CustomResourceDefinition, now: Time) {
    let finalizers = &mut definition.metadata_mut().finalizers;
    if !finalizers.iter().any(|finalizer| finalizer == FINALIZER) {
        finalizers.push(FINALIZER.into());
    }
    add_condition(definition, TERMINATING, now);
}

/// The value that a field selector compares; empty if the object lacks the field.
pub fn selectable_value(object: &Value, field: &str) -> String {
    json_path::at(object, field)
        .map(json_path::text)
        .unwrap_or_default()
}

/// Sorts the names of versions, the preferred one first: v2, v1, v2beta1, v1alpha1, and then others by name. Source: Kubernetes.
pub fn version_order(one: &str, two: &str) -> Ordering {
    let rank = |name: &str| -> Option<(u8, u64, u64)> {
        let name = name.strip_prefix('v')?;
        let unstable = |stability, word: &str| Some((stability, name.split_once(word)?));
        let (stability, (major, minor)) = unstable(0, "alpha")
            .or(unstable(1, "beta"))
            .unwrap_or((2, (name, "0")));
        Some((stability, major.parse().ok()?, minor.parse().ok()?))
    };
    (Reverse(rank(one)), one).cmp(&(Reverse(rank(two)), two))
}

fn add_condition(definition: &mut CustomResourceDefinition, [name, reason, message]: [&str; 3], now: Time) {
    let conditions = &mut definition.status.get_or_insert_default().conditions;
    if !conditions.iter().any(|condition| condition.r#type == name) {
        conditions.push(CustomResourceDefinitionCondition {
            r#type: name.into(),
            status: "True".into(),
            last_transition_time: Some(now.whole_seconds()),
            reason: reason.into(),
            message: message.into(),
            observed_generation: 0,
        });
    }
}

fn show_spec_in_status(definition: &mut CustomResourceDefinition) {
    let Some(spec) = &definition.spec else { return };
    let status = definition.status.get_or_insert_default();
    status.accepted_names.clone_from(&spec.names);
    if let Some(version) = spec.versions.iter().find(|version| version.storage)
        && !status.stored_versions.contains(&version.name)
    {
        status.stored_versions.push(version.name.clone());
    }
}
