//! JSON patches (RFC 6902), with the deviations of Kustomize.

use super::Unsupported;
use super::resource::{Resource, mapping};
use super::shared_values::SharedValues;
use anyhow::{Result, bail};
use bosun_core::admission::apply_operations;
use bosun_proto::{Key, Kind};
use serde_json::Value;

/// Applies a list of operations to a resource.
pub(super) fn apply(resource: &mut Resource, operations: &Value) -> Result<()> {
    let type_of = |json: &Value| (json["apiVersion"].clone(), json["kind"].clone());
    let type_before = type_of(&resource.document.json);
    // Kustomize keeps the history in annotations, so a patch can add an annotation to a resource that seems to have none.
    if resource.history.is_generated || !resource.history.ids.is_empty() {
        mapping(&mut resource.document.json["metadata"]["annotations"]);
    }
    let json = &mut resource.document.json;
    for operation in operations.as_array().into_iter().flatten() {
        apply_operation(json, operation)?;
    }
    if type_of(json) != type_before || !json["metadata"].is_object() {
        bail!(Unsupported(
            "Bosun does not change apiVersion or kind, or remove the metadata, by a patch".to_owned()
        ));
    }
    // Kustomize reads the patched document anew.
    resource.shared = SharedValues::default();
    resource.notation.rewritten(&resource.document)?;
    resource.settle_annotations()
}

fn apply_operation(json: &mut Value, operation: &Value) -> Result<()> {
    let text = |field: &str| operation[field].as_str().unwrap_or_default();
    let (verb, path) = (text("op"), text("path"));
    let parent = path.rsplit_once('/').and_then(|(parent, _)| json.pointer(parent));
    // The API server counts such a position from the end of the list, by rules of its own.
    let ends_negative =
        parent.is_some_and(Value::is_array) && path.rsplit('/').next().is_some_and(is_negative);
    // The key is only for the text of the refusal, which is not shown: a resource may be of a kind that has no key.
    let key = Key::new(Kind::Pod, "", "");
    if !ends_negative && apply_operations(json, format!("[{operation}]").as_bytes(), &key).is_ok() {
        return Ok(());
    }
    let is_standard = path.starts_with('/') && !path.split('/').any(is_negative);
    if is_standard
        && (verb == "remove" || ["add", "replace"].contains(&verb) && operation.get("value").is_some())
    {
        bail!("cannot {verb} {path}: the resource does not have this path; check each of its steps");
    }
    // Kustomize accepts more than the RFC, such as positions from the end of a list, and a copy of an absent field.
    bail!(Unsupported(format!(
        "the operation {verb:?} at {path:?} fails by the rules of RFC 6902"
    )))
}

fn is_negative(step: &str) -> bool {
    step.parse::<i64>().is_ok_and(i64::is_negative)
}
