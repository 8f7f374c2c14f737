//! What marks a Job as a step of a pipeline's run, and the conditions that only such Jobs have.

use bosun_proto::batch_v1::{Job, JobCondition, JobStatus};
use bosun_proto::meta_v1::ObjectMeta;

use super::{JobOutcome, condition, predecessors, status};
use crate::cron;

/// Label: the name of the run, which is that of the first Job of its first step.
pub const RUN_LABEL: &str = "bosun.dev/pipeline-run";
/// Annotation: the steps of the run in order, each with the number of the last retry that ran it: `extract,load=1,report=1`.
/// It shows which Jobs are missing from a run.
pub const STEPS_ANNOTATION: &str = "bosun.dev/pipeline-steps";
/// Annotation: the steps that have no Job in the run, because their wait could not end: `report,mail`.
pub const BLOCKED_ANNOTATION: &str = "bosun.dev/blocked-steps";
/// Annotation with the value `true`: a person asks to stop this step.
pub const STOP_ANNOTATION: &str = "bosun.dev/stop";
/// Annotation with the value `true`: the step was a part of the cleanup when its Job was created. Earlier Jobs may be deleted since.
pub(crate) const CLEANUP_ANNOTATION: &str = "bosun.dev/cleanup-step";
/// Annotation of a client's retry: the step that runs again, however it has ended.
pub const RETRY_FROM_ANNOTATION: &str = "bosun.dev/retry-from";
/// Annotation of a CronJob, copied to the Jobs of a run: how long the whole run may take.
pub const RUN_DEADLINE_ANNOTATION: &str = "bosun.dev/run-deadline";
/// The condition that all Jobs of a run get when the last one has ended. Its reason is the result of the run.
pub const RUN_ENDED: &str = "bosun.dev/RunEnded";
/// On a complete Job whose step a retry has repeated. Its success no longer counts, even if the Jobs of that retry are deleted.
pub(crate) const SUPERSEDED_ANNOTATION: &str = "bosun.dev/superseded";
/// With the name of a step, the condition that says that this step has succeeded. Its message is the step's result.
pub const RESULT_PREFIX: &str = "bosun.dev/result.";
/// The reason of a Job that did not start, because an earlier step has ended the other way.
pub const SKIPPED: &str = "Skipped";
/// The reason of a Job that has ended because of [`STOP_ANNOTATION`].
pub const STOPPED: &str = "Stopped";

/// The name of the run that a Job or its record belongs to.
pub fn run_of(metadata: &ObjectMeta) -> Option<&str> {
    metadata.labels.get(RUN_LABEL).map(String::as_str)
}

/// The entries of [`STEPS_ANNOTATION`]. A step that was not retried has the number 0.
pub fn steps_of(metadata: &ObjectMeta) -> impl Iterator<Item = (&str, u32)> {
    let text = metadata.annotations.get(STEPS_ANNOTATION);
    text.into_iter().flat_map(|text| text.split(',')).map(|entry| {
        let (step, retry) = entry.split_once('=').unwrap_or((entry, ""));
        (step, retry.parse().unwrap_or(0))
    })
}

/// The name of the pipeline that a Job belongs to, which is that of its first step.
pub fn pipeline_of(metadata: &ObjectMeta) -> Option<&str> {
    run_of(metadata)?;
    steps_of(metadata).next().map(|(first, _)| first)
}

/// The number of the retry of its run that has created a Job; 0 for the first Jobs.
pub fn retry_of(metadata: &ObjectMeta) -> u32 {
    steps_of(metadata).map(|(_, retry)| retry).max().unwrap_or(0)
}

/// Makes a Job, or its record, a part of a run.
pub fn mark<'a>(metadata: &mut ObjectMeta, run: &str, steps: impl Iterator<Item = (&'a str, u32)>) {
    let entries = steps.map(|(step, retry)| match retry {
        0 => step.to_owned(),
        _ => format!("{step}={retry}"),
    });
    let text = entries.collect::<Vec<_>>().join(",");
    metadata.labels.insert(RUN_LABEL.to_owned(), run.to_owned());
    metadata.annotations.insert(STEPS_ANNOTATION.to_owned(), text);
}

/// The entries of [`BLOCKED_ANNOTATION`].
pub fn blocked_steps(metadata: &ObjectMeta) -> impl Iterator<Item = &str> {
    let text = metadata.annotations.get(BLOCKED_ANNOTATION);
    text.into_iter().flat_map(|text| text.split(','))
}

/// Writes [`BLOCKED_ANNOTATION`] into a Job or its record, if there are such steps.
pub fn mark_blocked<'a>(metadata: &mut ObjectMeta, steps: impl Iterator<Item = &'a str>) {
    let text = steps.collect::<Vec<_>>().join(",");
    if !text.is_empty() {
        metadata.annotations.insert(BLOCKED_ANNOTATION.to_owned(), text);
    }
}

/// Whether a Job outlasts the stop and the deadline of its run, as alarms and cleanups do.
pub fn is_cleanup(metadata: &ObjectMeta) -> bool {
    // Jobs of 0.4.0 lack the annotation.
    let named = predecessors(metadata).unwrap_or_default();
    metadata.annotations.contains_key(CLEANUP_ANNOTATION)
        || named
            .iter()
            .any(|named| named.wanted.is_met_by(JobOutcome::Failed))
}

/// Takes the copy of a Job out of the run of its original.
pub fn unmark(metadata: &mut ObjectMeta) {
    if metadata.labels.remove(RUN_LABEL).is_some() {
        for name in [
            STEPS_ANNOTATION,
            BLOCKED_ANNOTATION,
            CLEANUP_ANNOTATION,
            STOP_ANNOTATION,
            RUN_DEADLINE_ANNOTATION,
        ] {
            metadata.annotations.remove(name);
        }
    }
}

/// Whether a Job has ended as [`SKIPPED`].
pub fn is_skipped(job: &Job) -> bool {
    condition(status(job), "Failed").is_some_and(|failed| failed.reason == SKIPPED)
}

/// Whether a Job has ended as [`STOPPED`].
pub fn is_stopped(job: &Job) -> bool {
    condition(status(job), "Failed").is_some_and(|failed| failed.reason == STOPPED)
}

/// The condition [`RUN_ENDED`].
pub fn run_end(job: &Job) -> Option<&JobCondition> {
    condition(status(job), RUN_ENDED)
}

/// The conditions with the results of a Job's own step and of the steps before it, each with the name of its step.
pub fn results(status: &JobStatus) -> impl Iterator<Item = (&str, &JobCondition)> {
    let conditions = status.conditions.iter();
    conditions.filter_map(|found| Some((found.r#type.strip_prefix(RESULT_PREFIX)?, found)))
}

/// Reads the value of [`RUN_DEADLINE_ANNOTATION`].
pub fn deadline_seconds(text: &str) -> Result<i64, String> {
    let span = cron::duration(text).map_err(|problem| format!("{problem}; write it like 90m or 6h"))?;
    match span.num_seconds() {
        seconds @ 1.. => Ok(seconds),
        _ => Err(format!("{text} is too short: 1s at least")),
    }
}
