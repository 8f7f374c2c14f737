//! Deletes old finished Jobs, oldest first, above the numbers that `successfulJobsHistoryLimit` and
//! `failedJobsHistoryLimit` allow. Leaves the Jobs of pipelines to [`super::ended_runs`].

use std::sync::Arc;

use bosun_core::admission::review::may_delete;
use bosun_core::admission::{Propagation, deletion};
use bosun_core::kinds::cron_job::{FAILED_JOBS_KEPT, SUCCESSFUL_JOBS_KEPT};
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_proto::batch_v1::Job;
use bosun_proto::{Object, Resource};

use super::CronJobContext;

/// At most this many Jobs are deleted in one plan; the next plans delete the rest.
const DELETED_AT_ONCE: usize = 50;

pub(super) fn delete(context: &mut CronJobContext<'_>) {
    let spec = context.spec();
    let successful = spec.successful_jobs_history_limit.unwrap_or(SUCCESSFUL_JOBS_KEPT);
    let failed = spec.failed_jobs_history_limit.unwrap_or(FAILED_JOBS_KEPT);
    prune(context, JobOutcome::Complete, successful);
    prune(context, JobOutcome::Failed, failed);
}

fn prune(context: &mut CronJobContext<'_>, outcome: JobOutcome, kept: i32) {
    let ended = |found: &&Arc<Job>| {
        job::outcome_of(found) == Some(outcome)
            && found.metadata().deletion_timestamp.is_none()
            && job::step::run_of(found.metadata()).is_none()
    };
    let mut jobs: Vec<&Arc<Job>> = context.jobs.iter().copied().filter(ended).collect();
    // A Job that never started counts as the newest. Source: Kubernetes' CronJob controller.
    jobs.sort_by_key(|found| {
        let start = job::status(found).start_time;
        (start.is_none(), start, found.metadata().name.clone())
    });
    let surplus = jobs.len().saturating_sub(usize::try_from(kept).unwrap_or(0));
    for old in jobs.into_iter().take(surplus.min(DELETED_AT_ONCE)) {
        let stored = Object::from(old.clone());
        if !may_delete(context.snapshot, &stored) {
            continue;
        }
        let write = deletion::begin(&stored, Propagation::Background, None, context.now);
        context.plan.writes.extend(write);
        context.note("SuccessfulDelete", format!("Deleted job {}", old.metadata().name));
    }
}
