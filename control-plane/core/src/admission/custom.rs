//! The steps of admission that need the definition of a custom object. Objects of other kinds pass each step unchanged.
//!
//! A request is admitted in the version in which it was sent. The server converts the stored object to that version before, and the
//! result to the storage version afterwards.

use bosun_proto::custom_v1::CustomObject;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind, Object, Resource, SchemaError};
use bytes::Bytes;
use serde_json::Value;

use super::{Admitted, check_size};
use crate::field_error::FieldError;
use crate::kinds::custom_resource_definition::{Version, name_conflict};
use crate::managed_fields::Model;
use crate::refusal::Refusal;
use crate::state::{Snapshot, Write};

/// The object without the fields that its schema lacks, with the schema's defaults, and with the plural of its kind.
pub fn defaulted(snapshot: &Snapshot, mut object: Object) -> Result<Object, Refusal> {
    if let Some(custom) = CustomObject::from_object_mut(&mut object) {
        let version = version_of(snapshot, custom)?;
        let mut document = document_of(custom);
        version.prune(&mut document);
        version.fill_defaults(&mut document);
        let (read, _) = CustomObject::from_json(document).map_err(|error| invalid(custom, error))?;
        (custom.content, custom.status) = (read.content, read.status);
        custom.plural.clone_from(&version.definition.names().plural);
    }
    Ok(object)
}

/// The paths of the fields that [`defaulted`] removes.
pub fn unknown_fields(snapshot: &Snapshot, object: &Object) -> Vec<String> {
    with_version(snapshot, object).map_or_else(Vec::new, |(custom, version)| {
        version.prune(&mut document_of(custom))
    })
}

/// The same result, with writes that store `converted`: the admitted object in the storage version. An update that changes nothing
/// still writes an object that is stored in another version, because that is how objects are migrated. Source: Kubernetes.
pub fn for_storage(
    snapshot: &Snapshot,
    mut admitted: Admitted,
    converted: Object,
) -> Result<Admitted, Refusal> {
    let key = converted.key();
    let Some(definition) = snapshot.definition_of(&key) else {
        return Ok(admitted);
    };
    if matches!(admitted.writes[..], [Write::Delete { .. }]) {
        return Ok(admitted);
    }
    let is_as_admitted = matches!(admitted.writes[..], [Write::Create(_)]) && converted == admitted.object;
    let mut object = if is_as_admitted {
        converted
    } else {
        defaulted(snapshot, converted)?
    };
    check_size(&object)?;
    if let Some(custom) = CustomObject::from_object_mut(&mut object) {
        custom.definition_generation = definition.object().metadata().generation;
    }
    admitted.writes = match snapshot.get(&key) {
        None => vec![Write::Create(object)],
        Some(stored) if has_same_manifest(stored, &object) => Vec::new(),
        Some(stored) => vec![Write::replace(stored, object)],
    };
    Ok(admitted)
}

fn has_same_manifest(one: &Object, other: &Object) -> bool {
    one.api_version() == other.api_version()
        && one.spec_equal(other)
        && one.status_equal(other)
        && one.metadata() == other.metadata()
}

/// [`defaulted`] for a new object, which cannot set a status that has a subresource.
pub(super) fn prepared(snapshot: &Snapshot, mut object: Object) -> Result<Object, Refusal> {
    if let Some(custom) = CustomObject::from_object_mut(&mut object) {
        let version = version_of(snapshot, custom)?;
        if version
            .definition
            .object()
            .metadata()
            .deletion_timestamp
            .is_some()
        {
            // The first part is in Kubernetes' words.
            let message = "create not allowed while custom resource definition is terminating: wait until the definition is gone, \
                           and create it again";
            return Err(Refusal::Forbidden(custom.key(), message.into()));
        }
        if version.has_status() {
            custom.status = Bytes::new();
        }
    }
    defaulted(snapshot, object)
}

/// True for a custom object whose version has no subresource `status`. Its status is then a field like any other.
pub(super) fn has_status_as_content(snapshot: &Snapshot, object: &Object) -> bool {
    with_version(snapshot, object).is_some_and(|(_, version)| !version.has_status())
}

/// What the schema and its rules find wrong. Values that an update leaves as they are stay allowed. For a definition: the names
/// that are taken.
pub(super) fn errors(snapshot: &Snapshot, stored: Option<&Object>, object: &Object) -> Vec<FieldError> {
    if let Object::CustomResourceDefinition(new) = object {
        let others = snapshot.definitions();
        return others
            .filter_map(|other| name_conflict(new, other.object()))
            .collect();
    }
    with_version(snapshot, object).map_or_else(Vec::new, |(custom, version)| {
        let old = stored
            .and_then(CustomObject::from_object)
            .map(|old| document_of(old));
        version.validate(&document_of(custom), old.as_ref())
    })
}

/// The schema by which a write to this key is tracked and merged.
pub(super) fn model<'a>(snapshot: &'a Snapshot, key: &Key, api_version: &str) -> Result<Model<'a>, Refusal> {
    if key.kind != Kind::CustomObject {
        return Ok(Model::BuiltIn);
    }
    let version = snapshot
        .definition_of(key)
        .and_then(|definition| definition.version(api_version));
    version
        .map(Model::Custom)
        .ok_or_else(|| undefined(api_version, key.kind_name()))
}

fn with_version<'a>(snapshot: &'a Snapshot, object: &'a Object) -> Option<(&'a CustomObject, Version<'a>)> {
    let custom: &CustomObject = CustomObject::from_object(object)?;
    Some((custom, version_of(snapshot, custom).ok()?))
}

/// The version need not be served: the storage version may not be.
fn version_of<'a>(snapshot: &'a Snapshot, object: &CustomObject) -> Result<Version<'a>, Refusal> {
    let definition = snapshot.definition_of_kind(object.group(), &object.kind);
    let version = definition.and_then(|definition| definition.version(object.version()));
    version.ok_or_else(|| undefined(&object.api_version, &object.kind))
}

/// The refusal of a kind or version that no definition has.
pub fn undefined(api_version: &str, kind: &str) -> Refusal {
    Refusal::UnknownKind(format!(
        "the cluster has no kind {kind:?} in {api_version:?}: apply its CustomResourceDefinition first; `bosun get crds` lists the definitions"
    ))
}

/// The manifest, with the only metadata that schemas and rules can see.
fn document_of(object: &CustomObject) -> Value {
    let metadata = ObjectMeta {
        name: object.metadata().name.clone(),
        generate_name: object.metadata().generate_name.clone(),
        ..ObjectMeta::default()
    };
    let visible = CustomObject {
        metadata: Some(metadata),
        api_version: object.api_version.clone(),
        kind: object.kind.clone(),
        content: object.content.clone(),
        status: object.status.clone(),
        ..CustomObject::default()
    };
    visible.to_json()
}

fn invalid(object: &CustomObject, error: SchemaError) -> Refusal {
    Refusal::Invalid(object.key(), vec![FieldError::invalid(error.path, error.message)])
}
