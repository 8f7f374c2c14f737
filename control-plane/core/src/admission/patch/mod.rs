//! Patch documents applied to stored objects.

mod directives;
mod operations;
mod strategic;
mod string_data;

use bosun_proto::{Key, Kind, Object, request_size, schema};
use serde_json::Value;

use super::custom;
use crate::field_error::FieldError;
use crate::kinds::horizontal_pod_autoscaler::version_1;
use crate::refusal::Refusal;
use crate::state::Snapshot;
use crate::unknown_fields::UnknownFields;

/// The patch formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchType {
    /// JSON merge patch, RFC 7386: `null` removes, lists are replaced.
    Merge,
    /// JSON patch, RFC 6902: a list of operations.
    Json,
    /// Kubernetes' strategic merge patch: as [`PatchType::Merge`], but lists whose elements have keys are merged, and directives
    /// such as `$patch: delete` say more.
    Strategic,
}

/// A change to an object, as a client describes it.
#[derive(Clone, Copy, Debug)]
pub struct Patch<'a> {
    /// The format of the document.
    pub patch_type: PatchType,
    /// JSON.
    pub document: &'a [u8],
    /// What becomes of fields that the kind does not have.
    pub unknown_fields: UnknownFields,
    /// Whether a patch for another uid is invalid, as controllers of Kubernetes expect. Otherwise it is a conflict.
    pub other_uid_is_invalid: bool,
    /// Whether it is written for a HorizontalPodAutoscaler of autoscaling/v1.
    pub is_for_older_autoscaler: bool,
}

impl<'a> Patch<'a> {
    /// A patch that is refused when it sets fields that the kind does not have.
    pub fn new(patch_type: PatchType, document: &'a [u8]) -> Self {
        Self {
            patch_type,
            document,
            unknown_fields: UnknownFields::Refuse,
            other_uid_is_invalid: false,
            is_for_older_autoscaler: false,
        }
    }
}

/// [`patched`], which also finds the fields that the schema of a custom object lacks.
pub fn patched_in(
    snapshot: &Snapshot,
    stored: &Object,
    patch: &Patch<'_>,
) -> Result<(Object, Vec<String>), Refusal> {
    let (object, mut warnings) = patched(stored, patch)?;
    let unknown = custom::unknown_fields(snapshot, &object);
    let of_unknown = patch.unknown_fields.warnings_or_error(&unknown);
    warnings.extend(of_unknown.map_err(|problem| invalid_patch(&stored.key(), problem))?);
    Ok((object, warnings))
}

/// The stored object with a patch applied, to be admitted as an update, and warnings.
pub fn patched(stored: &Object, patch: &Patch<'_>) -> Result<(Object, Vec<String>), Refusal> {
    let mut document = stored.to_json();
    if patch.is_for_older_autoscaler {
        document = version_1::shown(document);
    }
    match patch.patch_type {
        PatchType::Merge => {
            let patch: Value = parse(patch.document)?;
            let Some(fields) = patch.as_object() else {
                return Err(Refusal::BadRequest("a merge patch must be a JSON object".into()));
            };
            json_patch::merge(&mut document, &patch);
            string_data::remove(&mut document, &string_data::removed(stored, fields));
        }
        PatchType::Json => {
            apply_operations(&mut document, patch.document, &stored.key())?;
        }
        PatchType::Strategic if stored.kind() == Kind::CustomObject => {
            let message = "a custom object takes no strategic merge patch: use a merge patch or a JSON patch";
            return Err(Refusal::BadRequest(message.into()));
        }
        PatchType::Strategic => {
            let Value::Object(patch) = parse(patch.document)? else {
                return Err(Refusal::BadRequest(
                    "a strategic merge patch must be a JSON object".into(),
                ));
            };
            if let Some(problem) = directives::problem(&patch, "") {
                return Err(Refusal::BadRequest(format!(
                    "the patch does not apply: {problem}"
                )));
            }
            let removed = string_data::removed(stored, &patch);
            strategic::merge(&mut document, patch, schema::of_kind(stored.kind()))
                .map_err(|problem| Refusal::BadRequest(format!("the patch does not apply: {problem}")))?;
            string_data::remove(&mut document, &removed);
        }
    }
    if patch.is_for_older_autoscaler {
        document = version_1::stored(document);
    }
    let (object, unknown) = Object::from_json_of(stored.kind(), document)
        .map_err(|error| invalid_patch(&stored.key(), format!("the patched object: {error}")))?;
    let of_unknown = patch.unknown_fields.warnings_or_error(&unknown);
    let warnings = of_unknown.map_err(|problem| invalid_patch(&stored.key(), problem))?;
    if object.key() != stored.key() {
        return Err(Refusal::BadRequest(
            "a patch cannot change kind, metadata.name or metadata.namespace: create another object instead"
                .into(),
        ));
    }
    if object.api_version() != stored.api_version() {
        let message = format!("must be {}, the version of the request", stored.api_version());
        return Err(Refusal::BadField("apiVersion", message));
    }
    let (asked, is) = (&object.metadata().uid, &stored.metadata().uid);
    if patch.other_uid_is_invalid && !asked.is_empty() && asked != is {
        let message = format!("the patch means uid {asked}, the object of that name has uid {is}");
        return Err(Refusal::Invalid(
            stored.key(),
            vec![FieldError::invalid("metadata.uid", message)],
        ));
    }
    Ok((object, warnings))
}

/// Changes the document of an object by a JSON patch, within limits of work, size and depth.
pub fn apply_operations(document: &mut Value, patch: &[u8], object: &Key) -> Result<(), Refusal> {
    let patch: json_patch::Patch = parse(patch)?;
    operations::apply(document, &patch.0).map_err(|problem| invalid_patch(object, problem))
}

/// The refusal of a patch that is well-formed, but does not fit the object. Source: Kubernetes, which answers so with 422, and with
/// 400 only when a patch cannot be read.
pub fn invalid_patch(object: &Key, problem: impl Into<String>) -> Refusal {
    Refusal::Invalid(object.clone(), vec![FieldError::invalid("patch", problem)])
}

fn parse<T: serde::de::DeserializeOwned>(patch: &[u8]) -> Result<T, Refusal> {
    request_size::check_json(patch)
        .map_err(|error| Refusal::BadRequest(format!("the patch is too large: {error}")))?;
    serde_json::from_slice(patch)
        .map_err(|error| Refusal::BadRequest(format!("the patch is not valid: {error}")))
}
