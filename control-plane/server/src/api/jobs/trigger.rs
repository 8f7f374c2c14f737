//! `Jobs.Trigger`: appends a run to the triggers of a CronJob, once for each key.

use bosun_core::admission::{Patch, PatchType};
use bosun_core::kinds::cron_job::triggers::{self, Trigger};
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_core::state::{NO_REQUEST, RequestId};
use bosun_core::unknown_fields::UnknownFields;
use bosun_proto::api::{TriggerRequest, TriggerResponse};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::{Key, Kind, Resource as _};
use serde_json::json;

use super::{lookup, new_job};
use crate::api::object_operations::WriteOptions;
use crate::api::operations::Operations;
use crate::replica::Freshness;

/// How often the request is decided again because the CronJob has changed. The client may repeat it afterwards.
const ATTEMPTS_MAX: usize = 32;

/// Without a key, the id of the request stands in for it: a server repeats a request if the leader dies.
pub(super) async fn trigger(
    operations: &Operations,
    key: &Key,
    request: TriggerRequest,
    id: RequestId,
) -> Result<TriggerResponse, Refusal> {
    let suffix = new_job::run_suffix(&request.key, &id)?;
    let job = Key::new(Kind::Job, &key.namespace, format!("{}-{suffix}", key.name));
    let new = Trigger {
        due: request
            .due_time
            .unwrap_or_else(|| operations.replica().now())
            .whole_seconds(),
        suffix: Some(suffix),
        parameters: request.env.into_iter().collect(),
    };
    let mut response = TriggerResponse {
        namespace: key.namespace.to_string(),
        name: job.name.to_string(),
        ..TriggerResponse::default()
    };
    for _ in 0..ATTEMPTS_MAX {
        let snapshot = operations.snapshot(Freshness::MostRecent).await?;
        let cron_job = snapshot
            .find_key::<CronJob>(key)
            .ok_or_else(|| Refusal::NotFound(key.clone()))?;
        let mut waiting = triggers::of(cron_job);
        let earlier = match waiting.iter().find(|trigger| trigger.suffix == new.suffix) {
            Some(waiting) => Some(Some(waiting.parameters.clone())),
            None => match lookup::uid_of(operations, &job).await {
                Err(Refusal::NotFound(_)) => None,
                uid => Some(lookup::parameters(operations, &snapshot, &job, &uid?).await?),
            },
        };
        match earlier {
            Some(Some(parameters)) if parameters != new.parameters => {
                return Err(Refusal::AlreadyExists(job));
            }
            Some(_) => return Ok(response),
            None => waiting.push(new.clone()),
        }
        match store(operations, cron_job, &waiting).await {
            Err(Refusal::Conflict(..)) => {}
            warnings => {
                response.warnings = warnings?;
                response.created = true;
                return Ok(response);
            }
        }
    }
    Err(Refusal::Unavailable(format!(
        "{key} changes all the time; try again"
    )))
}

/// The CronJob in which the run of this Job still waits, and its other triggers.
pub(super) fn without_run<'a>(snapshot: &'a Snapshot, job: &Key) -> Option<(&'a CronJob, Vec<Trigger>)> {
    let (name, suffix) = job.name.rsplit_once('-')?;
    let cron_job = snapshot.find::<CronJob>(&job.namespace, name)?;
    let mut waiting = triggers::of(cron_job);
    waiting.remove(
        waiting
            .iter()
            .position(|trigger| trigger.suffix.as_deref() == Some(suffix))?,
    );
    Some((cron_job, waiting))
}

/// Replaces the triggers, unless the CronJob has changed. Returns the warnings.
pub(super) async fn store(
    operations: &Operations,
    cron_job: &CronJob,
    waiting: &[Trigger],
) -> Result<Vec<String>, Refusal> {
    let annotations = serde_json::Value::from_iter(triggers::annotations(waiting));
    let document = json!({"metadata": {"resourceVersion": cron_job.metadata().resource_version, "annotations": annotations}});
    let document = document.to_string();
    let patch = Patch {
        patch_type: PatchType::Merge,
        document: document.as_bytes(),
        unknown_fields: UnknownFields::Refuse,
        other_uid_is_invalid: false,
        is_for_older_autoscaler: false,
    };
    let written = operations
        .patch(
            NO_REQUEST,
            &cron_job.key(),
            &patch,
            false,
            &WriteOptions::default(),
        )
        .await?;
    Ok(written.warnings)
}
