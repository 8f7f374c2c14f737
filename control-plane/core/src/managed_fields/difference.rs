//! What a write changes in a document, field by field.

use std::collections::BTreeMap;

use serde_json::Value;

use super::field_set::FieldSet;
use super::structure::{Part, Structure};

/// The difference between two documents.
#[derive(Debug, Default)]
pub(super) struct Difference {
    /// Fields that are new or have another value.
    pub(super) set: FieldSet,
    /// Fields that are gone.
    pub(super) removed: FieldSet,
}

impl Difference {
    pub(super) fn is_empty(&self) -> bool {
        self.set.is_empty() && self.removed.is_empty()
    }

    /// Compares two documents of the same structure.
    pub(super) fn between(structure: Structure<'_>, before: &Value, after: &Value) -> Self {
        let mut difference = Self::default();
        if before == after {
            return difference;
        }
        let mut old: BTreeMap<_, _> = by_step(structure.parts(before));
        let new = by_step(structure.parts(after));
        if old.is_empty() && new.is_empty() {
            difference.set.itself = true;
            return difference;
        }
        // An undeclared value can change between a map and something else.
        difference.set.itself = matches!(structure, Structure::CustomObject(_))
            && !before.is_null()
            && before.is_object() != after.is_object();
        // A new map or list counts itself, too; objects are there for their fields alone.
        let counts_itself = |part: &Part<'_>| {
            !matches!(
                (structure, part.structure),
                (
                    Structure::Fields(_) | Structure::CustomObject(_),
                    Structure::Fields(_)
                )
            )
        };
        for (step, part) in new {
            let old = old.remove(&step);
            let before = old.as_ref().map_or(&Value::Null, |old| old.value);
            let mut below = Self::between(part.structure, before, part.value);
            below.set.itself |= old.is_none() && counts_itself(&part);
            difference.set.put(step.clone(), below.set);
            difference.removed.put(step, below.removed);
        }
        for (step, part) in old {
            let mut removed = part.structure.fields_of(part.value);
            removed.itself = true;
            difference.removed.put(step, removed);
        }
        difference
    }
}

fn by_step(parts: Vec<Part<'_>>) -> BTreeMap<String, Part<'_>> {
    parts.into_iter().map(|part| (part.step.clone(), part)).collect()
}
