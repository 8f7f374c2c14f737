//! Builds the Jobs of CronJobs, and links those of one run.

use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, Object, Resource};

use crate::field_error::FieldError;
use crate::kinds::cron_job::parameters::{self, Parameters};
use crate::kinds::cron_job::{self, SCHEDULED_ANNOTATION};
use crate::kinds::job;
use crate::kinds::job::step::{self, CLEANUP_ANNOTATION, RUN_DEADLINE_ANNOTATION};
use crate::kinds::{self, controller_reference};
use crate::state::Snapshot;

/// What the Jobs that are created together for a run have in common.
pub struct RunLayout<'a> {
    /// The name of the run.
    pub name: &'a str,
    /// For [`step::STEPS_ANNOTATION`].
    pub steps: Vec<(&'a str, u32)>,
    /// For [`step::BLOCKED_ANNOTATION`].
    pub blocked: &'a [&'a str],
    /// The name of the Job of each step. A step without one has succeeded, and its Job is deleted.
    pub jobs: BTreeMap<&'a str, String>,
    /// From [`super::Pipeline::cleanup_steps`].
    pub cleanup: BTreeSet<&'a str>,
    /// From [`super::Pipeline::with_settings`].
    pub settings: &'a CronJob,
}

impl RunLayout<'_> {
    /// Makes a new Job of `cron_job` a part of the run: it waits for the Jobs of the steps that the template names.
    pub fn link(&self, cron_job: &CronJob, metadata: &mut ObjectMeta) {
        step::mark(metadata, self.name, self.steps.iter().copied());
        step::mark_blocked(metadata, self.blocked.iter().copied());
        let mut predecessors = cron_job::predecessors(cron_job);
        predecessors.retain_mut(|named| {
            if let Some(job) = self.jobs.get(named.job.as_str()) {
                named.job.clone_from(job);
                return true;
            }
            let has_succeeded = self.steps.iter().any(|(step, _)| *step == named.job);
            !(has_succeeded && named.wanted.is_met_by(job::JobOutcome::Complete))
        });
        job::set_predecessors(metadata, &predecessors);
        if self.cleanup.contains(cron_job.metadata().name.as_str()) {
            metadata
                .annotations
                .insert(CLEANUP_ANNOTATION.to_owned(), "true".to_owned());
        }
        let deadline = self.settings.metadata().annotations.get(RUN_DEADLINE_ANNOTATION);
        if let Some(deadline) = deadline.filter(|_| !step::is_cleanup(metadata)) {
            metadata
                .annotations
                .insert(RUN_DEADLINE_ANNOTATION.to_owned(), deadline.clone());
        }
    }
}

/// The Job of a CronJob for a due time, still without uid and defaults.
pub fn job_for(cron_job: &CronJob, name: &str, due: &str, parameters: &Parameters) -> Job {
    let owner = cron_job.metadata();
    let template = cron_job::spec(cron_job).job_template.clone().unwrap_or_default();
    let of_template = template.metadata.unwrap_or_default();
    let mut annotations = of_template.annotations;
    annotations.insert(SCHEDULED_ANNOTATION.to_owned(), due.to_owned());
    let mut metadata = ObjectMeta {
        name: name.to_owned(),
        namespace: owner.namespace.clone(),
        labels: of_template.labels,
        annotations,
        owner_references: vec![controller_reference(Kind::CronJob, owner)].into(),
        ..ObjectMeta::default()
    };
    step::unmark(&mut metadata);
    let mut job = Job {
        metadata: Some(metadata),
        spec: template.spec,
        status: None,
    };
    parameters::apply(&mut job, parameters);
    job
}

/// What is wrong with a Job from a valid template, for example that the host names of its indexes are too long.
pub fn job_errors(snapshot: &Snapshot, job: &Object) -> Vec<FieldError> {
    kinds::validate(&without_stop_signals(job), snapshot.time_zones())
}

/// A copy of a Job for validation. A stored CronJob may have any stop signal, and has to keep running.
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
