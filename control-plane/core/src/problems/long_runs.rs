//! The problem of a CronJob whose run takes far longer than its runs do. docs/reference/jobs.md gives the rule, and
//! `long_run_tests.rs` measures its false alarms.

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::scalars::Time;

use crate::cron::{self, TimeZones};
use crate::kinds::cron_job::longest_runs::LongestRuns;
use crate::kinds::cron_job::{self, EXPECTED_DURATION_ANNOTATION, Expectation};
use crate::kinds::problem::{FailedContainer, Problem, Severity};
use crate::kinds::{age, job, pod};
use crate::maintenance_window::MaintenanceWindow;
use crate::pipelines::Membership;
use crate::state::Snapshot;

/// The reason of the problem.
pub const RUNS_TOO_LONG: &str = "RunsTooLong";
/// Stands for the longest good run while there is none.
const UNKNOWN_SECONDS: i64 = 3_600;
/// A run that holds nothing back may take this many times as long as the longest good run.
const FACTOR: i64 = 4;
/// The same until a week of runs is known, because the run on Sunday may have much more to do.
const FIRST_WEEK_FACTOR: i64 = 20;
/// A short run may take this much longer besides, for example because its node pulls an image.
const SLACK_SECONDS: i64 = 300;

pub(super) fn of(snapshot: &Snapshot, cron_job: &Arc<CronJob>, now: Time) -> Option<Problem> {
    let metadata = cron_job.metadata();
    let jobs = snapshot.controlled_by::<Job>(&metadata.uid);
    let (start, found) = jobs
        .filter(|found| is_at_work(snapshot, found))
        .filter_map(|found| Some((job::status(found).start_time?, found)))
        .min_by_key(|(start, _)| *start)?;
    let membership = Membership::of(snapshot, cron_job);
    let settings = membership
        .pipeline()
        .map(|pipeline| pipeline.with_settings(pipeline.steps[0].as_ref().clone()));
    let spec = cron_job::spec(settings.as_ref().unwrap_or(cron_job));
    let holds_back = spec.concurrency_policy == "Forbid"
        && spec.suspend != Some(true)
        && MaintenanceWindow::holding(snapshot, &metadata.namespace, now).is_none();
    let time_zones = holds_back.then(|| snapshot.time_zones());
    let since = too_long_since(cron_job, start, time_zones, now)?;
    let usual = match (Expectation::of(cron_job), LongestRuns::of(cron_job).longest(now)) {
        (Expectation::Seconds(seconds), _) => format!("but should take at most {}", age::duration(seconds)),
        (_, Some(seconds)) => format!(
            "but recent good runs took at most {}",
            age::duration(seconds.max(1))
        ),
        (_, None) => "and no run has succeeded yet".to_owned(),
    };
    let name = &found.metadata().name;
    let effect = if holds_back {
        "; later runs wait for it"
    } else {
        ""
    };
    let message = format!("job {name} has run since {start}, {usual}{effect}");
    Some(Problem {
        detail: format!(
            "`bosun stop job/{name} -n {}` ends the run, and the annotation {EXPECTED_DURATION_ANNOTATION} sets how long runs may take",
            found.metadata().namespace
        ),
        output: running_container(snapshot, found),
        ..Problem::new(Severity::Stuck, RUNS_TOO_LONG, &message, Some(since))
    })
}

/// Since when a run that began at `start` has been too long; `None` if it is not yet. `time_zones` is given if the run holds back the
/// CronJob's due times.
pub fn too_long_since(
    cron_job: &CronJob,
    start: Time,
    time_zones: Option<&TimeZones>,
    now: Time,
) -> Option<Time> {
    let limit = match Expectation::of(cron_job) {
        Expectation::Off => return None,
        Expectation::Seconds(seconds) => start.plus_seconds(seconds),
        Expectation::Learned => {
            let runs = LongestRuns::of(cron_job);
            let longest = runs.longest(now).unwrap_or(UNKNOWN_SECONDS);
            let factor = if runs.covers_a_week(now) {
                FACTOR
            } else {
                FIRST_WEEK_FACTOR
            };
            let far_longer = start.plus_seconds(longest.saturating_mul(factor).saturating_add(SLACK_SECONDS));
            let outlasted = start.plus_seconds(longest);
            let time_zones = time_zones.filter(|_| outlasted < now);
            let held = time_zones.and_then(|time_zones| second_due_time(cron_job, time_zones, outlasted));
            held.map_or(far_longer, |held| held.min(far_longer))
        }
    };
    (limit <= now).then_some(limit)
}

fn second_due_time(cron_job: &CronJob, time_zones: &TimeZones, after: Time) -> Option<Time> {
    let schedule = cron_job::schedule(cron_job).ok()?;
    let zone = time_zones
        .find(cron_job::spec(cron_job).time_zone.as_deref())
        .ok()?;
    // An interval counts from the last due time.
    let last = cron_job::status(cron_job)
        .last_schedule_time
        .map_or(after, |last| last.min(after));
    let before = cron::missed(&schedule, &zone, last.into(), after.into()).latest;
    let first = schedule.next_after(before.unwrap_or_else(|| last.into()), &zone)?;
    schedule.next_after(first, &zone).map(Time::from)
}

/// False for a Job that has ended or is suspended, and for one that has a message of its own because it cannot start.
fn is_at_work(snapshot: &Snapshot, found: &Job) -> bool {
    let is_told = |problem: Problem| {
        (problem.severity == Severity::Stuck && problem.output.is_none())
            || problem.reason == pod::NODE_NOT_READY
    };
    job::outcome_of(found).is_none()
        && job::spec(found).suspend != Some(true)
        && !super::of_job(snapshot, found).is_some_and(is_told)
}

fn running_container(snapshot: &Snapshot, found: &Job) -> Option<FailedContainer> {
    snapshot.open_pods_of(&found.metadata().uid).find_map(|found| {
        let status = pod::status(found);
        let mut containers = status
            .container_statuses
            .iter()
            .chain(&status.init_container_statuses);
        let container = containers.find(|container| pod::is_reported_running(container))?;
        Some(FailedContainer {
            pod: found.metadata().name.clone(),
            container: container.name.clone(),
            restarts: container.restart_count,
        })
    })
}
