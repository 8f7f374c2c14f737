//! Names the CronJobs of a crontab. No name depends on the position of its line, and a CronJob that the cluster has keeps its name.

use super::cron_jobs::CONTAINER;
use crate::verbs::import::compose::digest;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// How many characters of a digest tell the lines with one program apart.
const DIGEST_LENGTH: usize = 5;

/// Gives each CronJob its name, which so far is that of its program. `stored` are those of an earlier import of this crontab, and `taken`
/// the names of other crontabs. Returns the stored ones whose lines are gone.
pub(super) fn assign<'a>(
    cron_jobs: &mut [&mut Value],
    stored: &'a [Value],
    taken: &mut BTreeSet<String>,
) -> Vec<&'a Value> {
    let mut counts = BTreeMap::<String, usize>::new();
    for cron_job in cron_jobs.iter() {
        *counts.entry(name_of(cron_job).to_owned()).or_default() += 1;
    }
    let mut names: Vec<Option<&str>> = vec![None; cron_jobs.len()];
    let mut left: BTreeMap<&str, &Value> = stored.iter().map(|old| (name_of(old), old)).collect();
    for likeness in [
        Likeness::Line,
        Likeness::Command,
        Likeness::ProgramAndSchedule,
        Likeness::Program,
    ] {
        let mut by_key = BTreeMap::<String, Vec<&str>>::new();
        for (name, old) in left.iter().rev() {
            // A stored name may end with a digest or a number.
            for program in [*name, name.rsplit_once('-').map_or("", |(program, _)| program)] {
                by_key.entry(likeness.key(old, program)).or_default().push(name);
            }
        }
        for (cron_job, name) in cron_jobs
            .iter()
            .zip(&mut names)
            .filter(|(_, name)| name.is_none())
        {
            let is_certain = likeness != Likeness::Program || counts[name_of(cron_job)] == 1;
            let candidates = by_key
                .get_mut(&likeness.key(cron_job, name_of(cron_job)))
                .filter(|_| is_certain);
            *name = candidates.and_then(|names| {
                std::iter::from_fn(|| names.pop()).find(|name| left.remove(name).is_some())
            });
        }
    }
    taken.extend(stored.iter().map(|old| name_of(old).to_owned()));
    let mut repetitions = BTreeMap::<String, usize>::new();
    for (cron_job, name) in cron_jobs.iter_mut().zip(names) {
        let plain = name_of(cron_job);
        let line = Likeness::Line.key(cron_job, plain);
        let repetition = repetitions.entry(line.clone()).or_default();
        let with_digests = std::iter::repeat_with(|| {
            *repetition += 1;
            format!(
                "{plain}-{}",
                &digest(&json!([line, *repetition]))[..DIGEST_LENGTH]
            )
        });
        let mut candidates = (counts[plain] == 1)
            .then(|| plain.to_owned())
            .into_iter()
            .chain(with_digests);
        let name = name
            .map(str::to_owned)
            .or_else(|| candidates.find(|name| taken.insert(name.clone())));
        cron_job["metadata"]["name"] = json!(name);
    }
    left.into_values().collect()
}

/// What a line may have in common with a stored CronJob.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Likeness {
    Line,
    Command,
    ProgramAndSchedule,
    Program,
}

impl Likeness {
    fn key(self, cron_job: &Value, program: &str) -> String {
        let schedule = &cron_job["spec"]["schedule"];
        match self {
            Self::Line => json!([command_of(cron_job), schedule]),
            Self::Command => json!(command_of(cron_job)),
            Self::ProgramAndSchedule => json!([program, schedule]),
            Self::Program => json!(program),
        }
        .to_string()
    }
}

pub(super) fn name_of(cron_job: &Value) -> &str {
    cron_job["metadata"]["name"].as_str().unwrap_or_default()
}

fn command_of(cron_job: &Value) -> Option<&Value> {
    cron_job.pointer(CONTAINER)?.get("command")
}
