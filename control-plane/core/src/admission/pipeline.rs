//! Refuses CronJobs that could never run as steps of a pipeline, and warns of waits that may never end.

use std::sync::Arc;

use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Object, Resource, Time};

use crate::field_error::{FieldError, FieldErrorKind};
use crate::kinds::cron_job::{self, DUE_TIME_ANNOTATION, parameters, triggers};
use crate::kinds::job::{self, AFTER_ANNOTATION, step};
use crate::maintenance_window::MaintenanceWindow;
use crate::pipelines::{Membership, impossible_graph};
use crate::state::Snapshot;

const AFTER_FIELD: &str = "spec.jobTemplate.metadata.annotations[bosun.dev/after]";

/// The error in a new or changed CronJob. An error that the stored CronJob has, too, does not prevent other changes.
pub(super) fn error(snapshot: &Snapshot, object: &Object) -> Option<FieldError> {
    let new = CronJob::from_object(object)?;
    let old = snapshot.find_key::<CronJob>(&object.key());
    if old.is_none_or(|old| cron_job::predecessors(old) != cron_job::predecessors(new))
        && let Some(why) = impossible_graph(snapshot, new)
    {
        return Some(FieldError::new(FieldErrorKind::Invalid, AFTER_FIELD, why));
    }
    let waiting = old.map(|old| triggers::of(old)).unwrap_or_default();
    let mut added = triggers::of(new);
    added.retain(|trigger| !waiting.contains(trigger));
    added.dedup_by(|one, other| one.parameters == other.parameters);
    if added.is_empty() {
        return None;
    }
    let why = obstacle(snapshot, new, &added)?;
    let field = format!("metadata.annotations[{}]", triggers::TRIGGER_ANNOTATION);
    Some(FieldError::new(
        FieldErrorKind::Invalid,
        field,
        format!("the CronJob cannot start a run: {why}"),
    ))
}

/// The warning about a CronJob that starts no Jobs as things are, or that suspends the steps before it.
pub(super) fn warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let new = CronJob::from_object(object)?;
    let is_suspended = |step: &CronJob| cron_job::spec(step).suspend == Some(true);
    match Membership::of(snapshot, new) {
        Membership::Blocked(why) => Some(format!(
            "{AFTER_FIELD}: the CronJob starts no Jobs for now: {why}"
        )),
        Membership::Step(pipeline) if is_suspended(new) && !is_suspended(pipeline.steps[0]) => Some(format!(
            "spec.suspend: this suspends all steps of the pipeline {}",
            pipeline.name()
        )),
        Membership::Alone | Membership::Step(_) => None,
    }
}

/// The warning about a new trigger whose run has to wait for a maintenance window, an active run, or room in a quota.
pub(super) fn trigger_warning(
    snapshot: &Snapshot,
    stored: &Object,
    object: &Object,
    now: Time,
) -> Option<String> {
    let (old, new) = (CronJob::from_object(stored)?, CronJob::from_object(object)?);
    if triggers::of(new).len() <= triggers::of(old).len() {
        return None;
    }
    if let Some(window) = MaintenanceWindow::holding(snapshot, &new.metadata().namespace, now) {
        return Some(format!("the run waits, because {window}"));
    }
    let policy = &cron_job::spec(new).concurrency_policy;
    if let Some(active) = cron_job::status(new).active.first().filter(|_| policy != "Allow") {
        return Some(format!(
            "the run waits for job {}, because concurrencyPolicy is {policy}",
            active.name
        ));
    }
    let mut job = Job::default();
    job.metadata_mut().namespace.clone_from(&new.metadata().namespace);
    let room = snapshot.quota_room(&job.into())?.count;
    let needed = Membership::of(snapshot, new)
        .pipeline()
        .map_or(1, |pipeline| pipeline.steps.len());
    (room < needed).then(|| {
        format!("the run waits, because a quota has room for {room} of its {needed} Jobs: delete finished Jobs, or have the quota raised")
    })
}

fn obstacle(snapshot: &Snapshot, cron_job: &Arc<CronJob>, added: &[triggers::Trigger]) -> Option<String> {
    let steps: Vec<&CronJob> = match Membership::of(snapshot, cron_job) {
        Membership::Blocked(why) => return Some(why),
        Membership::Alone => vec![cron_job],
        Membership::Step(pipeline) => pipeline.steps.into_iter().map(AsRef::as_ref).collect(),
    };
    let mut added = added.iter();
    added.find_map(|trigger| parameters::obstacle(&steps, &trigger.parameters))
}

/// Prepares a Job that a client creates outside of any run, perhaps from a step's template or as a copy. Returns a warning.
pub(super) fn prepare_single_job(snapshot: &Snapshot, object: &mut Object) -> Option<String> {
    let metadata = Job::from_object_mut(object)?.metadata_mut();
    step::unmark(metadata);
    let retried = super::job_retry::retried_job(snapshot, metadata);
    if let Some(due) = retried.and_then(|job| cron_job::due_time(job.metadata())) {
        metadata.annotations.insert(DUE_TIME_ANNOTATION.to_owned(), due);
    }
    let named = job::predecessors(metadata).ok()?.into_iter();
    let (cron_jobs, jobs): (Vec<_>, Vec<_>) = named.partition(|named| {
        snapshot
            .find::<CronJob>(&metadata.namespace, &named.job)
            .is_some()
            && snapshot.find::<Job>(&metadata.namespace, &named.job).is_none()
    });
    let Some(owner) = snapshot.controller::<CronJob>(metadata) else {
        let name = &cron_jobs.first()?.job;
        return Some(format!(
            "metadata.annotations[{AFTER_ANNOTATION}]: the Job waits until there is a Job called {name}; only a CronJob can wait for the \
             CronJob {name}"
        ));
    };
    if !cron_jobs.is_empty() {
        job::set_predecessors(metadata, &jobs);
    }
    let name = &owner.metadata().name;
    if Membership::of(snapshot, owner).pipeline().is_some() {
        // The retry of a run chooses its indexes itself. The client's list is empty, and so invalid, if only the result has failed.
        if retried.is_some_and(|job| step::run_of(job.metadata()).is_some()) {
            metadata.annotations.remove(job::ONLY_INDEXES_ANNOTATION);
        }
        return Some(format!(
            "the Job runs one step of a pipeline by itself; `bosun trigger cronjob/{name}` runs all steps"
        ));
    }
    let policy = &cron_job::spec(owner).concurrency_policy;
    (policy != "Allow" && retried.is_none()).then(|| {
        format!("the Job may overlap with other Jobs of the CronJob, in spite of concurrencyPolicy {policy}; `bosun trigger cronjob/{name}` obeys the policy")
    })
}
