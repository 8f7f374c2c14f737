//! A retry of a CronJob's Job obeys the `concurrencyPolicy` of the CronJob, and warns if the CronJob's template has changed.
//!
//! Clients make the retry itself ([`crate::kinds::job::retry`]). These rules are here so that they hold for every client.

use std::sync::Arc;

use bosun_proto::batch_v1::{CronJob, Job, JobSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use super::Admitted;
use crate::event;
use crate::field_error::FieldError;
use crate::kinds::cron_job::parameters;
use crate::kinds::job::retry::{RETRY_OF_ANNOTATION, copy_of, manual_run};
use crate::kinds::{self, cron_job, job, value_rules};
use crate::maintenance_window::MaintenanceWindow;
use crate::plan::Note;
use crate::refusal::Refusal;
use crate::results;
use crate::state::{Snapshot, Write};

/// The source of the Event.
const COMPONENT: &str = "server";

/// Completes the admission of a new object if that is a retry of a CronJob's Job.
pub(super) fn admit(snapshot: &Snapshot, mut admitted: Admitted, now: Time) -> Result<Admitted, Refusal> {
    let retry = Job::from_object(&admitted.object)
        .filter(|job| job.metadata().annotations.contains_key(RETRY_OF_ANNOTATION));
    let Some(retry) = retry else {
        return Ok(admitted);
    };
    let retried = retried_job(snapshot, retry.metadata());
    if let Some(why) = retried.and_then(|retried| results::obstacle_to_retry(snapshot, retried)) {
        return Err(Refusal::Forbidden(retry.key(), why));
    }
    let Some(cron_job) = snapshot.controller::<CronJob>(retry.metadata()) else {
        return Ok(admitted);
    };
    if ["Forbid", "Replace"].contains(&cron_job::spec(cron_job).concurrency_policy.as_str()) {
        admitted.writes.push(list_as_only_run(snapshot, cron_job, retry)?);
    }
    if let Some(window) = MaintenanceWindow::holding(snapshot, &retry.metadata().namespace, now) {
        admitted
            .warnings
            .push(format!("the retry starts now, although {window}"));
    }
    if let Some(warning) = template_warning(cron_job, retry, now) {
        // Others see the Event, too.
        let note = Note {
            about: retry.key(),
            uid: retry.metadata().uid.clone(),
            reason: "OutdatedTemplate".to_owned(),
            message: warning.clone(),
            warning: true,
            failed_pod: None,
        };
        admitted
            .writes
            .push(event::record(snapshot, &note, COMPONENT, now));
        admitted.warnings.push(warning);
    }
    Ok(admitted)
}

/// The invalid values of a new object. A retry may keep those of the retried Job, and a manual run those of its CronJob.
pub(super) fn value_errors(snapshot: &Snapshot, object: &Object) -> Vec<FieldError> {
    let mut origins = Vec::new();
    if let Some(metadata) = Job::from_object(object).map(|job| job.metadata()) {
        origins.extend(retried_job(snapshot, metadata).cloned().map(Object::from));
        origins.extend(
            snapshot
                .controller::<CronJob>(metadata)
                .cloned()
                .map(Object::from),
        );
    }
    value_rules::errors(object, &origins)
}

/// The write that adds the retry to the CronJob's active Jobs. A scheduled run and another retry replace the CronJob as well, so
/// only one of them starts if they are decided on the same state.
fn list_as_only_run(snapshot: &Snapshot, cron_job: &Arc<CronJob>, retry: &Job) -> Result<Write, Refusal> {
    let mut runs = snapshot.controlled_by::<Job>(&cron_job.metadata().uid);
    if let Some(active) = runs.find(|run| job::outcome_of(run).is_none()) {
        let why = format!(
            "job {} still runs, and the CronJob {} has concurrencyPolicy {}; retry when that Job has ended, or delete it",
            active.metadata().name,
            cron_job.metadata().name,
            cron_job::spec(cron_job).concurrency_policy,
        );
        return Err(Refusal::Forbidden(retry.key(), why));
    }
    let ObjectMeta {
        namespace, name, uid, ..
    } = retry.metadata();
    let mut changed = cron_job.as_ref().clone();
    let status = changed.status.get_or_insert_default();
    status.active.push(cron_job::active_job(namespace, name, uid));
    Ok(Write::replace(&Object::from(cron_job.clone()), changed))
}

/// A user who has corrected the CronJob expects the retry to have the correction, but the retry is a copy of the failed Job.
fn template_warning(cron_job: &CronJob, retry: &Job, now: Time) -> Option<String> {
    let name = &cron_job.metadata().name;
    has_newer_template(cron_job, retry, now).then(|| {
        format!(
            "the CronJob {name} has a newer template, but the retry runs that of the failed Job; `bosun create job NAME \
             --from=cronjob/{name}` runs the newer one"
        )
    })
}

/// Whether the CronJob would give a new Job other work than this Job has.
pub(super) fn has_newer_template(cron_job: &CronJob, job: &Job, now: Time) -> bool {
    let mut fresh = manual_run(cron_job, &job.metadata().name);
    parameters::apply(&mut fresh, &parameters::of_job(job.metadata()));
    let mut fresh = Object::from(fresh);
    kinds::fill_defaults(&mut fresh);
    kinds::prepare_create(&mut fresh, now);
    Job::from_object(&fresh).is_some_and(|fresh| work_of(fresh) != work_of(job))
}

/// The Job that a new Job retries. It has to be in the same namespace, because the client's rights may end there.
pub(super) fn retried_job<'a>(snapshot: &'a Snapshot, retry: &ObjectMeta) -> Option<&'a Arc<Job>> {
    let retried = snapshot.by_uid(retry.annotations.get(RETRY_OF_ANNOTATION)?)?;
    Job::from_object(retried).filter(|job| job.metadata().namespace == retry.namespace)
}

/// The spec without what differs between a Job and its retry.
fn work_of(job: &Job) -> JobSpec {
    JobSpec {
        completions: None,
        ..job::spec(&copy_of(job, "")).clone()
    }
}
