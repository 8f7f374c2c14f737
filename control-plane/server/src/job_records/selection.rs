//! Selects the records for an answer. Pure, except that it reads files.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bosun_core::job_records::{FORGOTTEN, open_records, version_of};
use bosun_core::state::Snapshot;
use bosun_proto::api::{FindJobRecordsRequest, FindJobRecordsResponse};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Resource, Time};

use super::{namespace_and_name, uid};
use crate::record_files::{FileRecord, RecordFiles, hash};

/// At most this many records are in one answer.
const FOUND_MAX: usize = 10_000;
/// Jobs end in the order of their versions, unless the clock of a leader is wrong. It may be wrong by this much.
const CLOCK_ERROR_SECONDS: i64 = 86_400;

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
    let oldest = wanted.since.map(|since| since.plus_seconds(-CLOCK_ERROR_SECONDS));
    let mut stretches = BTreeSet::new();
    let mut counts = BTreeMap::<u64, u32>::new();
    let mut corrected = BTreeSet::new();
    files.read_newest(has_keys, |record| {
        // A stretch of due times may be recorded long after its end, and so may a correction.
        if version_of(&record) <= wanted.after_version
            || (record.due_times.is_none() && record.lost_work.is_none() && record.end_time < oldest)
        {
            return ControlFlow::Break(());
        }
        if version_of(&record) > wanted.until_version || corrected.contains(uid(&record)) {
            return ControlFlow::Continue(());
        }
        if record.lost_work.is_some() {
            corrected.insert(uid(&record).to_owned());
        }
        if !is_selected(&record, wanted) {
            return ControlFlow::Continue(());
        }
        let [_, cron_job] = record.keys();
        // The later record of a stretch has extended this one.
        let is_stretch = record.due_times.is_some() && record.result != FORGOTTEN;
        if (is_stretch && !stretches.insert((cron_job, record.due_time.clone())))
            || !is_on_page(&record, wanted)
        {
            return ControlFlow::Continue(());
        }
        let count = counts.entry(cron_job).or_default();
        *count += 1;
        if wanted.limit_per_cron_job != 0 && *count > wanted.limit_per_cron_job {
            return ControlFlow::Continue(());
        }
        // `merge` orders the records of one version, so it needs all of them.
        if found.records.len() >= limit && found.records.last().map(version_of) != Some(version_of(&record)) {
            found.more = true;
            return ControlFlow::Break(());
        }
        found.records.push(record);
        ControlFlow::Continue(())
    });
    found
}

/// The runs and due times that a request selects, of those that are still open.
pub(super) fn open(snapshot: &Snapshot, wanted: &FindJobRecordsRequest, now: Time) -> FindJobRecordsResponse {
    let namespace = Some(wanted.namespace.as_str()).filter(|namespace| !namespace.is_empty());
    let records = snapshot
        .all::<CronJob>(namespace)
        .filter(|found| wanted.cron_job.is_empty() || wanted.cron_job == found.metadata().name)
        .flat_map(|found| open_records(snapshot, found, now))
        .filter(|record| is_selected(record, wanted) && is_on_page(record, wanted));
    FindJobRecordsResponse {
        records: records.take(FOUND_MAX + 1).collect(),
        ..FindJobRecordsResponse::default()
    }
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
    merged
        .records
        .sort_by_cached_key(|record| Reverse(position(record)));
    let limit = limit(wanted);
    merged.more |= merged.records.len() > limit;
    merged.records.truncate(limit);
    merged.next_page_token = merged
        .records
        .last()
        .filter(|_| merged.more)
        .map(position)
        .unwrap_or_default();
    merged
}

/// A text that sorts like the records. It is also the token of the page after this record.
fn position(record: &JobRecord) -> String {
    format!("{:020}/{}", version_of(record), uid(record))
}

fn is_on_page(record: &JobRecord, wanted: &FindJobRecordsRequest) -> bool {
    wanted.page_token.is_empty() || position(record) < wanted.page_token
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
    let created = record
        .metadata
        .as_ref()
        .and_then(|metadata| metadata.creation_timestamp);
    let begin = || record.due_time.parse::<Time>().ok().or(created);
    (wanted.with_due_times || record.due_times.is_none())
        && record.end_time.is_none_or(|end| Some(end) >= wanted.since)
        && wanted.until.is_none_or(|until| begin() <= Some(until))
        && fits(&wanted.namespace, namespace)
        && fits(&wanted.job, name)
        && fits(&wanted.cron_job, &record.cron_job)
        && fits(&wanted.result, &record.result)
}
