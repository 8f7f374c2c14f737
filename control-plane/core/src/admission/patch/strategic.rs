//! Strategic merge patches: what `kubectl apply`, `edit`, `set`, `taint` and `cordon` send. Source of the rules: Kubernetes'
//! documentation of `kubectl patch`, and what its server does where that is silent.
//!
//! A patch looks like the object. Fields are merged, `null` removes, and lists are replaced unless the schema names a key for
//! their elements. Directives say what cannot be said so.

use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::schema::{Field, Message, Shape};
use serde_json::{Map, Value};

/// In an object: `replace` puts the rest of it in the place of what is there, `delete` removes what is there, `merge` is what
/// happens anyway. In an element of a list, `replace` is about the whole list.
pub(super) const PATCH: &str = "$patch";
/// In an object: all other fields are removed.
const RETAIN_KEYS: &str = "$retainKeys";
/// In front of the name of a list: the order in which its elements are to be.
pub(super) const ORDER: &str = "$setElementOrder/";
/// In front of the name of a list of plain values: those to remove.
const DELETE: &str = "$deleteFromPrimitiveList/";

/// How often a patch may name one element of a list. Each time costs as much as the element is large.
const REPEATS_MAX: usize = 20;

type Fields = Map<String, Value>;

/// Merges a patch into an object of a kind. Errors say what is wrong with the patch, and where.
pub(super) fn merge(document: &mut Value, patch: Fields, schema: &'static Message) -> Result<(), String> {
    let Value::Object(target) = document else {
        return Err("it is for an object".into());
    };
    merge_fields(target, patch, Some(schema))
}

/// `schema` is known for messages; entries of maps are merged without.
fn merge_fields(
    target: &mut Fields,
    mut patch: Fields,
    schema: Option<&'static Message>,
) -> Result<(), String> {
    match directive(&mut patch)? {
        Directive::Merge => {}
        Directive::Replace => {
            *target = plain_fields(patch);
            return Ok(());
        }
        Directive::Delete => {
            target.clear();
            return Ok(());
        }
    }
    retain(target, &mut patch)?;
    for (name, change) in changes(patch)? {
        let field = schema.and_then(|schema| schema.field(&name));
        merge_field(target, &name, change, field).map_err(|problem| below(&name, &problem))?;
    }
    Ok(())
}

/// `a: b: what` for a problem in field `b` of field `a`.
fn below(name: &str, problem: &str) -> String {
    format!("{name}: {problem}")
}

/// All that a patch says about one field.
#[derive(Default)]
struct Change {
    value: Option<Value>,
    order: Option<Vec<Value>>,
    deleted: Vec<Value>,
}

/// The changes by field, in the order of their names.
fn changes(patch: Fields) -> Result<BTreeMap<String, Change>, String> {
    let mut changes: BTreeMap<String, Change> = BTreeMap::new();
    for (name, value) in patch {
        if let Some(list) = name.strip_prefix(ORDER) {
            changes.entry(list.into()).or_default().order = Some(list_of(&name, value)?);
        } else if let Some(list) = name.strip_prefix(DELETE) {
            changes.entry(list.into()).or_default().deleted = list_of(&name, value)?;
        } else {
            changes.entry(name).or_default().value = Some(value);
        }
    }
    Ok(changes)
}

fn list_of(name: &str, value: Value) -> Result<Vec<Value>, String> {
    match value {
        Value::Array(values) => Ok(values),
        _ => Err(format!("{name}: must be a list")),
    }
}

fn merge_field(
    target: &mut Fields,
    name: &str,
    change: Change,
    field: Option<&'static Field>,
) -> Result<(), String> {
    let strategy = field.map_or("", |field| field.merging.patch_strategy);
    let has_strategy = |wanted: &str| strategy.split(',').any(|word| word == wanted);
    let key = field.map_or("", |field| field.merging.patch_merge_key);
    let message = field
        .filter(|field| field.shape != Shape::Map)
        .and_then(Field::message);
    if !change.deleted.is_empty()
        && let Some(Value::Array(values)) = target.get_mut(name)
    {
        let deleted = ElementPositions::of(&change.deleted, "");
        values.retain(|value| deleted.of_element(value, "").is_none());
    }
    let before = match target.get(name) {
        Some(Value::Array(values)) if change.order.is_some() || has_strategy("merge") => {
            ElementPositions::of(values, key)
        }
        _ => ElementPositions::default(),
    };
    let mut order = change.order;
    match (target.get_mut(name), change.value) {
        (_, None) => {}
        (_, Some(Value::Null)) => {
            target.remove(name);
        }
        (None, Some(patch)) if patch.get(PATCH).is_some_and(|word| word == "delete") => {}
        (Some(Value::Object(there)), Some(Value::Object(patch))) if !has_strategy("replace") => {
            merge_fields(there, patch, message)?;
        }
        (Some(Value::Array(there)), Some(Value::Array(patch))) if has_strategy("merge") => {
            // Without a directive, the patch's own order counts.
            order.get_or_insert_with(|| patch.clone());
            merge_list(there, patch, key, message)?;
        }
        (_, Some(value)) => {
            target.insert(name.to_owned(), plain(value));
        }
    }
    if let (Some(Value::Array(values)), Some(order)) = (target.get_mut(name), order) {
        sort(values, &ElementPositions::of(&order, key), &before, key);
    }
    Ok(())
}

/// Merges elements into a list: those with a key into the one that has the same, plain values if they are missing.
fn merge_list(
    there: &mut Vec<Value>,
    patch: Vec<Value>,
    key: &str,
    message: Option<&'static Message>,
) -> Result<(), String> {
    let replaces = |element: &Value| element.get(PATCH).is_some_and(|word| word == "replace");
    if patch.iter().any(replaces) {
        there.clear();
    }
    // Several elements may have one key, such as the ports 53/TCP and 53/UDP. A deletion means all of them.
    let deletes = |element: &&Value| element.get(PATCH).is_some_and(|word| word == "delete");
    let deleted: BTreeSet<_> = patch
        .iter()
        .filter(deletes)
        .map(|element| identity(element, key))
        .collect();
    there.retain(|element| !deleted.contains(&identity(element, key)));
    let mut positions = ElementPositions::of(there, key);
    let mut merged: Vec<Option<Value>> = std::mem::take(there).into_iter().map(Some).collect();
    let mut repeats: BTreeMap<usize, usize> = BTreeMap::new();
    for (number, element) in patch
        .into_iter()
        .enumerate()
        .filter(|(_, element)| !replaces(element))
    {
        let at = |problem: &str| below(&format!("[{number}]"), problem);
        let position = positions.of_element(&element, key);
        if let Some(position) = position.filter(|_| element.is_object()) {
            let count = repeats.entry(position).or_default();
            *count += 1;
            if *count > REPEATS_MAX {
                return Err(at(&format!(
                    "more than {REPEATS_MAX} elements have this {key}; join them"
                )));
            }
        }
        match (element, position.and_then(|position| merged.get_mut(position))) {
            (Value::Object(mut element), position) if !key.is_empty() => {
                if element.get(key).is_none_or(Value::is_null) {
                    return Err(at(&format!("needs the field {key}, by which elements are found")));
                }
                match (directive(&mut element).map_err(|problem| at(&problem))?, position) {
                    (Directive::Delete, Some(position)) => *position = None,
                    (Directive::Delete, None) => {}
                    (_, Some(Some(Value::Object(old)))) => {
                        merge_fields(old, element, message).map_err(|problem| at(&problem))?;
                    }
                    _ => positions.add(&mut merged, plain(element.into()), key),
                }
            }
            (_, _) if !key.is_empty() => return Err(at(&format!("must be an object with the field {key}"))),
            (_, Some(_)) => {}
            (value, None) => positions.add(&mut merged, plain(value), key),
        }
    }
    there.extend(merged.into_iter().flatten());
    Ok(())
}

/// Where the elements of a list are, by key or, for plain values, by value.
#[derive(Default)]
struct ElementPositions(BTreeMap<String, usize>);

impl ElementPositions {
    fn of(values: &[Value], key: &str) -> Self {
        let numbered = values.iter().enumerate().rev();
        Self(
            numbered
                .map(|(position, value)| (identity(value, key), position))
                .collect(),
        )
    }

    fn of_element(&self, value: &Value, key: &str) -> Option<usize> {
        self.0.get(&identity(value, key)).copied()
    }

    /// Puts a value at the end of the list, and notes where it is.
    fn add(&mut self, values: &mut Vec<Option<Value>>, value: Value, key: &str) {
        self.0.insert(identity(&value, key), values.len());
        values.push(Some(value));
    }
}

fn identity(value: &Value, key: &str) -> String {
    value.get(key).unwrap_or(value).to_string()
}

/// Puts the elements that `order` names into that order. Each of the others stays before the first named one that it was
/// before, if that does not change their own order.
fn sort(values: &mut Vec<Value>, order: &ElementPositions, before: &ElementPositions, key: &str) {
    let all = std::mem::take(values).into_iter();
    let (mut named, others): (Vec<_>, Vec<_>) = all.partition(|value| order.of_element(value, key).is_some());
    // Looked up once for each element, because a key may be long.
    named.sort_by_cached_key(|value| order.of_element(value, key));
    let named = named
        .into_iter()
        .map(|value| (before.of_element(&value, key), value));
    let mut named = named.peekable();
    for other in others {
        let position = before.of_element(&other, key);
        let goes_first = |next: Option<usize>| match (position, next) {
            (Some(position), Some(next)) => position < next,
            _ => false,
        };
        while let Some((_, next)) = named.next_if(|(next, _)| !goes_first(*next)) {
            values.push(next);
        }
        values.push(other);
    }
    values.extend(named.map(|(_, value)| value));
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Directive {
    Merge,
    Replace,
    Delete,
}

/// Takes `$patch` out.
fn directive(patch: &mut Fields) -> Result<Directive, String> {
    match patch.remove(PATCH) {
        None => Ok(Directive::Merge),
        Some(Value::String(word)) if word == "merge" => Ok(Directive::Merge),
        Some(Value::String(word)) if word == "replace" => Ok(Directive::Replace),
        Some(Value::String(word)) if word == "delete" => Ok(Directive::Delete),
        Some(other) => Err(format!("{PATCH}: {other} is none of merge, replace and delete")),
    }
}

/// Removes the fields that `$retainKeys` does not name.
fn retain(target: &mut Fields, patch: &mut Fields) -> Result<(), String> {
    let Some(names) = patch.remove(RETAIN_KEYS) else {
        return Ok(());
    };
    let names = list_of(RETAIN_KEYS, names)?;
    let names: BTreeSet<_> = names.iter().filter_map(Value::as_str).collect();
    let is_named = |name: &String| names.contains(name.as_str());
    let is_set = |(name, value): &(&String, &Value)| !value.is_null() && !name.starts_with('$');
    if let Some((name, _)) = patch.iter().filter(is_set).find(|(name, _)| !is_named(name)) {
        return Err(format!(
            "{RETAIN_KEYS}: does not name {name}, which the patch sets"
        ));
    }
    target.retain(|name, _| is_named(name));
    Ok(())
}

/// A value of a patch that meets nothing it could be merged with: without directives and removals.
fn plain(value: Value) -> Value {
    match value {
        Value::Object(fields) => Value::Object(plain_fields(fields)),
        Value::Array(values) => {
            let is_content = |value: &Value| value.get(PATCH).is_none_or(|word| word == "merge");
            Value::Array(values.into_iter().filter(is_content).map(plain).collect())
        }
        other => other,
    }
}

fn plain_fields(fields: Fields) -> Fields {
    let is_directive = |name: &str| {
        [PATCH, RETAIN_KEYS].contains(&name) || name.starts_with(ORDER) || name.starts_with(DELETE)
    };
    let content = fields
        .into_iter()
        .filter(|(name, value)| !value.is_null() && !is_directive(name));
    content.map(|(name, value)| (name, plain(value))).collect()
}

#[cfg(test)]
#[path = "strategic_tests.rs"]
mod tests;
