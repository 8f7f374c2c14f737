//! The failed runs of a CronJob that still need attention. Only the same work clears a failure: a retry, or a later due time with the
//! same parameters.

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, FailedRun, Job};

use crate::kinds::cron_job::{LAST_RESULT_ANNOTATION, due_time, last_result, parameters, status};
use crate::kinds::job::{self, JobOutcome};
use crate::stamp::fingerprint;
use crate::state::Snapshot;

/// The list has the latest this many failures whose Jobs are deleted. `bosun history --failed` has all.
const DELETED_MAX: usize = 50;

/// What belongs into `status.failedRuns`, the oldest first. A cleared run stays while its Job exists, because the Job that has cleared
/// it may be deleted first.
pub fn current(snapshot: &Snapshot, cron_job: &CronJob) -> Vec<FailedRun> {
    let jobs = snapshot.controlled_by::<Job>(&cron_job.metadata().uid);
    let results = [JobOutcome::Complete.word(), JobOutcome::Failed.word()];
    let ended: Vec<(FailedRun, bool)> = jobs
        .filter_map(|job| {
            if job::lost_work::is_skipped_in_error(job, |name| {
                snapshot.find::<Job>(&job.metadata().namespace, name)
            }) {
                return Some((entry(job), true));
            }
            let result = job::result_word(job).filter(|result| results.contains(result))?;
            Some((entry(job), result == JobOutcome::Failed.word()))
        })
        .collect();
    let stored = &status(cron_job).failed_runs;
    let is_deleted = |run: &FailedRun| {
        snapshot
            .find::<Job>(&cron_job.metadata().namespace, &run.job)
            .is_none()
    };
    let known = stored
        .iter()
        .cloned()
        .chain(by_last_result(cron_job).filter(|_| stored.is_empty()));
    let mut runs: Vec<FailedRun> = known.filter(|run| !run.cleared && is_deleted(run)).collect();
    runs.drain(..runs.len().saturating_sub(DELETED_MAX));
    runs.extend(
        ended
            .iter()
            .filter(|(_, has_failed)| *has_failed)
            .map(|(run, _)| FailedRun {
                cleared: stored.iter().any(|known| known.job == run.job && known.cleared),
                ..run.clone()
            }),
    );
    for run in &mut runs {
        run.cleared |= ended.iter().any(|(later, has_failed)| {
            does_work_of(later, run) && (!has_failed || order(later) > order(run))
        });
    }
    runs.sort_by(|one, other| order(one).cmp(&order(other)));
    runs
}

/// The latest failure that no run has cleared.
pub fn latest_open(snapshot: &Snapshot, cron_job: &CronJob) -> Option<FailedRun> {
    current(snapshot, cron_job).into_iter().rfind(|run| !run.cleared)
}

fn entry(job: &Job) -> FailedRun {
    let metadata = job.metadata();
    let parameters = parameters::of_job(metadata);
    FailedRun {
        job: metadata.name.clone(),
        due_time: due_time(metadata).and_then(|due| due.parse().ok()),
        creation_time: metadata.creation_timestamp,
        end_time: job::finished_at(job::status(job)),
        parameters: if parameters.is_empty() {
            String::new()
        } else {
            fingerprint("", &parameters::in_words(&parameters))
        },
        cleared: false,
    }
}

/// A stored CronJob may have only the annotation about its last run.
fn by_last_result(cron_job: &CronJob) -> Option<FailedRun> {
    let (end, _) =
        last_result::recorded(cron_job).filter(|(_, result)| *result == JobOutcome::Failed.word())?;
    let name = cron_job
        .metadata()
        .annotations
        .get(LAST_RESULT_ANNOTATION)?
        .rsplit(' ')
        .next()?;
    Some(FailedRun {
        job: name.to_owned(),
        creation_time: Some(end),
        end_time: Some(end),
        ..FailedRun::default()
    })
}

/// A backfill of a later day does not count, because a person has asked for each of its days.
fn does_work_of(later: &FailedRun, run: &FailedRun) -> bool {
    let is_repetition = later.due_time == run.due_time && later.creation_time >= run.creation_time;
    let is_successor = later.due_time > run.due_time && later.due_time >= run.creation_time;
    later.parameters == run.parameters && (is_repetition || is_successor)
}

fn order(run: &FailedRun) -> impl Ord {
    (run.creation_time, run.end_time, &run.job)
}
