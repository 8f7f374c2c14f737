//! The problems of a CronJob: it starts no runs, a run hangs, or a run has failed or was replaced. A run that cannot start is a problem of its Job.

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::scalars::Time;

use super::{BLOCKED, LATE, last_event, of_job};
use crate::kinds::cron_job::{self, last_result};
use crate::kinds::job::step::is_skipped;
use crate::kinds::problem::{Problem, Severity};
use crate::pipelines::Membership;
use crate::results::failed_runs;
use crate::state::Snapshot;

/// How late a run may start before it counts as missed: time for a change of leader.
const LATE_SECONDS: i64 = 120;

pub(super) fn of(snapshot: &Snapshot, cron_job: &Arc<CronJob>, now: Time) -> Option<Problem> {
    super::volumes::backup_cannot_run(snapshot, cron_job)
        .or_else(|| starts_no_runs(snapshot, cron_job, now))
        .or_else(|| super::long_runs::of(snapshot, cron_job, now))
        .or_else(|| last_failure(snapshot, cron_job))
        .or_else(|| replaced_run(snapshot, cron_job))
        .or_else(|| super::volumes::backup_is_overdue(snapshot, cron_job, now))
}

/// That `concurrencyPolicy: Replace` has stopped a run, and none has succeeded since.
fn replaced_run(snapshot: &Snapshot, cron_job: &CronJob) -> Option<Problem> {
    let said = last_event(snapshot, cron_job.metadata(), cron_job::REPLACED_REASON)?;
    let is_open =
        said.last_timestamp.map(Time::whole_seconds) > cron_job::status(cron_job).last_successful_time;
    is_open.then(|| Problem::new(Severity::Failed, &said.reason, &said.message, said.last_timestamp))
}

fn starts_no_runs(snapshot: &Snapshot, cron_job: &Arc<CronJob>, now: Time) -> Option<Problem> {
    let (metadata, spec, status) = (
        cron_job.metadata(),
        cron_job::spec(cron_job),
        cron_job::status(cron_job),
    );
    if spec.suspend == Some(true) {
        return None;
    }
    let since = status.last_schedule_time.or(metadata.creation_timestamp);
    if let Err(error) = snapshot.time_zones().find(spec.time_zone.as_deref()) {
        return Some(Problem::new(
            Severity::Stuck,
            "UnknownTimeZone",
            &error.to_string(),
            since,
        ));
    }
    if let Membership::Blocked(why) = Membership::of(snapshot, cron_job) {
        return Some(Problem::new(Severity::Stuck, BLOCKED, &why, since));
    }
    let starts = snapshot
        .controlled_by::<Job>(&metadata.uid)
        .filter_map(|job| job.metadata().creation_timestamp);
    let last_run = starts
        .chain(last_result::recorded(cron_job).map(|(end, _)| end))
        .max();
    if let Some(said) = last_event(snapshot, metadata, "FailedCreate")
        .filter(|said| said.last_timestamp.map(Time::whole_seconds) > last_run)
    {
        return Some(Problem::new(
            Severity::Stuck,
            &said.reason,
            &said.message,
            said.first_timestamp,
        ));
    }
    let due = status
        .next_schedule_time
        .filter(|due| due.plus_seconds(LATE_SECONDS) < now && status.active.is_empty())?;
    let message = format!("the run of {due} has not started");
    Some(Problem::new(Severity::Stuck, LATE, &message, Some(due)))
}

fn last_failure(snapshot: &Snapshot, cron_job: &CronJob) -> Option<Problem> {
    let run = failed_runs::latest_open(snapshot, cron_job)?;
    let message = match snapshot.find::<Job>(&cron_job.metadata().namespace, &run.job) {
        Some(job) if is_skipped(job) => format!(
            "its Job {0} was skipped on a result that has been corrected since; run `bosun retry job/{0}`",
            run.job
        ),
        Some(job) => return of_job(snapshot, job),
        None => format!("its Job {} is deleted", run.job),
    };
    Some(Problem {
        job: run.job,
        ..Problem::new(Severity::Failed, "Failed", &message, run.end_time)
    })
}
