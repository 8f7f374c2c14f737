//! Records of Jobs that have ended. They tell how each run of a CronJob went when its Job and its pods are deleted.
//!
//! Each server makes them from the changes that it applies. So all servers have the same ones, whichever of them leads.

use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{ContainerStateTerminated, ContainerStatus, Pod};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};
use serde_json::Value;

use crate::access::rbac::{AccessRequest, AccessTarget, AccessedObject};
use crate::kinds::cron_job::SCHEDULED_ANNOTATION;
use crate::kinds::job::{self, JobOutcome, step};
use crate::kinds::{self, Column, age, or_none, pod};
use crate::state::{Change, Snapshot, TooOld};

/// The API group that shows the records.
pub const GROUP: &str = "bosun.dev";
/// The version of this group.
pub const VERSION: &str = "v1";
/// The name of the records in the API.
pub const RESOURCE: &str = "jobrecords";
/// What a record is called in documents.
pub const KIND: &str = "JobRecord";

/// The result of a Job that was deleted while it ran.
const DELETED: &str = "Deleted";
/// At most this much of a message is recorded.
const MESSAGE_CHARS_MAX: usize = 500;
/// At most this many pods of a Job are looked at.
const PODS_READ_MAX: usize = 1_000;
/// Pods that were deleted shortly before or after the end of their Job are searched in this many changes on each side.
const CHANGES_READ_MAX: u64 = 1_000;

/// The columns after the name.
pub const COLUMNS: &[Column] = &[
    Column::new("Due"),
    Column::new("Started"),
    Column::new("Duration"),
    Column::new("Result"),
    Column::new("Exit Code"),
    Column::new("Node"),
    Column::wide("Reason"),
    Column::wide("Pod"),
];

/// The cells for [`COLUMNS`].
pub fn cells(record: &JobRecord, now: Time) -> Vec<String> {
    let (start, end) = (record.start_time, record.end_time);
    let started = start.map(|start| format!("{} ago", age::since(Some(start), now)));
    let duration = start.zip(end).map(|(start, end)| age::since(Some(start), end));
    let exit_code = record.exit_code.map(|code| code.to_string());
    vec![
        or_none(&record.due_time),
        or_none(&started.unwrap_or_default()),
        or_none(&duration.unwrap_or_default()),
        record.result.clone(),
        or_none(&exit_code.unwrap_or_default()),
        or_none(&record.node),
        or_none(&record.reason),
        or_none(&record.pod),
    ]
}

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

/// The records of the Jobs that have ended after `version`, in this order.
///
/// # Errors
/// The history no longer has all changes since then.
pub fn ended_since(snapshot: &Snapshot, version: u64, now: Time) -> Result<Vec<JobRecord>, TooOld> {
    let changes = snapshot.history().since(version)?;
    let ended = changes.filter_map(|change| Some((change.version, ended_job(change)?)));
    let records = ended.map(|(version, job)| {
        let mut record = record_at(snapshot, job, version);
        record.end_time.get_or_insert(now.whole_seconds());
        record
    });
    Ok(records.collect())
}

/// The record of a Job that has ended with the change of this version.
pub fn record_at(snapshot: &Snapshot, job: &Job, version: u64) -> JobRecord {
    let present = snapshot.open_pods_of(&job.metadata().uid).take(PODS_READ_MAX);
    let pod = last_pod(job, present.chain(pods(snapshot, job)));
    let pod = pod.or_else(|| last_pod(job, removed_pods(snapshot, job, version)));
    record_of(job, version, pod)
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
        .map(|(changed, job)| record_of(job, changed, last_pod(job, pods(snapshot, job))))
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

fn record_of(job: &Job, version: u64, pod: Option<&Arc<Pod>>) -> JobRecord {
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
    JobRecord {
        metadata: Some(kept),
        cron_job: owner.map_or_else(String::new, |owner| owner.name.clone()),
        due_time: due_time.cloned().unwrap_or_default(),
        start_time: status.start_time,
        end_time: job::finished_at(status).or(metadata.deletion_timestamp),
        result: job::result_word(job).unwrap_or(DELETED).to_owned(),
        reason: failure.reason,
        message: failure.message.chars().take(MESSAGE_CHARS_MAX).collect(),
        succeeded: status.succeeded,
        failed: status.failed,
        pod: pod.map_or_else(String::new, |pod| pod.metadata().name.clone()),
        node: pod.map_or_else(String::new, |pod| pod::spec(pod).node_name.clone()),
        exit_code: pod.and_then(|pod| decisive_end(pod)).map(|end| end.exit_code),
    }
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

/// The pod that ended last, preferably one that ended like the Job.
fn last_pod<'s>(job: &Job, pods: impl Iterator<Item = &'s Arc<Pod>>) -> Option<&'s Arc<Pod>> {
    let phase = match job::outcome_of(job) {
        Some(JobOutcome::Complete) => pod::phase::SUCCEEDED,
        Some(JobOutcome::Failed) | None => pod::phase::FAILED,
    };
    pods.max_by_key(|pod| (pod::status(pod).phase == phase, pod::finished_at(pod)))
}

/// The end of a container that tells how its pod went. Init containers count only if no other container has ended: among them are
/// sidecars, which are stopped after the others.
fn decisive_end(pod: &Pod) -> Option<&ContainerStateTerminated> {
    let status = pod::status(pod);
    first_failure(&status.container_statuses).or_else(|| first_failure(&status.init_container_statuses))
}

/// The end of the first container that has failed or, if none has, of the first one that has ended.
fn first_failure(containers: &[ContainerStatus]) -> Option<&ContainerStateTerminated> {
    let ends: Vec<&ContainerStateTerminated> = containers.iter().filter_map(last_end).collect();
    let failed = ends.iter().find(|end| end.exit_code != 0);
    failed.or(ends.first()).copied()
}

fn last_end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    pod::reported_end(container).or_else(|| container.last_state.as_ref()?.terminated.as_ref())
}
