//! Who has set which fields of an object, and what follows from it: server-side apply. Source of the rules: Kubernetes'
//! documentation of server-side apply, and its library structured-merge-diff where that is silent.
//!
//! Only the writes of clients are tracked. Those of controllers, scheduler and nodes have no
//! manager and cost nothing. An object that was created without a manager has none until someone applies to it.

mod apply;
mod client_side;
mod difference;
mod field_set;
mod managers;
mod merge;
mod model;
mod string_data;
mod structure;

use bosun_proto::meta_v1::ManagedFieldsEntry;
use bosun_proto::{Object, Time};
use serde_json::{Map, Value};

pub(crate) use apply::{applied, give_template_to_apply};
pub(crate) use client_side::LAST_APPLIED;
use difference::Difference;
use managers::{Operation, Share};
pub(crate) use model::Model;

/// The subresource whose writes change the status alone.
pub const STATUS: &str = "status";

/// The longest name of a manager. Source: Kubernetes.
const NAME_MAX: usize = 128;

/// A field manager: a program that writes to objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FieldManager {
    /// The name that it gives. A writer without a name takes the fields that it changes away from their managers, and is not recorded.
    pub name: String,
    /// The subresource it writes to, such as `status` or `scale`; empty for the object itself. Its fields are kept apart for
    /// each.
    pub subresource: String,
}

impl FieldManager {
    /// A manager that writes to objects themselves.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            subresource: String::new(),
        }
    }

    /// The same manager, writing to a subresource.
    #[must_use]
    pub fn at(mut self, subresource: &str) -> Self {
        subresource.clone_into(&mut self.subresource);
        self
    }

    /// What is wrong with the name a client has given, if anything.
    pub fn problem_of(name: &str) -> Option<String> {
        if name.chars().count() > NAME_MAX {
            return Some(format!("has more than {NAME_MAX} letters"));
        }
        let is_printable = |letter: char| !letter.is_control();
        (!name.chars().all(is_printable)).then(|| "has letters that cannot be printed".into())
    }
}

/// Records in `object`, which is about to be created or to replace `stored`, which fields the manager sets. Both
/// objects have their defaults: these count as the manager's as well.
pub(crate) fn track(
    model: Model<'_>,
    stored: Option<&Object>,
    object: &mut Object,
    manager: &FieldManager,
    now: Time,
) {
    if is_reset(&object.metadata().managed_fields) {
        return;
    }
    let known = |object: &Object| managers::read(&object.metadata().managed_fields);
    let sent = known(object);
    if sent.is_none() {
        // Unreadable entries count as not sent.
        object.metadata_mut().managed_fields.clear();
    }
    // A client that does not know managed fields sends none, and does not remove any by that.
    let Some(mut shares) = sent
        .or_else(|| stored.and_then(known))
        .or(stored.is_none().then(Vec::new))
    else {
        return;
    };
    let structure = model.structure(object);
    let after = document(model, object, manager);
    let before = stored.map_or_else(
        || Value::Object(Map::new()),
        |stored| document(model, stored, manager),
    );
    let difference = Difference::between(structure, &before, &after);
    if difference.is_empty() {
        return;
    }
    for share in &mut shares {
        share.fields.remove(&difference.removed);
        if !share.is(manager, Operation::Update) {
            share.fields.remove(&difference.set);
        }
    }
    if !difference.set.is_empty() && !manager.name.is_empty() {
        let api_version = object.api_version();
        let share = share_of(&mut shares, manager, Operation::Update, api_version);
        share.fields.add(&difference.set);
        share.time = Some(now.whole_seconds());
    }
    object.metadata_mut().managed_fields = managers::write(shares);
}

/// The managed fields of an object after a write: those of the stored object, unless the client has sent some, or
/// asked to remove all.
pub(crate) fn keep_stored_unless_sent(entries: &mut Vec<ManagedFieldsEntry>, stored: &[ManagedFieldsEntry]) {
    if is_reset(entries) {
        entries.clear();
    } else if entries.is_empty() {
        entries.extend_from_slice(stored);
    }
}

/// Whether two versions of an object are equal apart from when their managers last wrote. As in Kubernetes, such a change is not stored.
pub(crate) fn differ_only_in_times(new: &Object, stored: &Object) -> bool {
    let mut new = new.clone();
    let entries = new.metadata_mut().managed_fields.iter_mut();
    for (entry, stored) in entries.zip(&stored.metadata().managed_fields) {
        entry.time = stored.time;
    }
    new == *stored
}

/// A list with one empty entry asks to remove all managers. An empty list does not: clients that do not know the
/// field send it. Source: Kubernetes.
fn is_reset(entries: &[ManagedFieldsEntry]) -> bool {
    matches!(entries, [entry] if *entry == ManagedFieldsEntry::default())
}

/// What the manager has set, to be changed; nothing yet when it is new.
fn share_of<'s>(
    shares: &'s mut Vec<Share>,
    manager: &FieldManager,
    operation: Operation,
    api_version: &str,
) -> &'s mut Share {
    let found = shares.iter().position(|share| share.is(manager, operation));
    let place = found.unwrap_or(shares.len());
    if found.is_none() {
        shares.push(Share {
            operation,
            manager: manager.clone(),
            api_version: String::new(),
            time: None,
            fields: field_set::FieldSet::default(),
        });
    }
    api_version.clone_into(&mut shares[place].api_version);
    &mut shares[place]
}

/// The object as a document for comparisons.
fn document(model: Model<'_>, object: &Object, manager: &FieldManager) -> Value {
    managed_part(model, object.to_json(), manager)
}

/// Removes the fields that have no manager: those that identify the object, those that only the server writes, and
/// the part that the write cannot change. Source: Kubernetes.
fn managed_part(model: Model<'_>, mut document: Value, manager: &FieldManager) -> Value {
    let Some(fields) = document.as_object_mut() else {
        return document;
    };
    fields.retain(|field, _| field != "apiVersion" && field != "kind" && model.can_write(manager, field));
    if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
        for field in [
            "name",
            "namespace",
            "creationTimestamp",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
            "selfLink",
            "uid",
            "generation",
            "managedFields",
            "resourceVersion",
        ] {
            metadata.remove(field);
        }
        if metadata.is_empty() {
            fields.remove("metadata");
        }
    }
    document
}

#[cfg(test)]
mod apply_tests;
#[cfg(test)]
mod track_tests;
