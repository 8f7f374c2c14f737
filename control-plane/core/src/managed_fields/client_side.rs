//! Client-side apply, and how server-side apply takes over from it.
//!
//! `kubectl apply` merges in the client. It keeps the manifest that it applied last in an annotation, and removes what that
//! manifest had and a new one lacks. `bosun apply` by server-side apply
//! counts these fields as its own, so that it removes them, too.

use bosun_proto::Object;
use serde_json::{Map, Value, json};

use super::difference::Difference;
use super::field_set::FieldSet;
use super::managers::{Operation, Share};
use super::{FieldManager, Model, managed_part, string_data};
pub(crate) use crate::kinds::metadata::LAST_APPLIED;

/// The manager of the fields that an object had before its first apply, if it had no managers. Source: Kubernetes.
pub(super) const BEFORE_FIRST_APPLY: &str = "before-first-apply";
/// The manager name of client-side `kubectl apply`.
const KUBECTL_CLIENT_SIDE: &str = "kubectl-client-side-apply";

/// The fields that client-side apply has set in an object.
pub(super) struct LastApplied {
    /// The fields that the manifest has.
    pub(super) fields: FieldSet,
    /// The same, with the defaults that the server has added.
    completed: FieldSet,
}

impl LastApplied {
    /// The fields from the annotation of an object, if it has one.
    pub(super) fn of(stored: &Object, model: Model<'_>, manager: &FieldManager) -> Option<Self> {
        let text = stored.metadata().annotations.get(LAST_APPLIED)?;
        // An unreadable annotation counts as if nothing had been applied.
        let manifest: Value = serde_json::from_str(text).unwrap_or_default();
        let completed = managed_part(model, model.with_defaults(manifest.clone()), manager);
        let structure = model.structure(stored);
        let nothing = Value::Object(Map::new());
        let mut last_applied = Self {
            fields: structure.set_by(&managed_part(model, manifest, manager)),
            completed: Difference::between(structure, &nothing, &completed).set,
        };
        if matches!(stored, Object::Secret(_)) {
            string_data::fields_as_data(&mut last_applied.fields);
            string_data::fields_as_data(&mut last_applied.completed);
        }
        Some(last_applied)
    }

    /// Removes these fields from managers that only have them because of client-side apply.
    pub(super) fn take_from(&self, shares: &mut [Share]) {
        for share in shares {
            let is_stand_in =
                [BEFORE_FIRST_APPLY, KUBECTL_CLIENT_SIDE].contains(&share.manager.name.as_str());
            if is_stand_in && share.operation == Operation::Update {
                share.fields.remove(&self.completed);
            }
        }
    }
}

/// Whether a manager applies the same fields as last time. An empty map of annotations does not count, because kubectl adds one to the
/// manifest in [`LAST_APPLIED`] if it has none.
pub(super) fn are_same(fields: &FieldSet, last: &FieldSet) -> bool {
    let annotations = FieldSet::from_json(&json!({"f:metadata": {"f:annotations": {}}}));
    let counted = |set: &FieldSet| {
        let mut set = set.clone();
        set.remove(&annotations);
        set
    };
    counted(fields) == counted(last)
}
