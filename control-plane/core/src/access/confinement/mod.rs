//! Makes a role in one namespace end at that namespace, unless the namespace is labelled `privileged`.
//!
//! Servers mark what a caller without full control writes. A marked pod is held to the level `baseline`, and runs only on a node that
//! isolates it. [`privilege`] finds the workloads that have power beyond their namespace, and [`caller`] keeps such callers away from them.

mod caller;
mod privilege;

use bosun_proto::core_v1::Namespace;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Resource};

pub use caller::{LimitedCaller, check_account};
pub(crate) use privilege::{WORKLOADS, why_privileged};

use crate::kinds::pod_security::{ENFORCE_LABEL, PodSecurityLevel, PodSecurityMode, level};
use crate::kinds::{self, pod_metadata};
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// The mark. It is in the template of a workload, so that each pod has it whatever becomes of its owner.
const CONFINED: &str = "bosun.dev/confined";

/// The level that a pod with this metadata has to meet.
pub fn enforced_level(
    snapshot: &Snapshot,
    namespace: &str,
    metadata: Option<&ObjectMeta>,
) -> PodSecurityLevel {
    let by_author = if metadata.is_some_and(is_marked) {
        PodSecurityLevel::Baseline
    } else {
        PodSecurityLevel::Privileged
    };
    labelled_level(snapshot, namespace).unwrap_or(by_author)
}

/// Refuses a marked workload that is privileged, and a privileged workload that would run marked content. `old` is the stored object
/// of an update.
pub(crate) fn check(snapshot: &Snapshot, old: Option<&Object>, new: &Object) -> Result<(), Refusal> {
    let namespace = &new.metadata().namespace;
    let is_unchanged = |old: &Object| has_same_pods(old, new) && is_confined(old) == is_confined(new);
    if kinds::pod_spec_and_path(new).is_none()
        || !applies(snapshot, namespace)
        || old.is_some_and(is_unchanged)
    {
        return Ok(());
    }
    let problem = if is_confined(new) {
        why_privileged(snapshot, new)
            .map(|why| format!("it {why}, which needs full control, and its author lacks that (annotation {CONFINED}); give it an image and no such privileges"))
    } else {
        let mut inputs = privilege::inputs(snapshot, new).into_iter();
        let marked = inputs.find(|key| snapshot.get(key).is_some_and(is_confined));
        marked.and_then(|input| {
            let why = why_privileged(snapshot, new)?;
            Some(format!("it {why}, and depends on {input}, which somebody without full control has written; check that object, and remove its annotation {CONFINED}"))
        })
    };
    problem.map_or(Ok(()), |problem| {
        Err(Refusal::Forbidden(
            new.key(),
            format!("{problem}, or {}", way_out(namespace)),
        ))
    })
}

/// Names the label that allows everything, and its price.
pub(crate) fn way_out(namespace: &str) -> String {
    format!(
        "an administrator can allow it with `bosun label namespace {namespace} {ENFORCE_LABEL}=privileged`, which lets everybody who may write \
         there take over the nodes"
    )
}

/// The level that the namespace's label enforces.
pub(crate) fn labelled_level(snapshot: &Snapshot, namespace: &str) -> Option<PodSecurityLevel> {
    let namespace = snapshot.find::<Namespace>("", namespace)?;
    let is_labelled = namespace.metadata().labels.contains_key(ENFORCE_LABEL);
    is_labelled.then(|| level(namespace, PodSecurityMode::Enforce))
}

fn applies(snapshot: &Snapshot, namespace: &str) -> bool {
    labelled_level(snapshot, namespace) != Some(PodSecurityLevel::Privileged) && !snapshot.awaits_migration()
}

fn has_same_pods(old: &Object, new: &Object) -> bool {
    kinds::pod_spec_and_path(old) == kinds::pod_spec_and_path(new)
}

fn is_confined(object: &Object) -> bool {
    pod_metadata(object).is_some_and(is_marked)
}

fn is_marked(metadata: &ObjectMeta) -> bool {
    metadata.annotations.contains_key(CONFINED)
}
