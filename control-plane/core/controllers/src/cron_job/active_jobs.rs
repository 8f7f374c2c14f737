//! Updates the list of active Jobs, the last result, the time of the last success and the longest runs from the Jobs.

use bosun_core::kinds::cron_job::longest_runs::LongestRuns;
use bosun_core::kinds::cron_job::{self, last_result};
use bosun_core::kinds::job::retry::INSTANTIATE;
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::wrong_time::AHEAD_MAX_SECONDS;
use bosun_core::results;
use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;

use super::CronJobContext;

pub(super) fn update(context: &mut CronJobContext<'_>) {
    for listed in cron_job::status(context.cron_job).active.clone() {
        let known = context.snapshot.by_uid(&listed.uid).and_then(Job::from_object);
        match known.map(|found| job::outcome_of(found)) {
            Some(None) => continue,
            Some(Some(outcome)) => {
                let how = outcome.word();
                context.note(
                    "SawCompletedJob",
                    format!("Saw completed job: {}, condition: {how}", listed.name),
                );
            }
            None => context.note("MissingJob", format!("Active job went missing: {}", listed.name)),
        }
        context.status().active.retain(|active| active.uid != listed.uid);
    }
    let last_possible = context.now.plus_seconds(AHEAD_MAX_SECONDS);
    let known = LongestRuns::of(context.cron_job);
    let mut longest = known.clone();
    for found in context.jobs.clone() {
        if job::outcome_of(found).is_none() && !is_listed(context, found) {
            let name = &found.metadata().name;
            if is_manual(found) {
                context.note_state(
                    "ManualJob",
                    format!("Saw a job that was started outside of the schedule: {name}"),
                    false,
                );
            } else {
                let message = format!("Saw a job that this schedule did not start: {name}");
                context.note_state("UnexpectedJob", message, true);
            }
        }
        last_result::record(&mut context.wanted, found, last_possible);
        if let (Some(JobOutcome::Complete), Some(end)) =
            (job::outcome_of(found), job::status(found).completion_time)
        {
            let last = &mut context.status().last_successful_time;
            *last = Some(last.map_or(end, |last| last.max(end)));
            if let Some(start) = job::status(found).start_time {
                longest.add(
                    end.whole_seconds(),
                    end.millis_since(start).max(0) / 1_000,
                    last_possible,
                );
            }
        }
    }
    if results::are_tracked(context.snapshot) {
        let failed = results::failed_runs::current(context.snapshot, context.cron_job);
        if failed != cron_job::status(context.cron_job).failed_runs {
            context.status().failed_runs = failed;
        }
    }
    if longest != known {
        longest.store(&mut context.wanted);
    }
}

/// Whether a person or a Notification has started the Job, which is nothing to warn of.
pub(super) fn is_manual(found: &Job) -> bool {
    let (annotation, manual) = INSTANTIATE;
    let value = found.metadata().annotations.get(annotation);
    value.is_some_and(|value| value == manual)
}

fn is_listed(context: &CronJobContext<'_>, found: &Job) -> bool {
    let uid = &found.metadata().uid;
    cron_job::status(context.cron_job)
        .active
        .iter()
        .any(|active| active.uid == *uid)
}
