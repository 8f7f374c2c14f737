//! The annotation [`TRIGGER_ANNOTATION`]: runs that a person has asked for. Clients append to it. The CronJob controller removes an entry in
//! the transaction that starts its run, so each entry starts one run, whichever server leads.

use std::fmt;

use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::scalars::Time;
use serde::{Deserialize, Serialize};

use super::parameters::Parameters;
use crate::validation::names;

/// The runs that have yet to start, separated by spaces: `TIME` or `TIME/SUFFIX`.
pub const TRIGGER_ANNOTATION: &str = "bosun.dev/trigger";
/// The parameters of waiting runs, as a JSON list of `{"runs": ENTRIES, "env": {NAME: VALUE}}`.
pub const PARAMETERS_ANNOTATION: &str = "bosun.dev/trigger-parameters";
/// How many runs may wait: more than a year of nights.
pub const TRIGGERS_MAX: usize = 400;
/// The room that the longest name of a CronJob leaves in the names of its Jobs.
const SUFFIX_LENGTH_MAX: usize = 10;

/// The request for one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trigger {
    /// The time that the run is for.
    pub due: Time,
    /// The end of the Jobs' names, for an additional run. Without it, the run is the schedule's own run of that due time.
    pub suffix: Option<String>,
    /// The values for variables of the template.
    pub parameters: Parameters,
}

/// Runs with the same parameters, such as those of a backfill.
#[derive(Serialize, Deserialize)]
pub(super) struct ParameterGroup {
    /// As in [`TRIGGER_ANNOTATION`].
    runs: String,
    env: Parameters,
}

impl Trigger {
    /// Whether both ask for the same Jobs, whatever their parameters.
    pub fn is_same_run(&self, other: &Self) -> bool {
        (self.due, &self.suffix) == (other.due, &other.suffix)
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.suffix {
            Some(suffix) => write!(formatter, "{}/{suffix}", self.due),
            None => write!(formatter, "{}", self.due),
        }
    }
}

/// The triggers of a CronJob, in the order in which they start. An unreadable annotation has none.
pub fn of(cron_job: &CronJob) -> Vec<Trigger> {
    let annotations = &cron_job.metadata().annotations;
    let text = annotations.get(TRIGGER_ANNOTATION);
    let mut triggers = text.and_then(|text| parse(text).ok()).unwrap_or_default();
    let groups = annotations
        .get(PARAMETERS_ANNOTATION)
        .and_then(|text| parse_parameters(text).ok());
    for group in groups.unwrap_or_default() {
        let runs = parse(&group.runs).unwrap_or_default();
        for trigger in &mut triggers {
            if runs.iter().any(|run| run.is_same_run(trigger)) {
                trigger.parameters.clone_from(&group.env);
            }
        }
    }
    triggers
}

/// Replaces the triggers of a CronJob.
pub fn store(cron_job: &mut CronJob, triggers: &[Trigger]) {
    for (name, value) in annotations(triggers) {
        set(cron_job, name, value);
    }
}

/// The values of both annotations for these triggers. `None` removes an annotation.
pub fn annotations(triggers: &[Trigger]) -> [(&'static str, Option<String>); 2] {
    let entries = |triggers: &[Trigger]| {
        triggers
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    };
    let groups: Vec<ParameterGroup> = triggers
        .chunk_by(|one, next| one.parameters == next.parameters)
        .filter(|runs| !runs[0].parameters.is_empty())
        .map(|runs| ParameterGroup {
            runs: entries(runs),
            env: runs[0].parameters.clone(),
        })
        .collect();
    let text = || serde_json::to_string(&groups).expect("they are texts");
    [
        (
            TRIGGER_ANNOTATION,
            (!triggers.is_empty()).then(|| entries(triggers)),
        ),
        (PARAMETERS_ANNOTATION, (!groups.is_empty()).then(text)),
    ]
}

/// Removes the parameters of runs that a person has dropped, so that a later trigger of the same due time does not get them.
pub(super) fn drop_unused_parameters(cron_job: &mut CronJob) {
    let text = cron_job.metadata().annotations.get(PARAMETERS_ANNOTATION);
    if text.is_some_and(|text| parse_parameters(text).is_ok()) {
        let [_, (name, value)] = annotations(&of(cron_job));
        set(cron_job, name, value);
    }
}

fn set(cron_job: &mut CronJob, name: &str, value: Option<String>) {
    let annotations = &mut cron_job.metadata_mut().annotations;
    match value {
        Some(value) => annotations.insert(name.to_owned(), value),
        None => annotations.remove(name),
    };
}

pub(super) fn parse_parameters(text: &str) -> Result<Vec<ParameterGroup>, String> {
    let groups: Vec<ParameterGroup> = serde_json::from_str(text)
        .map_err(|error| format!("{error}; `bosun trigger -e` writes this annotation"))?;
    let count: usize = groups
        .iter()
        .map(|group| parse(&group.runs).map(|runs| runs.len()))
        .sum::<Result<_, _>>()?;
    if count > TRIGGERS_MAX {
        return Err(format!(
            "it names {count} runs: {TRIGGERS_MAX} at most; trigger the others later"
        ));
    }
    Ok(groups)
}

pub(super) fn parse(text: &str) -> Result<Vec<Trigger>, String> {
    let count = text.split_whitespace().count();
    if count > TRIGGERS_MAX {
        return Err(format!(
            "{count} runs would wait: {TRIGGERS_MAX} at most; trigger the others later"
        ));
    }
    let read = |entry| {
        parse_entry(entry).ok_or_else(|| {
            format!(
                "{} is not a time like 2026-01-31T03:00:00Z, with an optional /SUFFIX of up to {SUFFIX_LENGTH_MAX} small letters and \
                 digits; `bosun trigger` writes this annotation",
                names::quoted(entry)
            )
        })
    };
    text.split_whitespace().map(read).collect()
}

fn parse_entry(entry: &str) -> Option<Trigger> {
    let mut parts = entry.splitn(2, '/');
    let due = parts.next()?.parse::<Time>().ok()?.whole_seconds();
    let suffix = parts.next().map(str::to_owned);
    let fits = |suffix: &str| {
        (1..=SUFFIX_LENGTH_MAX).contains(&suffix.len())
            && suffix
                .bytes()
                .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
    };
    suffix.as_deref().is_none_or(fits).then_some(Trigger {
        due,
        suffix,
        parameters: Parameters::new(),
    })
}
