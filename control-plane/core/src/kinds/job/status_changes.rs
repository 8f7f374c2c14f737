//! What a client may write to a Job's status. This matters when another controller manages the Job
//! (`spec.managedBy`). Source of the rules: Kubernetes' Job status validation.

use bosun_proto::batch_v1::{Job, JobSpec, JobStatus};

use super::{Indexes, has_condition, is_indexed, spec, status};
use crate::validation::check::Check;

pub(super) fn check_status_update(check: &mut Check, old_job: &Job, new_job: &Job) {
    let (old, new) = (status(old_job), status(new_job));
    let wrong = |status: &JobStatus| {
        Check::collect(|check| check.at("status", |check| check_status(check, spec(new_job), status)))
    };
    // Errors that the stored status has already do not prevent other changes.
    let before = wrong(old);
    for error in wrong(new).into_iter().filter(|error| !before.contains(error)) {
        check.error(error.kind, &error.field, error.message);
    }
    check.at("status", |check| {
        check_progress(check, spec(old_job).suspend == Some(true), old, new);
    });
}

/// Counters never decrease, and a finished Job stays finished.
fn check_progress(check: &mut Check, is_suspended: bool, old: &JobStatus, new: &JobStatus) {
    if new.failed < old.failed {
        let message = format!(
            "{} is less than the {} that were counted already",
            new.failed, old.failed
        );
        check.invalid("failed", message);
    }
    for terminal in ["Complete", "Failed", "FailureTarget"] {
        if has_condition(old, terminal) && !has_condition(new, terminal) {
            check.invalid("conditions", format!("a Job for which {terminal} holds keeps it"));
        }
    }
    if old.completion_time.is_some() && old.completion_time != new.completion_time {
        check.invalid("completionTime", "may not be changed once it is set");
    }
    if old.start_time.is_some() && old.start_time != new.start_time && !is_suspended {
        check.invalid("startTime", "may be changed only while the Job is suspended");
    }
}

fn check_status(check: &mut Check, spec: &JobSpec, status: &JobStatus) {
    let ready = status.ready.unwrap_or(0);
    for (field, number) in [
        ("active", status.active),
        ("succeeded", status.succeeded),
        ("failed", status.failed),
        ("ready", ready),
        ("terminating", status.terminating.unwrap_or(0)),
    ] {
        check.not_negative(field, number);
    }
    if ready > status.active.max(0) {
        check.invalid("ready", "cannot be more than active");
    }
    check_indexes(check, spec, status);
    check_conditions(check, status);
    let is_complete = has_condition(status, "Complete");
    match status.completion_time {
        Some(_) if !is_complete => check.invalid("completionTime", "is set only when the Job is Complete"),
        None if is_complete => check.required("completionTime", "a Job that is Complete says since when"),
        Some(end) if status.start_time.is_some_and(|start| end < start) => {
            check.invalid("completionTime", "cannot be before startTime");
        }
        _ => {}
    }
    if is_complete || has_condition(status, "Failed") {
        check_end(check, status);
    }
}

fn check_indexes(check: &mut Check, spec: &JobSpec, status: &JobStatus) {
    let completions = spec.completions.unwrap_or(0);
    let mut read = |field: &str, text: &str| match Indexes::parse(text) {
        Err(malformed) => {
            check.invalid(field, malformed.to_string());
            None
        }
        Ok(indexes) if is_indexed(spec) && indexes.last().is_some_and(|last| last >= completions) => {
            check.invalid(
                field,
                format!("the highest index is {}", completions.saturating_sub(1)),
            );
            None
        }
        Ok(indexes) => Some(indexes),
    };
    let completed = read("completedIndexes", &status.completed_indexes);
    let failed = status
        .failed_indexes
        .as_ref()
        .and_then(|text| read("failedIndexes", text));
    if !is_indexed(spec) && completed.as_ref().is_some_and(|completed| !completed.is_empty()) {
        check.invalid("completedIndexes", "needs spec.completionMode Indexed");
    }
    if spec.backoff_limit_per_index.is_none() && status.failed_indexes.is_some() {
        check.invalid("failedIndexes", "needs spec.backoffLimitPerIndex");
    }
    if let (Some(completed), Some(failed)) = (completed, failed)
        && let Some(both) = failed.lowest_common(&completed)
    {
        check.invalid(
            "failedIndexes",
            format!("index {both} is among completedIndexes, too"),
        );
    }
}

fn check_conditions(check: &mut Check, status: &JobStatus) {
    let holds = |condition_type| has_condition(status, condition_type);
    for (success, failure) in [
        ("Complete", "Failed"),
        ("Complete", "FailureTarget"),
        ("SuccessCriteriaMet", "Failed"),
        ("SuccessCriteriaMet", "FailureTarget"),
    ] {
        if holds(success) && holds(failure) {
            check.invalid("conditions", format!("{success} and {failure} cannot both hold"));
        }
    }
    for (end, first) in [("Complete", "SuccessCriteriaMet"), ("Failed", "FailureTarget")] {
        if holds(end) && !holds(first) {
            check.invalid("conditions", format!("{first} must hold before {end} does"));
        }
    }
}

/// A finished Job has a start time, no active or terminating pods, and no uncounted ones.
fn check_end(check: &mut Check, status: &JobStatus) {
    for (field, count) in [
        ("active", status.active),
        ("terminating", status.terminating.unwrap_or(0)),
    ] {
        if count > 0 {
            check.invalid(field, "must be 0 when the Job has finished");
        }
    }
    if status.start_time.is_none() {
        check.required("startTime", "a Job that has finished says when it started");
    }
    let uncounted = status.uncounted_terminated_pods.as_ref();
    if uncounted.is_some_and(|pods| !pods.succeeded.is_empty() || !pods.failed.is_empty()) {
        check.invalid(
            "uncountedTerminatedPods",
            "must be empty when the Job has finished",
        );
    }
}
