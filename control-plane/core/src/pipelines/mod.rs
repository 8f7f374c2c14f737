//! Pipelines: CronJobs whose Job templates name each other in `bosun.dev/after`. Each such CronJob is a step.
//!
//! A pipeline is not stored: `graph` derives it from the CronJobs. The CronJob controller decides for the whole pipeline when it
//! reconciles the first step, and creates the Jobs of all steps in one transaction. So no step of a run is missed or doubled. From then on,
//! the Jobs wait for each other like any Jobs with `bosun.dev/after`. `run` says how far they are.

mod graph;
mod new_jobs;
mod run;
pub mod step_result;

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;

pub use graph::Membership;
pub use graph::connected;
pub(crate) use graph::impossible_graph;
pub use graph::is_linked;
pub use new_jobs::RunLayout;
pub use new_jobs::job_errors;
pub use new_jobs::job_for;
pub(crate) use run::RUN_JOBS_MAX;
pub use run::{RUN_VARIABLE, Run, run_of_leftover};
pub use run::{RunState, StepState};

use crate::kinds::cron_job::{self, FAILED_JOBS_KEPT, RUN_OPTIONS, SUCCESSFUL_JOBS_KEPT};
use crate::kinds::job::{JobOutcome, Predecessor};

/// CronJobs that run together. With the blocked ones, they are two or more.
#[derive(Debug)]
pub struct Pipeline<'a> {
    /// Each step comes after those that it waits for. The first one gives the pipeline its name.
    pub steps: Vec<&'a Arc<CronJob>>,
    /// The steps that get no Job, because their wait could not end. A run without them fails.
    pub blocked: Vec<&'a str>,
}

impl Pipeline<'_> {
    /// The name of the first step.
    pub fn name(&self) -> &str {
        &self.steps[0].metadata().name
    }

    /// The steps that name a step with `=failed` or `=finished`, and all steps after them.
    pub fn cleanup_steps(&self) -> BTreeSet<&str> {
        let is_step = |name: &str| self.steps.iter().any(|step| step.metadata().name == name);
        let mut cleanup: BTreeSet<&str> = BTreeSet::new();
        for step in &self.steps {
            let may_follow_failure = |named: &Predecessor| {
                cleanup.contains(named.job.as_str())
                    || (named.wanted.is_met_by(JobOutcome::Failed) && is_step(&named.job))
            };
            if cron_job::predecessors(step).iter().any(may_follow_failure) {
                cleanup.insert(step.metadata().name.as_str());
            }
        }
        cleanup
    }

    /// The first step with the settings of the whole run: each comes from the earliest step that does not have the default.
    pub fn with_settings(&self, mut first: CronJob) -> CronJob {
        fn inherit<T: Clone + PartialEq>(setting: &mut T, default: &T, later: &T) {
            if setting == default {
                setting.clone_from(later);
            }
        }
        for step in &self.steps[1..] {
            let (spec, later) = (first.spec.get_or_insert_default(), cron_job::spec(step));
            inherit(&mut spec.suspend, &Some(false), &later.suspend);
            inherit(
                &mut spec.concurrency_policy,
                &"Allow".to_owned(),
                &later.concurrency_policy,
            );
            inherit(
                &mut spec.starting_deadline_seconds,
                &None,
                &later.starting_deadline_seconds,
            );
            inherit(
                &mut spec.successful_jobs_history_limit,
                &Some(SUCCESSFUL_JOBS_KEPT),
                &later.successful_jobs_history_limit,
            );
            inherit(
                &mut spec.failed_jobs_history_limit,
                &Some(FAILED_JOBS_KEPT),
                &later.failed_jobs_history_limit,
            );
            for option in RUN_OPTIONS {
                if let Some(value) = step.metadata().annotations.get(option) {
                    let annotations = &mut first.metadata_mut().annotations;
                    annotations
                        .entry(option.to_owned())
                        .or_insert_with(|| value.clone());
                }
            }
        }
        first
    }
}
