//! Each step of a pipeline has exactly one Job for each due time and for each trigger, and gets no pod before the step before it has
//! succeeded. The pipeline catches up on all due times, so outages leave no gap.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::cron_job::{self, owner_name};
use bosun_core::kinds::{is_controlled_by, job};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Kind, Object, Resource, Time};

use crate::evidence::{Evidence, Notes};
use crate::settings::{PIPELINE_NAMESPACE, PIPELINE_PERIOD, PIPELINE_STEPS, TRIGGERED_TIME};
use crate::shape::{Feature, Shape};
use crate::workload::pipeline_end;

pub(super) fn check(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    if !evidence.shape.has(Feature::Pipelines) {
        return Ok(());
    }
    let seen = notes.seen.iter().map(|seen| &seen.object);
    let jobs = seen
        .chain(notes.at_the_end(Kind::Job))
        .filter(|job| job.kind() == Kind::Job && is_of_pipeline(job));
    let by_uid: BTreeMap<_, _> = jobs.map(|job| (&job.metadata().uid, job)).collect();
    let mut runs: BTreeMap<Time, Vec<&Object>> = expected_times(&evidence.shape, notes)?
        .into_iter()
        .map(|due| (due, Vec::new()))
        .collect();
    for job in by_uid.into_values() {
        let due = cron_job::due_time(job.metadata()).and_then(|due| due.parse().ok());
        runs.entry(due.ok_or_else(|| format!("{} has no due time", job.key()))?)
            .or_default()
            .push(job);
    }
    for (due, mut jobs) in runs {
        jobs.sort_by_key(|job| {
            PIPELINE_STEPS
                .iter()
                .position(|step| owner_name(job.metadata()) == Some(step))
        });
        let steps: Vec<&str> = jobs.iter().filter_map(|job| owner_name(job.metadata())).collect();
        if steps != PIPELINE_STEPS {
            return Err(format!("the run of {due} has Jobs for the steps {steps:?}"));
        }
        jobs.windows(2)
            .try_for_each(|pair| check_order(notes, pair[0], pair[1]))?;
    }
    Ok(())
}

fn is_of_pipeline(object: &Object) -> bool {
    object.metadata().namespace == PIPELINE_NAMESPACE
}

/// The due times that must have a run.
fn expected_times(shape: &Shape, notes: &Notes) -> Result<BTreeSet<Time>, String> {
    let first = notes
        .at_the_end(Kind::CronJob)
        .find(|step| is_of_pipeline(step) && step.metadata().name == PIPELINE_STEPS[0]);
    let first = first
        .and_then(CronJob::from_object)
        .ok_or("there is no pipeline")?;
    let mut times = BTreeSet::from([TRIGGERED_TIME.parse().expect("a time")]);
    // While a wall clock is wrong, nobody can say what was due when.
    if notes.in_time_until >= shape.faults_end {
        let period = i64::try_from(PIPELINE_PERIOD.as_secs()).expect("some seconds");
        let due = std::iter::successors(first.metadata().creation_timestamp, |time| {
            Some(time.plus_seconds(period))
        });
        times.extend(due.skip(1).take_while(|due| *due <= pipeline_end(shape)));
    }
    Ok(times)
}

/// Compares versions, because the clocks of the machines differ.
fn check_order(notes: &Notes, earlier: &Object, later: &Object) -> Result<(), String> {
    let unfinished = notes.seen.iter().filter(|seen| {
        Job::from_object(&seen.object)
            .is_some_and(|job| job.metadata().uid == earlier.metadata().uid && job::outcome_of(job).is_none())
    });
    let unfinished_until = unfinished.map(|seen| seen.version).max().unwrap_or(0);
    let mut pods = notes
        .seen
        .iter()
        .filter(|seen| is_controlled_by(seen.object.metadata(), later.metadata()));
    match pods.find(|pod| pod.version < unfinished_until) {
        Some(pod) => Err(format!(
            "{} was created before {} had ended",
            pod.object.key(),
            earlier.key()
        )),
        None => Ok(()),
    }
}
