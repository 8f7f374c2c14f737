//! The news in the Jobs of a pipeline's run. A failed step is a problem of the pipeline, and only a complete run ends that problem.

use bosun_core::kinds::cron_job;
use bosun_core::kinds::job::{self, step};
use bosun_core::pipelines::{RunState, StepState};
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::scalars::Time;

use super::news::{NewsKind, failure_of};

/// The reason of each problem of a pipeline.
pub(super) const PIPELINE_RUN: &str = "PipelineRun";

/// The pipeline that the news of a Job is about. The success of a single step is only about its own CronJob, which may have missed runs.
pub(super) fn pipeline_of(job: &Job) -> Option<&str> {
    step::pipeline_of(job.metadata())
        .filter(|_| StepState::of_job(job) != StepState::Complete || step::run_end(job).is_some())
}

/// The news in the change of a step's Job.
pub(super) fn of_change(snapshot: &Snapshot, old: Option<&Job>, job: &Job) -> Option<(Time, NewsKind)> {
    let metadata = job.metadata();
    let (run, name, due) = (
        step::run_of(metadata)?,
        cron_job::owner_name(metadata)?,
        cron_job::due_time(metadata)?,
    );
    if let Some(end) = step::run_end(job).filter(|end| old.and_then(step::run_end) != Some(end)) {
        let time = end.last_transition_time?;
        // All Jobs of the run get the condition, but the problem counts once.
        let is_first = snapshot
            .jobs_of_run(&metadata.namespace, run)
            .next()
            .is_none_or(|first| first.metadata().uid == metadata.uid);
        match RunState::recorded_in(job) {
            RunState::Complete => return Some((time, NewsKind::Success)),
            // A run with a blocked step fails, although none of its Jobs does.
            state @ (RunState::Stopped | RunState::Failed)
                if is_first
                    && (state == RunState::Stopped || !end.message.contains(StepState::FAILED_LABEL)) =>
            {
                let how = if state == RunState::Stopped {
                    "was stopped"
                } else {
                    "lacks a step"
                };
                let message = format!("The run of {due} {how} ({})", end.message);
                return Some((
                    time,
                    NewsKind::Problem {
                        reason: PIPELINE_RUN.to_owned(),
                        message,
                        job: String::new(),
                    },
                ));
            }
            RunState::Stopped | RunState::Failed | RunState::Unknown | RunState::Running => {}
        }
    }
    let time = job::finished_at(job::status(job))
        .filter(|_| old.and_then(job::result_word) != job::result_word(job))?;
    let state = StepState::of_job(job);
    if state == StepState::Failed {
        let message = format!(
            "The run of {due} has failed at the step {name}. {}",
            failure_of(snapshot, job)?
        );
        return Some((
            time,
            NewsKind::Problem {
                reason: PIPELINE_RUN.to_owned(),
                message,
                job: metadata.name.clone(),
            },
        ));
    }
    let is_own_success = pipeline_of(job).is_none() && step::pipeline_of(metadata) != Some(name);
    is_own_success.then_some((time, NewsKind::Success))
}
