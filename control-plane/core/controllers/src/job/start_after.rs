//! Jobs that start after others (`bosun.dev/after`).
//!
//! The rule: the first time that a named Job succeeds or fails after the waiting Job was created counts, even if that
//! Job is deleted or recreated afterwards. So the transaction that finishes the named Job also writes the result into
//! a condition of each waiting Job. If there is no Job of that name, or it was deleted before it finished, the next
//! Job of that name counts. The Jobs of a pipeline's run are created together, so there a missing Job fails the waiting one.

use bosun_core::job_dependencies;
use bosun_core::kinds::cron_job;
use bosun_core::kinds::job::{self, AFTER_ANNOTATION, JobOutcome, Predecessor, is_waiting, step};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::batch_v1::{CronJob, Job, JobCondition, JobStatus};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object, Resource};

use super::context::JobContext;
use super::result::JobResult;
use super::{PODS_PER_PLAN, finishing, pipeline_step, running};

/// The reason of a Job whose wait cannot end as it should.
const NOT_MET: &str = "AfterNotMet";

/// Starts the Job, fails it, or writes into its conditions what it waits for.
pub(super) fn plan(context: &JobContext<'_>) -> Plan {
    if context.is_being_deleted() {
        return running::update_counts(context);
    }
    if let Some(result) = pipeline_step::deadline_passed(context) {
        return finishing::plan(context, &result);
    }
    if context.is_suspended() {
        return running::plan(context);
    }
    let mut draft = context.draft();
    let awaited = match check_predecessors(context, &mut draft.status) {
        Ok(awaited) => awaited,
        Err(result) => return finishing::plan(context, &result),
    };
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
    for Predecessor { job: name, wanted } in predecessors {
        let other = context.snapshot.find::<Job>(&metadata.namespace, &name);
        let end = noted_end(status, &name).or_else(|| {
            let end = job::outcome_of(other?)?;
            put(status, note_of(&name, end, context.now));
            pipeline_step::pass_results(job::status(other?), status);
            Some(end)
        });
        match end {
            Some(end) if wanted.is_met_by(end) => {}
            Some(end) => {
                let (wanted, end) = (wanted.words(), words(end));
                let run = step::run_of(metadata);
                let is_in_run =
                    run.is_some() && other.is_some_and(|other| step::run_of(other.metadata()) == run);
                let reason = if is_in_run { step::SKIPPED } else { NOT_MET };
                return Err(JobResult::failure(
                    reason,
                    format!("it was to start once job {name} {wanted}, and that {end}"),
                ));
            }
            None if other.is_some() => awaited.push(format!("job {name} {}", wanted.words())),
            None => {
                check_may_come(context, &name)?;
                awaited.push(format!("job {name} {} (there is none yet)", wanted.words()));
            }
        }
    }
    Ok(awaited)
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
pub(super) fn note_end(context: &JobContext<'_>, end: JobOutcome) -> (Vec<Write>, bool) {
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

/// The Jobs that wait for the changed Job, if it has just finished, or was created or deleted.
pub(super) fn touched_by(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let state = |object: &Option<Object>| {
        let job = object.as_ref().and_then(Job::from_object);
        job.map(|job| job::outcome_of(job))
    };
    if state(&change.old) == state(&change.new) {
        return Vec::new();
    }
    snapshot
        .successors_of::<Job>(&change.key)
        .map(|job| job.key())
        .collect()
}

/// The type of the condition that records the result of a named Job.
fn note_type(name: &str) -> String {
    format!("{AFTER_ANNOTATION}.{name}")
}

fn note_of(name: &str, end: JobOutcome, now: Time) -> JobCondition {
    let reason = match end {
        JobOutcome::Complete => "Succeeded",
        JobOutcome::Failed => "Failed",
    };
    let message = format!("job {name} {}", words(end));
    condition(&note_type(name), "True", reason, message, now)
}

fn noted_end(status: &JobStatus, name: &str) -> Option<JobOutcome> {
    match job::condition(status, &note_type(name))?.reason.as_str() {
        "Succeeded" => Some(JobOutcome::Complete),
        "Failed" => Some(JobOutcome::Failed),
        _ => None,
    }
}

fn words(end: JobOutcome) -> &'static str {
    match end {
        JobOutcome::Complete => "has succeeded",
        JobOutcome::Failed => "has failed",
    }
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
