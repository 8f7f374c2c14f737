//! Finished pods that are not in their Job's counters yet: deleted before they had a node, finished by a write that
//! did not count them, or left behind by a deleted Job. Also releases retained pods that the Job no longer needs.

use std::sync::Arc;

use bosun_core::admission::deletion;
use bosun_core::admission::lost_pods;
use bosun_core::kinds::job::pods::{
    completion_index, failures_of_index, has_tracking_finalizer, ignored_failures_of_index,
    remove_tracking_finalizer,
};
use bosun_core::kinds::job::retained_pods::{self, ends_its_job, is_needed, is_retained};
use bosun_core::kinds::job::{self, counting, counts_ending_pods};
use bosun_core::kinds::pod;
use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Object, Resource};

use super::context::JobContext;
use super::{PODS_PER_PLAN, name_of_job};
use crate::controller::namespace_lives;

/// Counts such pods. The count and the removal of the pod's finalizer are in one transaction.
pub(super) fn plan(context: &JobContext<'_>) -> Plan {
    let counts_no_more =
        job::outcome_of(context.job).is_some() || job::has_condition(&context.status, "SuccessCriteriaMet");
    let is_due = |pod: &&&Arc<Pod>| {
        let at_deletion =
            counts_no_more || counts_ending_pods(context.job) || pod::spec(pod).node_name.is_empty();
        has_tracking_finalizer(pod) && (pod::is_finished(pod) || (pod::is_terminating(pod) && at_deletion))
    };
    let mut plan = Plan::default();
    for pod in context.closing.iter().filter(is_due).take(PLAN_OBJECTS_MAX / 3) {
        let mut settled = pod.as_ref().clone();
        let count = counting::count_and_untrack(Some(context.job), &mut settled);
        plan.writes.extend(count.map(Write::Count));
        let write = write_of(pod, settled);
        plan.writes
            .extend(lost_pods::of_removed(context.snapshot, pod, &write, context.now));
        plan.writes.push(write);
    }
    if plan.writes.is_empty() {
        let done = no_longer_needed(context).into_iter().take(PODS_PER_PLAN);
        plan.writes.extend(done.map(release));
    }
    plan
}

/// The retained pods that the Job does not read any more.
fn no_longer_needed<'a>(context: &JobContext<'a>) -> Vec<&'a Arc<Pod>> {
    let mut kept = context
        .closing
        .iter()
        .copied()
        .filter(|pod| is_retained(pod))
        .peekable();
    if kept.peek().is_none() {
        return Vec::new();
    }
    let tries = |pod: &Pod| failures_of_index(pod).saturating_add(ignored_failures_of_index(pod));
    let has_successor = |pod: &Pod| {
        let mut others = context
            .open
            .iter()
            .filter(|other| completion_index(other) == completion_index(pod));
        others.any(|other| tries(other) > tries(pod))
    };
    let goes_on = namespace_lives(context.snapshot, &context.job.metadata().namespace);
    let is_done = |pod: &Pod| {
        !goes_on || !is_needed(context.job, pod) || (!ends_its_job(context.job, pod) && has_successor(pod))
    };
    kept.filter(|pod| is_done(pod)).collect()
}

/// True for a pod with a finalizer that only a Job removes, whose Job does not exist.
pub(super) fn is_abandoned(snapshot: &Snapshot, pod: &Pod) -> bool {
    let is_gone = |job| snapshot.find::<Job>(&pod.metadata().namespace, job).is_none();
    waits_for_job(pod) && name_of_job(pod).is_some_and(is_gone)
}

/// Removes these finalizers.
pub(super) fn release_abandoned(pod: &Arc<Pod>) -> Plan {
    Plan {
        writes: vec![release(pod)],
        ..Plan::default()
    }
}

/// The pods that a deleted Job left behind with such finalizers.
pub(super) fn abandoned_by(snapshot: &Snapshot, job: &Job) -> Vec<Key> {
    let metadata = job.metadata();
    let owned = snapshot.open_pods_of(&metadata.uid);
    let pods = owned.chain(snapshot.uncontrolled_pods(&metadata.namespace));
    pods.filter(|pod| is_abandoned(snapshot, pod))
        .map(|pod| pod.key())
        .collect()
}

/// True for a pod with a finalizer that only a Job removes.
pub(super) fn waits_for_job(pod: &Pod) -> bool {
    has_tracking_finalizer(pod) || is_retained(pod)
}

fn release(pod: &Arc<Pod>) -> Write {
    let mut free = pod.as_ref().clone();
    remove_tracking_finalizer(&mut free);
    retained_pods::release(&mut free);
    write_of(pod, free)
}

fn write_of(pod: &Arc<Pod>, changed: Pod) -> Write {
    deletion::write_of(&Object::from(pod.clone()), changed.into())
}
