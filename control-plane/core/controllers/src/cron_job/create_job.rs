//! Creates the Job for one due time of a CronJob, or the Jobs of all steps of a pipeline.

use bosun_core::admission::pod_template::REFUSED_SECONDS;
use bosun_core::admission::review::may_delete;
use bosun_core::admission::{Propagation, deletion, limits};
use bosun_core::cron::{Schedule, Zone};
use bosun_core::kinds::cron_job::parameters::Parameters;
use bosun_core::kinds::cron_job::{REPLACED_MESSAGE, REPLACED_REASON, SCHEDULED_ANNOTATION, active_job};
use bosun_core::kinds::job::retry::INSTANTIATE;
use bosun_core::kinds::{self, is_controlled_by, job};
use bosun_core::pipelines::{Membership, Pipeline, RunLayout, job_errors, job_for};
use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_core::stamp::derived_uid;
use bosun_core::state::Write;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Object, Resource};
use chrono::{DateTime, FixedOffset, TimeDelta, Utc};
use prost::Message;

use super::CronJobContext;
use super::due_times::Timetable;
use crate::controller::as_field;
use crate::waiting_limit;

/// A CronJob starts no Job while this many of its unfinished Jobs have no pod on a node.
const WAITING_JOBS_MAX: usize = 500;

/// What starts a run.
#[derive(Clone, Copy)]
pub(super) enum Origin<'a> {
    Schedule,
    Trigger(&'a Parameters),
}

/// The due time that the schedule has created a Job for, in the local time of its CronJob's zone at that time.
pub(super) fn due_time_of(job: &Job) -> Option<DateTime<FixedOffset>> {
    let text = job.metadata().annotations.get(SCHEDULED_ANNOTATION)?;
    DateTime::parse_from_rfc3339(text)
        .ok()
        .filter(|_| !super::active_jobs::is_manual(job))
}

/// Creates the Job that was due at `scheduled`, unless an earlier one runs and `concurrencyPolicy` is `Forbid`, or too
/// many earlier ones wait. True when it was created.
pub(super) fn create_unless_forbidden(
    context: &mut CronJobContext<'_>,
    table: &Timetable,
    scheduled: DateTime<Utc>,
) -> bool {
    if context.has_active_jobs() && context.spec().concurrency_policy == "Forbid" {
        context.note_state("JobAlreadyActive", blocked_message(&table.zone, scheduled), false);
        return false;
    }
    if context.spec().concurrency_policy != "Replace" && has_too_many_waiting_jobs(context) {
        let message = "no more Jobs are started for now, because too many earlier ones have no pod on a node; `bosun describe \
                       job` says why";
        context.note_obstacle("TooManyWaitingJobs", message.to_owned());
        return false;
    }
    create_job(context, table, scheduled)
}

/// Each Job may have a waiting pod whatever [`waiting_limit`] says, so the Jobs need a limit of their own.
pub(super) fn has_too_many_waiting_jobs(context: &CronJobContext<'_>) -> bool {
    context.steps.iter().any(|step| is_backed_up(context, step))
}

fn is_backed_up(context: &CronJobContext<'_>, step: &CronJob) -> bool {
    let bytes_each = kinds::cron_job::spec(step)
        .job_template
        .as_ref()
        .map_or(0, Message::encoded_len);
    // Once for the Job, and once for its pod.
    let most = (waiting_limit::OWNER_BYTES_MAX / (2 * bytes_each).max(1)).min(WAITING_JOBS_MAX);
    let waits = |job: &Job| {
        let waiting = context.snapshot.waiting_pods().count_of(&job.metadata().uid);
        job::outcome_of(job).is_none() && job::status(job).active <= as_field(waiting)
    };
    let jobs = context.snapshot.controlled_by::<Job>(&step.metadata().uid);
    jobs.filter(|job| waits(job)).count() >= most
}

/// The note about a due time at which another Job was active.
pub(super) fn blocked_message(zone: &Zone, scheduled: DateTime<Utc>) -> String {
    format!(
        "not started at {}: an earlier job still runs",
        zone.render(scheduled)
    )
}

/// Creates the Job that was due at `scheduled`, whether or not others run. True when the Job exists now.
pub(super) fn create_job(
    context: &mut CronJobContext<'_>,
    table: &Timetable,
    scheduled: DateTime<Utc>,
) -> bool {
    let suffix = name_suffix(context.cron_job, &table.schedule, &table.zone, scheduled);
    let time = table.zone.render(scheduled);
    let mut present = Vec::new();
    for step in context.steps.iter().map(|step| step.metadata()) {
        let name = format!("{}-{suffix}", step.name);
        let found = context.snapshot.find::<Job>(&step.namespace, &name);
        if found.is_some_and(|found| !is_controlled_by(found.metadata(), step)) {
            let message = format!("cannot start the run of {time}: another job is called {name}");
            context.note_obstacle("FailedCreate", message);
            return false;
        }
        present.push(found);
    }
    if present.iter().any(Option::is_some) {
        for (step, found) in context.wanted_steps().zip(present) {
            if let Some(found) = found.filter(|found| job::outcome_of(found).is_none()) {
                list_as_active(step, &found.metadata().name, &found.metadata().uid);
            }
        }
    } else {
        if context.spec().concurrency_policy == "Replace" && !delete_active(context) {
            return false;
        }
        let Some(jobs) = new_jobs(context, &suffix, &time, Origin::Schedule) else {
            return false;
        };
        write_jobs(context, jobs);
    }
    record_start(context, scheduled);
    true
}

/// Sets `lastScheduleTime` of all steps.
pub(super) fn record_start(context: &mut CronJobContext<'_>, scheduled: DateTime<Utc>) {
    for step in context.wanted_steps() {
        step.status.get_or_insert_default().last_schedule_time = Some(scheduled.into());
    }
}

/// A Job's name ends with the minute of the due time, so that a due time gets one Job even if two leaders create it.
/// With the second, for schedules that fire more often than once a minute.
pub(super) fn name_suffix(
    cron_job: &CronJob,
    schedule: &Schedule,
    zone: &Zone,
    scheduled: DateTime<Utc>,
) -> String {
    let is_every = kinds::cron_job::spec(cron_job).schedule.starts_with("@every");
    let next = schedule.next_after(scheduled, zone);
    let dense = is_every && next.is_some_and(|next| next - scheduled < TimeDelta::minutes(1));
    let seconds = scheduled.timestamp();
    let number = if dense { seconds } else { seconds.div_euclid(60) };
    number.to_string()
}

/// Deletes the active Jobs; garbage collection deletes their pods. False when there are more than a plan holds: later
/// plans delete the others, and the new Job is created after the last one. Also false if a deletion is refused.
fn delete_active(context: &mut CronJobContext<'_>) -> bool {
    // For each step, two writes are left for the new Job and the CronJob.
    let room = (PLAN_OBJECTS_MAX - 2 * context.steps.len()).saturating_sub(context.plan.writes.len());
    let mut active: Vec<_> = context.active_jobs().collect();
    let is_done = active.len() <= room;
    active.truncate(room);
    if !active
        .iter()
        .all(|&stopped| may_delete(context.snapshot, &stopped.clone().into()))
    {
        return false;
    }
    // A run that keeps a finished Job gets the warning RunStopped instead.
    let keeps_a_job = |stopped: &Job| {
        let run = job::step::run_of(stopped.metadata()).into_iter();
        let mut jobs = run.flat_map(|run| context.snapshot.jobs_of_run(&stopped.metadata().namespace, run));
        jobs.any(|other| job::outcome_of(other).is_some())
    };
    if !active.iter().all(|stopped| keeps_a_job(stopped)) {
        let note = context.new_note(REPLACED_REASON, REPLACED_MESSAGE.to_owned(), true);
        context.plan.notes.push(note);
    }
    for stopped in active {
        let write = deletion::begin(
            &Object::from(stopped.clone()),
            Propagation::Background,
            None,
            context.now,
        );
        context.plan.writes.extend(write);
        context.note(
            "SuccessfulDelete",
            format!("Deleted job {}", stopped.metadata().name),
        );
        for step in context.wanted_steps() {
            step.status
                .get_or_insert_default()
                .active
                .retain(|listed| listed.uid != stopped.metadata().uid);
        }
    }
    is_done
}

/// A Job for each step. `None`, with a warning, if one of them would be invalid, exceed a quota or wait for ever.
pub(super) fn new_jobs(
    context: &mut CronJobContext<'_>,
    suffix: &str,
    time: &str,
    origin: Origin<'_>,
) -> Option<Vec<Object>> {
    if let Membership::Blocked(why) = context.membership {
        context.note_obstacle("FailedCreate", format!("cannot start the run of {time}: {why}"));
        return None;
    }
    let names = context.steps.iter().map(|step| step.metadata().name.as_str());
    let run = format!("{}-{suffix}", context.cron_job.metadata().name);
    let pipeline = context.membership.pipeline();
    let layout = RunLayout {
        name: &run,
        steps: names.clone().map(|step| (step, 0)).collect(),
        jobs: names.map(|step| (step, format!("{step}-{suffix}"))).collect(),
        blocked: pipeline
            .map(|pipeline| pipeline.blocked.as_slice())
            .unwrap_or_default(),
        cleanup: pipeline.map(Pipeline::cleanup_steps).unwrap_or_default(),
        settings: context.settings,
    };
    let parameters = match origin {
        Origin::Schedule => &Parameters::new(),
        Origin::Trigger(parameters) => parameters,
    };
    let mut jobs = Vec::new();
    for step in context.steps {
        let name = &layout.jobs[step.metadata().name.as_str()];
        let mut object = Object::from(job_for(step, name, time, parameters));
        let metadata = object.metadata_mut();
        metadata.uid = derived_uid(&step.metadata().uid, name, context.snapshot.version());
        metadata.creation_timestamp = Some(context.now);
        if matches!(origin, Origin::Trigger(_)) {
            metadata
                .annotations
                .insert(INSTANTIATE.0.to_owned(), INSTANTIATE.1.to_owned());
        }
        kinds::fill_defaults(&mut object);
        kinds::prepare_create(&mut object, context.now);
        if pipeline.is_some() {
            layout.link(step, object.metadata_mut());
        }
        let wrong: Vec<String> = job_errors(context.snapshot, &object)
            .iter()
            .map(ToString::to_string)
            .collect();
        if !wrong.is_empty() {
            let message = format!("Error creating job {name}: {}", wrong.join("; "));
            context.note_obstacle("FailedCreate", message);
            return None;
        }
        jobs.push(object);
    }
    let creates: Vec<Write> = jobs.iter().cloned().map(Write::Create).collect();
    if let Some(why) = limits::obstacle(context.snapshot, context.plan.writes.iter().chain(&creates)) {
        let what = match jobs.len() {
            1 => format!("job {run}"),
            count => format!("one of the {count} jobs of run {run}, so none is created"),
        };
        context.note_obstacle("FailedCreate", format!("Error creating {what}: {why}"));
        context.plan.requeue_at(context.now.plus_seconds(REFUSED_SECONDS));
        return None;
    }
    Some(jobs)
}

/// Adds the Jobs from [`new_jobs`] to the plan.
pub(super) fn write_jobs(context: &mut CronJobContext<'_>, jobs: Vec<Object>) {
    for (step, job) in context.wanted_steps().zip(&jobs) {
        list_as_active(step, &job.metadata().name, &job.metadata().uid);
    }
    for (step, job) in context.steps.iter().zip(jobs) {
        let message = format!("Created job {}", job.metadata().name);
        context
            .plan
            .note(&step.key(), &step.metadata().uid, "SuccessfulCreate", message);
        context.plan.writes.push(Write::Create(job));
    }
}

/// Adds a Job to `status.active`, unless it is there.
fn list_as_active(cron_job: &mut CronJob, name: &str, uid: &str) {
    let reference = active_job(&cron_job.metadata().namespace, name, uid);
    let active = &mut cron_job.status.get_or_insert_default().active;
    if !active.iter().any(|listed| listed.uid == reference.uid) {
        active.push(reference);
    }
}
