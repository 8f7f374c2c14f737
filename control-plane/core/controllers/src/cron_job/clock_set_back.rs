//! Lets a CronJob go on when its stored times are in the future.
//!
//! Either the clock was ahead and has been corrected, or it is behind now, as on a machine that keeps no time while it is off. In the first
//! case the CronJob would stand still for hours. In the second, it would repeat runs if it went on. So it goes on at once only if its Jobs
//! show that the next due times have not run. Otherwise it first waits for NTP to set the clock.

use bosun_core::kinds::cron_job::{self, RESUMES_ANNOTATION, since};
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::wrong_time::AHEAD_MAX_SECONDS;
use bosun_proto::Resource;
use bosun_proto::scalars::Time;

use super::{CronJobContext, create_job};

/// A stored time that is at most this far ahead is simply waited for. The clocks of two leaders may differ by less.
const NEAR_SECONDS: i64 = 60;
/// How long a clock that is behind gets to be set.
const WAIT_SECONDS: i64 = 300;

/// The latest stored time that counts. Keeps [`RESUMES_ANNOTATION`] for as long as a stored time is in the future.
pub(super) fn last_possible(context: &mut CronJobContext<'_>) -> Time {
    let (now, cron_job) = (context.now, context.cron_job);
    let (near, far) = (
        now.plus_seconds(NEAR_SECONDS),
        now.plus_seconds(AHEAD_MAX_SECONDS),
    );
    let stored = [
        since::recorded(cron_job).and_then(|(time, _)| time.parse().ok()),
        cron_job::status(cron_job).last_schedule_time,
        cron_job.metadata().creation_timestamp,
    ];
    let noted = context
        .wanted
        .metadata_mut()
        .annotations
        .remove(RESUMES_ANNOTATION);
    let Some(ahead) = stored
        .into_iter()
        .flatten()
        .filter(|time| near < *time && *time <= far)
        .max()
    else {
        return far;
    };
    let latest = now.whole_seconds().plus_seconds(WAIT_SECONDS);
    let noted = noted.and_then(|time| time.parse::<Time>().ok());
    let resumes = noted.filter(|time| *time <= latest).unwrap_or_else(|| {
        let resumes = if repeats_nothing(context) { now.whole_seconds() } else { latest };
        let message = format!(
            "due times up to {ahead} count as handled, but that is in the future: the clock was ahead, or is behind now. The schedule goes \
             on by the present clock at {resumes}"
        );
        let note = context.new_note("ClockSetBack", message, true);
        context.plan.notes.push(note);
        resumes
    });
    let annotations = &mut context.wanted.metadata_mut().annotations;
    annotations.insert(RESUMES_ANNOTATION.to_owned(), resumes.to_string());
    if resumes <= now {
        return near;
    }
    context.plan.requeue_at(resumes);
    far
}

/// Whether the CronJob has never run, or still has a Job that was due before now. Old Jobs are deleted first, so it then also has those of
/// all later runs, and their names keep these from being repeated. Failed Jobs are kept for longer, and prove nothing.
fn repeats_nothing(context: &CronJobContext<'_>) -> bool {
    let jobs = context.jobs.iter();
    let not_failed = jobs.filter(|found| job::outcome_of(found) != Some(JobOutcome::Failed));
    let mut due_times = not_failed.filter_map(|found| create_job::due_time_of(found));
    cron_job::status(context.cron_job).last_schedule_time.is_none()
        || due_times.any(|due| Time::from(due.to_utc()) <= context.now)
}
