//! The rules of each kind: defaults, validation, which fields may change, selectable fields, printed columns.
//!
//! Each kind has a file that implements [`Rules`]. Code for all kinds calls the functions of this module.

use std::sync::Arc;

use bosun_proto::custom_v1::CustomObject;
use bosun_proto::meta_v1::{ObjectMeta, OwnerReference};
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object, Resource, with_message, with_message_type};

use crate::cron::TimeZones;
use crate::field_error::FieldError;
use crate::validation::names;

mod addresses;
mod admission_rules;
pub(crate) mod admission_webhook;
pub mod age;
pub(crate) mod bindings;
pub(crate) mod custom_schema;
mod difference;
pub mod external_deletion;
#[cfg(test)]
mod fixtures;
pub mod image_copies;
mod match_conditions;
pub mod metadata;
pub mod named_node;
pub(crate) mod pod_count;
pub mod pod_security;
mod pod_warnings;
mod policy_rules;
pub mod problem;
pub(crate) mod resource_names;
mod selector;
mod templates;
pub mod toleration;
mod unenforced;
pub mod value_rules;
pub mod volume_holder;
mod workload;
pub mod wrong_time;

// One module for each line of the kind table.
pub mod api_service;
pub mod cluster_role;
pub mod cluster_role_binding;
pub mod config_map;
pub mod controller_revision;
pub mod credential;
pub mod cron_job;
pub mod csi_driver;
pub mod csi_node;
pub mod csi_storage_capacity;
pub mod custom_object;
pub mod custom_resource_definition;
pub mod daemon_set;
pub mod depends_on;
pub mod deployment;
pub mod endpoint_slice;
pub mod endpoints;
pub mod event;
pub mod horizontal_pod_autoscaler;
pub mod image_prefetch;
pub mod ingress;
pub mod ingress_class;
pub mod invitation;
pub mod job;
pub mod lease;
pub mod limit_range;
pub mod loaded_image;
pub mod lost_pod;
pub mod mutating_webhook_configuration;
pub mod namespace;
pub mod network_policy;
pub mod node;
pub mod notification;
pub mod persistent_volume;
pub mod persistent_volume_claim;
pub mod pod;
pub mod pod_disruption_budget;
pub mod pod_template;
pub mod priority_class;
pub mod replica_set;
pub mod replication_controller;
pub mod resource_quota;
pub mod role;
pub mod role_binding;
pub mod runtime_class;
pub mod secret;
pub mod service;
pub mod service_account;
pub mod stateful_set;
pub mod storage_class;
pub mod user;
pub mod validating_admission_policy;
pub mod validating_admission_policy_binding;
pub mod validating_webhook_configuration;
pub mod volume_attachment;

pub use templates::pod_spec_and_path;
pub(crate) use templates::{may_run_pods, pod_metadata, template, template_mut};
pub(crate) use unenforced::isolation::missing_isolation;
pub use unenforced::processes::{mixed_warnings, process_warnings};

/// The rules of one kind. A kind without any of its own has `impl Rules for Lease {}` in its file.
pub trait Rules: Resource {
    /// What is wrong with a name for an object of this kind; `None` when the name is valid.
    fn name_problem(name: &str) -> Option<String> {
        names::dns_subdomain(name)
    }

    /// Fills in what the user left out. Idempotent.
    fn fill_defaults(&mut self) {}

    /// Copies fields from the stored object that an update leaves out without meaning to remove them.
    fn keep_omitted(&mut self, _stored: &Self) {}

    /// Sets the fields of a new object that belong to the system: the initial status, generated selectors and labels.
    /// The metadata has uid, name and creationTimestamp already.
    fn prepare_create(&mut self, _now: Time) {}

    /// Copies fields from the stored object that an update cannot change, because other components write them.
    fn keep_stored(&mut self, _stored: &Self) {}

    /// All errors of an object with defaults, except for those in its metadata, which are checked in the same way for
    /// all kinds.
    fn validate(&self) -> Vec<FieldError> {
        Vec::new()
    }

    /// The error of a field with a time zone that the database does not have.
    fn validate_time_zone(&self, _time_zones: &TimeZones) -> Option<FieldError> {
        None
    }

    /// The errors of an update from `old` to `self`, in addition to [`Rules::validate`]: fields that may not change.
    fn validate_update(&self, _old: &Self) -> Vec<FieldError> {
        Vec::new()
    }

    /// The errors of an update from the status of `old` to that of `self`.
    fn validate_status_update(&self, _old: &Self) -> Vec<FieldError> {
        Vec::new()
    }

    /// Warnings about fields that are accepted but will not have the effect that the author may expect. Each names
    /// the field.
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// The paths a field selector may name, beside metadata.name and metadata.namespace.
    const SELECTABLE_FIELDS: &'static [&'static str] = &[];

    /// The value of one of [`Rules::SELECTABLE_FIELDS`].
    fn selectable_field(&self, _path: &str) -> String {
        String::new()
    }

    /// False if rows do not begin with the name, because it says little. Then the name is one of [`Rules::COLUMNS`].
    const NAME_FIRST: bool = true;

    /// The printed columns after NAME (which is first, see [`Rules::NAME_FIRST`]).
    const COLUMNS: &'static [Column] = &[Column::new("Age")];

    /// The cells for [`Rules::COLUMNS`].
    fn cells(&self, now: Time) -> Vec<String> {
        vec![age::since(self.metadata().creation_timestamp, now)]
    }
}

/// A printed column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its head, as kubectl prints it (`Age`, `Last Schedule`).
    pub name: &'static str,
    /// Printed with `-o wide` only.
    pub wide: bool,
}

impl Column {
    /// A column that is always printed.
    pub const fn new(name: &'static str) -> Self {
        Self { name, wide: false }
    }

    /// A column of the wide form.
    pub const fn wide(name: &'static str) -> Self {
        Self { name, wide: true }
    }
}

/// A cell; `<none>` when there is nothing to print.
pub(crate) fn or_none(text: &str) -> String {
    if text.is_empty() { "<none>" } else { text }.to_owned()
}

/// A cell with the first three of a list, and the number of the others.
fn first_few(items: impl Iterator<Item = String>, if_empty: &str) -> String {
    const SHOWN_MAX: usize = 3;
    let items: Vec<String> = items.collect();
    match items.len() {
        0 => if_empty.to_owned(),
        1..=SHOWN_MAX => items.join(","),
        count => format!("{} + {} more...", items[..SHOWN_MAX].join(","), count - SHOWN_MAX),
    }
}

/// [`Rules::name_problem`] of a kind.
fn name_problem(kind: Kind, name: &str) -> Option<String> {
    with_message_type!(kind, Message => Message::name_problem(name))
}

/// [`Rules::fill_defaults`] of whatever kind it is.
pub fn fill_defaults(object: &mut Object) {
    with_message!(object, object => Arc::make_mut(object).fill_defaults());
}

/// [`Rules::keep_omitted`]; both objects are of one kind.
pub fn keep_omitted(stored: &Object, object: &mut Object) {
    with_message!(object, object => {
        if let Some(stored) = Resource::from_object(stored) {
            Arc::make_mut(object).keep_omitted(stored);
        }
    });
}

/// [`Rules::prepare_create`] of whatever kind it is.
pub fn prepare_create(object: &mut Object, now: Time) {
    with_message!(object, object => Arc::make_mut(object).prepare_create(now));
}

/// [`Rules::keep_stored`]; both objects are of one kind.
pub fn keep_stored(object: &mut Object, stored: &Object) {
    with_message!(object, object => {
        if let Some(stored) = Resource::from_object(stored) {
            Arc::make_mut(object).keep_stored(stored);
        }
    });
}

/// [`Rules::validate`] and [`Rules::validate_time_zone`] of whatever kind it is.
pub fn validate(object: &Object, time_zones: &TimeZones) -> Vec<FieldError> {
    with_message!(object, object => {
        let mut wrong = object.validate();
        wrong.extend(object.validate_time_zone(time_zones));
        wrong
    })
}

/// [`Rules::validate_update`] and the [`value_rules`]; both objects are of one kind.
pub fn validate_update(old: &Object, new: &Object) -> Vec<FieldError> {
    let mut wrong = with_message!(new, new => Resource::from_object(old).map_or_else(Vec::new, |old| new.validate_update(old)));
    wrong.extend(value_rules::of_update(old, new));
    wrong
}

/// [`Rules::validate_status_update`] and the [`value_rules`]; both objects are of one kind.
pub fn validate_status_update(old: &Object, new: &Object) -> Vec<FieldError> {
    let mut wrong = with_message!(new, new => Resource::from_object(old).map_or_else(Vec::new, |old| new.validate_status_update(old)));
    wrong.extend(value_rules::of_update(old, new));
    wrong
}

/// [`Rules::warnings`] of whatever kind it is.
pub fn warnings(object: &Object) -> Vec<String> {
    with_message!(object, object => object.warnings())
}

/// The warning about what an update changes; both objects are of one kind.
pub fn update_warnings(stored: &Object, object: &Object) -> Vec<String> {
    match (stored, object) {
        (Object::PersistentVolume(old), Object::PersistentVolume(new)) => {
            Vec::from_iter(external_deletion::warning(old, new))
        }
        _ => Vec::new(),
    }
}

/// The paths a field selector may name for a kind.
pub fn selectable_fields(kind: Kind) -> &'static [&'static str] {
    with_message_type!(kind, R => R::SELECTABLE_FIELDS)
}

/// The value of a field that selectors may name; `None` for any other path. A custom object answers for all paths.
pub fn selectable_field(object: &Object, path: &str) -> Option<String> {
    match path {
        "metadata.name" => Some(object.metadata().name.clone()),
        "metadata.namespace" => Some(object.metadata().namespace.clone()),
        _ if selectable_fields(object.kind()).contains(&path) => {
            Some(with_message!(object, object => object.selectable_field(path)))
        }
        _ => CustomObject::from_object(object).map(|custom| custom_object::selectable_field(custom, path)),
    }
}

/// The printed columns of a kind after NAME.
pub fn columns(kind: Kind) -> &'static [Column] {
    with_message_type!(kind, R => R::COLUMNS)
}

/// Whether a kind's rows begin with the name, before [`columns`].
pub fn name_first(kind: Kind) -> bool {
    with_message_type!(kind, R => R::NAME_FIRST)
}

/// The cells of an object's row, for [`columns`] in their order.
pub fn cells(object: &Object, now: Time) -> Vec<String> {
    with_message!(object, object => object.cells(now))
}

/// The owner reference to the object that controls a dependent.
pub fn controller_reference(owner: Kind, metadata: &ObjectMeta) -> OwnerReference {
    OwnerReference {
        api_version: owner.api_version().into(),
        kind: owner.info().kind.into(),
        name: metadata.name.clone(),
        uid: metadata.uid.clone(),
        controller: Some(true),
        block_owner_deletion: Some(true),
    }
}

/// The owner reference to the controller of an object.
pub fn controller_of(metadata: &ObjectMeta) -> Option<&OwnerReference> {
    metadata
        .owner_references
        .iter()
        .find(|owner| owner.controller == Some(true))
}

/// Whether an object controls another one, by their metadata.
pub fn is_controlled_by(dependent: &ObjectMeta, owner: &ObjectMeta) -> bool {
    controller_of(dependent).is_some_and(|controller| controller.uid == owner.uid)
}

#[cfg(test)]
mod access_kinds_tests;
#[cfg(test)]
mod cluster_kinds_tests;
#[cfg(test)]
mod rbac_kinds_tests;
#[cfg(test)]
mod small_kinds_tests;
#[cfg(test)]
mod storage_kinds_tests;
