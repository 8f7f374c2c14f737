//! Finds a Job and its result, in the state or, if the Job is deleted, in the records.

use std::sync::Arc;

use bosun_core::job_records::record_at;
use bosun_core::kinds::cron_job::parameters::{self, Parameters};
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::api::job_result::Outcome;
use bosun_proto::api::{FindJobRecordsRequest, JobResult};
use bosun_proto::batch_v1::Job;
use bosun_proto::log::JobEnd;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Key, Resource as _, Time};

use crate::api::operations::Operations;
use crate::replica::Freshness;

/// The Job of this name, unless it is another one than that with this uid.
pub(super) fn stored<'a>(snapshot: &'a Snapshot, key: &Key, uid: &str) -> Option<&'a Arc<Job>> {
    snapshot
        .find_key::<Job>(key)
        .filter(|job| job.metadata().uid == uid)
}

/// The uid of the latest Job of this name.
pub(super) async fn uid_of(operations: &Operations, key: &Key) -> Result<String, Refusal> {
    let snapshot = operations.snapshot(Freshness::MostRecent).await?;
    if let Some(job) = snapshot.get(key) {
        return Ok(job.metadata().uid.clone());
    }
    if let Some(used) = snapshot
        .used_key(key)
        .filter(|used| !used.has_expired(operations.replica().now()))
    {
        return Ok(used.job_uid.clone());
    }
    // Only the records have Jobs without a key, and the keys from before the state kept them.
    let latest = records(operations, key).await?.into_iter().next();
    match latest.and_then(|record| record.metadata) {
        Some(metadata) => Ok(metadata.uid),
        None if operations.certainly_has_no_record(key, snapshot.version()).await => {
            Err(Refusal::NotFound(key.clone()))
        }
        None => Err(Refusal::Unavailable(format!(
            "this server cannot tell yet whether {key} has run, because it has not read all records of Jobs: try again, and see its log if this repeats"
        ))),
    }
}

/// The result of a Job; `None` if it has not ended in this state.
pub(super) async fn result(
    operations: &Operations,
    snapshot: &Snapshot,
    key: &Key,
    uid: &str,
) -> Result<Option<JobResult>, Refusal> {
    let record = if let Some(job) = stored(snapshot, key, uid) {
        if job::outcome_of(job).is_none() {
            return Ok(None);
        }
        record_at(snapshot, job, snapshot.version_of(key))
    } else {
        record_of_deleted(operations, snapshot, key, uid).await?
    };
    let outcome = match record.result.as_str() {
        word if word == JobOutcome::Complete.word() => Outcome::Complete,
        word if word == JobOutcome::Failed.word() || word == bosun_core::kinds::job::step::SKIPPED => {
            Outcome::Failed
        }
        job::lost_work::UNKNOWN => Outcome::Unknown,
        _ => Outcome::Deleted,
    };
    let record = match record.lost_work.as_ref().filter(|work| !work.result.is_empty()) {
        Some(work) => JobRecord {
            reason: if outcome == Outcome::Complete {
                String::new()
            } else {
                record.reason
            },
            cause: if outcome == Outcome::Complete {
                String::new()
            } else {
                record.cause
            },
            message: work.message.clone(),
            ..record
        },
        None => record,
    };
    Ok(Some(JobResult {
        outcome: outcome.into(),
        reason: record.reason,
        message: record.message,
        succeeded: record.succeeded,
        failed: record.failed,
        pod: record.pod,
        exit_code: record.exit_code,
        cause: record.cause,
    }))
}

/// How many pods of a Job have ended, and when the Job was created, if that is known.
pub(super) async fn ended_pods(
    operations: &Operations,
    snapshot: &Snapshot,
    key: &Key,
    uid: &str,
) -> Result<(usize, Option<Time>), Refusal> {
    let count = |succeeded: i32, failed| usize::try_from(succeeded.saturating_add(failed)).unwrap_or(0);
    if let Some(job) = stored(snapshot, key, uid) {
        let status = job::status(job);
        return Ok((
            count(status.succeeded, status.failed),
            job.metadata().creation_timestamp,
        ));
    }
    let record = record_of_deleted(operations, snapshot, key, uid).await?;
    let created = record
        .metadata
        .as_ref()
        .and_then(|metadata| metadata.creation_timestamp);
    Ok((count(record.succeeded, record.failed), created))
}

/// The parameters of a Job's run; `None` if neither the Job nor its record is left.
pub(super) async fn parameters(
    operations: &Operations,
    snapshot: &Snapshot,
    key: &Key,
    uid: &str,
) -> Result<Option<Parameters>, Refusal> {
    if let Some(job) = stored(snapshot, key, uid) {
        return Ok(Some(parameters::of_job(job.metadata())));
    }
    let record = record_of_deleted(operations, snapshot, key, uid).await?;
    Ok(record.metadata.map(|_| record.parameters))
}

async fn record_of_deleted(
    operations: &Operations,
    snapshot: &Snapshot,
    key: &Key,
    uid: &str,
) -> Result<JobRecord, Refusal> {
    let is_meant = |record: &JobRecord| {
        record
            .metadata
            .as_ref()
            .is_some_and(|metadata| metadata.uid == uid)
    };
    let recorded = records(operations, key).await?.into_iter().find(is_meant);
    let of_key = || {
        snapshot
            .used_key(key)
            .filter(|used| used.job_uid == uid)?
            .end
            .clone()
            .map(record_of)
    };
    // A Job that was deleted before its start has neither.
    Ok(recorded.or_else(of_key).unwrap_or_default())
}

/// What the state knows of a deleted Job whose record is gone, as after a restore.
fn record_of(end: JobEnd) -> JobRecord {
    let outcome = if end.is_complete {
        JobOutcome::Complete
    } else {
        JobOutcome::Failed
    };
    JobRecord {
        result: outcome.word().to_owned(),
        reason: end.reason,
        succeeded: end.succeeded,
        failed: end.failed,
        ..JobRecord::default()
    }
}

/// The records of the Jobs of this name, the latest first.
async fn records(operations: &Operations, key: &Key) -> Result<Vec<JobRecord>, Refusal> {
    let wanted = FindJobRecordsRequest {
        namespace: key.namespace.to_string(),
        job: key.name.to_string(),
        ..FindJobRecordsRequest::default()
    };
    Ok(operations.job_records(wanted).await?.records)
}
