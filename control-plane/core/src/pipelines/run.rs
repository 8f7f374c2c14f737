//! The Jobs of one run of a pipeline, and how far the run is.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job, JobCondition};
use bosun_proto::core_v1::Pod;
use bosun_proto::records_v1::JobRecord;

use crate::kinds::cron_job::{self, owner_name};
use crate::kinds::job::lost_work::UNKNOWN;
use crate::kinds::job::{self, JobOutcome, step};
use crate::kinds::pod;
use crate::plan::PLAN_OBJECTS_MAX;
use crate::state::Snapshot;

/// The most Jobs of a run with all its retries. One transaction records the end in all of them.
pub(crate) const RUN_JOBS_MAX: usize = PLAN_OBJECTS_MAX - 1;

/// The variable of a step's containers with the name of their run.
pub const RUN_VARIABLE: &str = "BOSUN_RUN";

/// The Jobs that exist of one run.
#[derive(Debug)]
pub struct Run<'a> {
    /// The name of the run.
    pub name: &'a str,
    /// Includes those that a retry has superseded.
    pub jobs: Vec<&'a Arc<Job>>,
    /// The steps that the Job of the last retry lists.
    pub steps: Vec<RunStep<'a>>,
    /// The steps that the same Job lists as blocked.
    blocked: Vec<&'a str>,
}

/// One step in one run.
#[derive(Debug)]
pub struct RunStep<'a> {
    /// The name of the CronJob.
    pub name: &'a str,
    /// The number of the last retry that ran the step.
    pub retry: u32,
    /// The Job of that retry, unless it was deleted.
    pub job: Option<&'a Arc<Job>>,
}

impl<'a> Run<'a> {
    /// The run with this name. A run without Jobs has no steps.
    pub fn find(snapshot: &'a Snapshot, namespace: &str, name: &'a str) -> Self {
        let jobs: Vec<_> = snapshot.jobs_of_run(namespace, name).take(RUN_JOBS_MAX).collect();
        let newest = jobs
            .iter()
            .copied()
            .max_by_key(|job| step::retry_of(job.metadata()));
        let listed = newest.into_iter().flat_map(|job| step::steps_of(job.metadata()));
        let steps = listed.take(RUN_JOBS_MAX).map(|(name, retry)| {
            let is_current = |job: &&Arc<Job>| {
                owner_name(job.metadata()) == Some(name) && step::retry_of(job.metadata()) == retry
            };
            let job = jobs.iter().copied().find(is_current);
            RunStep { name, retry, job }
        });
        let steps = steps.collect();
        let blocked = newest
            .into_iter()
            .flat_map(|job| step::blocked_steps(job.metadata()))
            .collect();
        Self {
            name,
            jobs,
            steps,
            blocked,
        }
    }

    /// The step of the CronJob with this name.
    pub fn step(&self, name: &str) -> Option<&RunStep<'a>> {
        self.steps.iter().find(|step| step.name == name)
    }

    /// A step whose Job was deleted still counts as complete if another step has its result.
    pub(crate) fn state_of(&self, name: &str) -> StepState {
        if let Some(job) = self.step(name).and_then(|step| step.job) {
            if job
                .metadata()
                .annotations
                .contains_key(step::SUPERSEDED_ANNOTATION)
            {
                return StepState::Deleted;
            }
            return StepState::among(job, &self.jobs);
        }
        if self.result_of(name).is_some() {
            StepState::Complete
        } else {
            StepState::Deleted
        }
    }

    /// The state of each step, in order.
    pub fn states(&self) -> Vec<(&'a str, StepState)> {
        self.steps
            .iter()
            .map(|step| (step.name, self.state_of(step.name)))
            .chain(self.blocked.iter().map(|name| (*name, StepState::Blocked)))
            .collect()
    }

    /// The result of a step that has succeeded. If its Job was deleted, another Job may have a copy from the same retry.
    pub fn result_of(&self, name: &str) -> Option<&'a JobCondition> {
        let wanted = self.step(name)?;
        let result_in = |job: &'a Arc<Job>| {
            let mut results = step::results(job::status(job));
            results.find(|(step, _)| *step == name).map(|(_, result)| result)
        };
        if let Some(job) = wanted.job {
            return result_in(job);
        }
        let jobs = self.jobs.iter().copied();
        jobs.filter(|job| step::steps_of(job.metadata()).any(|entry| entry == (name, wanted.retry)))
            .find_map(result_in)
    }

    /// The steps before this one, direct or not. The templates count too, because a deleted Job takes its links with it. Only steps that
    /// the run lists earlier count, so an edit of the templates cannot close a cycle.
    pub fn steps_before(&self, snapshot: &Snapshot, namespace: &str, name: &str) -> Vec<&RunStep<'a>> {
        let (mut named, mut before) = (BTreeSet::from([name.to_owned()]), Vec::new());
        for step in self.steps.iter().rev() {
            let metadata = step.job.map(|job| job.metadata());
            if !named.contains(step.name) && !metadata.is_some_and(|job| named.contains(&job.name)) {
                continue;
            }
            let of_job = metadata.and_then(|metadata| job::predecessors(metadata).ok());
            let of_template = snapshot
                .find::<CronJob>(namespace, step.name)
                .map(|found| cron_job::predecessors(found));
            if of_job.is_none() && of_template.is_none() {
                named.extend(self.steps.iter().map(|any| any.name.to_owned()));
            }
            named.extend(
                of_job
                    .into_iter()
                    .chain(of_template)
                    .flatten()
                    .map(|link| link.job),
            );
            if step.name != name {
                before.push(step);
            }
        }
        before
    }

    /// A pod of this run that has not ended, although its Job is deleted. Reads all pods of the namespace if a Job is missing.
    pub fn leftover_pod<'s>(&self, snapshot: &'s Snapshot, namespace: &str) -> Option<&'s Arc<Pod>> {
        self.steps.iter().find(|step| step.job.is_none())?;
        snapshot
            .all::<Pod>(Some(namespace))
            .find(|found| run_of_leftover(snapshot, found) == Some(self.name))
    }
}

/// The run of a pod that has not ended, if the pod has no Job any more.
pub fn run_of_leftover<'p>(snapshot: &Snapshot, found: &'p Pod) -> Option<&'p str> {
    let mut variables = pod::spec(found).containers.first()?.env.iter();
    let run = variables.find(|variable| variable.name == RUN_VARIABLE)?;
    let is_leftover = !pod::is_finished(found) && snapshot.controller::<Job>(found.metadata()).is_none();
    is_leftover.then_some(run.value.as_str())
}

/// How far a step of a run is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepState {
    /// It waits for earlier steps.
    Waiting,
    /// It may have pods.
    Running,
    /// It has succeeded.
    Complete,
    /// It has failed.
    Failed,
    /// It may have done its work, but nobody has seen that.
    Unknown,
    /// An earlier step has ended the other way.
    Skipped,
    /// Its Job was deleted, and no success is known.
    Deleted,
    /// A person has stopped it.
    Stopped,
    /// It has got no Job, because its wait could not end.
    Blocked,
}

impl StepState {
    /// What stands before the failed steps in a [`Self::summary`].
    pub const FAILED_LABEL: &str = "failed:";

    /// [`Self::of_job`], unless the other Jobs of its run show that the step was skipped in error. It has failed then.
    pub fn among(job: &Job, jobs: &[&Arc<Job>]) -> Self {
        let find = |name: &str| jobs.iter().copied().find(|other| other.metadata().name == name);
        if job::lost_work::is_skipped_in_error(job, find) {
            Self::Failed
        } else {
            Self::of_job(job)
        }
    }

    /// The state of a step whose Job exists.
    pub fn of_job(job: &Job) -> Self {
        match job::outcome_of(job) {
            Some(_) if job::result_word(job) == Some(UNKNOWN) => Self::Unknown,
            Some(_) if job::result_word(job) == Some(JobOutcome::Complete.word()) => Self::Complete,
            Some(JobOutcome::Complete) => Self::Complete,
            Some(JobOutcome::Failed) if step::is_skipped(job) => Self::Skipped,
            Some(JobOutcome::Failed) if step::is_stopped(job) => Self::Stopped,
            Some(JobOutcome::Failed) => Self::Failed,
            None if job::is_waiting(job) => Self::Waiting,
            None => Self::Running,
        }
    }

    /// The state of a step whose Job has ended.
    pub fn of_record(record: &JobRecord) -> Self {
        match record.result.as_str() {
            "Complete" => Self::Complete,
            "Failed" if record.reason == step::STOPPED => Self::Stopped,
            "Failed" => Self::Failed,
            UNKNOWN => Self::Unknown,
            step::SKIPPED => Self::Skipped,
            _ => Self::Deleted,
        }
    }

    /// Whether each retry of the run repeats the step.
    pub fn needs_retry(self) -> bool {
        match self {
            Self::Failed | Self::Unknown | Self::Deleted | Self::Stopped | Self::Blocked => true,
            Self::Waiting | Self::Running | Self::Complete | Self::Skipped => false,
        }
    }

    /// Names the steps that have not succeeded: `failed: load; skipped: report, mail`.
    pub fn summary(steps: &[(&str, Self)]) -> String {
        let words = [
            (Self::Failed, Self::FAILED_LABEL),
            (Self::Unknown, "unknown:"),
            (Self::Blocked, "blocked:"),
            (Self::Stopped, "stopped:"),
            (Self::Deleted, "deleted:"),
            (Self::Running, "running:"),
            (Self::Waiting, "waiting:"),
            (Self::Skipped, "skipped:"),
        ];
        let parts = words.into_iter().filter_map(|(wanted, word)| {
            let names: Vec<&str> = steps
                .iter()
                .filter(|(_, state)| *state == wanted)
                .map(|(name, _)| *name)
                .collect();
            (!names.is_empty()).then(|| format!("{word} {}", names.join(", ")))
        });
        let parts: Vec<String> = parts.collect();
        if parts.is_empty() {
            format!("all {} steps have succeeded", steps.len())
        } else {
            parts.join("; ")
        }
    }
}

/// How far a whole run is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// A step has not ended.
    Running,
    /// Each step has succeeded, or was not needed.
    Complete,
    /// A step has failed, or was blocked.
    Failed,
    /// The result of a step is unknown.
    Unknown,
    /// A step was stopped, or its Job was deleted.
    Stopped,
}

impl RunState {
    /// The state of a run with these steps.
    pub fn of(steps: &[(&str, StepState)]) -> Self {
        let has = |wanted| steps.iter().any(|(_, state)| *state == wanted);
        if has(StepState::Waiting) || has(StepState::Running) {
            Self::Running
        } else if has(StepState::Unknown) {
            Self::Unknown
        } else if has(StepState::Deleted) || has(StepState::Stopped) || steps.is_empty() {
            Self::Stopped
        } else if has(StepState::Failed) || has(StepState::Blocked) {
            Self::Failed
        } else {
            Self::Complete
        }
    }

    /// The state that the condition [`step::RUN_ENDED`] of a Job records.
    pub fn recorded_in(job: &Job) -> Self {
        let reason = step::run_end(job).map(|end| end.reason.as_str());
        let mut ends = [Self::Complete, Self::Failed, Self::Unknown, Self::Stopped].into_iter();
        ends.find(|end| Some(end.word()) == reason)
            .unwrap_or(Self::Running)
    }

    /// For tables and conditions.
    pub fn word(self) -> &'static str {
        match self {
            Self::Running => "Running",
            Self::Complete => "Complete",
            Self::Failed => "Failed",
            Self::Unknown => UNKNOWN,
            Self::Stopped => "Stopped",
        }
    }
}
