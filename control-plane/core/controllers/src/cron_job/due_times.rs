//! Finds the due times that have passed, and starts a Job for them if the CronJob allows it.

use bosun_core::cron::{self, Schedule, Zone};
use bosun_core::kinds::cron_job::triggers::{self, TRIGGERS_MAX, Trigger};
use bosun_core::kinds::cron_job::unstarted::{Cause, Stretch, Unstarted};
use bosun_core::kinds::cron_job::{self, CAUGHT_UP_MAX, CatchUp, Options, QUEUED_ANNOTATION, since};
use bosun_proto::Resource;
use chrono::{DateTime, TimeDelta, Utc};

use super::{CronJobContext, clock_set_back, create_job, queue};

/// Warn above this number of missed starts. Source: Kubernetes' CronJob controller.
const MANY_MISSED: u64 = 100;
/// A CronJob that does not catch up on missed starts still runs one that is at most this late: a new leader needs a
/// moment to take over.
const ON_TIME: TimeDelta = TimeDelta::seconds(60);
/// How late a run may start that an earlier leader did not know to be due. A later start would be nearer to the next night's run.
const UNEXPECTED_LATE_MAX: TimeDelta = TimeDelta::hours(12);
/// This many skipped starts get an Event each; earlier ones are only counted.
const SKIPPED_TOLD_MAX: usize = 10;

/// A schedule in its time zone, and the span in which due times are searched.
pub(super) struct Timetable {
    pub(super) schedule: Schedule,
    pub(super) zone: Zone,
    /// Due times after this have not been handled.
    pub(super) from: DateTime<Utc>,
    /// Due times up to this may start. With a jitter it is earlier than the clock, so that every start is delayed by
    /// the same amount.
    pub(super) until: DateTime<Utc>,
    /// Stored times after this one do not count: a clock was ahead when they were written.
    pub(super) last_possible: DateTime<Utc>,
    /// The next due time when the controller last decided. `None` if the CronJob was suspended then.
    expected: Option<DateTime<Utc>>,
}

impl Timetable {
    /// Whether a start was missed against the will of the CronJob's author: no server led when it was due. At the earlier due
    /// times, the CronJob was suspended or another Job was active, or the miss was told already.
    fn is_missed(&self, due: DateTime<Utc>) -> bool {
        self.expected.is_some_and(|expected| expected <= due)
    }
}

pub(super) fn start_due_jobs(context: &mut CronJobContext<'_>) {
    let Some((schedule, zone)) = readable(context) else {
        return hold_unstarted(context);
    };
    let last_possible = clock_set_back::last_possible(context).into();
    let from = start_of_search(context, &schedule, &zone, last_possible);
    let options = Options::of(context.settings);
    let expected = cron_job::status(context.cron_job).next_schedule_time;
    let mut table = Timetable {
        schedule,
        zone,
        from,
        last_possible,
        until: DateTime::<Utc>::from(context.now) - options.delay,
        expected: expected.map(|expected| DateTime::<Utc>::from(expected) - options.delay),
    };
    pass_over_old_clock_change(context, &mut table, options.catch_up);
    let from = table.from;
    if is_paused(context) {
        let kept = if options.catch_up == CatchUp::All {
            CAUGHT_UP_MAX
        } else {
            1
        };
        let due = cron::last_due(&table.schedule, &table.zone, from, table.until, kept);
        return give_up_before(context, &table, due.first().copied());
    }
    let latest = cron::missed(&table.schedule, &table.zone, from, table.until).latest;
    if let Some(next) = table.schedule.next_after(latest.unwrap_or(from), &table.zone) {
        context.plan.requeue_at((next + options.delay).into());
    } else {
        let message = format!(
            "the schedule {:?} has no further due time",
            context.spec().schedule
        );
        context.note_state("InvalidSchedule", message, true);
    }
    let due = latest.map_or_else(Vec::new, |latest| {
        may_start(context, &table, options.catch_up, latest)
    });
    let after_latest = latest.map(|latest| latest + TimeDelta::seconds(1));
    give_up_before(context, &table, due.first().copied().or(after_latest));
    if let Some(depth) = options.queue {
        // The next search begins after them.
        if let Some(first) = due.first().copied().or(latest) {
            tell_skipped(context, &table, first);
        }
        queue::update(context, &table, due, depth);
        if let Some(latest) = latest {
            since::record_due(&mut context.wanted, latest, &table.zone);
        }
        return;
    }
    queue::drop_all(context, &table);
    let Some(&first) = due.first() else {
        return;
    };
    if create_job::create_unless_forbidden(context, &table, first) {
        since::record_due(&mut context.wanted, first, &table.zone);
        tell_skipped(context, &table, first);
    } else {
        hold_unstarted(context);
    }
}

/// Keeps an upgrade from starting a run for a clock change of long ago. Leaders up to 0.6.0 had no due time for an hour that the clock
/// skipped, so the last run of a weekly or yearly CronJob may be older than such a due time. Such a leader has stored a later
/// `nextScheduleTime`, and no reason why the run has not started.
fn pass_over_old_clock_change(context: &mut CronJobContext<'_>, table: &mut Timetable, catch_up: CatchUp) {
    if let Some(due) = table.schedule.next_after(table.from, &table.zone)
        && table.until - due > UNEXPECTED_LATE_MAX
        && table.expected > Some(due)
        && catch_up != CatchUp::All
        && Unstarted::of(context.cron_job).hold.is_none()
        && table.schedule.is_moved(due, &table.zone)
    {
        since::record_due(&mut context.wanted, due, &table.zone);
        table.from = due;
    }
}

/// Whether a person keeps the schedule from starting runs. Notes why.
fn is_paused(context: &mut CronJobContext<'_>) -> bool {
    if context.spec().suspend == Some(true) {
        context.hold(Cause::Suspended, "the CronJob was suspended", None);
    } else if bosun_core::rehearsal::is_on(context.snapshot) {
        context.hold(Cause::Suspended, "the cluster is a rehearsal", None);
    } else if let Some(window) = context.window.clone() {
        let message = format!("paused by {}: {}", window.by, window.reason);
        context.hold(Cause::Maintenance, &message, Some(window.until));
    }
    // Triggered runs wait for the window, even if the CronJob is suspended.
    if let Some(window) = &context.window {
        let delay = Options::of(context.settings).delay;
        context
            .plan
            .requeue_at((DateTime::<Utc>::from(window.until) + delay).into());
    }
    context.findings.hold.is_some()
}

fn hold_unstarted(context: &mut CronJobContext<'_>) {
    let (cause, message) = context.why_not_started();
    context.hold(cause, &message, None);
}

/// Notes that the due times before `kept` will not start, if there are any.
fn give_up_before(context: &mut CronJobContext<'_>, table: &Timetable, kept: Option<DateTime<Utc>>) {
    if let Some(kept) = kept.filter(|kept| table.schedule.next_after(table.from, &table.zone) < Some(*kept)) {
        context.findings.lost_until = Some((kept - TimeDelta::seconds(1)).into());
    }
}

/// The due times that may still start, oldest first; `latest` is the last of all. One starts per decision, and the
/// next decision handles the rest.
fn may_start(
    context: &mut CronJobContext<'_>,
    table: &Timetable,
    catch_up: CatchUp,
    latest: DateTime<Utc>,
) -> Vec<DateTime<Utc>> {
    let of_spec = deadline(context);
    let deadline = match catch_up {
        CatchUp::None => Some(of_spec.map_or(ON_TIME, |deadline| deadline.min(ON_TIME))),
        CatchUp::Latest | CatchUp::All => of_spec,
    };
    let is_late = |due: DateTime<Utc>| deadline.is_some_and(|deadline| table.until - due > deadline);
    if is_late(latest) {
        let why = if deadline == of_spec {
            "it is longer ago than startingDeadlineSeconds"
        } else {
            "the CronJob asks for nothing to be made up for"
        };
        let message = format!("missed the start at {}: {why}", table.zone.render(latest));
        context.note_state("MissSchedule", message, table.is_missed(latest));
        return Vec::new();
    }
    warn_of_many(context, table, deadline, latest);
    if catch_up != CatchUp::All {
        return vec![latest];
    }
    let mut due = cron::last_due(
        &table.schedule,
        &table.zone,
        table.from,
        table.until,
        CAUGHT_UP_MAX,
    );
    due.retain(|due| !is_late(*due));
    due
}

/// How late a Job may start, as `startingDeadlineSeconds` says.
pub(super) fn deadline(context: &CronJobContext<'_>) -> Option<TimeDelta> {
    context
        .spec()
        .starting_deadline_seconds
        .and_then(TimeDelta::try_seconds)
}

fn warn_of_many(
    context: &mut CronJobContext<'_>,
    table: &Timetable,
    deadline: Option<TimeDelta>,
    latest: DateTime<Utc>,
) {
    // A deadline that reaches back beyond the calendar does not limit anything.
    let deadline_start = deadline
        .and_then(|deadline| table.until.checked_sub_signed(deadline))
        .and_then(|start| start.checked_sub_signed(TimeDelta::milliseconds(1)));
    let from = deadline_start.map_or(table.from, |start| table.from.max(start));
    let count = cron::missed(&table.schedule, &table.zone, from, table.until).estimate_of_count;
    if count > MANY_MISSED {
        let message = format!(
            "missed about {count} starts up to the one at {}: not all of them are made up for",
            table.zone.render(latest)
        );
        context.note_state("TooManyMissedTimes", message, true);
    }
}

/// Notes the due times before `started` that got no Job and never will, except for those with a note that another Job
/// was active.
fn tell_skipped(context: &mut CronJobContext<'_>, table: &Timetable, started: DateTime<Utc>) {
    let until = started - TimeDelta::seconds(1);
    let skipped = cron::last_due(&table.schedule, &table.zone, table.from, until, SKIPPED_TOLD_MAX);
    if let Some(first) = skipped.first().filter(|_| skipped.len() == SKIPPED_TOLD_MAX) {
        let until = *first - TimeDelta::seconds(1);
        let earlier = cron::missed(&table.schedule, &table.zone, table.from, until).estimate_of_count;
        if earlier > 0 {
            let message = format!(
                "about {earlier} starts before {} were missed, too",
                table.zone.render(*first)
            );
            note_skipped(context, message, table.is_missed(until));
        }
    }
    for due in skipped {
        if !context.is_recorded("JobAlreadyActive", create_job::blocked_message(&table.zone, due)) {
            let message = format!(
                "the start at {} was missed and is not made up for: the next is that of {}",
                table.zone.render(due),
                table.zone.render(started)
            );
            note_skipped(context, message, table.is_missed(due));
        }
    }
}

/// Notes starts that are not made up for. This is a warning if they were missed against the will of the CronJob's author.
fn note_skipped(context: &mut CronJobContext<'_>, message: String, is_missed: bool) {
    let note = context.new_note("SkippedSchedule", message, is_missed);
    context.plan.notes.push(note);
}

/// The schedule and the zone; `None`, with a warning, when a stored text cannot be read.
pub(super) fn readable(context: &mut CronJobContext<'_>) -> Option<(Schedule, Zone)> {
    let spec = context.spec();
    let schedule = cron_job::schedule(context.cron_job);
    let zone = context.snapshot.time_zones().find(spec.time_zone.as_deref());
    match (schedule, zone) {
        (Ok(schedule), Ok(zone)) => Some((schedule, zone)),
        (Err(error), _) => {
            context.note_obstacle("UnparseableSchedule", format!("spec.schedule: {error}"));
            None
        }
        (_, Err(error)) => {
            context.note_obstacle("UnknownTimeZone", format!("spec.timeZone: {error}"));
            None
        }
    }
}

/// A window has promised to catch up on the due times of the old schedule. After an edit, they wait as triggers.
fn keep_owed_runs(context: &mut CronJobContext<'_>) {
    let kept = match Options::of(context.settings).catch_up {
        _ if context.window.is_none()
            || context.spec().suspend == Some(true)
            || deadline(context).is_some() =>
        {
            return;
        }
        CatchUp::None => return,
        CatchUp::Latest => 1,
        CatchUp::All => CAUGHT_UP_MAX,
    };
    let Some((schedule, zone, handled)) = since::handled(context.cron_job, context.snapshot.time_zones())
    else {
        return;
    };
    let from = cron_job::status(context.cron_job)
        .last_schedule_time
        .map_or(handled, |last| last.max(handled));
    let owed = cron::last_due(&schedule, &zone, from.into(), context.now.into(), kept);
    let mut waiting = triggers::of(&context.wanted);
    waiting.extend(owed.into_iter().map(|due| Trigger {
        due: due.into(),
        suffix: Some(format!("w{:x}", due.timestamp())),
        parameters: Default::default(),
    }));
    waiting.truncate(TRIGGERS_MAX);
    triggers::store(&mut context.wanted, &waiting);
}

/// Where the search for due times begins: at the last start or the creation, but not before the schedule got its
/// present text.
fn start_of_search(
    context: &mut CronJobContext<'_>,
    schedule: &Schedule,
    zone: &Zone,
    last_possible: DateTime<Utc>,
) -> DateTime<Utc> {
    let is_ahead =
        |time: &str| DateTime::parse_from_rfc3339(time).is_ok_and(|time| time.to_utc() > last_possible);
    let created = context.cron_job.metadata().creation_timestamp;
    let created = created.filter(|created| DateTime::<Utc>::from(*created) <= last_possible);
    let time = match since::recorded(context.cron_job) {
        Some((time, true)) if !is_ahead(time) => time.to_owned(),
        // Without a record, this is the first decision about the CronJob.
        None => created.unwrap_or(context.now).to_string(),
        Some(_) => {
            keep_owed_runs(context);
            let why = "it waited for an earlier run when the schedule was changed";
            let queued = cron_job::queued(context.cron_job);
            context
                .findings
                .dropped
                .extend(queued.map(|due| Stretch::single(due, Cause::Overlap, why)));
            context.findings.lost_until = Some(context.now);
            context
                .wanted
                .metadata_mut()
                .annotations
                .remove(QUEUED_ANNOTATION);
            context.now.to_string()
        }
    };
    since::record(&mut context.wanted, &time);
    let recorded = since::search_start(&time, schedule, zone);
    // A step may have run by itself before it joined the pipeline.
    let last = context
        .steps
        .iter()
        .filter_map(|step| cron_job::status(step).last_schedule_time);
    let last = last
        .map(DateTime::<Utc>::from)
        .filter(|last| *last <= last_possible)
        .max();
    // Older releases recorded no local time. The last Job's annotation has it.
    let unrecorded = last.filter(|last| Some(*last) >= recorded);
    let mut due_times = context.jobs.iter().filter_map(|job| create_job::due_time_of(job));
    let of_job = unrecorded.and_then(|last| due_times.find(|due| *due == last));
    let last = of_job.map_or(last, |due| Some(cron::resume_after(schedule, zone, due)));
    let created = created.map(DateTime::<Utc>::from);
    recorded.max(last).max(created).unwrap_or_default()
}
