//! PriorityClasses: defaults, checks, columns. Which pod gets which priority is in [`crate::admission::priority`].

use bosun_proto::Resource;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::scheduling_v1::PriorityClass;

use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The highest priority of classes that are not built in. Source: Kubernetes.
pub const PRIORITY_MAX: i32 = 1_000_000_000;
/// The annotation that lists the namespaces whose pods may use a class, with commas. `*` stands for all.
pub const NAMESPACES_ANNOTATION: &str = "bosun.dev/namespaces";
/// The prefix of the names of built-in classes.
const SYSTEM_PREFIX: &str = "system-";
/// The default of `preemptionPolicy`.
pub const DEFAULT_PREEMPTION: &str = "PreemptLowerPriority";
/// The classes that every cluster has: name, value, description.
const BUILT_IN: [(&str, i32, &str); 2] = [
    (
        "system-cluster-critical",
        2_000_000_000,
        "For pods that the cluster needs, on whichever node.",
    ),
    (
        "system-node-critical",
        2_000_001_000,
        "For pods that their own node needs.",
    ),
];

impl Rules for PriorityClass {
    fn fill_defaults(&mut self) {
        self.preemption_policy
            .get_or_insert_with(|| DEFAULT_PREEMPTION.into());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            let name = &self.metadata().name;
            let is_built_in = BUILT_IN
                .iter()
                .any(|(known, value, _)| known == name && *value == self.value);
            if !is_built_in && name.starts_with(SYSTEM_PREFIX) {
                let message =
                    format!("names that begin with {SYSTEM_PREFIX} are kept for the system's own classes");
                check.forbidden("metadata.name", message);
            } else if !is_built_in && self.value > PRIORITY_MAX {
                let message = format!(
                    "{} is kept for the system's own classes: use at most {PRIORITY_MAX}",
                    self.value
                );
                check.forbidden("value", message);
            }
            check_namespaces(check, self);
            let policy = self.preemption_policy.as_deref().unwrap_or_default();
            check.one_of_or_absent("preemptionPolicy", policy, &[DEFAULT_PREEMPTION, "Never"]);
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            let way_out = "delete the class and recreate it; pods keep the priority they have";
            check.unchanged("value", &old.value, &self.value, way_out);
            let (before, after) = (&old.preemption_policy, &self.preemption_policy);
            check.unchanged("preemptionPolicy", before, after, way_out);
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Value"),
        Column::new("Global-Default"),
        Column::new("Age"),
        Column::new("PreemptionPolicy"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            self.value.to_string(),
            self.global_default.to_string(),
            age::since(self.metadata().creation_timestamp, now),
            self.preemption_policy.clone().unwrap_or_default(),
        ]
    }
}

/// The entries of [`NAMESPACES_ANNOTATION`]; `None` without the annotation.
pub fn namespaces(class: &PriorityClass) -> Option<impl Iterator<Item = &str>> {
    let text = class.metadata().annotations.get(NAMESPACES_ANNOTATION)?;
    Some(text.split(',').map(str::trim).filter(|name| !name.is_empty()))
}

fn check_namespaces(check: &mut Check, class: &PriorityClass) {
    let Some(listed) = namespaces(class) else { return };
    let field = format!("metadata.annotations[{NAMESPACES_ANNOTATION}]");
    if class.global_default {
        check.forbidden(
            &field,
            "the globalDefault is for all namespaces: leave out one of the two",
        );
    }
    for name in listed.filter(|name| *name != "*") {
        check.text(&field, names::dns_label(name));
    }
}

/// The built-in classes, which every cluster has and nobody may delete.
pub fn built_in() -> impl Iterator<Item = PriorityClass> {
    BUILT_IN
        .into_iter()
        .map(|(name, value, description)| PriorityClass {
            metadata: Some(ObjectMeta {
                name: name.into(),
                ..ObjectMeta::default()
            }),
            value,
            description: description.into(),
            preemption_policy: Some(DEFAULT_PREEMPTION.into()),
            ..PriorityClass::default()
        })
}

/// True for the name of one of [`built_in`].
pub fn is_built_in(name: &str) -> bool {
    BUILT_IN.iter().any(|(known, ..)| *known == name)
}
