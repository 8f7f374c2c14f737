//! A CronJob fires once for each due time and never for another. A due time may be left out only when the servers could not
//! act until the next one.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_host::WallTime;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Kind, Resource};

use crate::evidence::{Evidence, Notes};
use crate::settings::{CRON_PERIOD, PIPELINE_NAMESPACE, RARE_CRON_JOB};
use crate::workload::{branches, webhooks};
use crate::world::epoch;

/// The annotation of a Job with the time it was made for.
const SCHEDULED: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";
/// Servers that answered promptly for so long, without a longer silence than [`SILENCE`], were able to act.
const ABLE: Duration = Duration::from_secs(1);
/// Shorter than an election takes.
const SILENCE: Duration = Duration::from_millis(200);
/// An answer that took longer says little about when the leader was at work.
const PROMPT: Duration = Duration::from_millis(150);

pub(super) fn check(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    for cron_job in notes.at_the_end(Kind::CronJob).filter_map(CronJob::from_object) {
        let key = cron_job.key();
        if cron_job.metadata().name == RARE_CRON_JOB
            || [PIPELINE_NAMESPACE, branches::NAMESPACE].contains(&&*key.namespace)
        {
            continue;
        }
        let created = cron_job
            .metadata()
            .creation_timestamp
            .ok_or_else(|| format!("{key} says not when it was made"))?;
        let created = since_epoch(created.into());
        let fired = fired(notes, cron_job)?;
        let out_of_step = |time: &&i64| **time <= created || (**time - created) % period() != 0;
        if let Some(time) = fired.iter().find(out_of_step) {
            return Err(format!("{key}, made at {created} s, fired for {time} s"));
        }
        // A webhook may have refused the Job until the next due time.
        if &*key.namespace == webhooks::NAMESPACE {
            continue;
        }
        // While a wall clock is wrong, nobody can say what was due when.
        let end = notes.in_time_until.min(evidence.shape.faults_end);
        let due = (1..).map(|times| created + times * period());
        let due = due.map_while(|time| Some((time, Duration::from_secs(u64::try_from(time).ok()?))));
        for (time, at) in due.take_while(|(_, at)| *at + CRON_PERIOD <= end) {
            if !fired.contains(&time) && was_able(notes, at, at + CRON_PERIOD) {
                return Err(format!(
                    "{key} did not fire for {time} s, although the servers were able to: {fired:?}"
                ));
            }
        }
    }
    Ok(())
}

/// The times for which a CronJob has a Job.
fn fired(notes: &Notes, cron_job: &CronJob) -> Result<BTreeSet<i64>, String> {
    let mut times = BTreeSet::new();
    for job in notes.at_the_end(Kind::Job).filter_map(Job::from_object) {
        let owners = &job.metadata().owner_references;
        if !owners.iter().any(|owner| owner.uid == cron_job.metadata().uid) {
            continue;
        }
        let time = job.metadata().annotations.get(SCHEDULED);
        let time = time.and_then(|time| time.parse::<WallTime>().ok());
        let time = time.ok_or_else(|| format!("{} says not what it was made for", job.key()))?;
        if !times.insert(since_epoch(time)) {
            return Err(format!("{} fired twice for {time}", cron_job.key()));
        }
    }
    Ok(times)
}

/// Whether a leader was at work for long enough in that time.
fn was_able(notes: &Notes, from: Duration, to: Duration) -> bool {
    let prompt = notes.answered.iter().filter(|(called, answered)| {
        *called >= from && *answered <= to && answered.saturating_sub(*called) <= PROMPT
    });
    let mut times: Vec<Duration> = prompt.map(|(called, _)| *called).collect();
    times.sort_unstable();
    times
        .chunk_by(|one, next| next.saturating_sub(*one) <= SILENCE)
        .any(|stretch| stretch[stretch.len() - 1].saturating_sub(stretch[0]) >= ABLE)
}

/// In whole seconds, as schedules count.
fn since_epoch(time: WallTime) -> i64 {
    time.timestamp() - epoch().timestamp()
}

fn period() -> i64 {
    i64::try_from(CRON_PERIOD.as_secs()).expect("some seconds")
}
