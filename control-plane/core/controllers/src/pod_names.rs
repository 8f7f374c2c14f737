//! Chooses names for new pods, and lists names of pods in notes.

use std::sync::Arc;

use bosun_core::plan::Plan;
use bosun_core::stamp::DerivedNames;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::ObjectMeta;

/// A note names at most this many pods, and counts the others.
const NAMED_MAX: usize = 10;

/// Names for the new pods of one plan. The decision chooses them itself, so that its note can list them.
///
/// They depend on the version of the state: the same decision gives the same names, and no other decision does. The
/// owner's own version would not do, as it stays the same when one pod replaces another.
pub(crate) struct NewNames<'a> {
    snapshot: &'a Snapshot,
    namespace: &'a str,
    derived: DerivedNames,
    given: Vec<String>,
}

impl<'a> NewNames<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, owner: &'a ObjectMeta) -> Self {
        Self {
            snapshot,
            namespace: &owner.namespace,
            derived: DerivedNames::new(&owner.uid, snapshot.version()),
            given: Vec::new(),
        }
    }

    /// A name that no pod has, and none gets in this plan.
    pub(crate) fn give(&mut self, generate_name: &str) -> String {
        let mut name = self.derived.draw(generate_name);
        while self.snapshot.find::<Pod>(self.namespace, &name).is_some() {
            name = self.derived.draw(generate_name);
        }
        self.given.push(name.clone());
        name
    }

    /// The names so far, in order.
    pub(crate) fn given(&self) -> &[String] {
        &self.given
    }
}

/// Adds notes to a plan that name the pods which it creates and deletes. They become Events of the owner.
pub(crate) fn note_changes<O: Resource>(
    plan: &mut Plan,
    owner: &Arc<O>,
    created: &[String],
    deleted: &[String],
) {
    for (reason, what, names) in [
        ("SuccessfulCreate", "Created", created),
        ("SuccessfulDelete", "Deleted", deleted),
    ] {
        if let Some(message) = sentence(what, names) {
            plan.note(&owner.key(), &owner.metadata().uid, reason, message);
        }
    }
}

/// `Created 1 pod`; `None` when there is none.
pub(crate) fn number(what: &str, count: usize) -> Option<String> {
    match count {
        0 => None,
        1 => Some(format!("{what} 1 pod")),
        _ => Some(format!("{what} {count} pods")),
    }
}

/// `Created pod: x-abcde`, or `Created 12 pods:` with the first ten and how many more; `None` when there is none.
pub(crate) fn sentence(what: &str, names: &[impl AsRef<str>]) -> Option<String> {
    let named: Vec<&str> = names.iter().take(NAMED_MAX).map(AsRef::as_ref).collect();
    let named = named.join(", ");
    Some(match names.len() {
        0 => return None,
        1 => format!("{what} pod: {named}"),
        count if count <= NAMED_MAX => format!("{what} {count} pods: {named}"),
        count => format!("{what} {count} pods: {named} and {} more", count - NAMED_MAX),
    })
}
