//! Selects the records for an answer. Pure, except that it reads files.

use std::cmp::Reverse;
use std::ops::ControlFlow;

use bosun_core::job_records::version_of;
use bosun_proto::api::{FindJobRecordsRequest, FindJobRecordsResponse};
use bosun_proto::records_v1::JobRecord;

use super::namespace_and_name;
use crate::record_files::{RecordFiles, hash};

/// At most this many records are in one answer.
const FOUND_MAX: usize = 10_000;

/// The latest records of these files that a request selects.
pub(super) fn find(files: &RecordFiles<JobRecord>, wanted: &FindJobRecordsRequest) -> FindJobRecordsResponse {
    let limit = limit(wanted);
    let key = |name: &str| {
        let is_known = !name.is_empty() && !wanted.namespace.is_empty();
        is_known.then(|| hash(&[&wanted.namespace, name]))
    };
    let (of_job, of_cron_job) = (key(&wanted.job), key(&wanted.cron_job));
    let has_keys = |[job, cron_job]: &[u64; 2]| {
        of_job.is_none_or(|wanted| wanted == *job) && of_cron_job.is_none_or(|wanted| wanted == *cron_job)
    };
    let mut found = FindJobRecordsResponse::default();
    files.read_newest(has_keys, |record| {
        if version_of(&record) <= wanted.after_version {
            return ControlFlow::Break(());
        }
        if !is_selected(&record, wanted) {
            return ControlFlow::Continue(());
        }
        if found.records.len() == limit {
            found.more = true;
            return ControlFlow::Break(());
        }
        found.records.push(record);
        ControlFlow::Continue(())
    });
    found
}

/// Combines the answers from several files.
pub(super) fn merge(
    answers: Vec<FindJobRecordsResponse>,
    wanted: &FindJobRecordsRequest,
) -> FindJobRecordsResponse {
    let mut merged = FindJobRecordsResponse::default();
    for answer in answers {
        merged.more |= answer.more;
        merged.records.extend(answer.records);
    }
    merged.records.sort_by_key(|record| Reverse(version_of(record)));
    let limit = limit(wanted);
    merged.more |= merged.records.len() > limit;
    merged.records.truncate(limit);
    merged
}

fn limit(wanted: &FindJobRecordsRequest) -> usize {
    match usize::try_from(wanted.limit) {
        Ok(limit @ 1..FOUND_MAX) => limit,
        _ => FOUND_MAX,
    }
}

fn is_selected(record: &JobRecord, wanted: &FindJobRecordsRequest) -> bool {
    let (namespace, name) = namespace_and_name(record);
    let fits = |wanted: &str, found: &str| wanted.is_empty() || wanted == found;
    version_of(record) <= wanted.until_version
        && fits(&wanted.namespace, namespace)
        && fits(&wanted.job, name)
        && fits(&wanted.cron_job, &record.cron_job)
        && fits(&wanted.result, &record.result)
}
