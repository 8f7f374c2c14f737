//! Deletes pods of a Job, and chooses which ones when there are too many.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_core::admission::review::may_delete;
use bosun_core::admission::{Propagation, deletion};
use bosun_core::kinds::job::pods::{completion_index, remove_tracking_finalizer};
use bosun_core::kinds::{job, pod};
use bosun_core::state::Write;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Object, Resource};

use super::context::{Draft, JobContext};
use crate::pod_names;

/// Whether a deleted pod adds to the Job's failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Counted {
    /// It does, once it has stopped.
    Yes,
    /// It does not: the same write removes its tracking finalizer.
    No,
}

/// Begins the deletion of active pods.
pub(super) fn delete(context: &JobContext<'_>, draft: &mut Draft, victims: &[&Arc<Pod>], counted: Counted) {
    let mut names = Vec::new();
    for victim in victims {
        let mut stored = Object::from((*victim).clone());
        if !may_delete(context.snapshot, &stored) {
            continue;
        }
        names.push(victim.metadata().name.as_str());
        if let (Counted::No, Object::Pod(pod)) = (counted, &mut stored) {
            remove_tracking_finalizer(Arc::make_mut(pod));
        }
        let Some(write) = deletion::begin(&stored, Propagation::Background, None, context.now) else {
            continue;
        };
        draft.active -= 1;
        draft.ready -= usize::from(pod::is_ready(victim));
        draft.terminating += usize::from(matches!(write, Write::Replace { .. }));
        draft.plan.writes.push(write);
    }
    if let Some(message) = pod_names::sentence("Deleted", &names) {
        let uid = &context.job.metadata().uid;
        draft.plan.note(&context.key(), uid, "SuccessfulDelete", message);
    }
}

/// The pods to delete so that `keep` are left: first pods of an Indexed Job whose index is invalid or has another
/// pod, then those that have made the least progress.
pub(super) fn surplus<'a>(context: &JobContext<'a>, keep: usize) -> Vec<&'a Arc<Pod>> {
    if context.active.len() <= keep && !job::is_indexed(context.spec) {
        return Vec::new();
    }
    let mut ranked = context.active.clone();
    ranked.sort_by_key(|pod| rank(pod));
    let mut misplaced: Vec<&Arc<Pod>> = Vec::new();
    if job::is_indexed(context.spec) {
        let mut taken = BTreeSet::new();
        let completions = context.spec.completions.unwrap_or(0);
        // From the end, so that of two pods of one index the one with more progress stays.
        for place in (0..ranked.len()).rev() {
            let index = completion_index(ranked[place]).filter(|index| *index < completions);
            if !index.is_some_and(|index| taken.insert(index)) {
                misplaced.push(ranked.remove(place));
            }
        }
    }
    let also = ranked.len().saturating_sub(keep);
    misplaced.extend(ranked.into_iter().take(also));
    misplaced
}

/// Pods with a lower rank are deleted first: without a node, pending, not ready, ready for a shorter time, restarted
/// more often, newer; then by name. Source: Kubernetes' ranking of active pods.
fn rank(pod: &Pod) -> impl Ord + use<> {
    let assigned = !pod::spec(pod).node_name.is_empty();
    let running = pod::status(pod).phase == pod::phase::RUNNING;
    let ready_for = std::cmp::Reverse(
        pod::condition(pod, "Ready")
            .filter(|ready| ready.status == "True")
            .and_then(|ready| ready.last_transition_time),
    );
    let containers = pod::status(pod).container_statuses.iter();
    let restarts = std::cmp::Reverse(containers.map(|container| container.restart_count).max());
    let age = std::cmp::Reverse(pod.metadata().creation_timestamp);
    (
        assigned,
        running,
        pod::is_ready(pod),
        ready_for,
        restarts,
        age,
        pod.metadata().name.clone(),
    )
}
