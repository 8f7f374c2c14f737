//! Server-side apply: merges the fields that one manager wants to set into an object.

use bosun_proto::{Object, Time, schema};
use serde_json::{Map, Value, json};

use super::client_side::{BEFORE_FIRST_APPLY, LAST_APPLIED, LastApplied, are_same};
use super::difference::Difference;
use super::field_set::FieldSet;
use super::managers::{self, Operation, Share};
use super::merge::{merge, prune};
use super::structure::Structure;
use super::{FieldManager, Model, document, managed_part, share_of, string_data};
use crate::refusal::{ManagedField, Refusal};

/// The manager that keeps [`LAST_APPLIED`] up to date, if the object has it. Source: Kubernetes.
const KUBECTL: &str = "kubectl";
/// `bosun apply`, which takes over from client-side apply: see [`LastApplied`].
const BOSUN: &str = "bosun";

/// The result of applying a document, which has only the fields that the manager wants to set. The result still has
/// to be created or updated. Refused if another manager has set a field to another value, unless `force` is set.
pub(crate) fn applied(
    model: Model<'_>,
    stored: Option<&Object>,
    applied: &Value,
    manager: &FieldManager,
    force: bool,
    now: Time,
) -> Result<Object, Refusal> {
    // Whole seconds, as in JSON, so that a client that sends back what it has read changes nothing.
    let now = now.whole_seconds();
    let manifest = applied;
    let mut applied = string_data::as_data(applied.clone(), |document| model.read(document))?;
    let wanted = model.read(applied.clone())?;
    model.prune(&mut applied)?;
    let structure = model.structure(&wanted);
    structure.remove_null_objects(&mut applied);
    let fields = structure.set_by(&managed_part(model, applied.clone(), manager));
    let Some(stored) = stored else {
        let mut object = wanted;
        let share = Share {
            operation: Operation::Apply,
            manager: manager.clone(),
            api_version: object.api_version().into(),
            time: Some(now),
            fields,
        };
        object.metadata_mut().managed_fields = managers::write(vec![share]);
        return Ok(object);
    };
    let before = document(model, stored, manager);
    let last_applied = taken_over(stored, model, manager);
    let mut shares = match managers::read(&stored.metadata().managed_fields) {
        Some(shares) => shares,
        // A manifest with only a name sets no fields. Applying it must not change the object, not even its managers.
        None if fields.is_empty() && last_applied.is_none() => Vec::new(),
        None => vec![first_share(stored, structure, &before, now)],
    };
    if let Some(last_applied) = &last_applied {
        last_applied.take_from(&mut shares);
    }
    let share = share_of(&mut shares, manager, Operation::Apply, stored.api_version());
    let mut last = std::mem::replace(&mut share.fields, fields);
    if let Some(last_applied) = &last_applied {
        last.add(&last_applied.fields);
    }
    let is_same = are_same(&share.fields, &last);

    let mut object = merged(model, stored, &applied, manager, &last, &shares)?;
    let mut difference = Difference::between(structure, &before, &document(model, &object, manager));
    if last_applied.is_some() {
        if is_same && difference.is_empty() {
            // The annotation has the same information as the managed fields, so replacing it needs no new version.
            return Ok(stored.clone());
        }
        object.metadata_mut().annotations.remove(LAST_APPLIED);
        difference = Difference::between(structure, &before, &document(model, &object, manager));
    }
    if !force {
        refuse_conflicts(&shares, manager, &difference.set)?;
    }
    for share in &mut shares {
        if !share.is(manager, Operation::Apply) {
            share.fields.remove(&difference.set);
            share.fields.remove(&difference.removed);
        } else if !is_same || !difference.is_empty() {
            share.time = Some(now);
        }
    }
    let metadata = object.metadata_mut();
    metadata.managed_fields = managers::write(shares);
    if manager.name == KUBECTL
        && let Some(last_applied) = metadata.annotations.get_mut(LAST_APPLIED)
    {
        *last_applied = without_last_applied(manifest.clone()).to_string();
    }
    Ok(object)
}

/// What client-side apply has set, if this manager takes over from it.
fn taken_over(stored: &Object, model: Model<'_>, manager: &FieldManager) -> Option<LastApplied> {
    if manager.name == BOSUN {
        LastApplied::of(stored, model, manager)
    } else {
        None
    }
}

fn first_share(stored: &Object, structure: Structure<'_>, before: &Value, now: Time) -> Share {
    Share {
        operation: Operation::Update,
        manager: FieldManager::new(BEFORE_FIRST_APPLY),
        api_version: stored.api_version().into(),
        time: Some(now),
        fields: Difference::between(structure, &Value::Object(Map::new()), before).set,
    }
}

/// The stored object with the applied fields, and without those that the manager applied `last` and no manager has
/// now.
fn merged(
    model: Model<'_>,
    stored: &Object,
    applied: &Value,
    manager: &FieldManager,
    last: &FieldSet,
    shares: &[Share],
) -> Result<Object, Refusal> {
    let structure = model.structure(stored);
    let mut held = FieldSet::default();
    for share in shares {
        held.add(&share.fields);
    }
    let mut document = stored.to_json();
    let mut dropped = last.clone();
    dropped.remove(&held);
    if !dropped.is_empty() {
        held.add(&without_manager(model, structure, &document, last));
    }
    let mut applied = applied.clone();
    if let Some(fields) = applied.as_object_mut() {
        // These say which object is meant, and at which version.
        let address = ["apiVersion", "kind", "metadata"];
        fields.retain(|field, _| address.contains(&field.as_str()) || model.can_write(manager, field));
    }
    prune(structure, &mut document, last, &held);
    merge(structure, &mut document, &applied);
    model.read(document)
}

/// The fields of a stored object that neither come from those applied `last` nor are their defaults. Writers without a manager, such as
/// `bosun patch` and the server, may have set them, so they stay when their neighbours go.
fn without_manager(model: Model<'_>, structure: Structure<'_>, stored: &Value, last: &FieldSet) -> FieldSet {
    let mut own = structure.extract(stored, last);
    for field in ["apiVersion", "kind"] {
        own[field] = stored[field].clone();
    }
    let mut others = Difference::between(structure, &model.with_defaults(own), stored).set;
    // Defaults also change what was applied, such as the spelling of a quantity.
    others.remove(last);
    others
}

/// Gives all fields of the pod template to `bosun apply`, if that has applied the object. After an undo, the next apply then removes what
/// only the earlier template had.
pub(crate) fn give_template_to_apply(object: &mut Object) {
    let bosun = FieldManager::new(BOSUN);
    let shares = managers::read(&object.metadata().managed_fields);
    let is_applied = |shares: &Vec<Share>| shares.iter().any(|share| share.is(&bosun, Operation::Apply));
    let Some(mut shares) = shares.filter(is_applied) else {
        return;
    };
    let template = json!({"spec": {"template": object.to_json()["spec"]["template"]}});
    let structure = Structure::Fields(schema::of_kind(object.kind()));
    let fields = Difference::between(structure, &json!({}), &template).set;
    for share in &mut shares {
        if share.is(&bosun, Operation::Apply) {
            share.fields.add(&fields);
        } else if share.operation == Operation::Update {
            share.fields.remove(&fields);
        }
    }
    object.metadata_mut().managed_fields = managers::write(shares);
}

fn refuse_conflicts(shares: &[Share], manager: &FieldManager, set: &FieldSet) -> Result<(), Refusal> {
    let others = shares.iter().filter(|share| !share.is(manager, Operation::Apply));
    let mut conflicts: Vec<_> = others
        .flat_map(|share| {
            let fields = share.fields.common(set).paths().into_iter();
            fields.map(|field| ManagedField {
                manager: share.shown(),
                field,
            })
        })
        .collect();
    conflicts.sort_by(|one, two| one.manager.cmp(&two.manager));
    if conflicts.is_empty() {
        Ok(())
    } else {
        Err(Refusal::Managed(conflicts))
    }
}

fn without_last_applied(mut applied: Value) -> Value {
    let annotations = applied
        .pointer_mut("/metadata/annotations")
        .and_then(Value::as_object_mut);
    if let Some(annotations) = annotations {
        annotations.remove(LAST_APPLIED);
    }
    applied
}
