//! What is known of the due times of a CronJob or a pipeline, from its triggers, its Jobs and its records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bosun_client::{Client, Query};
use bosun_core::job_records::FORGOTTEN;
use bosun_core::kinds::cron_job::parameters::{self, Parameters};
use bosun_core::kinds::cron_job::{self, triggers};
use bosun_core::kinds::job::retry::retry_number;
use bosun_core::kinds::job::{self, lost_work, step};
use bosun_core::pipelines::{RunState, StepState};
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Key, Kind, Object, Resource as _, Time};

use crate::verbs::pipeline_runs;

/// The past of all steps.
#[derive(Debug, Default)]
pub(super) struct PastRuns {
    /// The names of the CronJobs.
    pub(super) steps: BTreeSet<String>,
    /// When the oldest of them was created.
    pub(super) created: Time,
    /// The latest attempt for each due time and its parameters.
    pub(super) runs: BTreeMap<Time, BTreeMap<Parameters, Attempt>>,
    /// The due times that have had a run of the schedule itself, by whichever schedule was in force.
    pub(super) scheduled: BTreeSet<Time>,
    /// The due times of which a record says that they got no run.
    pub(super) unstarted: Vec<RangeInclusive<Time>>,
    /// The due times whose records were removed.
    pub(super) forgotten: Vec<RangeInclusive<Time>>,
    /// The due times of the runs that have lost a pod.
    pub(super) with_lost_pods: BTreeSet<Time>,
}

/// A run of a pipeline, or a Job of a CronJob that runs by itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) end: Option<Time>,
    pub(super) result: AttemptResult,
}

/// Of two attempts that have ended in one second, the greater result counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AttemptResult {
    Failed,
    Unknown,
    /// It has succeeded, still runs, or waits.
    Sound,
}

impl PastRuns {
    /// A run moves from the triggers to the Jobs to the records. They are read in this order, so none is overlooked.
    pub(super) async fn read(client: &Client, key: &Key) -> Result<Self> {
        let cron_jobs = client
            .list(&Query::new(Kind::CronJob, &key.namespace))
            .await?
            .items;
        let jobs: Vec<Arc<Job>> = client.list_as(Query::new(Kind::Job, &key.namespace)).await?;
        let steps = linked(&cron_jobs, &key.name);
        let mut past = Self {
            steps: steps.iter().map(|step| step.metadata().name.clone()).collect(),
            created: steps
                .iter()
                .filter_map(|step| step.metadata().creation_timestamp)
                .min()
                .unwrap_or_default(),
            ..Self::default()
        };
        let mut of_steps = Vec::new();
        for step in steps {
            let name = &step.metadata().name;
            for trigger in triggers::of(step) {
                past.add(trigger.due, trigger.parameters, None, AttemptResult::Sound);
            }
            for found in jobs
                .iter()
                .filter(|found| cron_job::owner_name(found.metadata()) == Some(name))
            {
                past.add_job(found);
            }
            let request = FindJobRecordsRequest {
                namespace: key.namespace.to_string(),
                cron_job: name.clone(),
                with_due_times: true,
                ..FindJobRecordsRequest::default()
            };
            let found = client.all_job_records(request).await?;
            ensure!(
                !found.more,
                "the servers have not sent all records of cronjob/{name}; upgrade them"
            );
            past.add_records(&found.records);
            let is_step = |record: &JobRecord| record.metadata.as_ref().and_then(step::run_of).is_some();
            of_steps.extend(found.records.into_iter().filter(is_step));
        }
        for run in pipeline_runs::find(client, &key.namespace, &key.name).await? {
            let result = match run.state() {
                _ if run.steps().any(|(_, state, _)| state == StepState::Unknown) => AttemptResult::Unknown,
                RunState::Failed | RunState::Stopped => AttemptResult::Failed,
                RunState::Running | RunState::Complete | RunState::Unknown => AttemptResult::Sound,
            };
            if let Ok(due) = run.due().parse() {
                past.add(due, run.parameters().clone(), run.end(), result);
            }
        }
        // The runs from before this CronJob became a step.
        for record in of_steps {
            if let Ok(due) = record.due_time.parse() {
                let attempt = Attempt {
                    end: record.end_time,
                    result: AttemptResult::Sound,
                };
                past.runs
                    .entry(due)
                    .or_default()
                    .entry(record.parameters)
                    .or_insert(attempt);
            }
        }
        Ok(past)
    }

    /// Whether a due time has had a run with any parameters, or has one waiting.
    pub(super) fn has_run(&self, due: Time) -> bool {
        self.runs.contains_key(&due) || self.scheduled.contains(&due)
    }

    pub(super) fn add(
        &mut self,
        due: Time,
        parameters: Parameters,
        end: Option<Time>,
        result: AttemptResult,
    ) {
        let rank = |attempt: &Attempt| {
            (
                attempt.end.is_none() && attempt.result != AttemptResult::Failed,
                attempt.end,
                attempt.result,
            )
        };
        let attempt = Attempt { end, result };
        let latest = self
            .runs
            .entry(due)
            .or_default()
            .entry(parameters)
            .or_insert(attempt);
        *latest = std::cmp::max_by_key(*latest, attempt, rank);
    }

    fn add_job(&mut self, found: &Job) {
        let metadata = found.metadata();
        let Some(due) = cron_job::due_time(metadata).and_then(|due| due.parse().ok()) else {
            return;
        };
        self.with_lost_pods.extend(lost_work::stored(found).map(|_| due));
        if metadata.annotations.contains_key(cron_job::SCHEDULED_ANNOTATION) && is_of_schedule(&metadata.name)
        {
            self.scheduled.insert(due);
        }
        if step::run_of(metadata).is_none() {
            let end = job::finished_at(job::status(found));
            self.add(
                due,
                parameters::of_job(metadata),
                end,
                result_of(StepState::of_job(found)),
            );
        }
    }

    fn add_records(&mut self, records: &[JobRecord]) {
        // The record of a retry has no due time, but its name has the suffix of the Job that it retries.
        let due_times: BTreeMap<_, Time> = records
            .iter()
            .filter_map(|record| Some((suffix_of(name(record)), record.due_time.parse().ok()?)))
            .collect();
        for record in records {
            if let Some(stretch) = &record.due_times {
                let times = record.due_time.parse().ok().zip(stretch.last.parse().ok());
                let known = if record.result == FORGOTTEN {
                    &mut self.forgotten
                } else {
                    &mut self.unstarted
                };
                known.extend(times.map(|(first, last)| first..=last));
            } else if let Some(&due) = due_times.get(suffix_of(name(record))) {
                self.with_lost_pods.extend(record.lost_work.as_ref().map(|_| due));
                self.scheduled.extend(is_of_schedule(name(record)).then_some(due));
                if record.metadata.as_ref().and_then(step::run_of).is_none() {
                    let result = record
                        .end_time
                        .map_or(AttemptResult::Sound, |_| result_of(StepState::of_record(record)));
                    self.add(due, record.parameters.clone(), record.end_time, result);
                }
            }
        }
    }
}

fn result_of(state: StepState) -> AttemptResult {
    match state {
        StepState::Unknown => AttemptResult::Unknown,
        state if state.needs_retry() => AttemptResult::Failed,
        _ => AttemptResult::Sound,
    }
}

fn name(record: &JobRecord) -> &str {
    record.metadata.as_ref().map_or("", |metadata| &metadata.name)
}

fn suffix_of(job: &str) -> &str {
    job.rsplit('-')
        .nth(if retry_number(job) > 0 { 2 } else { 0 })
        .unwrap_or_default()
}

/// The Job of a due time ends with a number, and an additional run does not.
fn is_of_schedule(job: &str) -> bool {
    suffix_of(job).parse::<u64>().is_ok()
}

/// The CronJob of this name, and those that `bosun.dev/after` links with it.
fn linked<'a>(cron_jobs: &'a [Object], name: &str) -> Vec<&'a Arc<CronJob>> {
    let waits_for = |later: &CronJob, earlier: &CronJob| {
        cron_job::predecessors(later)
            .iter()
            .any(|named| named.job == earlier.metadata().name)
    };
    let all = cron_jobs.iter().filter_map(CronJob::from_object);
    let (mut to_visit, mut rest): (Vec<_>, Vec<_>) = all.partition(|step| step.metadata().name == name);
    let mut found = Vec::new();
    while let Some(step) = to_visit.pop() {
        to_visit.extend(rest.extract_if(.., |other| waits_for(step, other) || waits_for(other, step)));
        found.push(step);
    }
    found
}
