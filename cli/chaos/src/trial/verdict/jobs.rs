//! Judges whether Jobs and CronJobs have done their work.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::cron_job;
use bosun_core::kinds::job::node_losses::{lost_pods, scheduled_time_if_lost};
use bosun_core::kinds::job::step::SKIPPED;
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::Pod;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Resource as _, Time};

use super::counted;
use crate::trial::history::{History, was_not_needed};
use crate::trial::report::Status;
use crate::trial::schedule::{due_time, due_times, steps};

pub(super) fn of_job(history: &History, job: &Job) -> (Status, String) {
    let (spec, status) = (job::spec(job), job::status(job));
    let pods = history.controlled_by(&job.metadata().uid);
    let late = job::lost_work::stored(job).cloned().unwrap_or_default();
    match job::lost_work::settled_outcome(job) {
        None if job::outcome_of(job).is_some() => {
            let hint = if spec.backoff_limit == Some(0) {
                ". With a backoffLimit of 0 nothing runs again"
            } else {
                ""
            };
            (
                Status::Broken,
                format!("its result is unknown: {}{hint}", late.message),
            )
        }
        None if spec.suspend == Some(true) => (Status::Untested, "it is suspended".into()),
        None => (
            Status::Broken,
            format!(
                "not finished within --settle, with {} succeeded",
                status.succeeded
            ),
        ),
        Some(JobOutcome::Failed) if was_not_needed(job) => (
            Status::Untested,
            "it was skipped, because a Job before it has ended the other way".into(),
        ),
        Some(JobOutcome::Failed) => {
            let failure = job::condition(status, "Failed").cloned().unwrap_or_default();
            let was_lost = pods
                .filter_map(|seen| Pod::from_object(&seen.object))
                .any(|pod| scheduled_time_if_lost(pod).is_some());
            let hint = if was_lost && [spec.backoff_limit, spec.backoff_limit_per_index].contains(&Some(0)) {
                ". A pod was lost with its node, and with a backoffLimit of 0 nothing runs again"
            } else {
                ""
            };
            (
                Status::Broken,
                format!(
                    "failed: {}: {}{hint}",
                    failure.reason,
                    failure.message.trim_end_matches('.')
                ),
            )
        }
        Some(JobOutcome::Complete) => {
            let succeeded = pods.filter(|seen| seen.has_succeeded()).count();
            let succeeded = i32::try_from(succeeded).unwrap_or(i32::MAX).max(status.succeeded);
            let succeeded = succeeded + if late.result.is_empty() { 0 } else { late.succeeded };
            let wanted = spec.completions.unwrap_or(succeeded);
            if succeeded != wanted && spec.success_policy.is_none() {
                return (
                    Status::Broken,
                    format!("complete with {succeeded} succeeded pods instead of {wanted}"),
                );
            }
            let (lost, failed) = (lost_pods(status), status.failed);
            (
                Status::Held,
                format!("complete with {succeeded} of {wanted}; pods lost: {lost}, failed: {failed}"),
            )
        }
    }
}

/// What has become of one Job of a CronJob.
#[derive(PartialEq)]
enum Run {
    Complete,
    /// It was skipped, or is suspended.
    NotNeeded,
    /// It was deleted unfinished, as `concurrencyPolicy: Replace` does.
    Replaced,
    Unfinished(String),
    Failed(String),
}

/// Whether the runs up to `end` have started and ended.
pub(super) fn is_settled(history: &History, cron_job: &CronJob, end: Time) -> bool {
    let (runs, last) = (
        runs(history, cron_job, &[]),
        cron_job::status(cron_job).last_schedule_time,
    );
    due_times(history, cron_job, end)
        .last()
        .is_none_or(|due| last >= Some(*due))
        && !runs
            .iter()
            .any(|(time, run)| *time <= end && matches!(run, Run::Unfinished(_)))
        && has_recovered(&runs, end)
}

pub(super) fn of_cron_job(
    history: &History,
    cron_job: &CronJob,
    records: &[JobRecord],
    end: Time,
) -> (Status, String) {
    let (due, runs) = (
        due_times(history, cron_job, end),
        runs(history, cron_job, records),
    );
    let judged = || runs.iter().filter(|(time, _)| *time <= end);
    let started: BTreeSet<Time> = judged().map(|(time, _)| *time).collect();
    let (forbidden, missed): (Vec<Time>, Vec<Time>) = due
        .iter()
        .filter(|time| !started.contains(time))
        .partition(|time| is_forbidden(history, cron_job, **time));
    let mut problems = Vec::new();
    if runs.is_empty() && !missed.is_empty() {
        problems.push("it got no Job at all; check the quotas, and the steps that it waits for".into());
    } else if let Some(first) = missed.first() {
        problems.push(format!(
            "{} missed, the first at {first}; of the runs that come due while no server leads, only the latest is made up for, unless \
             bosun.dev/catch-up is all",
            missed.len()
        ));
    }
    for time in &started {
        let count = judged().filter(|(other, _)| other == time).count();
        // Jitter, and steps that are created late, allow Jobs beyond both ends.
        if count > 1 || (!due.contains(time) && (due.first()..due.last()).contains(&Some(time))) {
            problems.push(format!("{} for {time}", counted(count, "Job")));
        }
    }
    let failed: Vec<&String> = judged()
        .filter_map(|(_, run)| match run {
            Run::Unfinished(why) | Run::Failed(why) => Some(why),
            Run::Complete | Run::NotNeeded | Run::Replaced => None,
        })
        .collect();
    if let Some(first) = failed.first() {
        problems.push(format!(
            "{} did not complete, such as {first}",
            counted(failed.len(), "Job")
        ));
    }
    if !has_recovered(&runs, end) {
        problems.push("no run has completed after the last one that was replaced".into());
    }
    let ran = due.iter().filter(|time| started.contains(time)).count();
    let mut parts = vec![format!("{ran} of {} ran", counted(due.len(), "due time"))];
    let replaced = judged().filter(|(_, run)| *run == Run::Replaced).count();
    for (count, what) in [(forbidden.len(), "skipped"), (replaced, "replaced")] {
        parts.extend((count > 0).then(|| format!("{count} {what} by concurrencyPolicy")));
    }
    let ran = parts.join(", ");
    if !problems.is_empty() {
        (Status::Broken, format!("{ran}; {}", problems.join("; ")))
    } else if due.is_empty() {
        (
            Status::Untested,
            "it was never due; use a longer --duration, or a schedule such as @every 20s".into(),
        )
    } else if runs.iter().any(|(_, run)| *run == Run::Complete) {
        (Status::Held, format!("{ran}, each once"))
    } else {
        (
            Status::Untested,
            "each of its Jobs was skipped or suspended".into(),
        )
    }
}

/// The Jobs of a CronJob, by their due times. Only a record tells of a Job that came and went while no server answered the trial.
fn runs(history: &History, cron_job: &CronJob, records: &[JobRecord]) -> Vec<(Time, Run)> {
    let (metadata, mut runs) = (cron_job.metadata(), BTreeMap::new());
    for record in records.iter().filter(|record| record.cron_job == metadata.name) {
        if let (Some(job), Ok(time)) = (&record.metadata, record.due_time.parse::<Time>())
            && job.namespace == metadata.namespace
        {
            let run = match record.result.as_str() {
                "Complete" => Run::Complete,
                // A lost pod makes the result of a replaced Job unknown.
                result if [result, &record.job_result].contains(&"Deleted") => Run::Replaced,
                SKIPPED => Run::NotNeeded,
                _ => Run::Failed(format!("job/{} failed: {}", job.name, record.reason)),
            };
            runs.insert((time, job.uid.as_str()), run);
        }
    }
    for seen in history.controlled_by(&metadata.uid) {
        let Some((job, time)) = Job::from_object(&seen.object).and_then(|job| Some((job, due_time(job)?)))
        else {
            continue;
        };
        let key = (time, seen.uid());
        let run = match of_job(history, job) {
            (Status::Held, _) => Run::Complete,
            (Status::Untested, _) => Run::NotNeeded,
            (Status::Broken, why) if seen.until.is_none() => {
                Run::Unfinished(format!("{} {why}", seen.name()))
            }
            (Status::Broken, why) if job::outcome_of(job).is_some() => {
                Run::Failed(format!("{} {why}", seen.name()))
            }
            (Status::Broken, _) => runs.remove(&key).unwrap_or(Run::Replaced),
        };
        runs.insert(key, run);
    }
    runs.into_iter().map(|((time, _), run)| (time, run)).collect()
}

/// A replaced run does no harm if a later one does the work.
fn has_recovered(runs: &[(Time, Run)], end: Time) -> bool {
    let replaced = runs
        .iter()
        .rposition(|(time, run)| *time <= end && *run == Run::Replaced);
    replaced.is_none_or(|last| {
        runs[last..]
            .iter()
            .any(|(_, run)| matches!(run, Run::Complete | Run::NotNeeded))
    })
}

/// Whether `concurrencyPolicy: Forbid` explains that a due time has no Job.
fn is_forbidden(history: &History, cron_job: &CronJob, time: Time) -> bool {
    let steps = steps(history, cron_job);
    let jobs = steps
        .iter()
        .flat_map(|step| history.controlled_by(&step.metadata().uid));
    let was_active = jobs.filter_map(|seen| Job::from_object(&seen.object)).any(|job| {
        due_time(job) < Some(time) && job::finished_at(job::status(job)).is_none_or(|ended| ended >= time)
    });
    was_active
        && steps
            .iter()
            .any(|step| cron_job::spec(step).concurrency_policy == "Forbid")
}
