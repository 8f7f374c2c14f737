//! Kustomize patches YAML as it is written, so the notation changes the result of a strategic merge patch in two ways. The patch removes
//! each field without a value (`env:`), but not `env: null`. And a number inherits the quotes of the value that it replaces. Bosun
//! imitates the first, and notices where the second may matter.

use super::document::Document;
use super::{Unsupported, folded, strategic_merge};
use anyhow::{Result, bail};
use bosun_yaml::{YamlContent, YamlField, YamlNode, YamlStyle};
use serde_json::Value;
use std::collections::BTreeSet;

/// What Bosun remembers about the notation of a resource.
#[derive(Clone, Default)]
pub(super) struct Notation {
    /// The names of the fields that may have quotes, anywhere in the resource.
    quoted: BTreeSet<String>,
    /// The names of the fields that may be blocks after `>`. A new value inherits that style.
    folded: BTreeSet<String>,
    /// Whether a part of the resource may be in braces.
    has_braces: bool,
    /// No patch has changed the resource yet, so its lists still have the written order.
    is_unpatched: bool,
}

impl Notation {
    pub(super) fn of(document: &Document) -> Self {
        let mut notation = Self {
            is_unpatched: true,
            ..Self::default()
        };
        notation.note(document);
        notation
    }

    /// Applies `changes`, the content of a strategic merge patch, to the resource's document.
    pub(super) fn merge(&mut self, document: &mut Document, patch: &Document, changes: &Value) -> Result<()> {
        let inherits_quotes = |parent: &str, field: &YamlField| {
            self.quoted.contains(&field.name) && differs_in_quotes(parent, &field.value)
        };
        refuse(
            patch,
            inherits_quotes,
            "Kustomize turns this value into text if the old value has quotes; remove them",
        )?;
        let inherits_folding = |_: &str, field: &YamlField| {
            self.folded.contains(&field.name) && field.value.text().and_then(folded::changed).is_some()
        };
        refuse(patch, inherits_folding, folded::UNSURE)?;
        folded::refuse_changes(patch)?;
        self.note(patch);
        if std::mem::take(&mut self.is_unpatched) {
            // Kustomize converts some Lists to JSON first, and some of its steps turn annotations into text.
            let is_unsure = |parent: &str, field: &YamlField| {
                is_omitted(field) && (document.is_item || parent == "annotations")
            };
            refuse(
                document,
                is_unsure,
                "Bosun cannot tell whether Kustomize keeps this field; give it a value, or remove it",
            )?;
            strategic_merge::remove_omitted(document);
        }
        document.json = strategic_merge::apply(document, changes)?;
        // A list that is not merged keeps the patch's fields without a value.
        let nulls = names_of(&document.json, Value::is_null);
        let may_be_in_braces =
            |_: &str, field: &YamlField| self.has_braces && is_omitted(field) && nulls.contains(&field.name);
        refuse(
            patch,
            may_be_in_braces,
            "Kustomize may turn this missing value into text; give it a value, or remove it",
        )
    }

    /// Call this after a JSON patch. Kustomize then writes the resource anew, with `null`, and with quotes around some texts.
    pub(super) fn rewritten(&mut self, document: &Document) -> Result<()> {
        self.is_unpatched = false;
        self.quoted.extend(names_of(&document.json, Value::is_string));
        let is_annotation = |parent: &str, field: &YamlField| is_omitted(field) && parent == "annotations";
        refuse(
            document,
            is_annotation,
            "Kustomize may turn this missing value into the text null; write \"\"",
        )
    }

    fn note(&mut self, document: &Document) {
        self.has_braces |= document.is_item || document.tree.style == YamlStyle::Braces;
        for (_, YamlField { name, value, .. }) in fields(&document.tree) {
            self.has_braces |= value.style == YamlStyle::Braces;
            if value.style == YamlStyle::Folded {
                self.folded.insert(name.clone());
            }
            if matches!(value.style, YamlStyle::Quoted | YamlStyle::Folded)
                || document.is_item && value.text().is_some()
            {
                self.quoted.insert(name.clone());
            }
        }
    }
}

/// Leaves the build to an installed Kustomize if the document has such a field.
fn refuse(document: &Document, matches: impl Fn(&str, &YamlField) -> bool, why: &str) -> Result<()> {
    let mut fields = fields(&document.tree).into_iter();
    if let Some((_, YamlField { name, line, .. })) = fields.find(|(parent, field)| matches(parent, field)) {
        bail!(Unsupported(format!(
            "{}: {name}: {why}",
            document.position.at(*line)
        )));
    }
    Ok(())
}

fn is_omitted(field: &YamlField) -> bool {
    field.value.style == YamlStyle::Omitted
}

/// The names of the fields with such a value, at all depths.
fn names_of(json: &Value, matches: fn(&Value) -> bool) -> BTreeSet<String> {
    let (mut pending, mut names) = (vec![json], BTreeSet::new());
    while let Some(json) = pending.pop() {
        pending.extend(json.as_array().into_iter().flatten());
        for (name, value) in json.as_object().into_iter().flatten() {
            names.extend(matches(value).then(|| name.clone()));
            pending.push(value);
        }
    }
    names
}

/// Whether quotes around this value of the mapping `parent` could give the cluster another object.
fn differs_in_quotes(parent: &str, value: &YamlNode) -> bool {
    let Some(written) = &value.written else {
        return false;
    };
    match parent {
        // The merge itself checks these.
        "labels" | "annotations" => false,
        // `2` and `"2"` are the same quantity, but `010` is octal only without quotes.
        "limits" | "requests" => written.parse().ok() != value.to_json().as_f64(),
        _ => true,
    }
}

/// The fields at all depths, each with the name of the field that contains it.
fn fields(tree: &YamlNode) -> Vec<(&str, &YamlField)> {
    let (mut pending, mut found) = (vec![("", tree)], Vec::new());
    while let Some((name, node)) = pending.pop() {
        if let YamlContent::Sequence(items) = &node.content {
            pending.extend(items.iter().map(|item| (name, item)));
        }
        for field in node.fields() {
            found.push((name, field));
            pending.push((&field.name, &field.value));
        }
    }
    found
}
