//! The annotation [`TRIGGER_ANNOTATION`]: runs that a person has asked for. Clients append to it. The CronJob controller removes an entry in
//! the transaction that starts its run, so each entry starts one run, whichever server leads.

use std::fmt;

use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::scalars::Time;

use crate::validation::names;

/// The runs that have yet to start, separated by spaces: `TIME` or `TIME/SUFFIX`.
pub const TRIGGER_ANNOTATION: &str = "bosun.dev/trigger";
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
    let text = cron_job.metadata().annotations.get(TRIGGER_ANNOTATION);
    text.and_then(|text| parse(text).ok()).unwrap_or_default()
}

/// Replaces the triggers of a CronJob.
pub fn store(cron_job: &mut CronJob, triggers: &[Trigger]) {
    let entries: Vec<String> = triggers.iter().map(ToString::to_string).collect();
    let annotations = &mut cron_job.metadata_mut().annotations;
    if entries.is_empty() {
        annotations.remove(TRIGGER_ANNOTATION);
    } else {
        annotations.insert(TRIGGER_ANNOTATION.to_owned(), entries.join(" "));
    }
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
    suffix
        .as_deref()
        .is_none_or(fits)
        .then_some(Trigger { due, suffix })
}
