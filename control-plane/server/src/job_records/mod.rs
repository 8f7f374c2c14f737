//! Records of Jobs that have ended, for `bosun history`. They remain when the Jobs are deleted.
//!
//! [`bosun_core::job_records`] makes them from the changes that this server applies, whether it leads or not. So each
//! server records each Job once. The records are in files outside the raft log ([`crate::record_files`]). What a server
//! has missed, it copies from the others ([`catch_up`]).

mod catch_up;
mod selection;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::job_records::{KEPT_SECONDS, changed_jobs, correct, ended_since, forgotten, version_of};
use bosun_core::state::Snapshot;
use bosun_host::Host;
use bosun_proto::Key;
use bosun_proto::api::{FindJobRecordsRequest, FindJobRecordsResponse};
use bosun_proto::records_v1::JobRecord;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::record_files::{FileRecord, RecordStore, Retention, hash};
use crate::replica::Replica;
use crate::retained_logs::PeerServers;
use crate::shared_value::SharedValue;

/// Their directory, below the data directory.
pub(crate) const DIRECTORY: &str = "job-records";
/// How much a server keeps of the Jobs of CronJobs, and as much again of all others.
const LIMITS: Retention = Retention {
    age: Duration::from_secs(KEPT_SECONDS.cast_unsigned()),
    bytes: 32 << 20,
};
/// Changes add up for this long before they are searched for Jobs that have ended.
const REST: Duration = Duration::from_millis(100);
/// How long an answer waits for the latest records.
const LATEST_WAIT_MAX: Duration = Duration::from_secs(3);

impl FileRecord for JobRecord {
    const SUFFIX: &'static str = ".jobs";
    /// They take little room, and people need them after a disk was full.
    const GIVES_WAY: bool = false;
    /// After a power failure of all servers, none could copy them from another.
    const IS_DURABLE: bool = true;

    /// The Job and its CronJob.
    fn keys(&self) -> [u64; 2] {
        let (namespace, name) = namespace_and_name(self);
        [hash(&[namespace, name]), hash(&[namespace, &self.cron_job])]
    }

    fn stand_in(removed: &[Self]) -> Option<Self> {
        forgotten(removed)
    }
}

fn namespace_and_name(record: &JobRecord) -> (&str, &str) {
    match &record.metadata {
        Some(metadata) => (&metadata.namespace, &metadata.name),
        None => ("", ""),
    }
}

fn uid(record: &JobRecord) -> &str {
    record.metadata.as_ref().map_or("", |metadata| &metadata.uid)
}

type Store = Arc<RecordStore<JobRecord>>;

/// The records on one server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct JobRecords {
    host: Host,
    replica: Replica,
    others: PeerServers,
    /// The Jobs of CronJobs have files of their own. Otherwise, thousands of other Jobs would drive them out.
    of_cron_jobs: Store,
    of_other_jobs: Store,
    /// The Jobs that ended up to this version of the state have their records.
    recorded: watch::Sender<u64>,
}

impl JobRecords {
    /// Uses the files below the data directory. Reads and records nothing yet.
    pub(crate) fn new(host: &Host, replica: &Replica, data_directory: &Path, others: PeerServers) -> Self {
        let directory = data_directory.join(DIRECTORY);
        let store = |name: &str| Arc::new(RecordStore::new(host, directory.join(name), LIMITS));
        Self {
            host: host.clone(),
            replica: replica.clone(),
            others,
            of_cron_jobs: store("of-cron-jobs"),
            of_other_jobs: store("of-other-jobs"),
            recorded: watch::Sender::new(0),
        }
    }

    /// Starts to record the Jobs that end, until the server stops.
    pub(crate) fn start(
        host: &Host,
        replica: &Replica,
        data_directory: &Path,
        others: PeerServers,
        end: CancellationToken,
    ) -> Self {
        let records = Self::new(host, replica, data_directory, others);
        let recording = records.clone();
        bosun_host::spawn(async move {
            tokio::select! {
                () = recording.record() => {}
                () = end.cancelled() => {}
            }
        });
        records
    }

    /// [`RecordStore::close`]
    pub(crate) async fn close(&self) {
        self.of_cron_jobs.close().await;
        self.of_other_jobs.close().await;
    }

    async fn record(&self) {
        let mut snapshots = self.replica.subscribe();
        let mut reached = self.latest_version().await;
        loop {
            let snapshot = snapshots.borrow_and_update().clone();
            let version = snapshot.version();
            let ended = ended_since(&snapshot, reached, self.replica.now());
            let corrections = self.corrections(&snapshot, reached).await;
            // As long as it exists, changes copy the parts of the state that they replace.
            drop(snapshot);
            if let Ok(mut records) = ended {
                records.extend(corrections);
                records.sort_by_key(version_of);
                self.keep(records).await;
                // After a start, the state may be older than the latest record for a moment.
                reached = reached.max(version);
            } else {
                let missed = reached;
                reached = self.catch_up(missed).await;
                // Only now are all the records here that may need a correction.
                let mut corrections = self.corrections(&self.replica.snapshot(), missed).await;
                for record in &mut corrections {
                    record.metadata.get_or_insert_default().resource_version = reached.to_string();
                }
                self.keep(corrections).await;
            }
            self.recorded.send_replace(reached);
            sleep(REST).await;
            if snapshots.changed().await.is_err() {
                return;
            }
        }
    }

    /// The records that LostPods have changed after this version. Each supersedes the stored record of its Job.
    async fn corrections(&self, snapshot: &SharedValue<Snapshot>, version: u64) -> Vec<JobRecord> {
        let changed = changed_jobs(snapshot, version).into_iter();
        let changed: BTreeMap<u64, u64> = changed
            .map(|(job, version)| (hash(&[&job.namespace, &job.name]), version))
            .collect();
        let mut corrections = Vec::new();
        for store in [&self.of_cron_jobs, &self.of_other_jobs]
            .into_iter()
            .filter(|_| !changed.is_empty())
        {
            let (changed, snapshot) = (changed.clone(), snapshot.clone());
            let found = store.with(move |files| {
                let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
                files.read_newest(
                    |[job, _]| changed.contains_key(job),
                    |stored| {
                        let mut record = stored.clone();
                        correct(&snapshot, &mut record);
                        if seen.insert(uid(&stored).to_owned()) && record != stored {
                            record.metadata.get_or_insert_default().resource_version =
                                changed[&stored.keys()[0]].to_string();
                            found.push(record);
                        }
                        ControlFlow::Continue(())
                    },
                );
                found
            });
            corrections.extend(found.await.unwrap_or_default());
        }
        corrections
    }

    /// The version of the state at which the last recorded Job has ended.
    async fn latest_version(&self) -> u64 {
        let mut latest = 0;
        for store in [&self.of_cron_jobs, &self.of_other_jobs] {
            let last = store.with(|files| {
                let mut last = 0;
                files.read_newest(
                    |_| true,
                    |record| {
                        last = version_of(&record);
                        ControlFlow::Break(())
                    },
                );
                last
            });
            latest = latest.max(last.await.unwrap_or(0));
        }
        latest
    }

    async fn keep(&self, records: Vec<JobRecord>) {
        if records.is_empty() {
            return;
        }
        let now = self.host.clock.wall();
        // A store without new records may have some that wait for free space. After a restart, the server records only the Jobs that
        // ended after the latest record of either store.
        for (store, records) in self.by_store(records) {
            store.with(move |files| files.keep(&records, now)).await;
        }
    }

    fn by_store(&self, records: Vec<JobRecord>) -> [(Store, Vec<JobRecord>); 2] {
        let (others, of_cron_jobs) = records.into_iter().partition(|record| record.cron_job.is_empty());
        [
            (Arc::clone(&self.of_cron_jobs), of_cron_jobs),
            (Arc::clone(&self.of_other_jobs), others),
        ]
    }

    /// The latest records that a request selects, of Jobs that had ended at this version of the state.
    pub(crate) async fn find(&self, request: FindJobRecordsRequest, version: u64) -> FindJobRecordsResponse {
        self.until_recorded(version).await;
        let request = FindJobRecordsRequest {
            until_version: version,
            ..request
        };
        let mut found = Vec::new();
        for store in [&self.of_cron_jobs, &self.of_other_jobs] {
            let request = request.clone();
            let of_store = store.with(move |files| selection::find(files, &request));
            found.push(of_store.await.unwrap_or_default());
        }
        selection::merge(found, &request)
    }

    /// [`Self::find`] in this state, with the due times that are still open in it if the request asks for due times.
    pub(crate) async fn find_in(
        &self,
        request: FindJobRecordsRequest,
        snapshot: SharedValue<Snapshot>,
    ) -> FindJobRecordsResponse {
        let version = snapshot.version();
        if !request.with_due_times {
            drop(snapshot);
            return self.find(request, version).await;
        }
        let (wanted, now) = (request.clone(), self.replica.now());
        let open = self
            .host
            .workers
            .run("records", move || selection::open(&snapshot, &wanted, now));
        let open = open.await;
        let has_due_times = open.is_ok();
        let answers = vec![
            open.unwrap_or_default(),
            self.find(request.clone(), version).await,
        ];
        FindJobRecordsResponse {
            has_due_times,
            ..selection::merge(answers, &request)
        }
    }

    /// Whether no Job of this name has a record up to this version. False also if its record is still to come, or cannot be read.
    pub(crate) async fn certainly_lacks(&self, job: &Key, version: u64) -> bool {
        let wanted = hash(&[&job.namespace, &job.name]);
        let mut lacks = *self.recorded.borrow() >= version;
        for store in [&self.of_cron_jobs, &self.of_other_jobs] {
            lacks &= store
                .with(move |files| files.has(|[job, _]| *job == wanted))
                .await
                == Some(false);
        }
        lacks
    }

    /// Waits until the Jobs that have ended up to this version have their records. After a start, that may take longer
    /// than anybody wants to wait. Returns whether they have them.
    pub(crate) async fn until_recorded(&self, version: u64) -> bool {
        let mut recorded = self.recorded.subscribe();
        let reached = recorded.wait_for(|recorded| *recorded >= version);
        timeout(LATEST_WAIT_MAX, reached).await.is_ok()
    }
}
