//! The annotation [`LONGEST_RUNS_ANNOTATION`]: how long the good runs of a CronJob took at most. Problems are decided on the state
//! alone, and the records of runs are not in it.

use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::scalars::Time;
use serde::{Deserialize, Serialize};

/// [`LongestRuns`] in JSON. The CronJob controller writes it.
pub const LONGEST_RUNS_ANNOTATION: &str = "bosun.dev/longest-runs";
const DAY_SECONDS: i64 = 86_400;
/// A run counts for five weeks, so that a long run on the first of each month is expected.
const KEPT_SECONDS: i64 = 35 * DAY_SECONDS;

/// The good runs that are, or may become, the longest of the last five weeks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LongestRuns {
    /// When the first known good run ended.
    since: Option<Time>,
    /// The end and the seconds of each run, the oldest first. Each is shorter than the one before it, and at most one ends on a day.
    runs: Vec<(Time, i64)>,
}

impl LongestRuns {
    /// What a CronJob has stored.
    pub fn of(cron_job: &CronJob) -> Self {
        let text = cron_job.metadata().annotations.get(LONGEST_RUNS_ANNOTATION);
        text.and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    /// Stores this in a CronJob.
    pub fn store(&self, cron_job: &mut CronJob) {
        let text = serde_json::to_string(self).expect("it has only texts and numbers");
        let annotations = &mut cron_job.metadata_mut().annotations;
        annotations.insert(LONGEST_RUNS_ANNOTATION.to_owned(), text);
    }

    /// Takes in a good run. The same run may come again. Times after `last_possible` are by a clock that was ahead, and do not count.
    pub fn add(&mut self, end: Time, seconds: i64, last_possible: Time) {
        self.runs.retain(|(other, _)| *other <= last_possible);
        let covers =
            |(other, longer): &(Time, i64)| *longer >= seconds && end < other.plus_seconds(DAY_SECONDS);
        if end > last_possible || self.runs.iter().any(covers) {
            return;
        }
        self.since = Some(self.since.map_or(end, |since| since.min(end)));
        self.runs
            .retain(|(other, longer)| *other > end || *longer > seconds);
        self.runs.push((end, seconds));
        self.runs.sort_unstable();
        let latest = self.runs.last().map_or(end, |(latest, _)| *latest);
        self.runs
            .retain(|(other, _)| latest <= other.plus_seconds(KEPT_SECONDS));
    }

    /// The seconds of the longest good run of the last five weeks or, without one, of the latest that is known.
    pub fn longest(&self, now: Time) -> Option<i64> {
        let recent = self
            .runs
            .iter()
            .find(|(end, _)| now <= end.plus_seconds(KEPT_SECONDS));
        recent.or(self.runs.last()).map(|(_, seconds)| *seconds)
    }

    /// Whether the runs of every weekday are known.
    pub fn covers_a_week(&self, now: Time) -> bool {
        self.since
            .is_some_and(|since| since.plus_seconds(8 * DAY_SECONDS) <= now)
    }
}
