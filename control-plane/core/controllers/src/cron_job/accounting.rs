//! Accounts for the due times that a decision leaves behind without a Job, in the same transaction.

use bosun_core::cron::{Schedule, Zone};
use bosun_core::kinds::cron_job::unstarted::{Cause, Hold, Stretch, Unstarted};
use bosun_core::kinds::cron_job::{self, since};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::scalars::Time;

use super::CronJobContext;

/// The longest message of a cause, in characters.
const MESSAGE_CHARS_MAX: usize = 300;

/// What a decision has found out about the due times that it does not start.
#[derive(Default)]
pub(super) struct Findings {
    /// Why due times cannot start now.
    pub(super) hold: Option<Hold>,
    /// The schedule will start no due time up to this one, unless it has already.
    pub(super) lost_until: Option<Time>,
    /// The due times that were dropped from the queue, or had no room in it.
    pub(super) dropped: Vec<Stretch>,
    /// The latest warning about why the CronJob cannot create a Job.
    pub(super) obstacle: Option<String>,
}

impl CronJobContext<'_> {
    /// Notes a state that keeps due times from starting.
    pub(super) fn hold(&mut self, cause: Cause, message: &str, until: Option<Time>) {
        self.findings.hold = Some(Hold {
            cause,
            message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
            since: self.now.whole_seconds(),
            until,
        });
    }

    /// Why the Job of a due time was not created.
    pub(super) fn why_not_started(&self) -> (Cause, String) {
        if self.spec().concurrency_policy == "Forbid"
            && let Some(job) = self.active_jobs().next()
        {
            let name = &bosun_proto::Resource::metadata(job.as_ref()).name;
            return (
                Cause::Overlap,
                format!("job {name} still ran, and concurrencyPolicy is Forbid"),
            );
        }
        let obstacle = self.findings.obstacle.as_deref();
        let why = obstacle.unwrap_or("its Job could not be created");
        (Cause::CannotStart, why.chars().take(MESSAGE_CHARS_MAX).collect())
    }
}

/// Stores the findings in all steps. While the same hold lasts and the schedule stands still, nothing changes.
pub(super) fn update(context: &mut CronJobContext<'_>) {
    let Findings {
        hold,
        lost_until,
        dropped,
        ..
    } = std::mem::take(&mut context.findings);
    let stored = Unstarted::of(context.cron_job);
    let state = |hold: &Hold| (hold.cause, hold.until);
    let lasts = hold.is_some() && hold.as_ref().map(state) == stored.hold.as_ref().map(state);
    let has_moved = position(&context.wanted) != position(context.cron_job);

    let time_zones = context.snapshot.time_zones();
    let until = lost_until.filter(|_| has_moved || !lasts);
    let mut given_up = until.map_or_else(Vec::new, |until| {
        stored.pending(context.cron_job, time_zones, until, context.now)
    });
    let mut wanted = Unstarted {
        hold: if lasts { stored.hold.clone() } else { hold },
        // The schedule only moves forward, past all that is given up.
        through: given_up
            .last()
            .map(|stretch| stretch.last)
            .or(stored.through)
            .filter(|_| !has_moved),
        stretches: if has_moved {
            Vec::new()
        } else {
            stored.stretches.clone()
        },
    };
    given_up.extend(dropped);
    if !given_up.is_empty() {
        given_up.sort_by_key(|stretch| stretch.first);
        let timetable =
            since::handled(context.cron_job, time_zones).map(|(schedule, zone, _)| (schedule, zone));
        wanted.stretches = joined(stored.stretches.last(), given_up, timetable.as_ref());
    }
    for step in context.wanted_steps() {
        if Unstarted::of(step) != wanted {
            wanted.store(step);
        }
    }
}

/// How far the schedule has come.
fn position(found: &CronJob) -> (Option<(&str, bool)>, Option<Time>) {
    (since::recorded(found), cron_job::status(found).last_schedule_time)
}

/// Joins the stretches that follow each other with one cause. The first one may continue the `earlier` stretch.
fn joined(
    earlier: Option<&Stretch>,
    new: Vec<Stretch>,
    timetable: Option<&(Schedule, Zone)>,
) -> Vec<Stretch> {
    let continues = |before: &Stretch, next: &Stretch| {
        let due = timetable.and_then(|(schedule, zone)| schedule.next_after(before.last.into(), zone));
        before.cause == next.cause && due.map(Time::from) == Some(next.first)
    };
    let mut all = Vec::from_iter(earlier.filter(|earlier| continues(earlier, &new[0])).cloned());
    for next in new {
        match all.last_mut().filter(|before| continues(before, &next)) {
            Some(before) => before.extend(&next),
            None => all.push(next),
        }
    }
    all
}
