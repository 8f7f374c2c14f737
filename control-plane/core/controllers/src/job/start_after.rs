//! Jobs that start after others (`bosun.dev/after`), or after their [dependencies].
//!
//! The rule: the first time that a named Job succeeds or fails after the waiting Job was created counts, even if that
//! Job is deleted or recreated afterwards. So the transaction that finishes the named Job also writes the result into
//! a condition of each waiting Job. If there is no Job of that name, or it was deleted before it finished, the next
//! Job of that name counts. The Jobs of a pipeline's run are created together, so there a missing Job counts as failed.
//!
//! A waiting Job neither starts nor fails for an unmet condition while a named Job is unfinished. So a cleanup that waits for its
//! failure comes after all the work, and learns of each failure in that work.

use std::sync::Arc;

use bosun_core::job_dependencies;
use bosun_core::kinds::job::{self, AFTER_ANNOTATION, JobOutcome, Predecessor, is_waiting, step};
use bosun_core::kinds::problem::MISSING_JOB;
use bosun_core::kinds::{cron_job, depends_on, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::batch_v1::{CronJob, Job, JobCondition, JobStatus};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object, Resource};

use super::context::JobContext;
use super::result::JobResult;
use super::{PODS_PER_PLAN, finishing, job_of, name_of_job, pipeline_step, running};
use crate::dependencies;

/// The reason of a Job whose wait cannot end as it should.
const NOT_MET: &str = "AfterNotMet";

/// How a Job has ended, for the Jobs that name it. Source: Airflow's trigger rules, where `upstream_failed` counts as a failure and
/// `skipped` does not.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Succeeded,
    /// The Job has failed, or was skipped because a step that it needs has failed.
    Failed,
    /// The Job was skipped without such a failure.
    NotNeeded,
}

impl End {
    fn of(job: &Job, outcome: JobOutcome) -> Self {
        if outcome == JobOutcome::Complete {
            return Self::Succeeded;
        }
        let status = job::status(job);
        let is_skipped =
            job::condition(status, "FailureTarget").is_some_and(|target| target.reason == step::SKIPPED);
        let named = job::predecessors(job.metadata()).unwrap_or_default();
        let unmet: Vec<Self> = named
            .iter()
            .filter_map(|named| noted_end(status, &named.job).filter(|end| !end.meets(named)))
            .collect();
        // Older releases did not always record the end that has caused a skip.
        if is_skipped && !unmet.is_empty() && !unmet.contains(&Self::Failed) {
            Self::NotNeeded
        } else {
            Self::Failed
        }
    }

    fn meets(self, named: &Predecessor) -> bool {
        match self {
            Self::Succeeded => named.wanted.is_met_by(JobOutcome::Complete),
            Self::Failed => named.wanted.is_met_by(JobOutcome::Failed),
            Self::NotNeeded => Self::Succeeded.meets(named) && Self::Failed.meets(named),
        }
    }

    fn reason(self) -> &'static str {
        match self {
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
            Self::NotNeeded => "NotNeeded",
        }
    }

    fn words(self) -> &'static str {
        match self {
            Self::Succeeded => "has succeeded",
            Self::Failed => "has failed",
            Self::NotNeeded => "was not needed",
        }
    }
}

/// Starts the Job, fails it, or writes into its conditions what it waits for.
pub(super) fn plan(context: &JobContext<'_>) -> Plan {
    if context.is_being_deleted() {
        return running::update_counts(context);
    }
    if let Some(result) = pipeline_step::interruption(context) {
        return finishing::plan(context, &result);
    }
    if context.is_suspended() {
        return running::plan(context);
    }
    let mut draft = context.draft();
    let mut awaited = match check_predecessors(context, &mut draft.status) {
        Ok(awaited) => awaited,
        Err(result) => {
            // The recorded ends tell later steps why this one was skipped.
            let mut noted = JobContext::new(context.snapshot, context.job, context.now);
            noted.status = draft.status;
            return finishing::plan(&noted, &result);
        }
    };
    let metadata = context.job.metadata();
    for dependency in depends_on::dependencies(metadata).unwrap_or_default() {
        if let Some(unmet) = dependencies::unmet(context.snapshot, &metadata.namespace, dependency) {
            awaited.push(unmet.text);
            draft
                .plan
                .requeue_at(context.now.plus_seconds(dependencies::CHECK_SECONDS));
        }
    }
    let (status, reason, message) = if awaited.is_empty() {
        (
            "False",
            "Released",
            "the Jobs it had to wait for have ended as they should".to_owned(),
        )
    } else {
        ("True", "Waiting", format!("waits until {}", awaited.join(", ")))
    };
    let is_news = job::condition(&draft.status, job::WAITING)
        .is_none_or(|said| (said.status.as_str(), &said.message) != (status, &message));
    if is_news {
        let uid = &context.job.metadata().uid;
        draft.plan.note(&context.key(), uid, reason, message.as_str());
        let waiting = condition(job::WAITING, status, reason, message, context.now);
        put(&mut draft.status, waiting);
    }
    context.close(draft)
}

/// Ends the condition Waiting of a Job that starts or has failed, also if the annotation was removed in the meantime.
pub(super) fn stop_waiting(context: &JobContext<'_>, status: &mut JobStatus) {
    if job::has_condition(status, job::WAITING) {
        let message = "does not wait any more".to_owned();
        put(
            status,
            condition(job::WAITING, "False", "Released", message, context.now),
        );
    }
}

/// What the Job still waits for; as an error, why it can never start. Records the results of named Jobs in the
/// status.
fn check_predecessors(context: &JobContext<'_>, status: &mut JobStatus) -> Result<Vec<String>, JobResult> {
    let metadata = context.job.metadata();
    let predecessors = job::predecessors(metadata).map_err(|why| JobResult::failure(NOT_MET, why))?;
    if let Some(cycle) = job_dependencies::cycle(context.snapshot, context.job) {
        return Err(JobResult::failure(NOT_MET, cycle));
    }
    let mut awaited = Vec::new();
    let mut failures = Vec::new();
    for named in &predecessors {
        match check_predecessor(context, status, named) {
            Ok(wait) => awaited.extend(wait),
            Err(failure) => failures.push(failure),
        }
    }
    // A skip must not hide a failure.
    if let Some(failure) = failures
        .into_iter()
        .min_by_key(|failure| failure.reason == step::SKIPPED)
    {
        let open = predecessors
            .iter()
            .filter(|named| noted_end(status, &named.job).is_none());
        let mut work: Vec<String> = open
            .filter_map(|named| unfinished_work(context, &named.job))
            .collect();
        if work.is_empty() {
            return Err(failure);
        }
        work.push(format!("and will not run: {}", failure.message));
        return Ok(work);
    }
    if awaited.is_empty() {
        awaited.extend(pipeline_step::await_earlier_steps(context, status));
    }
    Ok(awaited)
}

/// The wait for one named Job; `None` once its condition is met; as an error, why the condition can never be met.
fn check_predecessor(
    context: &JobContext<'_>,
    status: &mut JobStatus,
    named: &Predecessor,
) -> Result<Option<String>, JobResult> {
    let metadata = context.job.metadata();
    let run = step::run_of(metadata);
    let name = &named.job;
    let wanted = named.wanted.words();
    let other = context.snapshot.find::<Job>(&metadata.namespace, name);
    match record_end(context, status, name) {
        Some(end) if end.meets(named) => Ok(None),
        Some(end) => {
            let why = format!(
                "it was to start once job {name} {wanted}, and that {}",
                end.words()
            );
            // A skip would hide the failure of a Job that the run does not show.
            let is_in_run = other.map_or(end != End::Failed, |other| step::run_of(other.metadata()) == run);
            let reason = if run.is_some() && is_in_run {
                step::SKIPPED
            } else {
                NOT_MET
            };
            Err(JobResult::failure(reason, why))
        }
        None if other.is_some_and(|other| job::outcome_of(other).is_some()) => Ok(Some(format!(
            "job {name} {wanted} (its result is unknown: see `bosun status`)"
        ))),
        None if other.is_some() => Ok(Some(format!("job {name} {wanted}"))),
        None if run.is_some() && End::Failed.meets(named) => Ok(None),
        None => {
            check_may_come(context, name)?;
            Ok(Some(format!("job {name} {wanted} ({MISSING_JOB})")))
        }
    }
}

/// The wait for a named Job without a recorded end, or for its pods if it was deleted. A Job that does not exist may never come, so it
/// delays no failure. Reads all pods of the namespace if the Job is missing.
fn unfinished_work(context: &JobContext<'_>, name: &str) -> Option<String> {
    let namespace = context.job.metadata().namespace.as_str();
    if context.snapshot.find::<Job>(namespace, name).is_some() {
        return Some(format!("job {name} has finished"));
    }
    let mut pods = context.snapshot.all::<Pod>(Some(namespace));
    let has_pods = pods.any(|found| !pod::is_finished(found) && name_of_job(found) == Some(name));
    has_pods.then(|| format!("the pods of the deleted job {name} have ended"))
}

/// The end of a named Job. Records it in the status when it is first seen.
fn record_end(context: &JobContext<'_>, status: &mut JobStatus, name: &str) -> Option<End> {
    if let Some(end) = noted_end(status, name) {
        return Some(end);
    }
    let end = if let Some(other) = context
        .snapshot
        .find::<Job>(&context.job.metadata().namespace, name)
    {
        let end = End::of(other, job::lost_work::settled_outcome(other)?);
        pipeline_step::pass_results(job::status(other), status);
        end
    } else {
        // A retry names the step itself if that has succeeded and its Job is deleted.
        step::results(status).find(|(step, _)| *step == name)?;
        End::Succeeded
    };
    put(status, note_of(name, end, context.now));
    Some(end)
}

/// Fails the waiting Job if nothing will create the missing Job of this name.
fn check_may_come(context: &JobContext<'_>, name: &str) -> Result<(), JobResult> {
    let metadata = context.job.metadata();
    let why = if step::run_of(metadata).is_some() {
        format!("it was to start after job {name}, which was deleted before it ended")
    } else if cron_job::owner_name(metadata).is_some()
        && context
            .snapshot
            .find::<CronJob>(&metadata.namespace, name)
            .is_some()
    {
        format!("it was to start after the CronJob {name}, but belongs to no run of their pipeline")
    } else {
        return Ok(());
    };
    Err(JobResult::failure(NOT_MET, why))
}

/// The writes that record the Job's result in the Jobs that wait for it, and whether these are all: a plan may be too
/// small for them.
pub(super) fn note_end(context: &JobContext<'_>, outcome: JobOutcome) -> (Vec<Write>, bool) {
    let end = End::of(context.job, outcome);
    let name = &context.job.metadata().name;
    let waiting = context.snapshot.successors_of::<Job>(&context.key());
    let untold = waiting.filter(|job| is_waiting(job) && noted_end(job::status(job), name).is_none());
    let mut writes: Vec<Write> = untold
        .take(PODS_PER_PLAN + 1)
        .map(|job| {
            let mut told = job.as_ref().clone();
            let status = told.status.get_or_insert_default();
            put(status, note_of(name, end, context.now));
            pipeline_step::pass_results(&context.status, status);
            Write::replace(&Object::from(job.clone()), told)
        })
        .collect();
    let all = writes.len() <= PODS_PER_PLAN;
    writes.truncate(PODS_PER_PLAN);
    (writes, all)
}

/// The Jobs that may wait for the changed Job, if it has just finished, or was created or deleted.
pub(super) fn touched_by(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let state = |object: &Option<Object>| {
        let job = object.as_ref().and_then(Job::from_object);
        job.map(|job| (job::outcome_of(job), job::lost_work::settled_outcome(job)))
    };
    if state(&change.old) == state(&change.new) {
        return Vec::new();
    }
    let mut keys: Vec<Key> = snapshot
        .successors_of::<Job>(&change.key)
        .map(|job| job.key())
        .collect();
    if let Some(run) = change.old.as_ref().and_then(|old| step::run_of(old.metadata())) {
        keys.extend(pipeline_step::waiting_jobs(snapshot, &change.key.namespace, run));
    }
    keys
}

/// The Jobs that may wait for a changed pod of a deleted Job.
pub(super) fn touched_by_pod(
    snapshot: &Snapshot,
    old: Option<&Arc<Pod>>,
    new: Option<&Arc<Pod>>,
) -> Vec<Key> {
    let goes_on =
        |old: &Pod| new.is_some_and(|new| !pod::is_finished(new) && name_of_job(new) == name_of_job(old));
    let ended = old.filter(|old| !pod::is_finished(old) && !goes_on(old));
    let Some(deleted) = ended
        .and_then(|old| job_of(old))
        .filter(|key| snapshot.get(key).is_none())
    else {
        return Vec::new();
    };
    snapshot
        .successors_of::<Job>(&deleted)
        .map(|job| job.key())
        .collect()
}

/// The type of the condition that records the result of a named Job.
fn note_type(name: &str) -> String {
    format!("{AFTER_ANNOTATION}.{name}")
}

fn note_of(name: &str, end: End, now: Time) -> JobCondition {
    let message = format!("job {name} {}", end.words());
    condition(&note_type(name), "True", end.reason(), message, now)
}

fn noted_end(status: &JobStatus, name: &str) -> Option<End> {
    let note = job::condition(status, &note_type(name))?;
    [End::Succeeded, End::Failed, End::NotNeeded]
        .into_iter()
        .find(|end| end.reason() == note.reason)
}

pub(super) fn condition(name: &str, status: &str, reason: &str, message: String, now: Time) -> JobCondition {
    JobCondition {
        r#type: name.to_owned(),
        status: status.to_owned(),
        last_probe_time: Some(now),
        last_transition_time: Some(now),
        reason: reason.to_owned(),
        message,
    }
}

/// Unlike [`job::set_condition`], also adds a condition with status False: it records that the Job no longer waits.
fn put(status: &mut JobStatus, condition: JobCondition) {
    status
        .conditions
        .retain(|present| present.r#type != condition.r#type);
    status.conditions.push(condition);
}
