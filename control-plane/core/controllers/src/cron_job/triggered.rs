//! Starts the runs that people have asked for with `bosun trigger`, also while the schedule is suspended, but not in a maintenance window.

use bosun_core::kinds::cron_job::triggers::{self, Trigger};
use bosun_core::kinds::cron_job::{self, CatchUp, LAST_RESULT_ANNOTATION, Options, parameters};
use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job};
use chrono::{DateTime, Utc};

use super::create_job::{self, Origin};
use super::{CronJobContext, due_times};

/// With `Forbid`, a triggered run goes first after a scheduled one, so that neither kind starves the other. True if a run was started.
pub(super) fn take_turn(context: &mut CronJobContext<'_>) -> bool {
    let writes = context.plan.writes.len();
    if context.spec().concurrency_policy == "Forbid" && has_turn(context) {
        start_next(context);
    }
    context.plan.writes.len() > writes
}

fn has_turn(context: &CronJobContext<'_>) -> bool {
    let next = context.steps.iter().flat_map(|step| triggers::of(step)).next();
    let (Some(next), Some(scheduled)) = (next, cron_job::status(context.cron_job).last_schedule_time) else {
        return false;
    };
    // The last Job may be deleted, but the last result ends with its name, and that with the second or the minute of its due time.
    let last = context.wanted.metadata().annotations.get(LAST_RESULT_ANNOTATION);
    let suffix = last.and_then(|last| last.rsplit('-').next()?.parse::<i64>().ok());
    let seconds = DateTime::<Utc>::from(scheduled).timestamp();
    // A due time that the schedule has yet to reach keeps its place in the schedule.
    (next.suffix.is_some() || next.due <= scheduled)
        && [Some(seconds), Some(seconds.div_euclid(60))].contains(&suffix)
}

/// Starts the first triggered run of any step. Unless runs may overlap, it waits for the active one: it never replaces a run.
pub(super) fn start_next(context: &mut CronJobContext<'_>) {
    let mut of_steps = context.steps.iter().map(|step| triggers::of(step)).enumerate();
    let Some((position, waiting)) = of_steps.find(|(_, waiting)| !waiting.is_empty()) else {
        return;
    };
    let must_wait = context.window.is_some()
        || (context.spec().concurrency_policy != "Allow" && context.has_active_jobs())
        || create_job::has_too_many_waiting_jobs(context);
    if !must_wait
        && start(context, &waiting[0])
        && let Some(step) = context.wanted_steps().nth(position)
    {
        triggers::store(step, &waiting[1..]);
    }
}

/// False if the trigger has to stay, because its Jobs cannot be created now.
fn start(context: &mut CronJobContext<'_>, trigger: &Trigger) -> bool {
    let Some((schedule, zone)) = due_times::readable(context) else {
        return false;
    };
    let due = DateTime::<Utc>::from(trigger.due);
    let time = zone.render(due);
    let suffix = trigger
        .suffix
        .clone()
        .unwrap_or_else(|| create_job::name_suffix(context.cron_job, &schedule, &zone, due));
    let exists = context.steps.iter().map(|step| step.metadata()).any(|step| {
        let name = format!("{}-{suffix}", step.name);
        context.snapshot.find::<Job>(&step.namespace, &name).is_some()
    });
    let last = context
        .status()
        .last_schedule_time
        .or(context.cron_job.metadata().creation_timestamp);
    let next = last.and_then(|last| schedule.next_after(last.into(), &zone));
    // A schedule that is resumed must not catch up on this run, but it remembers only its latest one.
    let is_owed = trigger.suffix.is_none() && next.is_some_and(|next| next <= due);
    let leaves_gap = is_owed && next != Some(due) && Options::of(context.settings).catch_up == CatchUp::All;
    let obstacles = [
        (exists, "it has a Job already"),
        (
            trigger.suffix.is_none() && trigger.due > context.now,
            "it is not due yet",
        ),
        (
            leaves_gap,
            "the schedule has to catch up on earlier due times first; trigger those too, or resume it",
        ),
    ];
    // The template may have changed since the trigger. Without its parameters, the run would do other work.
    let steps: Vec<&CronJob> = context.steps.iter().map(AsRef::as_ref).collect();
    let obstacle = obstacles
        .into_iter()
        .find_map(|(holds, why)| holds.then(|| why.to_owned()));
    if let Some(why) = obstacle.or_else(|| parameters::obstacle(&steps, &trigger.parameters)) {
        context.note_state(
            "SkippedTrigger",
            format!("the triggered run of {time} is skipped: {why}"),
            true,
        );
        return true;
    }
    let Some(jobs) = create_job::new_jobs(context, &suffix, &time, Origin::Trigger(&trigger.parameters))
    else {
        return false;
    };
    create_job::write_jobs(context, jobs);
    if is_owed {
        context.findings.lost_until = Some(trigger.due.plus_seconds(-1));
        create_job::record_start(context, due);
    }
    true
}
