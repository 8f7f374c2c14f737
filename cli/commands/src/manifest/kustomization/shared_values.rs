//! When Kustomize adds a label or annotation at several paths of an object, these paths share one value. If a later step changes the
//! value at one path, it also changes at the others, even in a selector. Bosun does not imitate this, but notices where it matters.

use super::Unsupported;
use super::resource::{Missing, visit};
use anyhow::{Result, bail};
use serde_json::Value;
use std::collections::BTreeMap;

/// For each set of labels or annotations, the paths at which each of its names was new.
#[derive(Clone, Default)]
pub(super) struct SharedValues(Vec<BTreeMap<String, Vec<String>>>);

impl SharedValues {
    pub(super) fn begin_set(&mut self) {
        self.0.push(BTreeMap::new());
    }

    /// The current set has added a name to the mapping at a path.
    pub(super) fn add(&mut self, name: &str, path: &str) {
        if let Some(set) = self.0.last_mut() {
            set.entry(name.to_owned()).or_default().push(path.to_owned());
        }
    }

    /// Refuses a document in which shared values differ.
    pub(super) fn check(&self, json: &mut Value) -> Result<()> {
        for (name, paths) in self.0.iter().flatten() {
            let mut values = Vec::new();
            for path in paths {
                visit(json, path, Missing::Skip, &mut |pairs| {
                    values.extend(pairs.get(name).cloned());
                });
            }
            if values.iter().any(|value| *value != values[0]) {
                bail!(Unsupported(format!(
                    "{name} changes at only some of {}, but Kustomize would change it at all of them",
                    paths.join(", ")
                )));
            }
        }
        Ok(())
    }
}
