//! When the CronJobs of a trial were due, worked out without their controller. Pure.

use bosun_core::cron::TimeZones;
use bosun_core::kinds::cron_job::{self, SCHEDULED_ANNOTATION};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Resource as _, Time};

use super::history::{History, Seen};

/// The due times of a CronJob, from its creation on, whose Jobs should have started by `end`.
pub(super) fn due_times(history: &History, cron_job: &CronJob, end: Time) -> Vec<Time> {
    let steps = steps(history, cron_job);
    // `@every` counts from the creation of the first step.
    let first = steps.iter().copied().min_by_key(|&step| {
        (
            steps.iter().any(|other| follows(step, other)),
            &step.metadata().name,
        )
    });
    let (Ok(schedule), Ok(zone), Some(created), false) = (
        cron_job::schedule(cron_job),
        TimeZones::default().find(cron_job::spec(cron_job).time_zone.as_deref()),
        first.unwrap_or(cron_job).metadata().creation_timestamp,
        steps
            .iter()
            .any(|step| cron_job::spec(step).suspend == Some(true)),
    ) else {
        return Vec::new();
    };
    let delays = steps
        .iter()
        .map(|step| cron_job::Options::of(step).delay.num_seconds());
    let end = end.plus_seconds(-delays.max().unwrap_or(0));
    let times = std::iter::successors(Some(created.into()), |time| schedule.next_after(*time, &zone));
    times
        .skip(1)
        .map(Time::from)
        .take_while(|time| *time <= end)
        .filter(|time| Some(*time) > cron_job.metadata().creation_timestamp)
        .collect()
}

/// Whether the object is a CronJob that should start a Job after `from`, and by `to`.
pub(super) fn is_due(history: &History, seen: &Seen, from: Time, to: Time) -> bool {
    CronJob::from_object(&seen.object)
        .is_some_and(|found| due_times(history, found, from).len() < due_times(history, found, to).len())
}

/// The CronJob, and the other steps of its pipeline. The settings of one step hold for all.
pub(super) fn steps<'a>(history: &'a History, cron_job: &'a CronJob) -> Vec<&'a CronJob> {
    let (mut steps, mut next) = (vec![cron_job], 0);
    while let Some(step) = steps.get(next).copied() {
        for other in history
            .objects
            .values()
            .filter_map(|seen| CronJob::from_object(&seen.object))
        {
            if other.metadata().namespace == step.metadata().namespace
                && steps
                    .iter()
                    .all(|known| known.metadata().uid != other.metadata().uid)
                && (follows(step, other) || follows(other, step))
            {
                steps.push(other);
            }
        }
        next += 1;
    }
    steps
}

/// A step with another schedule is not part of the pipeline.
fn follows(later: &CronJob, earlier: &CronJob) -> bool {
    cron_job::spec(later).schedule == cron_job::spec(earlier).schedule
        && cron_job::predecessors(later)
            .iter()
            .any(|named| named.job == earlier.metadata().name)
}

/// When the Job of a CronJob was due.
pub(super) fn due_time(job: &Job) -> Option<Time> {
    job.metadata().annotations.get(SCHEDULED_ANNOTATION)?.parse().ok()
}
