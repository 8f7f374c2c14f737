//! Records of Jobs that have ended. They tell how each run of a CronJob went when its Job and its pods are deleted.
//!
//! Each server makes them from the changes that it applies. So all servers have the same ones, whichever of them leads.

mod columns;
mod corrections;
mod due_times;
mod measure;

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};
use serde_json::Value;

pub use columns::{COLUMNS, PARAMETERS_COLUMN, bytes_in_words, cells, time_in_words};
pub use corrections::{changed_jobs, correct};
pub use due_times::{FORGOTTEN, forgotten, open_records};

use crate::access::rbac::{AccessRequest, AccessTarget, AccessedObject};
use crate::kinds::cron_job::{SCHEDULED_ANNOTATION, parameters};
use crate::kinds::job::{self, step};
use crate::kinds::{self, pod, problem};
use crate::results;
use crate::state::{Change, Snapshot, TooOld};

/// The API group that shows the records.
pub const GROUP: &str = "bosun.dev";
/// The version of this group.
pub const VERSION: &str = "v1";
/// The name of the records in the API.
pub const RESOURCE: &str = "jobrecords";
/// What a record is called in documents.
pub const KIND: &str = "JobRecord";

/// How long a record is kept, unless its CronJob needs the space.
pub const KEPT_SECONDS: i64 = 365 * 24 * 3_600;

/// The result of a Job that was deleted while it ran.
const DELETED: &str = "Deleted";
/// At most this much of a message is recorded.
const MESSAGE_CHARS_MAX: usize = 500;
/// At most this many pods of a Job are looked at.
const PODS_READ_MAX: usize = 1_000;
/// Pods that were deleted shortly before or after the end of their Job are searched in this many changes on each side.
const CHANGES_READ_MAX: u64 = 1_000;

/// A record as a document of the Kubernetes API.
pub fn document(record: &JobRecord) -> Value {
    let mut document = serde_json::to_value(record).expect("messages have string keys and no failing parts");
    document["apiVersion"] = format!("{GROUP}/{VERSION}").into();
    document["kind"] = KIND.into();
    document
}

/// The request to read the records of a namespace, or with an empty one of all.
pub fn access(namespace: &str) -> AccessRequest<'_> {
    AccessRequest {
        verb: "list",
        target: AccessTarget::Object(AccessedObject {
            group: GROUP,
            resource: RESOURCE,
            namespace,
            ..AccessedObject::default()
        }),
    }
}

/// The version of the state in which a Job ended.
pub fn version_of(record: &JobRecord) -> u64 {
    let metadata = record.metadata.as_ref();
    metadata.map_or(0, |metadata| metadata.resource_version.parse().unwrap_or(0))
}

/// The records of the Jobs that have ended after `version`, and of the due times that were given up, in this order.
///
/// # Errors
/// The history no longer has all changes since then.
pub fn ended_since(snapshot: &Snapshot, version: u64, now: Time) -> Result<Vec<JobRecord>, TooOld> {
    let mut records = Vec::new();
    for change in snapshot.history().since(version)? {
        if let Some(job) = ended_job(change) {
            let mut record = record_at(snapshot, job, change.version);
            record.end_time.get_or_insert(now.whole_seconds());
            records.push(record);
        } else {
            records.extend(due_times::given_up(snapshot, change));
        }
    }
    Ok(records)
}

/// The record of a Job that has ended with the change of this version.
pub fn record_at(snapshot: &Snapshot, job: &Job, version: u64) -> JobRecord {
    let open = snapshot.open_pods_of(&job.metadata().uid).take(PODS_READ_MAX);
    let with_uid = |pod| (&Pod::metadata(Arc::as_ref(pod)).uid, pod);
    let mut found: BTreeMap<&String, &Arc<Pod>> = open.chain(pods(snapshot, job)).map(with_uid).collect();
    let expected = usize::try_from(measure::ended_pods(job)).unwrap_or(0);
    if found.len() < expected.clamp(1, PODS_READ_MAX) {
        found.extend(removed_pods(snapshot, job, version).map(with_uid));
    }
    record_of(snapshot, job, version, &found.into_values().collect::<Vec<_>>())
}

/// The records of the finished Jobs that have changed after `version`. Some may have ended before.
pub fn finished_since(snapshot: &Snapshot, version: u64) -> Vec<JobRecord> {
    let finished = snapshot
        .all::<Job>(None)
        .filter(|job| job::outcome_of(job).is_some());
    let changed = finished.filter_map(|job| {
        let changed: u64 = job.metadata().resource_version.parse().ok()?;
        (changed > version).then_some((changed, job))
    });
    changed
        .map(|(changed, job)| record_of(snapshot, job, changed, &pods(snapshot, job).collect::<Vec<_>>()))
        .chain(due_times::stored_since(snapshot, version))
        .collect()
}

/// The Job that has finished with this change, or that was deleted while it ran or waited as a step of a pipeline.
pub(crate) fn ended_job(change: &Change) -> Option<&Arc<Job>> {
    let old = change.old.as_ref().and_then(Job::from_object);
    let new = change.new.as_ref().and_then(Job::from_object);
    let was_open = old.is_none_or(|old| job::outcome_of(old).is_none());
    match new {
        Some(new) => (was_open && job::outcome_of(new).is_some()).then_some(new),
        None => old.filter(|old| {
            was_open && (job::status(old).start_time.is_some() || step::run_of(old.metadata()).is_some())
        }),
    }
}

fn record_of(snapshot: &Snapshot, job: &Job, version: u64, pods: &[&Arc<Pod>]) -> JobRecord {
    let pod = problem::decisive_pod(job, pods.iter().copied());
    let pod = pod.map(|pod| problem::as_it_failed(job, pod));
    let pod = pod.as_deref();
    let (metadata, status) = (job.metadata(), job::status(job));
    let owner = kinds::controller_of(metadata).filter(|owner| owner.kind == Kind::CronJob.info().kind);
    let due_time = metadata.annotations.get(SCHEDULED_ANNOTATION);
    let failure = job::condition(status, "Failed").cloned().unwrap_or_default();
    let mut kept = ObjectMeta {
        name: metadata.name.clone(),
        namespace: metadata.namespace.clone(),
        uid: metadata.uid.clone(),
        resource_version: version.to_string(),
        creation_timestamp: metadata.creation_timestamp,
        ..ObjectMeta::default()
    };
    if let Some(run) = step::run_of(metadata) {
        step::mark(&mut kept, run, step::steps_of(metadata));
        step::mark_blocked(&mut kept, step::blocked_steps(metadata));
    }
    let cause = pod.and_then(|pod| problem::cause_of_failure(&failure, pod));
    let (cause, message) = cause.map_or((failure.reason.clone(), failure.message), |cause| {
        (cause.reason, cause.message)
    });
    let mut record = JobRecord {
        metadata: Some(kept),
        cron_job: owner.map_or_else(String::new, |owner| owner.name.clone()),
        due_time: due_time.cloned().unwrap_or_default(),
        start_time: status.start_time,
        end_time: job::finished_at(status).or(metadata.deletion_timestamp),
        result: job::word_of_conditions(job).unwrap_or(DELETED).to_owned(),
        reason: failure.reason,
        message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
        succeeded: status.succeeded,
        failed: status.failed,
        pod: pod.map_or_else(String::new, |pod| pod.metadata().name.clone()),
        node: pod.map_or_else(String::new, |pod| pod::spec(pod).node_name.clone()),
        exit_code: pod.and_then(pod::decisive_end).map(|end| end.exit_code),
        cause,
        parameters: parameters::of_job(metadata),
        completions: job::spec(job).completions,
        ..JobRecord::default()
    };
    measure::add(&mut record, job, pods);
    // The Job has counted such a pod both as lost and as succeeded.
    let lost = results::lost_pods_of(snapshot, metadata);
    record.attempts -=
        i32::try_from(lost.iter().filter(|lost| lost.counted == Some(true)).count()).unwrap_or(0);
    correct(snapshot, &mut record);
    record
}

fn pods<'s>(snapshot: &'s Snapshot, job: &Job) -> impl Iterator<Item = &'s Arc<Pod>> + use<'s> {
    let pods = snapshot.controlled_by::<Pod>(&job.metadata().uid);
    pods.take(PODS_READ_MAX)
}

/// The pods of a Job that were deleted shortly before or after the change with this version.
fn removed_pods<'s>(
    snapshot: &'s Snapshot,
    job: &'s Job,
    version: u64,
) -> impl Iterator<Item = &'s Arc<Pod>> + use<'s> {
    let history = snapshot.history();
    let changes = history
        .since(version.saturating_sub(CHANGES_READ_MAX))
        .or_else(|too_old| history.since(too_old.oldest));
    let changes = changes.into_iter().flatten();
    let around = changes.take_while(move |change| change.version <= version + CHANGES_READ_MAX);
    let removed = around.filter(|change| change.new.is_none());
    let pods = removed.filter_map(|change| change.old.as_ref().and_then(Pod::from_object));
    pods.filter(move |pod| job::pods::belongs_to_job(job, pod))
}
