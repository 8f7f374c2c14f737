//! The annotation [`LAST_RESULT_ANNOTATION`], which records how the last run has ended, as `TIME RESULT JOB`. It is
//! still there when the Job was deleted.

use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::scalars::Time;

use crate::kinds::job;

/// When and how the last run has ended, and which Job it was. The CronJob controller writes it.
pub const LAST_RESULT_ANNOTATION: &str = "bosun.dev/last-result";

/// When and how the last run has ended.
pub fn recorded(cron_job: &CronJob) -> Option<(Time, &str)> {
    let text = cron_job.metadata().annotations.get(LAST_RESULT_ANNOTATION)?;
    let mut words = text.split(' ');
    Some((words.next()?.parse().ok()?, words.next()?))
}

/// Records how a Job has ended, unless it still runs or a later end is recorded. Times after `last_possible` are by a
/// clock that was ahead, and do not count.
pub fn record(cron_job: &mut CronJob, job: &Job, last_possible: Time) {
    let end = job::finished_at(job::status(job)).filter(|end| *end <= last_possible);
    let (Some(result), Some(end)) = (job::result_word(job), end) else {
        return;
    };
    let last = recorded(cron_job).map(|(last, _)| last);
    let name = format!(" {}", job.metadata().name);
    // The result of that Job may have been corrected.
    let is_same = cron_job
        .metadata()
        .annotations
        .get(LAST_RESULT_ANNOTATION)
        .is_some_and(|text| text.ends_with(&name));
    if !is_same && last.is_some_and(|last| last >= end.whole_seconds() && last <= last_possible) {
        return;
    }
    let record = format!("{end} {result}{name}");
    let annotations = &mut cron_job.metadata_mut().annotations;
    annotations.insert(LAST_RESULT_ANNOTATION.to_owned(), record);
}
