//! Adds the records of Jobs that ended while this server was down, or before it joined.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use bosun_core::job_records::{finished_since, version_of};
use bosun_host::WallTime;
use bosun_proto::api::job_records_client::JobRecordsClient;
use bosun_proto::api::{FindJobRecordsRequest, FindJobRecordsResponse};
use bosun_proto::records_v1::JobRecord;
use futures::future::join_all;
use tokio::time::sleep;

use super::uid;
use super::{JobRecords, LATEST_WAIT_MAX};
use crate::record_files::{FileRecord, RecordFiles};
use crate::retained_logs::PeerChannel;

/// How often the other servers are asked if none answers. Without any of them, there is no leader either, and no Job ends.
const ROUNDS_MAX: u32 = 60;
/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(1);
/// How long another server may take to answer, after it has waited for its latest records.
const ANSWER_TIMEOUT: Duration = LATEST_WAIT_MAX.saturating_add(Duration::from_secs(7));
/// The largest answer, far above what servers send.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// At most this many records of each server are in memory at once: a few megabytes.
const PAGE_RECORDS_MAX: u32 = 5_000;

impl JobRecords {
    /// Records the Jobs that ended after `version`, although the history no longer has all changes since then. Returns the
    /// version that it has reached.
    pub(crate) async fn catch_up(&self, version: u64) -> u64 {
        let snapshot = self.replica.snapshot();
        let reached = snapshot.version();
        let search = move || finished_since(&snapshot, version);
        let finished = self.host.workers.run("records", search).await;
        let mut finished = finished.unwrap_or_default();
        finished.sort_by_key(version_of);
        let (others, mut answers) = self.ask_until_answered(version, reached).await;
        // Answers begin with the latest records. Finds the oldest page, and where all others end.
        let mut ends = vec![reached];
        while let Some(end) = end_of_older_page(&answers, version) {
            answers = ask(&others, version, end).await;
            ends.push(end);
        }
        // The oldest records are written first, so that an interruption costs none.
        while let Some(end) = ends.pop() {
            let count = finished.partition_point(|record| version_of(record) <= end);
            let of_others = answers.into_iter().flat_map(|answer| answer.records);
            // The other servers have seen the Jobs end, and know more of them than their status tells. So theirs come last.
            let records = finished.drain(..count).chain(of_others);
            let by_uid: BTreeMap<String, JobRecord> =
                records.map(|record| (uid(&record).to_owned(), record)).collect();
            self.keep_new(by_uid.into_values().collect()).await;
            answers = match ends.last() {
                Some(next) => ask(&others, end, *next).await,
                None => Vec::new(),
            };
        }
        reached
    }

    /// The other servers that answer, and their latest records between two versions. Waits if none answers.
    async fn ask_until_answered(
        &self,
        after: u64,
        until: u64,
    ) -> (Vec<PeerChannel>, Vec<FindJobRecordsResponse>) {
        for _ in 0..ROUNDS_MAX {
            let others = self.others.channels();
            // A server that is about to join does not know the others yet.
            let is_member = !self.replica.raft().voter_addresses().1.is_empty();
            if is_member && others.is_empty() {
                return Default::default();
            }
            let answers = join_all(others.iter().map(|other| find(other.clone(), after, until))).await;
            let answering = others.into_iter().zip(answers);
            let answering = answering.filter_map(|(other, answer)| Some((other, answer?)));
            let (others, answers): (Vec<_>, Vec<_>) = answering.unzip();
            if !others.is_empty() {
                return (others, answers);
            }
            sleep(PAUSE).await;
        }
        tracing::warn!(
            "no other server says which Jobs have ended meanwhile; `bosun history` may lack some here"
        );
        Default::default()
    }

    async fn keep_new(&self, mut records: Vec<JobRecord>) {
        records.sort_by_key(version_of);
        let now = self.host.clock.wall();
        for (store, records) in self.by_store(records) {
            store.with(move |files| keep_new(files, records, now)).await;
        }
    }
}

/// Up to which version the servers have more records, before those in their answers. `None` if they have none after `version`.
fn end_of_older_page(answers: &[FindJobRecordsResponse], version: u64) -> Option<u64> {
    let cut_off = answers.iter().filter(|answer| answer.more);
    let oldest = cut_off.filter_map(|answer| answer.records.last().map(version_of));
    // All of them have sent everything after it. One change may have several records, so the older page includes that version.
    let end = oldest.max()?;
    (end > version).then_some(end)
}

/// The latest records of these servers between two versions. Leaves out servers that do not answer.
async fn ask(others: &[PeerChannel], after: u64, until: u64) -> Vec<FindJobRecordsResponse> {
    let answers = join_all(others.iter().map(|other| find(other.clone(), after, until))).await;
    answers.into_iter().flatten().collect()
}

/// The latest records of another server between two versions; `None` if it does not answer.
async fn find(
    (other, traffic): PeerChannel,
    after_version: u64,
    until_version: u64,
) -> Option<FindJobRecordsResponse> {
    let mut client = JobRecordsClient::new(other).max_decoding_message_size(ANSWER_BYTES_MAX);
    let request = FindJobRecordsRequest {
        after_version,
        until_version,
        limit: PAGE_RECORDS_MAX,
        with_due_times: true,
        ..FindJobRecordsRequest::default()
    };
    let answer = traffic.timeout(ANSWER_TIMEOUT, client.find(request)).await;
    Some(answer.ok()?.ok()?.into_inner())
}

/// Keeps the records of Jobs of which the files have none yet, and later corrections.
fn keep_new(files: &mut RecordFiles<JobRecord>, mut records: Vec<JobRecord>, now: WallTime) {
    let jobs: BTreeSet<u64> = records.iter().map(|record| record.keys()[0]).collect();
    let mut known = BTreeMap::new();
    files.read_newest(
        |[job, _]| jobs.contains(job),
        |record| {
            known
                .entry(uid(&record).to_owned())
                .or_insert((version_of(&record), record.lost_work));
            ControlFlow::Continue(())
        },
    );
    records.retain(|record| {
        known.get(uid(record)).is_none_or(|(version, work)| {
            *version < version_of(record) && record.lost_work.is_some() && *work != record.lost_work
        })
    });
    files.keep(&records, now);
}

#[cfg(test)]
mod tests {
    use bosun_proto::meta_v1::ObjectMeta;

    use super::*;

    #[test]
    fn the_older_page_ends_with_the_oldest_version_that_was_sent() {
        let answer = |versions: &[u64], more| FindJobRecordsResponse {
            records: versions
                .iter()
                .map(|version| JobRecord {
                    metadata: Some(ObjectMeta {
                        resource_version: version.to_string(),
                        ..ObjectMeta::default()
                    }),
                    ..JobRecord::default()
                })
                .collect(),
            more,
            ..FindJobRecordsResponse::default()
        };
        for (answers, expected) in [
            (vec![], None),
            (vec![answer(&[9, 8], false)], None),
            (vec![answer(&[9, 8], true), answer(&[9, 7], true)], Some(8)),
            (vec![answer(&[9, 8], true), answer(&[9], false)], Some(8)),
            (vec![answer(&[9, 4], true)], Some(4)),
        ] {
            assert_eq!(end_of_older_page(&answers, 3), expected, "{answers:?}");
        }
    }
}
