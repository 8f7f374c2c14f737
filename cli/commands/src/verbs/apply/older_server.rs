//! Owns client-side apply, for servers that do not know server-side apply: each manifest is compared with what is stored and with
//! what it said last time, and only the difference is sent. The merge itself is in `three_way_merge`.

use super::{Applied, LAST_APPLIED, Outcome, being_deleted, outdated, without_last_applied};
use crate::manifest::ManifestObject;
use crate::three_way_merge;
use anyhow::{Result, anyhow, bail};
use bosun_client::{Client, PatchKind};
use bosun_proto::Object;
use bosun_proto::meta_v1::ObjectMeta;
use serde_json::{Value, json};

/// How often an object that changes at the same time is merged again.
const MERGES_MAX: usize = 8;
/// How many bytes all annotations of an object may have. Source: Kubernetes.
const ANNOTATIONS_BYTES_MAX: usize = 256 << 10;

/// Creates or changes one object so that it matches its manifest.
pub(super) async fn apply(client: &Client, manifest: &ManifestObject, dry_run: bool) -> Result<Applied> {
    let (wanted, annotation) = with_annotation(&manifest.json);
    if annotation.len() > ANNOTATIONS_BYTES_MAX {
        bail!(
            "the server is older than this program and stores each applied manifest a second time, in an annotation of at most {} KiB; \
             upgrade the server, or use `bosun create`",
            ANNOTATIONS_BYTES_MAX >> 10
        );
    }
    let key = manifest.object.key();
    let mut refused = None;
    for _ in 0..MERGES_MAX {
        let current = match client.get(&key).await {
            Ok(current) => current,
            Err(error) if error.is_not_found() => {
                let mut object = manifest.object.clone();
                let annotations = &mut object.metadata_mut().annotations;
                annotations.insert(LAST_APPLIED.to_owned(), annotation.clone());
                match client.create(&object, dry_run).await {
                    Ok(written) => return Ok(applied(Outcome::Created, written.object, written.warnings)),
                    Err(error) if error.is_already_exists() => {
                        refused = Some(error);
                        continue;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            Err(error) => return Err(error.into()),
        };
        check_version(manifest.object.metadata(), current.metadata())?;
        let mut warnings = warnings_before(&current);
        let Some(patch) = difference(&wanted, &current) else {
            return Ok(applied(Outcome::Unchanged, current, warnings));
        };
        match client.patch(&key, PatchKind::Merge, &patch, dry_run).await {
            Ok(written) => {
                warnings.extend(written.warnings);
                let version = |object: &Object| object.metadata().resource_version.clone();
                let same = version(&written.object) == version(&current) && !dry_run;
                let outcome = if same {
                    Outcome::Unchanged
                } else {
                    Outcome::Configured
                };
                return Ok(applied(outcome, written.object, warnings));
            }
            // It was changed or deleted between the read and the write: read it again.
            Err(error) if error.is_conflict() || error.is_not_found() => refused = Some(error),
            Err(error) => return Err(error.into()),
        }
    }
    let because = refused.map_or_else(|| anyhow!("it changes all the time"), anyhow::Error::from);
    Err(because.context(format!("gave up after {MERGES_MAX} attempts")))
}

/// A manifest that names a version was made from it, and would undo what others have changed since.
fn check_version(wanted: &ObjectMeta, current: &ObjectMeta) -> Result<()> {
    let fits = |wanted: &str, current: &str| wanted.is_empty() || wanted == current;
    if fits(&wanted.uid, &current.uid) && fits(&wanted.resource_version, &current.resource_version) {
        return Ok(());
    }
    Err(outdated(
        "the object has been modified since the manifest was made from it",
    ))
}

fn applied(outcome: Outcome, object: Object, warnings: Vec<String>) -> Applied {
    Applied {
        outcome,
        object,
        warnings,
    }
}

fn warnings_before(current: &Object) -> Vec<String> {
    let mut warnings: Vec<String> = being_deleted(current).into_iter().collect();
    if !current.metadata().annotations.contains_key(LAST_APPLIED) {
        warnings.push(
            "it was not made by apply: fields that the manifest no longer has cannot be told from those that others set, and stay"
                .to_owned(),
        );
    }
    warnings
}

/// The manifest with itself in the annotation, and that annotation.
fn with_annotation(json: &Value) -> (Value, String) {
    let plain = without_last_applied(json);
    let mut wanted = plain.clone();
    let metadata = &mut wanted["metadata"];
    if !metadata["annotations"].is_object() {
        metadata["annotations"] = json!({});
    }
    let annotation = format!("{plain}\n");
    metadata["annotations"][LAST_APPLIED] = Value::String(annotation.clone());
    (wanted, annotation)
}

/// The patch that brings the stored object to the manifest, bound to the version it was computed from.
fn difference(wanted: &Value, current: &Object) -> Option<Value> {
    let annotation = current.metadata().annotations.get(LAST_APPLIED);
    let last = annotation
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or(Value::Null);
    let mut patch = three_way_merge::patch(&last, wanted, &current.to_json())?;
    // A list is sent whole, so nobody may have changed it since.
    patch["metadata"]["resourceVersion"] = Value::String(current.metadata().resource_version.clone());
    Some(patch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_annotation_holds_the_manifest_without_itself() {
        let manifest =
            json!({"kind": "Job", "metadata": {"name": "x", "annotations": {LAST_APPLIED: "old", "a": "b"}}});
        let (wanted, annotation) = with_annotation(&manifest);
        assert_eq!(wanted["metadata"]["annotations"][LAST_APPLIED], annotation);
        let inner: Value = serde_json::from_str(&annotation).unwrap();
        assert_eq!(
            inner,
            json!({"kind": "Job", "metadata": {"name": "x", "annotations": {"a": "b"}}})
        );
        let (bare, annotation) = with_annotation(&json!({"metadata": {"name": "x"}}));
        assert_eq!(bare["metadata"]["annotations"][LAST_APPLIED], annotation);
    }
}
