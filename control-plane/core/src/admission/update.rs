//! Admission of changes to existing objects.

use bosun_proto::core_v1::{Namespace, Pod};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use super::{
    Admitted, check_size, claims, custom, deletion, limits, missing_image, network, pipeline, pod_security,
    pod_status, priority, runtime_class, template_ports, warnings,
};
use crate::access::confinement;
use crate::field_error::FieldError;
use crate::kinds::{self, metadata};
use crate::refusal::{MODIFIED, Refusal};
use crate::state::Snapshot;
use crate::{isolation_gaps, job_dependencies, managed_fields, reserved_names, scale};

/// Replaces an object except for its status and the fields that the system sets.
pub fn update(snapshot: &Snapshot, mut object: Object, now: Time) -> Result<Admitted, Refusal> {
    object.cut_times();
    let stored = &stored_for(snapshot, &object)?;
    let mut ignored = reserved_names::warnings(stored, &object);
    ignored.extend(
        ignored_deletion(stored.metadata(), object.metadata())
            .or_else(|| ignored_finalizers(stored, &object)),
    );
    object = custom::defaulted(snapshot, completed(snapshot, stored, object))?;
    let is_other = !object.spec_equal(stored)
        || (custom::has_status_as_content(snapshot, &object) && !object.status_equal(stored));
    // An Event has no spec.
    if is_other && !matches!(object, Object::Event(_)) {
        object.metadata_mut().generation += 1;
    }
    check(snapshot, stored, &object, kinds::validate_update)?;
    priority::check_default(snapshot, &object)?;
    let mut wrong = missing_image::errors(snapshot, &object);
    if !wrong.is_empty() {
        let before = missing_image::errors(snapshot, stored);
        wrong.retain(|error| !before.contains(error));
    }
    wrong.extend(pipeline::error(snapshot, &object));
    wrong.extend(crate::maintenance_window::error(snapshot, &object));
    wrong.extend(job_dependencies::refuse_cycle(snapshot, &object));
    if !wrong.is_empty() {
        return Err(Refusal::Invalid(object.key(), wrong));
    }
    if let Some(refusal) = claims::refuse_expansion(snapshot, stored, &object) {
        return Err(refusal);
    }
    // A request that only changes labels or annotations gets no warnings about the spec.
    let mut warnings = if is_other {
        warnings(snapshot, &object)
    } else {
        Vec::new()
    };
    if !warnings.is_empty() {
        // The stored object caused these when it was written.
        let known = [kinds::warnings(stored), kinds::process_warnings(stored)].concat();
        warnings.retain(|warning| !known.contains(warning));
    }
    warnings.extend(kinds::update_warnings(stored, &object));
    warnings.extend(pipeline::trigger_warning(snapshot, stored, &object, now));
    warnings.extend(ignored);
    warnings.extend(scale::warning(snapshot, stored, &object));
    confinement::check(snapshot, Some(stored), &object)?;
    warnings.extend(pod_security::check(snapshot, Some(stored), &object)?);
    isolation_gaps::admit(snapshot, Some(stored), &mut object)?;
    network::allocate(snapshot, &mut object)?;
    limits::check(snapshot, Some(stored), &object)?;
    let writes = writes_of(snapshot, stored, object.clone(), now);
    Ok(Admitted {
        writes,
        object,
        warnings,
    })
}

/// The warning for an update that sets what only a deletion sets.
fn ignored_deletion(stored: &ObjectMeta, asked: &ObjectMeta) -> Option<String> {
    let field = match (
        stored.deletion_timestamp,
        asked.deletion_timestamp,
        asked.deletion_grace_period_seconds,
    ) {
        (None, Some(_), _) => "deletionTimestamp",
        (None, None, Some(_)) => "deletionGracePeriodSeconds",
        _ => return None,
    };
    Some(format!("metadata.{field} is ignored: only a deletion sets it"))
}

/// The warning for an update that changes what only [`finalize`] changes. Manifests leave the field out.
fn ignored_finalizers(stored: &Object, asked: &Object) -> Option<String> {
    let finalizers = |object| Some(&kinds::namespace::spec(Namespace::from_object(object)?).finalizers);
    let asked = finalizers(asked)?;
    (!asked.is_empty() && Some(asked) != finalizers(stored)).then(|| {
        "spec.finalizers is ignored: \"kubernetes\" goes by itself when the namespace is empty, others through the request Finalize".into()
    })
}

/// The object completed with all fields that an update cannot change or may leave out.
pub(super) fn completed(snapshot: &Snapshot, stored: &Object, mut object: Object) -> Object {
    reserved_names::keep_stored(stored, &mut object);
    keep_system_fields(stored, &mut object);
    kinds::keep_stored(&mut object, stored);
    if !custom::has_status_as_content(snapshot, &object) {
        object.copy_status_from(stored);
    }
    kinds::keep_omitted(stored, &mut object);
    runtime_class::keep(snapshot, stored, &mut object);
    kinds::fill_defaults(&mut object);
    template_ports::keep(stored, &mut object);
    object
}

/// Replaces an object's status, labels and annotations; ignores everything else in the request.
pub fn update_status(snapshot: &Snapshot, mut object: Object, now: Time) -> Result<Admitted, Refusal> {
    object.cut_times();
    let stored = &stored_for(snapshot, &object)?;
    if custom::has_status_as_content(snapshot, &object) {
        return Err(Refusal::BadRequest(format!(
            "{} of {} has no subresource status: change the object itself",
            object.kind_name(),
            object.api_version()
        )));
    }
    let mut warnings = reserved_names::warnings(stored, &object);
    let changed = with_status_of(stored, &custom::defaulted(snapshot, object)?);
    check(snapshot, stored, &changed, kinds::validate_status_update)?;
    let writes = writes_of(snapshot, stored, changed.clone(), now);
    warnings.extend(kinds::update_warnings(stored, &changed));
    Ok(Admitted {
        writes,
        warnings,
        object: changed,
    })
}

/// The stored object with the changes that an update of the status can make.
pub(super) fn with_status_of(stored: &Object, object: &Object) -> Object {
    let mut object = object.clone();
    reserved_names::keep_stored(stored, &mut object);
    let mut changed = stored.clone();
    changed.copy_status_from(&object);
    let (metadata, asked) = (changed.metadata_mut(), object.metadata());
    // Source: Kubernetes, which makes these exceptions.
    if !matches!(stored.kind(), Kind::Deployment | Kind::CustomObject) {
        metadata.labels.clone_from(&asked.labels);
    }
    if stored.kind() != Kind::CustomObject {
        metadata.annotations.clone_from(&asked.annotations);
    }
    metadata.managed_fields.clone_from(&asked.managed_fields);
    managed_fields::keep_stored_unless_sent(&mut metadata.managed_fields, &stored.metadata().managed_fields);
    kinds::keep_stored(&mut changed, stored);
    // Only the status of these kinds gets defaults in an update.
    if matches!(changed, Object::Service(_) | Object::Ingress(_)) {
        kinds::fill_defaults(&mut changed);
    }
    changed
}

/// The request Finalize: replaces only `spec.finalizers` of a Namespace, which an update cannot change. Programs
/// remove their own finalizer with it.
pub fn finalize(snapshot: &Snapshot, object: &Object, now: Time) -> Result<Admitted, Refusal> {
    let stored = &stored_for(snapshot, object)?;
    let (Some(old), Some(asked)) = (Namespace::from_object(stored), Namespace::from_object(object)) else {
        let message = "only a Namespace has spec.finalizers; those of other objects are in metadata.finalizers, for an update";
        return Err(Refusal::BadRequest(message.into()));
    };
    let mut changed = old.as_ref().clone();
    let finalizers = kinds::namespace::spec(asked).finalizers.clone();
    changed.spec.get_or_insert_default().finalizers = finalizers;
    let changed = Object::from(changed);
    check(snapshot, stored, &changed, |_, _| Vec::new())?;
    Ok(Admitted {
        writes: writes_of(snapshot, stored, changed.clone(), now),
        object: changed,
        warnings: Vec::new(),
    })
}

/// The stored object of a request, if the preconditions on uid and version hold. Its times are cut to the precision
/// of the API: stored objects may have more precise ones, and an object that a client sends back unchanged would look
/// changed.
pub(super) fn stored_for(snapshot: &Snapshot, object: &Object) -> Result<Object, Refusal> {
    let key = request_key(object);
    let stored = snapshot.get(&key).ok_or_else(|| Refusal::NotFound(key.clone()))?;
    let (asked, is) = (object.metadata(), stored.metadata());
    if !asked.uid.is_empty() && asked.uid != is.uid {
        let message = format!(
            "the request means uid {}, the object of that name has uid {}",
            asked.uid, is.uid
        );
        return Err(Refusal::Conflict(key, message));
    }
    if asked.resource_version.is_empty() && key.kind == Kind::CustomObject {
        let message = "must be specified for an update: send the one that was read, or use a patch";
        return Err(Refusal::Invalid(
            key,
            vec![FieldError::invalid("metadata.resourceVersion", message)],
        ));
    }
    // As in Kubernetes, "0" stands for any version, except for the kinds that need one there.
    let needs_version = matches!(
        key.kind,
        Kind::CustomObject | Kind::Lease | Kind::PodDisruptionBudget
    );
    let is_unconditional =
        asked.resource_version.is_empty() || (asked.resource_version == "0" && !needs_version);
    if !is_unconditional && asked.resource_version != is.resource_version {
        let message = format!(
            "{MODIFIED}: the change was made to version {}, it is at version {} now",
            asked.resource_version, is.resource_version
        );
        return Err(Refusal::Conflict(key, message));
    }
    let mut stored = stored.clone();
    stored.cut_times();
    Ok(stored)
}

/// The key of the object that a client sends. Without a namespace, `default` is meant.
pub fn request_key(object: &Object) -> Key {
    let key = object.key();
    if key.is_namespaced() && key.namespace.is_empty() {
        Key::new(key.kind, "default", &key.name)
    } else {
        key
    }
}

fn keep_system_fields(stored: &Object, object: &mut Object) {
    let is = stored.metadata();
    let metadata = object.metadata_mut();
    metadata.namespace.clone_from(&is.namespace);
    metadata.uid.clone_from(&is.uid);
    metadata.resource_version.clone_from(&is.resource_version);
    metadata.creation_timestamp = is.creation_timestamp;
    metadata.deletion_timestamp = is.deletion_timestamp;
    metadata.deletion_grace_period_seconds = is.deletion_grace_period_seconds;
    metadata.generation = is.generation;
    if metadata.generate_name.is_empty() {
        metadata.generate_name.clone_from(&is.generate_name);
    }
    metadata.self_link.clone_from(&is.self_link);
    managed_fields::keep_stored_unless_sent(&mut metadata.managed_fields, &is.managed_fields);
}

fn check(
    snapshot: &Snapshot,
    stored: &Object,
    object: &Object,
    particular: fn(&Object, &Object) -> Vec<FieldError>,
) -> Result<(), Refusal> {
    check_size(object)?;
    let mut wrong = metadata::validate(object);
    wrong.extend(new_finalizers_of_an_ending_object(stored, object));
    if wrong.is_empty() {
        wrong = kinds::validate(object, snapshot.time_zones());
    }
    if !wrong.is_empty() {
        // The object may have been stored before a rule existed. The rule does not prevent changes of other fields.
        let before = kinds::validate(stored, snapshot.time_zones());
        wrong.retain(|error| !before.contains(error));
    }
    wrong.extend(custom::errors(snapshot, Some(stored), object));
    wrong.extend(particular(stored, object));
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(Refusal::Invalid(object.key(), wrong))
    }
}

fn new_finalizers_of_an_ending_object(stored: &Object, object: &Object) -> Option<FieldError> {
    let ends = stored.metadata().deletion_timestamp.is_some();
    let is_new = |finalizer: &&String| !stored.metadata().finalizers.contains(finalizer);
    let added = object.metadata().finalizers.iter().find(is_new)?;
    ends.then(|| {
        let message = format!("\"{added}\" cannot be added: the object is being deleted");
        FieldError::forbidden("metadata.finalizers", message)
    })
}

fn writes_of(snapshot: &Snapshot, stored: &Object, object: Object, now: Time) -> Vec<crate::state::Write> {
    if object == *stored && !deletion::can_be_removed(&object) {
        return Vec::new();
    }
    match (Pod::from_object(stored), &object) {
        (Some(old), Object::Pod(new)) => pod_status::transition(snapshot, old, new.as_ref().clone(), now),
        _ => vec![deletion::write_of(stored, object)],
    }
}
