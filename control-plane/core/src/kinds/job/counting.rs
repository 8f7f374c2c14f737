//! What a finished pod adds to its Job's counters. Every transaction that finishes a pod uses this rule.
//!
//! Each pod counts exactly once, because one transaction writes the pod's last status, adds to the counters, and
//! removes the tracking finalizer (see `admission::pod_status`). A pod without the finalizer is counted already, or
//! never will be.

use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::log::Count;

use super::failure_policy::{self, Action};
use super::node_losses::{self};
use super::pods::{
    belongs_to_job, completion_index, failures_of_index, has_tracking_finalizer, remove_tracking_finalizer,
};
use super::{counts_ending_pods, is_managed_here, retained_pods};
use crate::kinds::{job, pod};

/// Counts a pod that is about to be written: returns what its Job has to add, and removes the tracking finalizer from
/// the pod. Both belong into one transaction.
pub fn count_and_untrack(job: Option<&Job>, pod: &mut Pod) -> Option<Count> {
    let count = job.and_then(|job| count(job, pod));
    remove_tracking_finalizer(pod);
    if let Some(job) = job.filter(|job| belongs_to_job(job, pod)) {
        retained_pods::retain(job, pod);
    }
    count
}

/// What `job` has to add to its counters for a pod that is about to be written; `None` when it adds nothing.
///
/// A failed pod adds to `failed`, a succeeded one to `succeeded`. A pod that is being deleted counts as failed from
/// the beginning of its deletion, unless the Job replaces only failed pods and continues. Nothing is added for a pod
/// that is counted already (no finalizer), belongs to another Job (by uid), has no valid index in an Indexed Job, or
/// is ignored by the pod failure policy; nor after the Job has finished or met its success criteria. Source:
/// Kubernetes' Job tracking. A pod that was lost with its node adds to [`node_losses`] instead of `failed`.
pub fn count(job: &Job, pod: &Pod) -> Option<Count> {
    let status = job::status(job);
    if !has_tracking_finalizer(pod)
        || !belongs_to_job(job, pod)
        || !is_managed_here(job)
        || job::outcome_of(job).is_some()
        || job::has_condition(status, "SuccessCriteriaMet")
    {
        return None;
    }
    let count = Count {
        namespace: job.metadata().namespace.clone(),
        job: job.metadata().name.clone(),
        job_uid: job.metadata().uid.clone(),
        ..Count::default()
    };
    let spec = job::spec(job);
    let index = if job::is_indexed(spec) {
        Some(valid_index(job, pod)?)
    } else {
        None
    };
    // Such a pod was stopped, so its exit code says nothing about its work.
    let is_stopped_by_failure = pod::is_terminating(pod) && job::has_condition(status, "FailureTarget");
    if pod::status(pod).phase == pod::phase::SUCCEEDED && !is_stopped_by_failure {
        return Some(Count {
            succeeded: 1,
            completed_index: index,
            ..count
        });
    }
    let failed = pod::status(pod).phase == pod::phase::FAILED;
    if !failed
        && !(pod::is_terminating(pod) && (counts_ending_pods(job) || pod::spec(pod).node_name.is_empty()))
    {
        return None;
    }
    let action = failure_policy::decide(job, pod).map(|decision| decision.action);
    if action.is_none()
        && let Some(scheduled) = node_losses::scheduled_time_if_excused(job, pod)
    {
        return Some(Count {
            lost_node: pod::spec(pod).node_name.clone(),
            scheduled_time: Some(scheduled),
            ..count
        });
    }
    match action {
        Some(Action::Ignore) => None,
        Some(Action::FailIndex) => Some(Count {
            failed: 1,
            failed_index: index,
            ..count
        }),
        Some(Action::FailJob | Action::Count) | None => {
            let failed_index = index.filter(|_| {
                spec.backoff_limit_per_index
                    .is_some_and(|limit| failures_of_index(pod).saturating_add(1) > limit)
            });
            Some(Count {
                failed: 1,
                failed_index,
                ..count
            })
        }
    }
}

/// The pod's completion index, if the Job has that index.
fn valid_index(job: &Job, pod: &Pod) -> Option<i32> {
    completion_index(pod).filter(|index| *index < job::spec(job).completions.unwrap_or(0))
}

#[cfg(test)]
#[path = "counting_tests.rs"]
mod tests;
