//! Reads the patches of a Kustomization and finds their resources. `strategic_merge` and `json_patch` change the documents.

use super::super::source;
use super::document::{self, Document};
use super::fields::{self, Kustomization};
use super::layer::Layer;
use super::resource::{History, Resource};
use super::target::Target;
use super::{Unsupported, json_patch};
use anyhow::{Context as _, Result, bail};
use serde_json::Value;

/// The fields whose entries have `path` or `patch`, and `target`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Field {
    Patches,
    Json6902,
}

/// Carries out `patchesStrategicMerge`.
pub(super) fn apply_strategic(kustomization: &Kustomization, layer: &mut Layer) -> Result<()> {
    for entry in fields::texts(kustomization.value("patchesStrategicMerge"), "entry")? {
        // An entry is the name of a file, or the patch itself.
        let patches = if entry.contains(['\n', ':']) && !source::exists(&kustomization.folder.join(&entry)) {
            document::parse("patch", &entry)?
        } else {
            layer.read(kustomization, &entry)?
        };
        for patch in patches {
            let index = named_resource(kustomization, &patch, layer)?;
            merge(&with_text_metadata(patch)?, &[index], layer)?;
        }
    }
    Ok(())
}

/// Carries out `patches` or `patchesJson6902`.
pub(super) fn apply_listed(kustomization: &Kustomization, field: Field, layer: &mut Layer) -> Result<()> {
    let name = match field {
        Field::Patches => "patches",
        Field::Json6902 => "patchesJson6902",
    };
    for (number, entry) in kustomization.list(name)?.iter().enumerate() {
        apply_entry(kustomization, field, entry, layer).with_context(|| format!("{name}[{number}]"))?;
    }
    Ok(())
}

fn apply_entry(kustomization: &Kustomization, field: Field, entry: &Value, layer: &mut Layer) -> Result<()> {
    fields::object(entry, "entry", &["path", "patch", "target", "options"])?;
    let mut options = entry["options"].as_object().into_iter().flatten();
    if let Some((option, _)) = options.find(|(_, value)| **value != false) {
        bail!(Unsupported(format!("options: Bosun does not support {option}")));
    }
    let target = Some(&entry["target"]).filter(|target| !target.is_null());
    let target = target.map(Target::read).transpose()?;
    let (path, text) = (
        fields::text(&entry["path"], "path")?,
        fields::text(&entry["patch"], "patch")?,
    );
    let patches = match (path.is_empty(), text.trim().is_empty()) {
        (false, true) => layer.read(kustomization, &path)?,
        // Kustomize trims only the patches of this field, so a block at their end loses its last newline.
        (true, false) if field == Field::Patches => document::parse("patch", text.trim_end())?,
        (true, false) => document::parse("patch", &text)?,
        _ => bail!("expected either path or patch"),
    };
    if target.is_some() && patches.len() > 1 {
        layer.tolerate(kustomization, "a target for several patches in one entry");
    }
    for patch in patches {
        let is_json_patch = patch.json.is_array();
        if field == Field::Json6902 && !(is_json_patch && entry["target"]["name"].is_string()) {
            layer.tolerate(
                kustomization,
                "patchesJson6902 without a JSON patch and target.name",
            );
        }
        let Some(target) = &target else {
            let index = named_resource(kustomization, &patch, layer)?;
            merge(&patch, &[index], layer)?;
            continue;
        };
        let chosen = positions(layer, |resource| target.matches(resource));
        if is_json_patch {
            if patch.is_false_json() {
                layer.tolerate(kustomization, "a JSON patch that begins with [ and is not JSON");
            }
            let operations = patch.as_yaml_1_1();
            for index in chosen {
                let resource = &mut layer.resources[index];
                if field == Field::Patches {
                    resource.remember_id();
                }
                let what = resource.to_string();
                json_patch::apply(resource, &operations).context(what)?;
            }
        } else {
            if patch.kind().is_empty() || patch.metadata_text("name").is_empty() {
                layer.tolerate(kustomization, "a patch without kind and metadata.name");
            }
            merge(&with_text_metadata(patch)?, &chosen, layer)?;
            layer.check_unique()?;
        }
    }
    Ok(())
}

fn positions(layer: &Layer, matches: impl Fn(&Resource) -> bool) -> Vec<usize> {
    let all = 0..layer.resources.len();
    all.filter(|index| matches(&layer.resources[*index])).collect()
}

/// The position of the one resource that a patch without a target names.
fn named_resource(kustomization: &Kustomization, patch: &Document, layer: &mut Layer) -> Result<usize> {
    let (kind, name) = (patch.kind(), patch.metadata_text("name"));
    if kind.is_empty() || name.is_empty() {
        bail!("the patch needs a target, or kind and metadata.name");
    }
    if patch.api_version().is_empty() {
        layer.tolerate(kustomization, "a patch without apiVersion");
    }
    match positions(layer, |resource| resource.is_named_by(patch))[..] {
        [index] => Ok(index),
        [] => bail!(
            "no resource is the {kind} {name:?}; a patch needs the apiVersion, name and namespace of its resource, or a target"
        ),
        [one, other, ..] => bail!(
            "the patch for the {kind} {name:?} may mean {} or {}; give it a target",
            layer.resources[one],
            layer.resources[other]
        ),
    }
}

/// Kustomize makes the labels and annotations of a patch text, except for an entry of `patches` without a target. So only there can
/// null remove them.
fn with_text_metadata(mut patch: Document) -> Result<Document> {
    for field in ["labels", "annotations"] {
        patch.spell_out(field)?;
        if let Some(Value::Object(metadata)) = patch.json.get_mut("metadata") {
            metadata.retain(|name, pairs| {
                name != field || pairs.as_object().is_some_and(|pairs| !pairs.is_empty())
            });
        }
    }
    Ok(patch)
}

/// Applies a strategic merge patch to the resources at these positions, which are in ascending order.
fn merge(patch: &Document, positions: &[usize], layer: &mut Layer) -> Result<()> {
    patch.check_scalars()?;
    let Value::Object(mut changes) = patch.json.clone() else {
        bail!("{}: expected an object, or a list of operations", patch.position);
    };
    if patch.json["$patch"] == "delete" {
        for index in positions.iter().rev() {
            layer.resources.remove(*index);
        }
        return Ok(());
    }
    let metadata = &patch.json["metadata"];
    let keeps_metadata = changes.get("metadata").is_none_or(Value::is_object);
    let merges = |part: &Value| part["$patch"].is_null() || part["$patch"] == "merge";
    if !(keeps_metadata && merges(&patch.json) && merges(metadata)) {
        bail!(Unsupported(
            "Bosun does not replace a whole object or its metadata by a patch".to_owned()
        ));
    }
    // These fields only say to which resource the patch applies.
    changes.retain(|name, _| name != "apiVersion" && name != "kind");
    if let Some(Value::Object(metadata)) = changes.get_mut("metadata") {
        metadata.retain(|name, _| name != "name" && name != "namespace");
    }
    let changes = Value::Object(changes);
    let drops_annotations = metadata
        .get("annotations")
        .is_some_and(|pairs| pairs.is_null() || !merges(pairs));
    for index in positions {
        let resource = &mut layer.resources[*index];
        let merged = resource.notation.merge(&mut resource.document, patch, &changes);
        merged.with_context(|| resource.to_string())?;
        let checked = resource.shared.check(&mut resource.document.json);
        checked.with_context(|| resource.to_string())?;
        if drops_annotations {
            // Kustomize keeps the history in annotations, and loses it with them.
            resource.history = History::default();
        }
    }
    Ok(())
}
