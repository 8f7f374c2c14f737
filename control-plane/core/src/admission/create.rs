//! Admission of new objects.

use bosun_proto::{Kind, Object};

use super::{
    Admitted, built_in, check_size, custom, job_retry, limit_ranges, limits, missing_image, network,
    pipeline, pipeline_retry, pod_security, priority, warnings,
};
use crate::access::confinement;
use crate::field_error::FieldError;
use crate::kinds::{self, metadata};
use crate::refusal::Refusal;
use crate::stamp::Stamp;
use crate::state::{Rejection, Snapshot, Write, namespace_accepts};
use crate::{isolation_gaps, job_dependencies, managed_fields, reserved_names};

/// Fills in and checks a new object.
pub fn create(snapshot: &Snapshot, mut object: Object, stamp: &mut Stamp<'_>) -> Result<Admitted, Refusal> {
    object.cut_times();
    reset_system_fields(&mut object)?;
    object = custom::prepared(snapshot, object)?;
    place_in_namespace(snapshot, &mut object)?;
    built_in::mutate(snapshot, &mut object)?;
    stamp.complete(&mut object);
    let wrong_metadata = metadata::validate(&object);
    if !wrong_metadata.is_empty() {
        return Err(Refusal::Invalid(object.key(), wrong_metadata));
    }
    kinds::prepare_create(&mut object, stamp.now);
    let job_warning = pipeline::prepare_single_job(snapshot, &mut object);
    reserved_names::drop_records(&mut object);
    check_size(&object)?;
    let mut wrong = kinds::validate(&object, snapshot.time_zones());
    wrong.extend(job_retry::value_errors(snapshot, &object));
    wrong.extend(custom::errors(snapshot, None, &object));
    wrong.extend(missing_image::errors(snapshot, &object));
    wrong.extend(pipeline::error(snapshot, &object));
    wrong.extend(crate::maintenance_window::error(snapshot, &object));
    wrong.extend(job_dependencies::refuse_cycle(snapshot, &object));
    wrong.extend(network::choose_ingress_class(snapshot, &mut object));
    if !wrong.is_empty() {
        limit_ranges::blame_defaults(object.metadata(), &mut wrong);
        return Err(Refusal::Invalid(object.key(), wrong));
    }
    // Applying the write checks both again. The checks here are for dry runs, which are not applied. A new cluster
    // has no namespaces for a moment, while the first ones are being written; then only the check on applying counts.
    let has_namespaces = snapshot.count(Kind::Namespace) > 0;
    if let Err(reason) = namespace_accepts(snapshot, &object.key())
        && has_namespaces
    {
        let key = object.key();
        return Err(Rejection { key, reason }.into());
    }
    if snapshot.get(&object.key()).is_some() {
        return Err(Refusal::AlreadyExists(object.key()));
    }
    priority::check_default(snapshot, &object)?;
    let mut warnings = warnings(snapshot, &object);
    warnings.extend(job_warning);
    confinement::check(snapshot, None, &object)?;
    warnings.extend(pod_security::check(snapshot, None, &object)?);
    isolation_gaps::admit(snapshot, None, &mut object)?;
    network::allocate(snapshot, &mut object)?;
    limits::check(snapshot, None, &object)?;
    let admitted = Admitted {
        writes: vec![Write::Create(object.clone())],
        object,
        warnings,
    };
    pipeline_retry::admit(snapshot, &admitted.object, stamp)
        .unwrap_or_else(|| job_retry::admit(snapshot, admitted, stamp.now))
}

/// Clears fields that only the system sets, as Kubernetes does, so that the output of `get -o yaml` can be created
/// again. A resourceVersion is refused instead: it shows that the author meant an existing object.
fn reset_system_fields(object: &mut Object) -> Result<(), Refusal> {
    let key = object.key();
    let metadata = object.metadata_mut();
    if !metadata.resource_version.is_empty() {
        let error = FieldError::forbidden(
            "metadata.resourceVersion",
            "must not be set on an object that is to be created: leave it out, or update the existing object",
        );
        return Err(Refusal::Invalid(key, vec![error]));
    }
    metadata.uid.clear();
    metadata.creation_timestamp = None;
    metadata.deletion_timestamp = None;
    metadata.deletion_grace_period_seconds = None;
    metadata.generation = 0;
    metadata.self_link.clear();
    managed_fields::keep_stored_unless_sent(&mut metadata.managed_fields, &[]);
    Ok(())
}

/// The object without a namespace, if its kind has none. Charts and Kustomizations give one to every object. It has to go before the
/// rights of a request are decided, because a role in that namespace must not count.
pub fn without_stray_namespace(mut object: Object) -> Object {
    if !object.kind().info().namespaced && !object.metadata().namespace.is_empty() {
        object.metadata_mut().namespace.clear();
    }
    object
}

fn place_in_namespace(snapshot: &Snapshot, object: &mut Object) -> Result<(), Refusal> {
    let key = object.key();
    let definition = snapshot.definition_of(&key);
    let namespaced = definition.map_or(key.is_namespaced(), |found| found.is_namespaced());
    let metadata = object.metadata_mut();
    if namespaced && metadata.namespace.is_empty() {
        metadata.namespace = "default".into();
    } else if !namespaced && !metadata.namespace.is_empty() {
        let error = FieldError::forbidden(
            "metadata.namespace",
            "objects of this kind are in no namespace: leave it out",
        );
        return Err(Refusal::Invalid(key, vec![error]));
    }
    Ok(())
}
