//! The conditions of a namespace that is being deleted: what is left in it.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Namespace, NamespaceCondition};
use bosun_proto::scalars::Time;

use super::namespaced_kinds;

/// For each kind, the finalizers of at most this many objects are read: enough to name them, without a long search in
/// large namespaces.
const OBJECTS_ASKED_MAX: usize = 1_000;

/// Updates the conditions from the objects that are left. They name kinds and finalizers without counting them, so
/// that a large namespace is not written again for each removed object. Source of types and reasons: Kubernetes'
/// namespace deletion.
pub(super) fn update(snapshot: &Snapshot, namespace: &mut Namespace, name: &str, now: Time) {
    let mut kinds = Vec::new();
    let mut finalizers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for kind in namespaced_kinds() {
        for object in snapshot.list(kind, Some(name)).take(OBJECTS_ASKED_MAX) {
            let plural = object.plural();
            if kinds.last() != Some(&plural) {
                kinds.push(plural);
            }
            for finalizer in &object.metadata().finalizers {
                finalizers.entry(finalizer).or_default().insert(plural);
            }
        }
    }
    let held: Vec<String> = finalizers
        .into_iter()
        .map(|(finalizer, kinds)| format!("{finalizer} in {}", Vec::from_iter(kinds).join(", ")))
        .collect();
    // Clients wait for this type to see that the deletion has begun.
    let failure = match snapshot
        .deletion_limit()
        .and_then(|limit| limit.reason.as_deref())
    {
        Some(reason) => ["True", "ContentDeletionFailed", reason],
        None => [
            "False",
            "ContentDeleted",
            "what is in the namespace is being deleted",
        ],
    };
    set(namespace, "NamespaceDeletionContentFailure", failure, now);
    let left = format!("still there: {}", kinds.join(", "));
    let content = if kinds.is_empty() {
        ["False", "ContentRemoved", "the namespace is empty"]
    } else {
        ["True", "SomeResourcesRemain", &left]
    };
    set(namespace, "NamespaceContentRemaining", content, now);
    let waits = format!("waits for finalizers: {}", held.join("; "));
    let finalizers = if held.is_empty() {
        ["False", "ContentHasNoFinalizers", "no object has a finalizer"]
    } else {
        ["True", "SomeFinalizersRemain", &waits]
    };
    set(namespace, "NamespaceFinalizersRemaining", finalizers, now);
    // Discovery cannot fail here, but Kubernetes always lists these types.
    for (name, reason) in [
        ("NamespaceDeletionDiscoveryFailure", "ResourcesDiscovered"),
        (
            "NamespaceDeletionGroupVersionParsingFailure",
            "ParsedGroupVersions",
        ),
    ] {
        set(namespace, name, ["False", reason, "all kinds are known"], now);
    }
}

fn set(namespace: &mut Namespace, name: &str, [status, reason, message]: [&str; 3], now: Time) {
    let conditions = &mut namespace.status.get_or_insert_default().conditions;
    let present = conditions.iter().position(|present| present.r#type == name);
    let since = present
        .map(|place| &conditions[place])
        .filter(|present| present.status == status)
        .and_then(|present| present.last_transition_time);
    let condition = NamespaceCondition {
        r#type: name.into(),
        status: status.into(),
        last_transition_time: since.or(Some(now)),
        reason: reason.into(),
        message: message.into(),
    };
    match present {
        Some(place) => conditions[place] = condition,
        None => conditions.push(condition),
    }
}
