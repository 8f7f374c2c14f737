//! Creates the Job for one due time of a CronJob.

use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, Object, Resource};
use chrono::{DateTime, FixedOffset, TimeDelta, Utc};
use prost::Message;

use super::CronJobContext;
use super::due_times::Timetable;
use crate::admission::Propagation;
use crate::admission::deletion;
use crate::controllers::{as_field, waiting_limit};
use crate::cron::Zone;
use crate::kinds::cron_job::{REPLACED_MESSAGE, REPLACED_REASON, SCHEDULED_ANNOTATION, active_job};
use crate::kinds::{self, controller_reference, is_controlled_by, job};
use crate::plan::PLAN_OBJECTS_MAX;
use crate::stamp::derived_uid;
use crate::state::Write;

/// A CronJob starts no Job while this many of its unfinished Jobs have no pod on a node.
const WAITING_JOBS_MAX: usize = 500;

/// The due time that a Job was created for, in the local time of its CronJob's zone at that time.
pub(super) fn due_time_of(job: &Job) -> Option<DateTime<FixedOffset>> {
    let text = job.metadata().annotations.get(SCHEDULED_ANNOTATION)?;
    DateTime::parse_from_rfc3339(text).ok()
}

/// Creates the Job that was due at `scheduled`, unless an earlier one runs and `concurrencyPolicy` is `Forbid`, or too
/// many earlier ones wait. True when it was created.
pub(super) fn create_unless_forbidden(
    context: &mut CronJobContext<'_>,
    table: &Timetable,
    scheduled: DateTime<Utc>,
) -> bool {
    if !context.status().active.is_empty() && context.spec().concurrency_policy == "Forbid" {
        context.note_state("JobAlreadyActive", blocked_message(&table.zone, scheduled), false);
        return false;
    }
    if context.spec().concurrency_policy != "Replace" && has_too_many_waiting_jobs(context) {
        let message = "no more Jobs are started for now, because too many earlier ones have no pod on a node; `bosun describe \
                       job` says why";
        context.note_state("TooManyWaitingJobs", message.to_owned(), true);
        return false;
    }
    create_job(context, table, scheduled)
}

/// Each Job may have a waiting pod whatever [`waiting_limit`] says, so the Jobs need a limit of their own.
fn has_too_many_waiting_jobs(context: &CronJobContext<'_>) -> bool {
    let bytes_each = context
        .spec()
        .job_template
        .as_ref()
        .map_or(0, Message::encoded_len);
    // Once for the Job, and once for its pod.
    let most = (waiting_limit::OWNER_BYTES_MAX / (2 * bytes_each).max(1)).min(WAITING_JOBS_MAX);
    let waits = |job: &Job| {
        let waiting = context.snapshot.waiting_pods().count_of(&job.metadata().uid);
        job::outcome_of(job).is_none() && job::status(job).active <= as_field(waiting)
    };
    context.jobs.len() >= most && context.jobs.iter().filter(|job| waits(job)).count() >= most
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
    let name = job_name(context.cron_job, table, scheduled);
    let namespace = &context.cron_job.metadata().namespace;
    if let Some(present) = context.snapshot.find::<Job>(namespace, &name) {
        if !is_controlled_by(present.metadata(), context.cron_job.metadata()) {
            let message = format!(
                "cannot start the run of {}: another job is called {name}",
                table.zone.render(scheduled)
            );
            context.note_state("FailedCreate", message, true);
            return false;
        }
        if job::outcome_of(present).is_none() {
            list_as_active(context, &name, &present.metadata().uid);
        }
    } else {
        if context.spec().concurrency_policy == "Replace" && !delete_active(context) {
            return false;
        }
        if !write_job(context, &table.zone, &name, scheduled) {
            return false;
        }
    }
    context.status().last_schedule_time = Some(scheduled.into());
    true
}

/// The name follows from the minute of the due time, so that a due time gets one Job even if two leaders create it.
/// From the second, for schedules that fire more often than once a minute.
fn job_name(cron_job: &CronJob, table: &Timetable, scheduled: DateTime<Utc>) -> String {
    let is_every = cron_job
        .spec
        .as_ref()
        .is_some_and(|spec| spec.schedule.starts_with("@every"));
    let next = table.schedule.next_after(scheduled, &table.zone);
    let dense = is_every && next.is_some_and(|next| next - scheduled < TimeDelta::minutes(1));
    let seconds = scheduled.timestamp();
    format!(
        "{}-{}",
        cron_job.metadata().name,
        if dense { seconds } else { seconds.div_euclid(60) }
    )
}

/// Deletes the active Jobs; garbage collection deletes their pods. False when there are more than a plan holds: later
/// plans delete the others, and the new Job is created after the last one.
fn delete_active(context: &mut CronJobContext<'_>) -> bool {
    // Two writes are left for the new Job and the CronJob.
    let room = (PLAN_OBJECTS_MAX - 2).saturating_sub(context.plan.writes.len());
    let mut active = std::mem::take(&mut context.status().active);
    let rest = active.split_off(room.min(active.len()));
    if !active.is_empty() {
        let note = context.new_note(REPLACED_REASON, REPLACED_MESSAGE.to_owned(), true);
        context.plan.notes.push(note);
    }
    for listed in active {
        let Some(stored) = context.snapshot.by_uid(&listed.uid) else {
            continue;
        };
        let write = deletion::begin(stored, Propagation::Background, None, context.now);
        context.plan.writes.extend(write);
        context.note("SuccessfulDelete", format!("Deleted job {}", listed.name));
    }
    let is_done = rest.is_empty();
    context.status().active = rest;
    is_done
}

/// Adds the Job to the plan. False when the template gives no valid Job of this name, for example because host names
/// of its indexes would be too long.
fn write_job(context: &mut CronJobContext<'_>, zone: &Zone, name: &str, scheduled: DateTime<Utc>) -> bool {
    let owner = context.cron_job.metadata();
    let template = context.spec().job_template.clone().unwrap_or_default();
    let of_template = template.metadata.unwrap_or_default();
    let mut annotations = of_template.annotations;
    annotations.insert(SCHEDULED_ANNOTATION.to_owned(), zone.render(scheduled));
    let uid = derived_uid(&owner.uid, name, context.snapshot.version());
    let metadata = ObjectMeta {
        name: name.to_owned(),
        namespace: owner.namespace.clone(),
        uid: uid.clone(),
        labels: of_template.labels,
        annotations,
        owner_references: vec![controller_reference(Kind::CronJob, owner)].into(),
        creation_timestamp: Some(context.now),
        ..ObjectMeta::default()
    };
    let mut object = Object::from(Job {
        metadata: Some(metadata),
        spec: template.spec,
        status: None,
    });
    kinds::fill_defaults(&mut object);
    kinds::prepare_create(&mut object, context.now);
    let wrong = kinds::validate(&without_stop_signals(&object), context.snapshot.time_zones());
    if !wrong.is_empty() {
        let wrong: Vec<String> = wrong.iter().map(ToString::to_string).collect();
        let message = format!("Error creating job {name}: {}", wrong.join("; "));
        context.note_state("FailedCreate", message, true);
        return false;
    }
    context.plan.writes.push(Write::Create(object));
    list_as_active(context, name, &uid);
    context.note("SuccessfulCreate", format!("Created job {name}"));
    true
}

/// A copy of a Job for validation. Older releases accepted any stop signal, and their CronJobs have to keep running.
fn without_stop_signals(object: &Object) -> Object {
    let mut copy = object.clone();
    let spec = Job::from_object_mut(&mut copy).and_then(|job| job.spec.as_mut());
    let template = spec.and_then(|spec| spec.template.as_mut());
    if let Some(pod) = template.and_then(|template| template.spec.as_deref_mut()) {
        for container in pod.init_containers.iter_mut().chain(pod.containers.iter_mut()) {
            if let Some(lifecycle) = &mut container.lifecycle {
                lifecycle.stop_signal = None;
            }
        }
    }
    copy
}

/// Adds a Job to `status.active`, unless it is there.
fn list_as_active(context: &mut CronJobContext<'_>, name: &str, uid: &str) {
    let reference = active_job(&context.cron_job.metadata().namespace, name, uid);
    let active = &mut context.status().active;
    if !active.iter().any(|listed| listed.uid == reference.uid) {
        active.push(reference);
    }
}
