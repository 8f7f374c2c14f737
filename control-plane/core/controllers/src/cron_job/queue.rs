//! Due times that wait for the running Job to end: with `concurrencyPolicy: Forbid` and the annotation
//! `bosun.dev/on-overlap`.
//!
//! The waiting due times are stored in an annotation of the CronJob, so that a new leader continues with them.

use std::collections::VecDeque;

use bosun_core::kinds::cron_job::unstarted::{Cause, Stretch};
use bosun_core::kinds::cron_job::{self, ON_OVERLAP_ANNOTATION, QUEUED_ANNOTATION};
use bosun_proto::Resource;
use bosun_proto::scalars::Time;
use chrono::{DateTime, Utc};

use super::due_times::{self, Timetable};
use super::{CronJobContext, create_job};

/// Appends new due times, starts the first one if no Job is active, and drops the last ones above `depth`.
pub(super) fn update(
    context: &mut CronJobContext<'_>,
    table: &Timetable,
    due: Vec<DateTime<Utc>>,
    depth: usize,
) {
    let mut waiting = waiting(context, table);
    let waited = waiting.len();
    waiting.extend(due);
    let mut started = 0;
    if !context.has_active_jobs() {
        while let Some(first) = waiting.pop_front() {
            started += 1;
            if is_late(context, table, first) {
                give_up(
                    context,
                    [first],
                    Cause::Overlap,
                    "it waited for longer than startingDeadlineSeconds",
                );
                continue;
            }
            if !create_job::create_job(context, table, first) {
                let (cause, why) = context.why_not_started();
                give_up(context, [first], cause, &why);
            }
            break;
        }
    }
    let known = waited.saturating_sub(started);
    for (place, time) in waiting.iter().enumerate().skip(known) {
        let time = table.zone.render(*time);
        let message = if place < depth {
            format!("the start at {time} waits: an earlier job still runs")
        } else if depth == 0 {
            format!("the start at {time} is skipped: an earlier job still runs")
        } else {
            format!(
                "the start at {time} is skipped: an earlier job still runs and {depth} starts wait already"
            )
        };
        context.note("JobAlreadyActive", message);
    }
    let why =
        format!("an earlier run was still active, and {ON_OVERLAP_ANNOTATION} lets {depth} due times wait");
    give_up(
        context,
        waiting.drain(depth.min(waiting.len())..),
        Cause::Overlap,
        &why,
    );
    store(context, &waiting);
}

/// Drops all waiting due times, because the CronJob asks for no queue any more.
pub(super) fn drop_all(context: &mut CronJobContext<'_>, table: &Timetable) {
    let waiting = waiting(context, table);
    let count = waiting.len();
    if count > 0 {
        let message = format!(
            "{count} starts that waited are skipped: {ON_OVERLAP_ANNOTATION} asks for no queue any more"
        );
        give_up(context, waiting, Cause::Overlap, &message);
        context.note("SkippedSchedule", message);
        store(context, &VecDeque::new());
    }
}

fn give_up(
    context: &mut CronJobContext<'_>,
    times: impl IntoIterator<Item = DateTime<Utc>>,
    cause: Cause,
    why: &str,
) {
    let stretches = times
        .into_iter()
        .map(|time| Stretch::single(time.into(), cause, why));
    context.findings.dropped.extend(stretches);
}

fn is_late(context: &mut CronJobContext<'_>, table: &Timetable, time: DateTime<Utc>) -> bool {
    let is_late = due_times::deadline(context).is_some_and(|deadline| table.until - time > deadline);
    if is_late {
        let time = table.zone.render(time);
        let message =
            format!("missed the start at {time}: it has waited for longer than startingDeadlineSeconds");
        context.plan.warn(
            &context.cron_job.key(),
            &context.cron_job.metadata().uid,
            "MissSchedule",
            message,
        );
    }
    is_late
}

/// The stored due times that are later than the last start: whatever a user writes into the annotation, no due time
/// runs twice. If a leader whose clock was far ahead has started the last Job, that time does not count, because all
/// due times would be earlier.
fn waiting(context: &CronJobContext<'_>, table: &Timetable) -> VecDeque<DateTime<Utc>> {
    let last_possible = Time::from(table.last_possible);
    let last = cron_job::status(context.cron_job).last_schedule_time;
    let last = last.filter(|last| *last <= last_possible);
    cron_job::queued(&context.wanted)
        .filter(|time| *time <= last_possible && last.is_none_or(|last| *time > last))
        .map(DateTime::from)
        .collect()
}

fn store(context: &mut CronJobContext<'_>, waiting: &VecDeque<DateTime<Utc>>) {
    let times: Vec<String> = waiting.iter().map(|time| Time::from(*time).to_string()).collect();
    let annotations = &mut context.wanted.metadata_mut().annotations;
    if times.is_empty() {
        annotations.remove(QUEUED_ANNOTATION);
    } else {
        annotations.insert(QUEUED_ANNOTATION.to_owned(), times.join(" "));
    }
}
