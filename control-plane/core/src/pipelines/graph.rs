//! Finds the pipeline of a CronJob, or the reason why its Jobs would wait for ever.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job};

use super::Pipeline;
use crate::job_dependencies::cycle_from;
use crate::kinds::cron_job::{self, predecessors};
use crate::state::Snapshot;

/// The most steps of a pipeline. One transaction writes the CronJob and a Job of each.
const STEPS_MAX: usize = 50;

/// CronJobs of one namespace by name.
type CronJobs<'a> = BTreeMap<&'a str, &'a Arc<CronJob>>;

/// Whether a CronJob is a part of a pipeline.
#[derive(Debug)]
pub enum Membership<'a> {
    /// It runs by itself.
    Alone,
    /// It is a step of this pipeline.
    Step(Pipeline<'a>),
    /// It starts no Jobs, because they would wait for ever, for this reason. The steps before it still run, and their run fails.
    Blocked(String),
}

impl<'a> Membership<'a> {
    /// `cron_job` may be newer than the snapshot.
    pub fn of(snapshot: &'a Snapshot, cron_job: &'a Arc<CronJob>) -> Self {
        let waits = !predecessors(cron_job).is_empty();
        if !is_linked(snapshot, cron_job) {
            return Self::Alone;
        }
        let all = connected(snapshot, cron_job, |_| true);
        if all.len() > STEPS_MAX {
            return if waits {
                Self::Blocked(too_many_steps())
            } else {
                Self::Alone
            };
        }
        let (mut steps, mut able) = (Vec::new(), BTreeSet::new());
        loop {
            let rest = all.iter().filter(|(name, _)| !able.contains(**name));
            let next: Vec<_> = rest
                .filter(|(_, step)| obstacle(snapshot, step, &all, &able).is_none())
                .collect();
            if next.is_empty() {
                break;
            }
            for (name, step) in next {
                able.insert(*name);
                steps.push(*step);
            }
        }
        if let Some(why) = obstacle(snapshot, cron_job, &all, &able) {
            return Self::Blocked(cycle(cron_job, &all).unwrap_or(why));
        }
        // A blocked step may have been the only link between two parts.
        let own = connected(snapshot, cron_job, |name| able.contains(name));
        steps.retain(|step| own.contains_key(step.metadata().name.as_str()));
        let blocked: Vec<&str> = if able.len() == all.len() {
            Vec::new()
        } else {
            let linked = connected(snapshot, cron_job, |name| {
                own.contains_key(name) || !able.contains(name)
            });
            linked.into_keys().filter(|name| !able.contains(name)).collect()
        };
        if steps.len() + blocked.len() > 1 {
            Self::Step(Pipeline { steps, blocked })
        } else {
            Self::Alone
        }
    }

    /// The pipeline, if the CronJob is a step.
    pub fn pipeline(&self) -> Option<&Pipeline<'a>> {
        match self {
            Self::Step(pipeline) => Some(pipeline),
            Self::Alone | Self::Blocked(_) => None,
        }
    }
}

/// Whether a CronJob is written as a step, even if it runs by itself for now.
pub fn is_linked(snapshot: &Snapshot, cron_job: &CronJob) -> bool {
    !predecessors(cron_job).is_empty()
        || snapshot
            .successors_of::<CronJob>(&cron_job.key())
            .next()
            .is_some()
}

/// A CronJob and those that `bosun.dev/after` links with it in either direction. The search ends above [`STEPS_MAX`].
pub fn connected<'a>(
    snapshot: &'a Snapshot,
    start: &'a Arc<CronJob>,
    includes: impl Fn(&str) -> bool,
) -> CronJobs<'a> {
    let namespace = &start.metadata().namespace;
    let mut found = CronJobs::from([(start.metadata().name.as_str(), start)]);
    let mut to_visit = vec![start];
    while let Some(step) = to_visit.pop().filter(|_| found.len() <= STEPS_MAX) {
        let earlier = predecessors(step)
            .into_iter()
            .filter_map(|named| snapshot.find::<CronJob>(namespace, &named.job));
        for other in earlier.chain(snapshot.successors_of::<CronJob>(&step.key())) {
            let name = other.metadata().name.as_str();
            if other.metadata().deletion_timestamp.is_none() && includes(name) && !found.contains_key(name) {
                found.insert(name, other);
                to_visit.push(other);
            }
        }
    }
    found
}

/// Why a CronJob must be refused. Other obstacles may pass, because the CronJobs of a file are applied one by one.
pub(crate) fn impossible_graph(snapshot: &Snapshot, cron_job: &Arc<CronJob>) -> Option<String> {
    let all = connected(snapshot, cron_job, |_| true);
    cycle(cron_job, &all).or_else(|| (all.len() > STEPS_MAX).then(too_many_steps))
}

/// Why a step cannot run after the steps that are `able` to.
fn obstacle(
    snapshot: &Snapshot,
    step: &CronJob,
    all: &CronJobs<'_>,
    able: &BTreeSet<&str>,
) -> Option<String> {
    predecessors(step).into_iter().find_map(|named| {
        let name = named.job.as_str();
        let Some(earlier) = all.get(name) else {
            let is_missing = snapshot.find::<Job>(&step.metadata().namespace, name).is_none();
            return is_missing.then(|| format!("it waits for {name}, but no CronJob or Job has that name; create it, or correct bosun.dev/after"));
        };
        if !able.contains(name) {
            return Some(format!("it waits for {name}, which cannot start; `bosun describe cronjob {name}` says why"));
        }
        let (own, other) = (timetable(step), timetable(earlier));
        (own != other).then(|| format!("it is due at {own}, but waits for {name}, which is due at {other}; give all steps the same schedule and timeZone"))
    })
}

fn timetable(step: &CronJob) -> String {
    let spec = cron_job::spec(step);
    let fields: Vec<&str> = spec.schedule.split_whitespace().collect();
    let rules = step
        .metadata()
        .annotations
        .get(cron_job::SCHEDULE_RULES_ANNOTATION)
        .filter(|rules| *rules != "kubernetes");
    let rules = rules
        .map(|rules| format!(", {}: {rules}", cron_job::SCHEDULE_RULES_ANNOTATION))
        .unwrap_or_default();
    format!(
        "\"{}\" ({}{rules})",
        fields.join(" "),
        spec.time_zone.as_deref().unwrap_or("UTC")
    )
}

fn cycle(start: &CronJob, all: &CronJobs<'_>) -> Option<String> {
    let awaited_by = |name: &str| all.get(name).map(|step| predecessors(step)).unwrap_or_default();
    let cycle = cycle_from(&start.metadata().name, awaited_by)?;
    Some(format!(
        "these CronJobs would wait for each other for ever: {cycle}"
    ))
}

fn too_many_steps() -> String {
    format!("a pipeline has at most {STEPS_MAX} steps; let one Indexed Job do the work of similar steps")
}
