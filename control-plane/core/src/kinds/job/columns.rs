//! The printed columns of a Job, as in kubectl.

use bosun_proto::batch_v1::{Job, JobStatus};
use bosun_proto::scalars::Time;

use super::{WAITING, finished_at, has_condition, spec, status};
use crate::kinds::{Column, age, problem, workload};

pub(super) const COLUMNS: &[Column] = &[
    Column::new("Status"),
    Column::new("Completions"),
    Column::new("Duration"),
    Column::new("Age"),
    Column::wide("Containers"),
    Column::wide("Images"),
    Column::wide("Selector"),
];

pub(super) fn cells(job: &Job, now: Time) -> Vec<String> {
    let spec = spec(job);
    let metadata = job.metadata.as_ref();
    let mut cells = vec![
        word(job),
        completions(job),
        duration(status(job), now),
        age::since(metadata.and_then(|metadata| metadata.creation_timestamp), now),
    ];
    cells.extend(workload::cells(spec.template.as_ref(), spec.selector.as_ref()));
    cells
}

fn word(job: &Job) -> String {
    let holds = |condition_type| has_condition(status(job), condition_type);
    let ends = job
        .metadata
        .as_ref()
        .is_some_and(|metadata| metadata.deletion_timestamp.is_some());
    if let Some(result) = super::result_word(job) {
        return result.to_owned();
    }
    let problem = problem::of_job(job).filter(|_| status(job).active == 0);
    let word = match () {
        () if ends => "Terminating",
        () if holds("Suspended") => "Suspended",
        () if holds(WAITING) => "Waiting",
        () if holds("FailureTarget") => "FailureTarget",
        () if holds("SuccessCriteriaMet") => "SuccessCriteriaMet",
        () => problem.as_ref().map_or("Running", |found| found.reason.as_str()),
    };
    word.to_owned()
}

/// `2/4`; for a work queue, which ends with any success, `0/1 of 3`.
fn completions(job: &Job) -> String {
    let succeeded = status(job).succeeded;
    match (spec(job).completions, spec(job).parallelism.unwrap_or(0)) {
        (Some(completions), _) => format!("{succeeded}/{completions}"),
        (None, parallelism) if parallelism > 1 => format!("{succeeded}/1 of {parallelism}"),
        (None, _) => format!("{succeeded}/1"),
    }
}

/// From the start to the end.
fn duration(status: &JobStatus, now: Time) -> String {
    let Some(start) = status.start_time else {
        return String::new();
    };
    age::since(Some(start), finished_at(status).unwrap_or(now))
}
