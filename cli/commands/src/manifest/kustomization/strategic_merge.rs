//! Strategic merge patches as Kustomize applies them. They differ from those of the API server: the elements of a patch come first in
//! a list, ports have two keys, and `$patch` is the only directive.

use super::Unsupported;
use super::document::Document;
use super::resource::builtin_kind;
use anyhow::{Context as _, Result, bail};
use bosun_proto::schema::{self, Field, Message};
use bosun_yaml::{YamlContent, YamlNode, YamlStyle};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

const DIRECTIVE: &str = "$patch";
/// The lists that Kustomize merges, with the keys of their elements. Its schema is that of Kubernetes 1.21, so it replaces newer lists
/// such as `schedulingGates`. Without keys, the elements are texts.
const MERGED_LISTS: [(&str, &[&str]); 17] = [
    ("conditions", &["type"]),
    ("containers", &["name"]),
    ("env", &["name"]),
    ("ephemeralContainers", &["name"]),
    ("finalizers", &[]),
    ("hostAliases", &["ip"]),
    ("imagePullSecrets", &["name"]),
    ("initContainers", &["name"]),
    ("ownerReferences", &["uid"]),
    ("podCIDRs", &[]),
    ("ports", &["containerPort", "protocol"]),
    ("secrets", &["name"]),
    ("topologySpreadConstraints", &["topologyKey", "whenUnsatisfiable"]),
    ("volumeDevices", &["devicePath"]),
    ("volumeMounts", &["mountPath"]),
    ("volumes", &["name"]),
    ("webhooks", &["name"]),
];

/// The content of a document after a patch.
pub(super) fn apply(document: &Document, patch: &Value) -> Result<Value> {
    let message = builtin_kind(document.api_version(), document.kind()).map(schema::of_kind);
    Ok(merge_mapping(Some(&document.json), Some(patch), message)?.unwrap_or_default())
}

/// Removes the fields that are written without a value, as each patch does. Lists that are not merged stay as they are.
pub(super) fn remove_omitted(document: &mut Document) {
    let message = builtin_kind(document.api_version(), document.kind()).map(schema::of_kind);
    remove_omitted_below(&mut document.json, &document.tree, message);
}

fn remove_omitted_below(json: &mut Value, written: &YamlNode, message: Option<&Message>) {
    let Value::Object(fields) = json else { return };
    fields.retain(|name, value| {
        let Some(written) = written.field(name) else {
            return true;
        };
        let field = message.and_then(|message| message.field(name));
        let inner = field.and_then(Field::message);
        remove_omitted_below(value, written, inner);
        if let (Value::Array(items), YamlContent::Sequence(written)) = (&mut *value, &written.content)
            && field.and_then(list_keys).is_some()
        {
            for (item, written) in items.iter_mut().zip(written) {
                remove_omitted_below(item, written, inner);
            }
        }
        !(value.is_null() && written.style == YamlStyle::Omitted)
    });
}

/// `None` is an absent field, in the arguments and in the result. Kustomize also walks the parts that the patch does not name.
fn merge(old: Option<&Value>, patch: Option<&Value>, field: Option<&Field>) -> Result<Option<Value>> {
    let present = old.filter(|old| !old.is_null());
    let shape = |value: &Value| (value.is_object(), value.is_array());
    match (present, patch) {
        (_, Some(Value::Null)) => return Ok(None),
        (Some(old), Some(patch)) if shape(old) != shape(patch) => {
            bail!("the patch has another type of value than the resource")
        }
        _ => {}
    }
    match (patch.or(present), field.and_then(list_keys)) {
        (Some(Value::Object(_)), _) => merge_mapping(present, patch, field.and_then(Field::message)),
        (Some(Value::Array(_)), Some(keys)) => {
            merge_list(present, patch, keys, field.and_then(Field::message))
        }
        _ => Ok(patch.or(old).cloned()),
    }
}

fn list_keys(field: &Field) -> Option<&'static [&'static str]> {
    // The ports of a Service.
    if field.merging.patch_merge_key == "port" {
        return Some(field.merging.list_map_keys);
    }
    let (_, keys) = MERGED_LISTS.iter().find(|(name, _)| *name == field.name)?;
    field.merging.patch_strategy.contains("merge").then_some(*keys)
}

/// What `$patch` says.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Directive {
    Merge,
    Replace,
    Delete,
}

fn directive(mapping: Option<&Value>) -> Result<Directive> {
    match mapping.and_then(|mapping| mapping.get(DIRECTIVE)) {
        None => Ok(Directive::Merge),
        Some(word) if word == "merge" => Ok(Directive::Merge),
        Some(word) if word == "replace" => Ok(Directive::Replace),
        Some(word) if word == "delete" => Ok(Directive::Delete),
        Some(word) => bail!("{DIRECTIVE}: {word} is none of merge, replace and delete"),
    }
}

fn merge_mapping(
    old: Option<&Value>,
    patch: Option<&Value>,
    message: Option<&Message>,
) -> Result<Option<Value>> {
    let old = match directive(patch)? {
        Directive::Merge => old,
        Directive::Replace => None,
        Directive::Delete => return Ok(None),
    };
    let mut merged = Map::new();
    let names = [old, patch]
        .into_iter()
        .flatten()
        .filter_map(Value::as_object)
        .flat_map(Map::keys);
    for name in names.filter(|name| *name != DIRECTIVE).collect::<BTreeSet<_>>() {
        let field = message.and_then(|message| message.field(name));
        let (old, patch) = (
            old.and_then(|old| old.get(name)),
            patch.and_then(|patch| patch.get(name)),
        );
        if let Some(value) = merge(old, patch, field).with_context(|| name.clone())? {
            check_quotes(old, &value, field).with_context(|| name.clone())?;
            merged.insert(name.clone(), value);
        }
    }
    Ok(Some(merged.into()))
}

/// A number or boolean of a patch inherits the quotes of the old value in Kustomize. Any step may have put a text in quotes.
fn check_quotes(old: Option<&Value>, new: &Value, field: Option<&Field>) -> Result<()> {
    let loses_text = |old: &Value, new: &Value| old.is_string() && (new.is_number() || new.is_boolean());
    let mut entries = new.as_object().into_iter().flatten();
    if let Some(old) = old
        && field.is_some_and(|field| matches!(field.value, schema::Value::Text))
        && (loses_text(old, new) || entries.any(|(name, new)| loses_text(&old[name], new)))
    {
        bail!(Unsupported(
            "the patch has a number or boolean where text belongs; write it in quotes".to_owned()
        ));
    }
    Ok(())
}

fn merge_list(
    old: Option<&Value>,
    patch: Option<&Value>,
    keys: &[&str],
    message: Option<&Message>,
) -> Result<Option<Value>> {
    let is_directive = |item: &&Value| {
        item.as_object()
            .is_some_and(|fields| fields.keys().eq([DIRECTIVE]))
    };
    let (directives, patch): (Vec<&Value>, Vec<&Value>) = elements(patch).iter().partition(is_directive);
    if directives.len() > usize::from(old.is_some()) {
        bail!(Unsupported(format!(
            "{DIRECTIVE} is given twice, or for a list that the resource does not have"
        )));
    }
    if !directives.is_empty() && patch.iter().any(|item| item[DIRECTIVE] == "delete") {
        bail!(Unsupported(format!(
            "Kustomize loses or keeps the wrong elements if a list has a {DIRECTIVE} and also deletes an element; leave out one of them"
        )));
    }
    let old: Vec<&Value> = match directive(directives.first().copied())? {
        Directive::Merge => elements(old).iter().collect(),
        Directive::Replace => Vec::new(),
        Directive::Delete => return Ok(None),
    };
    check_elements(&old, &patch, keys)?;
    let find =
        |list: &[&Value], item: &Value| list.iter().rposition(|other| key(other, keys) == key(item, keys));
    // With a second key in use, only the new elements come first.
    let keeps_order = old.iter().chain(&patch).any(|item| !key(item, keys).1.is_null());
    let first = patch
        .iter()
        .filter(|item| !keeps_order || find(&old, item).is_none());
    let (mut done, mut merged) = (Vec::new(), Vec::new());
    for item in first.chain(&old) {
        if find(&done, item).is_some() {
            continue;
        }
        done.push(*item);
        // Of two old elements with the same key, the last one stays, at the position of the first.
        let (old, patch) = (
            find(&old, item).map(|at| old[at]),
            find(&patch, item).map(|at| patch[at]),
        );
        merged.extend(if keys.is_empty() {
            Some((*item).clone())
        } else {
            merge_mapping(old, patch, message)?
        });
    }
    Ok(Some(merged.into()))
}

fn elements(list: Option<&Value>) -> &[Value] {
    list.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// The values of the first and the second key of an element; null for a key that is absent.
fn key<'v>(item: &'v Value, keys: &[&str]) -> (&'v Value, &'v Value) {
    let first = keys.first().map_or(item, |name| &item[name]);
    (first, keys.get(1).map_or(&Value::Null, |name| &item[name]))
}

/// Refuses the lists in which Kustomize loses elements, or ignores a part of the patch.
fn check_elements(old: &[&Value], patch: &[&Value], keys: &[&str]) -> Result<()> {
    let all: Vec<&Value> = [patch, old].concat();
    let uses_second = all.iter().any(|item| !key(item, keys).1.is_null());
    for (index, item) in all.iter().enumerate() {
        let (first, second) = key(item, keys);
        let is_in_patch = index < patch.len();
        let count = |list: &[&Value]| {
            list.iter()
                .filter(|other| key(other, keys) == (first, second))
                .count()
        };
        // An untouched 53 before a 53/UDP is safe. In the other order, Kustomize drops the 53/UDP.
        let is_half_equal = all[index + 1..].iter().any(|later| {
            let later = key(later, keys);
            later.0 == first && later.1.is_null() != second.is_null() && (is_in_patch || later.1.is_null())
        });
        let directive = directive(Some(item))?;
        let problem = if !(first.is_number() || first.as_str().is_some_and(|text| !text.is_empty())) {
            format!("an element has no {}", keys.first().unwrap_or(&"text"))
        } else if is_half_equal || uses_second && second.is_null() && directive == Directive::Delete {
            format!("give every element a {}, also {first}", keys[1])
        } else if !keys.is_empty() && (count(patch) > 1 || count(old) > 1 && (is_in_patch || uses_second)) {
            format!("{first} is in the list twice")
        } else if directive == Directive::Replace && count(old) > 0 {
            format!("Kustomize ignores the element {first} with {DIRECTIVE}: replace")
        } else {
            continue;
        };
        bail!(Unsupported(format!(
            "Bosun cannot merge this list as Kustomize does: {problem}"
        )));
    }
    Ok(())
}
