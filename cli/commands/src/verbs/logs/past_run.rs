//! `bosun logs` for runs whose Jobs are deleted: the output that the servers have retained.

use super::deleted_pod::{describe_end, pod_from_logs};
use crate::command_context::CommandContext;
use crate::output::names::reference;
use bosun_client::{ApiError, Client};
use bosun_core::kinds::job::JobOutcome;
use bosun_proto::api::{FindJobRecordsRequest, Tail};
use bosun_proto::core_v1::Pod;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Key, Kind, Object};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The output of this many past runs of a CronJob is shown together.
const RUNS_MAX: u32 = 100;

/// What has controlled the latest pods of an owner, if that is deleted: the Job of a CronJob's last run, or the owner itself.
/// `present` are the controllers of its pods that exist.
pub(super) async fn deleted_controller(client: &Client, owner: &Key, present: &[Object]) -> Option<Key> {
    if owner.kind != Kind::CronJob {
        return present.is_empty().then(|| owner.clone());
    }
    let last = records(client, owner, 1).await.pop()?;
    is_newer(&last, present).then(|| key_of(&last))
}

/// The pod that the history names as the cause, if the latest Job of this owner has failed. `present` are its Jobs that exist.
pub(super) async fn failed_pod(client: &Client, owner: &Key, present: &[Object]) -> Option<String> {
    failed_pod_of(records(client, owner, 1).await.pop()?, present)
}

/// The failed pod of the last record, unless a later Job has begun.
fn failed_pod_of(last: JobRecord, present: &[Object]) -> Option<String> {
    let latest = present.iter().max_by_key(|job| job.metadata().creation_timestamp);
    let uid = &last.metadata.as_ref()?.uid;
    let is_latest = is_newer(&last, present) || latest.is_some_and(|job| job.metadata().uid == *uid);
    (is_latest && last.result == JobOutcome::Failed.word()).then_some(last.pod)
}

/// The deleted pods of a controller: the `failed` one first, and then the latest. None of them if they have left no output, and
/// `None` if nothing is known of them.
pub(super) async fn pods(
    context: &CommandContext,
    client: &Client,
    controller: &Key,
    failed: Option<&String>,
) -> Result<Option<Vec<Arc<Pod>>>, ApiError> {
    let mut by_pod: BTreeMap<String, Vec<Tail>> = BTreeMap::new();
    for tail in client.retained_runs(controller, "").await?.tails {
        by_pod.entry(tail.pod_uid.clone()).or_default().push(tail);
    }
    let mut pods: Vec<Vec<Tail>> = by_pod.into_values().collect();
    pods.sort_by_key(|retained_logs| {
        let end = retained_logs.iter().map(|tail| tail.finished_at).max();
        Reverse((failed == Some(&retained_logs[0].pod), end))
    });
    if let Some(retained_logs) = pods.first() {
        context
            .terminal
            .note(&describe_end(&retained_logs[0].pod, retained_logs));
    } else {
        let Some(record) = records(client, controller, 1).await.pop() else {
            return Ok(None);
        };
        let name = reference(controller.kind, &controller.name);
        let result = record.result;
        context.terminal.note(&format!(
            "{name} has ended with the result {result}, and no output of it is kept"
        ));
    }
    let pods = pods
        .iter()
        .map(|retained_logs| Arc::new(pod_from_logs(retained_logs)));
    Ok(Some(pods.collect()))
}

/// The keys and uids of the latest Jobs of a CronJob that are deleted.
pub(super) async fn deleted_jobs(
    context: &CommandContext,
    client: &Client,
    owner: &Key,
    present: &[Object],
) -> Vec<(Key, String)> {
    if owner.kind != Kind::CronJob {
        return Vec::new();
    }
    let runs = records(client, owner, RUNS_MAX).await.into_iter();
    if runs.len() == RUNS_MAX as usize {
        context.terminal.warning(&format!(
            "only the last {RUNS_MAX} runs of cronjob/{} are included; `bosun logs job/NAME` shows an earlier one",
            owner.name
        ));
    }
    let runs = runs.map(|run| (key_of(&run), run.metadata.unwrap_or_default().uid));
    runs.filter(|(_, uid)| present.iter().all(|job| job.metadata().uid != *uid))
        .collect()
}

/// The records of the latest runs of a CronJob, or of the Jobs with this name. Without them, the output of existing pods can
/// still be shown, so errors do not matter: the server may be older.
async fn records(client: &Client, of: &Key, limit: u32) -> Vec<JobRecord> {
    let mut request = FindJobRecordsRequest {
        namespace: of.namespace.to_string(),
        limit,
        ..FindJobRecordsRequest::default()
    };
    match of.kind {
        Kind::CronJob => request.cron_job = of.name.to_string(),
        Kind::Job => request.job = of.name.to_string(),
        _ => return Vec::new(),
    }
    let found = client.job_records(request).await;
    found.map_or_else(|_| Vec::new(), |found| found.records)
}

/// Whether a run began after all these Jobs were created.
fn is_newer(run: &JobRecord, present: &[Object]) -> bool {
    let created = run
        .metadata
        .as_ref()
        .and_then(|metadata| metadata.creation_timestamp);
    present
        .iter()
        .all(|job| job.metadata().creation_timestamp < created)
}

fn key_of(run: &JobRecord) -> Key {
    let metadata = run.metadata.clone().unwrap_or_default();
    Key::new(Kind::Job, &metadata.namespace, &metadata.name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// The metadata of a Job that was created in this minute.
    fn metadata(minute: u8) -> Value {
        json!({"name": "j", "uid": minute.to_string(), "creationTimestamp": format!("2027-01-15T08:0{minute}:00Z")})
    }

    #[test]
    fn only_the_failure_of_the_latest_job_chooses_a_pod() {
        let job = |minute: &u8| {
            let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata(*minute)});
            Object::from_json(job).unwrap().0
        };
        for (result, present, chooses) in [
            ("Failed", [].as_slice(), true),
            ("Failed", &[1], true),
            ("Failed", &[1, 2], true),
            ("Failed", &[2, 3], false),
            ("Complete", &[2], false),
        ] {
            let record = json!({"metadata": metadata(2), "result": result, "pod": "p"});
            let jobs: Vec<Object> = present.iter().map(job).collect();
            let chosen = failed_pod_of(serde_json::from_value(record).unwrap(), &jobs);
            assert_eq!(chosen.is_some(), chooses, "{result} {present:?}");
        }
    }
}
