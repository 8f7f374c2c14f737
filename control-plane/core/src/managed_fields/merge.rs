//! Merges an applied document into an object, and removes fields that are no longer applied.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::field_set::FieldSet;
use super::structure::Structure;

/// Sets all fields of a document in an object.
pub(super) fn merge(structure: Structure<'_>, target: &mut Value, applied: &Value) {
    match (structure, applied) {
        (Structure::Fields(_) | Structure::Entries | Structure::CustomObject(_), Value::Object(applied)) => {
            if !target.is_object() {
                *target = Value::Object(Map::new());
            }
            let Value::Object(fields) = target else { return };
            for (name, value) in applied {
                if matches!(structure, Structure::Entries) && value.is_null() {
                    // A null entry of a map asks to remove the entry.
                    fields.remove(name);
                    continue;
                }
                let structure = structure.below(&format!("f:{name}"));
                merge(structure, fields.entry(name).or_insert(Value::Null), value);
            }
        }
        (Structure::Elements(..) | Structure::Values | Structure::CustomList(_), Value::Array(applied)) => {
            let there = match target.take() {
                Value::Array(there) => there,
                _ => Vec::new(),
            };
            *target = Value::Array(merge_list(structure, there, applied));
        }
        // Nothing to say about what is below.
        (
            Structure::Fields(_) | Structure::Entries | Structure::Elements(..) | Structure::Values,
            Value::Null,
        ) => {}
        // In a custom object null is a value, but it does not remove the fields of other managers.
        (Structure::CustomObject(_) | Structure::CustomList(_), Value::Null)
            if !structure.parts(target).is_empty() => {}
        _ => target.clone_from(applied),
    }
}

/// Merges lists: the applied elements in their order, with the other elements between them where they were.
fn merge_list(structure: Structure<'_>, there: Vec<Value>, applied: &[Value]) -> Vec<Value> {
    let steps: Vec<_> = applied.iter().map(|element| structure.step_to(element)).collect();
    let wanted: BTreeSet<_> = steps.iter().collect();
    let mut old = BTreeMap::new();
    let mut places = Vec::new();
    for element in there {
        let step = structure.step_to(&element);
        if wanted.contains(&step) {
            places.push(Err(step.clone()));
            old.insert(step, element);
        } else {
            places.push(Ok(element));
        }
    }
    let mut merged = Vec::new();
    let mut placed = BTreeSet::new();
    let mut next = steps.iter().zip(applied);
    let mut place = |step: &String, value: &Value, merged: &mut Vec<Value>| {
        let mut element = old.remove(step).unwrap_or(Value::Null);
        merge(structure.below(step), &mut element, value);
        merged.push(element);
    };
    for there in places {
        match there {
            Ok(other) => merged.push(other),
            Err(step) => {
                while !placed.contains(&step) {
                    let Some((step, value)) = next.next() else { break };
                    place(step, value, &mut merged);
                    placed.insert(step.clone());
                }
            }
        }
    }
    next.for_each(|(step, value)| place(step, value, &mut merged));
    merged
}

/// Removes fields from an object that were applied before and have no manager now.
pub(super) fn prune(structure: Structure<'_>, target: &mut Value, before: &FieldSet, held: &FieldSet) {
    match (structure, target) {
        (Structure::Fields(_) | Structure::CustomObject(_), Value::Object(fields)) => {
            for (step, before) in &before.below {
                let name = step.strip_prefix("f:").unwrap_or(step);
                let structure = structure.below(step);
                let held = held.below.get(step);
                match (held, fields.get_mut(name)) {
                    // An object is removed with its defaults. A map or list may have entries from other sources,
                    // which stay.
                    (None, Some(_)) if !structure.is_collection() => drop(fields.remove(name)),
                    (held, Some(value)) => prune(structure, value, before, held.unwrap_or(&FieldSet::EMPTY)),
                    (_, None) => {}
                }
            }
        }
        (Structure::Entries, Value::Object(entries)) => {
            entries.retain(|name, _| {
                let step = format!("f:{name}");
                !before.below.contains_key(&step) || held.below.contains_key(&step)
            });
        }
        (Structure::Elements(..) | Structure::Values | Structure::CustomList(_), Value::Array(elements)) => {
            elements.retain_mut(|element| {
                let step = structure.step_to(element);
                match (before.below.get(&step), held.below.get(&step)) {
                    (Some(before), Some(held)) if held.itself || !before.itself => {
                        prune(structure.below(&step), element, before, held);
                        true
                    }
                    (Some(_), _) => false,
                    (None, _) => true,
                }
            });
        }
        _ => {}
    }
}
