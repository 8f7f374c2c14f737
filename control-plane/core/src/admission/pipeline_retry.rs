//! Turns the retry of one Job of a pipeline's run into new Jobs for all failed steps and the steps after them, in one transaction.
//!
//! The client's Job gives only its name and, perhaps, a step to begin at. The work comes from the present templates, because a run could
//! otherwise never get past a mistake in a manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Object, Resource, Time};

use super::{Admitted, job_retry};
use crate::kinds;
use crate::kinds::cron_job::parameters::{self, Parameters};
use crate::kinds::cron_job::{self, SCHEDULED_ANNOTATION};
use crate::kinds::job::retry::{INSTANTIATE, RETRY_OF_ANNOTATION, retry_name, retry_of};
use crate::kinds::job::{self, step};
use crate::pipelines::step_result::{self, INVALID_RESULT};
use crate::pipelines::{
    Membership, Pipeline, RUN_JOBS_MAX, Run, RunLayout, RunState, StepState, job_errors, job_for,
};
use crate::refusal::Refusal;
use crate::results;
use crate::stamp::Stamp;
use crate::state::{Snapshot, Write};

/// `None` unless the new object is the retry of a step.
pub(super) fn admit(
    snapshot: &Snapshot,
    asked: &Object,
    stamp: &mut Stamp<'_>,
) -> Option<Result<Admitted, Refusal>> {
    let failed = job_retry::retried_job(snapshot, Job::from_object(asked)?.metadata())?.metadata();
    let run = Run::find(snapshot, &failed.namespace, step::run_of(failed)?);
    let owner = snapshot.controller::<CronJob>(failed)?;
    let from = asked
        .metadata()
        .annotations
        .get(step::RETRY_FROM_ANNOTATION)
        .map(String::as_str);
    let names = run.steps.iter().map(|step| step.name).chain(from);
    for step in names.filter_map(|name| snapshot.find::<CronJob>(&failed.namespace, name)) {
        if let Membership::Blocked(why) = Membership::of(snapshot, step) {
            let why = format!("the step {} cannot start: {why}", step.metadata().name);
            return Some(Err(Refusal::Forbidden(asked.key(), why)));
        }
    }
    let membership = Membership::of(snapshot, owner);
    let pipeline = membership.pipeline()?;
    let retry = RunRetry {
        snapshot,
        pipeline,
        settings: pipeline.with_settings(pipeline.steps[0].as_ref().clone()),
        repeated: repeated_steps(pipeline, &run, from),
        run,
        due: cron_job::due_time(failed)?,
        parameters: parameters::of_job(failed),
        asked_step: from.unwrap_or(owner.metadata().name.as_str()),
        asked,
    };
    Some(match retry.obstacle() {
        Some(why) => Err(Refusal::Forbidden(asked.key(), why)),
        None => retry.admitted(stamp),
    })
}

/// The step `from`, the steps that need a retry, and all that come after one of them.
fn repeated_steps<'a>(pipeline: &Pipeline<'a>, run: &Run<'_>, from: Option<&str>) -> BTreeSet<&'a str> {
    let mut repeated = BTreeSet::new();
    for &step in &pipeline.steps {
        let name = step.metadata().name.as_str();
        let follows = cron_job::predecessors(step)
            .iter()
            .any(|named| repeated.contains(named.job.as_str()));
        if follows || from == Some(name) || run.state_of(name).needs_retry() {
            repeated.insert(name);
        }
    }
    repeated
}

struct RunRetry<'a> {
    snapshot: &'a Snapshot,
    pipeline: &'a Pipeline<'a>,
    settings: CronJob,
    run: Run<'a>,
    due: String,
    parameters: Parameters,
    repeated: BTreeSet<&'a str>,
    /// The client's Job, and its step.
    asked: &'a Object,
    asked_step: &'a str,
}

impl RunRetry<'_> {
    fn obstacle(&self) -> Option<String> {
        let (run, pipeline) = (self.run.name, self.pipeline.name());
        if !self
            .pipeline
            .steps
            .iter()
            .any(|step| step.metadata().name == self.asked_step)
        {
            return Some(format!(
                "the pipeline {pipeline} has no step {}; `bosun get cronjobs` lists the steps",
                self.asked_step
            ));
        }
        if !self.repeated.contains(self.asked_step) {
            return Some(format!(
                "in the run {run}, neither the step {} nor a step before it needs a retry ({})",
                self.asked_step,
                StepState::summary(&self.run.states())
            ));
        }
        let jobs = self.repeated.iter().filter_map(|name| self.run.step(name)?.job);
        let mut unknown = jobs.filter(|job| StepState::of_job(job) == StepState::Unknown);
        if let Some(why) = unknown.find_map(|job| results::obstacle_to_retry(self.snapshot, job)) {
            return Some(why);
        }
        let steps: Vec<&CronJob> = self.pipeline.steps.iter().map(AsRef::as_ref).collect();
        if let Some(why) = parameters::obstacle(&steps, &self.parameters) {
            return Some(format!("the run {run} has parameters, but {why}"));
        }
        if self.run.jobs.len() + self.repeated.len() > RUN_JOBS_MAX {
            return Some(format!(
                "the run {run} would have more than {RUN_JOBS_MAX} Jobs; delete those of its earlier retries"
            ));
        }
        let is_active = |job: &&Arc<Job>| job::outcome_of(job).is_none();
        if let Some(active) = self
            .repeated
            .iter()
            .filter_map(|name| self.run.step(name)?.job)
            .find(is_active)
        {
            let name = &active.metadata().name;
            return Some(format!(
                "job {name} has to run again, but has not ended; retry when it has, or end it with `bosun stop job/{name}`"
            ));
        }
        if let Some(pod) = self
            .run
            .leftover_pod(self.snapshot, &self.asked.metadata().namespace)
        {
            let name = &pod.metadata().name;
            return Some(format!(
                "pod {name} of a deleted Job still runs; retry when it has ended"
            ));
        }
        let policy = &cron_job::spec(&self.settings).concurrency_policy;
        let jobs = self
            .pipeline
            .steps
            .iter()
            .flat_map(|step| self.snapshot.controlled_by::<Job>(&step.metadata().uid));
        let other = jobs
            .filter(is_active)
            .find(|job| step::run_of(job.metadata()) != Some(run))?;
        (policy != "Allow").then(|| {
            format!(
                "job {} of another run has not ended, and the pipeline {pipeline} has concurrencyPolicy {policy}; retry when that run has ended",
                other.metadata().name
            )
        })
    }

    fn admitted(&self, stamp: &mut Stamp<'_>) -> Result<Admitted, Refusal> {
        let layout = self.layout();
        let mut admitted = Admitted {
            writes: Vec::new(),
            object: self.asked.clone(),
            warnings: Vec::new(),
        };
        for &step in &self.pipeline.steps {
            let name = step.metadata().name.as_str();
            let mut changed = step.as_ref().clone();
            if self.repeated.contains(name) {
                let job = self.new_job(step, &layout, stamp)?;
                let metadata = job.metadata();
                let active = &mut changed.status.get_or_insert_default().active;
                active.push(cron_job::active_job(
                    &metadata.namespace,
                    &metadata.name,
                    &metadata.uid,
                ));
                if name == self.asked_step {
                    // The answer to a request is about its first write.
                    admitted.object = job.clone();
                    admitted.writes.insert(0, Write::Create(job));
                } else {
                    admitted.writes.push(Write::Create(job));
                }
            }
            // Unchanged steps are written too, so that a start or a deletion of a run that was decided on the same state fails.
            admitted
                .writes
                .push(Write::replace(&Object::from(step.clone()), changed));
        }
        for ended in self
            .run
            .steps
            .iter()
            .filter_map(|step| step.job)
            .filter(|job| job::outcome_of(job).is_some())
        {
            admitted.writes.push(reopen(self.snapshot, ended, &self.repeated));
        }
        Ok(admitted)
    }

    fn layout(&self) -> RunLayout<'_> {
        let number = self
            .run
            .steps
            .iter()
            .map(|step| step.retry)
            .max()
            .unwrap_or(0)
            .saturating_add(1);
        let (asked, suffix) = (
            self.asked.metadata(),
            self.run.name.rsplit('-').next().unwrap_or_default(),
        );
        let mut jobs = BTreeMap::from([(self.asked_step, asked.name.clone())]);
        let mut steps = Vec::new();
        for step in &self.pipeline.steps {
            let name = step.metadata().name.as_str();
            let (retry, job) = if self.repeated.contains(name) {
                // Long names are shortened, so those of two steps may be equal.
                let is_free = |job: &String| {
                    self.snapshot.find::<Job>(&asked.namespace, job).is_none()
                        && !jobs.values().any(|given| given == job)
                };
                let mut names = (1..u32::MAX).map(|number| retry_name(&format!("{name}-{suffix}"), number));
                (number, names.find(is_free))
            } else {
                let kept = self.run.step(name);
                kept.map_or((0, None), |kept| {
                    (kept.retry, kept.job.map(|job| job.metadata().name.clone()))
                })
            };
            steps.push((name, retry));
            if let Some(job) = job {
                jobs.entry(name).or_insert(job);
            }
        }
        RunLayout {
            name: self.run.name,
            steps,
            blocked: &self.pipeline.blocked,
            jobs,
            cleanup: self.pipeline.cleanup_steps(),
            settings: &self.settings,
        }
    }

    /// The names before a step, direct or not, by the present templates. The step may be new to the run.
    fn earlier_steps(&self, name: &str) -> BTreeSet<String> {
        let mut earlier = BTreeSet::new();
        for step in self.pipeline.steps.iter().rev() {
            if step.metadata().name == name || earlier.contains(&step.metadata().name) {
                earlier.extend(cron_job::predecessors(step).into_iter().map(|named| named.job));
            }
        }
        earlier
    }

    /// The completed part of a failed Job counts only if its result is whole, and neither its template nor its input changes.
    fn may_continue(&self, cron_job: &CronJob, old: &Job, now: Time) -> bool {
        let status = job::status(old);
        let has_new_input = cron_job::predecessors(cron_job)
            .iter()
            .any(|named| self.repeated.contains(named.job.as_str()));
        (status.succeeded > 0 || job::lost_work::stored(old).is_some_and(|late| late.succeeded > 0))
            && job::condition(status, "Failed").is_some_and(|failed| failed.reason != INVALID_RESULT)
            && !has_new_input
            && !job_retry::has_newer_template(cron_job, old, now)
    }

    fn new_job(
        &self,
        cron_job: &CronJob,
        layout: &RunLayout<'_>,
        stamp: &mut Stamp<'_>,
    ) -> Result<Object, Refusal> {
        let step = cron_job.metadata().name.as_str();
        let (name, old) = (&layout.jobs[step], self.run.step(step).and_then(|step| step.job));
        let continued = old.filter(|old| self.may_continue(cron_job, old, stamp.now));
        let mut object = Object::from(continued.map_or_else(
            || job_for(cron_job, name, &self.due, &self.parameters),
            |old| retry_of(old, name).0,
        ));
        let annotations = &mut object.metadata_mut().annotations;
        annotations.insert(SCHEDULED_ANNOTATION.to_owned(), self.due.clone());
        annotations.insert(INSTANTIATE.0.to_owned(), INSTANTIATE.1.to_owned());
        annotations.extend(old.map(|old| (RETRY_OF_ANNOTATION.to_owned(), old.metadata().uid.clone())));
        kinds::fill_defaults(&mut object);
        stamp.complete(&mut object);
        kinds::prepare_create(&mut object, stamp.now);
        layout.link(cron_job, object.metadata_mut());
        if let Some(new) = Job::from_object_mut(&mut object) {
            let kept = self
                .earlier_steps(step)
                .into_iter()
                .filter(|earlier| !self.repeated.contains(earlier.as_str()));
            let conditions = &mut new.status.get_or_insert_default().conditions;
            conditions.extend(kept.filter_map(|earlier| self.run.result_of(&earlier).cloned()));
            conditions.extend(continued.and_then(|old| step_result::of_job(self.snapshot, old)));
        }
        let wrong = job_errors(self.snapshot, &object);
        if wrong.is_empty() {
            Ok(object)
        } else {
            Err(Refusal::Invalid(object.key(), wrong))
        }
    }
}

/// Fails the retry if an ended Job changes meanwhile. A complete run also loses its end, or `ttlSecondsAfterFinished` would delete its Jobs.
fn reopen(snapshot: &Snapshot, ended: &Arc<Job>, repeated: &BTreeSet<&str>) -> Write {
    let is_superseded = StepState::of_job(ended) == StepState::Complete
        && cron_job::owner_name(ended.metadata()).is_some_and(|name| repeated.contains(name));
    let was_complete = RunState::recorded_in(ended) == RunState::Complete;
    if !is_superseded && !was_complete {
        let (key, version) = (ended.key(), snapshot.version_of(&ended.key()));
        return Write::Expect { key, version };
    }
    let mut reopened = ended.as_ref().clone();
    if is_superseded {
        let annotations = &mut reopened.metadata_mut().annotations;
        annotations.insert(step::SUPERSEDED_ANNOTATION.to_owned(), "true".to_owned());
    }
    if was_complete {
        let conditions = &mut reopened.status.get_or_insert_default().conditions;
        conditions.retain(|condition| condition.r#type != step::RUN_ENDED);
    }
    Write::replace(&Object::from(ended.clone()), reopened)
}
