//! The runs of a pipeline, put together from the Jobs that exist and from the records of those that have ended.

use bosun_client::{ApiError, Client, Query};
use bosun_core::kinds::cron_job;
use bosun_core::kinds::cron_job::parameters::{self, Parameters};
use bosun_core::kinds::job::{self, step};
use bosun_core::pipelines::{RunState, StepState};
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::batch_v1::Job;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Kind, Resource as _, Time};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// One run with the Jobs of all its retries.
pub(super) struct PipelineRun {
    pub(super) name: String,
    /// Not empty. The Jobs of the latest retry come first.
    jobs: Vec<StepJob>,
}

/// A Job or its record.
struct StepJob {
    metadata: ObjectMeta,
    step: String,
    due: String,
    state: StepState,
    end: Option<Time>,
    parameters: Parameters,
}

/// The name in `pipeline/NAME` or `pipeline NAME`.
pub(super) fn named(words: &[String]) -> Option<&str> {
    let (kind, name) = match words {
        [word] => word.split_once('/')?,
        [kind, name] => (kind.as_str(), name.as_str()),
        _ => return None,
    };
    (["pipeline", "pipelines"].contains(&kind) && !name.is_empty()).then_some(name)
}

/// The runs that have this CronJob as a step, the latest first.
pub(super) async fn find(
    client: &Client,
    namespace: &str,
    cron_job: &str,
) -> Result<Vec<PipelineRun>, ApiError> {
    // The Jobs come first: one that is deleted afterwards has a record.
    let query = Query {
        label_selector: step::RUN_LABEL.to_owned(),
        ..Query::new(Kind::Job, namespace)
    };
    let listed = client.list(&query).await?.items;
    let listed: Vec<&Arc<Job>> = listed.iter().filter_map(Job::from_object).collect();
    let mut jobs: Vec<StepJob> = listed
        .iter()
        .filter_map(|job| StepJob::of_job(job, &listed))
        .collect();
    jobs.extend(
        records_of(client, namespace, cron_job)
            .await?
            .into_iter()
            .map(StepJob::of_record),
    );
    let own = jobs.iter().filter(|job| job.stands_for(cron_job));
    let steps: BTreeSet<String> = own
        .flat_map(|job| step::steps_of(&job.metadata))
        .map(|(step, _)| step.to_owned())
        .collect();
    for step in steps.iter().filter(|step| *step != cron_job) {
        jobs.extend(
            records_of(client, namespace, step)
                .await?
                .into_iter()
                .map(StepJob::of_record),
        );
    }
    jobs.sort_by_cached_key(|job| Reverse(step::retry_of(&job.metadata)));
    let mut by_run: BTreeMap<String, Vec<StepJob>> = BTreeMap::new();
    for job in jobs {
        if let Some(run) = step::run_of(&job.metadata) {
            by_run.entry(run.to_owned()).or_default().push(job);
        }
    }
    by_run.retain(|_, jobs| jobs.iter().any(|job| job.stands_for(cron_job)));
    let mut runs: Vec<PipelineRun> = by_run
        .into_iter()
        .map(|(name, jobs)| PipelineRun { name, jobs })
        .collect();
    runs.sort_by_cached_key(|run| Reverse((run.start(), run.due().to_owned())));
    Ok(runs)
}

/// The records of a CronJob's Jobs.
pub(super) async fn records_of(
    client: &Client,
    namespace: &str,
    cron_job: &str,
) -> Result<Vec<JobRecord>, ApiError> {
    let request = FindJobRecordsRequest {
        namespace: namespace.to_owned(),
        cron_job: cron_job.to_owned(),
        ..FindJobRecordsRequest::default()
    };
    Ok(client.all_job_records(request).await?.records)
}

impl PipelineRun {
    pub(super) fn due(&self) -> &str {
        &self.jobs[0].due
    }

    pub(super) fn parameters(&self) -> &Parameters {
        &self.jobs[0].parameters
    }

    pub(super) fn retries(&self) -> u32 {
        step::retry_of(&self.jobs[0].metadata)
    }

    pub(super) fn start(&self) -> Option<Time> {
        self.jobs
            .iter()
            .filter_map(|job| job.metadata.creation_timestamp)
            .min()
    }

    pub(super) fn end(&self) -> Option<Time> {
        self.jobs
            .iter()
            .filter_map(|job| job.end)
            .max()
            .filter(|_| self.state() != RunState::Running)
    }

    pub(super) fn state(&self) -> RunState {
        RunState::of(&self.states())
    }

    pub(super) fn summary(&self) -> String {
        StepState::summary(&self.states())
    }

    /// The name of the Job of the first step that has failed, or may have.
    pub(super) fn failed_job(&self) -> Option<&str> {
        self.steps()
            .find(|(_, state, _)| matches!(state, StepState::Failed | StepState::Unknown))?
            .2
    }

    /// The first step that needs a retry, with or without a Job.
    pub(super) fn step_to_retry(&self) -> Option<&str> {
        self.steps()
            .find(|(_, state, _)| state.needs_retry())
            .map(|(step, _, _)| step)
    }

    /// The Jobs that have not ended, in the order of their steps.
    pub(super) fn unfinished_jobs(&self) -> impl Iterator<Item = &ObjectMeta> {
        let open = self
            .steps()
            .filter(|(_, state, _)| matches!(state, StepState::Waiting | StepState::Running));
        open.filter_map(|(_, _, name)| {
            self.jobs
                .iter()
                .map(|job| &job.metadata)
                .find(|job| Some(job.name.as_str()) == name)
        })
    }

    /// For `-o json`.
    pub(super) fn document(&self) -> Value {
        let steps: Vec<Value> = self
            .steps()
            .map(|(step, state, job)| json!({"cronJob": step, "result": format!("{state:?}"), "job": job}))
            .collect();
        json!({
            "name": self.name, "dueTime": self.due(), "startTime": self.start(), "endTime": self.end(),
            "result": self.state().word(), "retries": self.retries(), "steps": steps, "parameters": self.parameters(),
        })
    }

    fn states(&self) -> Vec<(&str, StepState)> {
        self.steps().map(|(step, state, _)| (step, state)).collect()
    }

    /// Each step with its state and the name of its latest Job.
    pub(super) fn steps(&self) -> impl Iterator<Item = (&str, StepState, Option<&str>)> {
        let blocked =
            step::blocked_steps(&self.jobs[0].metadata).map(|name| (name, StepState::Blocked, None));
        let listed = step::steps_of(&self.jobs[0].metadata).map(|(name, retry)| {
            match self
                .jobs
                .iter()
                .find(|job| job.step == name && step::retry_of(&job.metadata) == retry)
            {
                Some(job) => (name, job.state, Some(job.metadata.name.as_str())),
                None => (name, StepState::Deleted, None),
            }
        });
        listed.chain(blocked)
    }
}

impl StepJob {
    /// A blocked step has no Job of its own.
    fn stands_for(&self, name: &str) -> bool {
        self.step == name || step::blocked_steps(&self.metadata).any(|blocked| blocked == name)
    }

    fn of_job(job: &Job, others: &[&Arc<Job>]) -> Option<Self> {
        let metadata = job.metadata();
        Some(Self {
            metadata: metadata.clone(),
            step: cron_job::owner_name(metadata)?.to_owned(),
            due: cron_job::due_time(metadata)?,
            state: StepState::among(job, others),
            end: job::finished_at(job::status(job)),
            parameters: parameters::of_job(metadata),
        })
    }

    fn of_record(record: JobRecord) -> Self {
        Self {
            state: StepState::of_record(&record),
            metadata: record.metadata.unwrap_or_default(),
            step: record.cron_job,
            due: record.due_time,
            end: record.end_time,
            parameters: record.parameters,
        }
    }
}
