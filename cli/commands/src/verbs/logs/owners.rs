//! Whose output `bosun logs` puts in the order of time: that of one owner of pods, of a pipeline, or of a whole namespace.

use super::Args;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::verbs::ownership::parse_pod_or_owner;
use crate::verbs::pipeline_runs;
use anyhow::{Result, bail};
use bosun_client::{Client, Query};
use bosun_core::kinds::controller_of;
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::{Key, Kind};
use std::collections::BTreeSet;

/// The kinds that have pods, directly or through another kind.
const KINDS: [Kind; 8] = [
    Kind::CronJob,
    Kind::Job,
    Kind::Deployment,
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::StatefulSet,
    Kind::DaemonSet,
    Kind::Pod,
];
/// The name in `pipeline/NAME`.
pub(super) fn pipeline(args: &Args) -> Option<&str> {
    pipeline_runs::named(args.what.as_slice())
}

/// The owners that the arguments name. Some may be deleted.
pub(super) async fn named(context: &CommandContext, client: &Client, args: &Args) -> Result<BTreeSet<Key>> {
    let namespace = context.namespace();
    if let Some(name) = pipeline(args) {
        if args.follow || args.previous {
            return Err(
                UsageError::new("-f and -p are for one step of a pipeline; name it as cronjob/STEP").into(),
            );
        }
        let runs = pipeline_runs::find(client, namespace, name).await?;
        let Some(latest) = runs.first() else {
            bail!("no run of a pipeline has a step {name}; `bosun get cronjobs` lists the steps");
        };
        let key = |kind, name: &str| Key::new(kind, namespace, name);
        return Ok(if args.all || !args.grep.is_empty() {
            latest
                .steps()
                .map(|(step, _, _)| key(Kind::CronJob, step))
                .collect()
        } else {
            latest
                .steps()
                .filter_map(|(_, _, job)| Some(key(Kind::Job, job?)))
                .collect()
        });
    }
    let Some(what) = &args.what else {
        return of_namespace(client, namespace).await;
    };
    let key = parse_pod_or_owner(context, what)?;
    if key.kind == Kind::Pod {
        return Err(UsageError::new("--all needs one owner of pods as KIND/NAME, such as job/hello").into());
    }
    Ok(BTreeSet::from([key]))
}

/// The outermost owners, the pods without one, and the Jobs and CronJobs that only records still name.
async fn of_namespace(client: &Client, namespace: &str) -> Result<BTreeSet<Key>> {
    let mut keys = BTreeSet::new();
    let is_listed = |kind: &str| KINDS.iter().any(|listed| listed.info().kind == kind);
    for kind in KINDS {
        let objects = client.list(&Query::new(kind, namespace)).await?.items;
        let outermost = objects
            .iter()
            .filter(|object| controller_of(object.metadata()).is_none_or(|owner| !is_listed(&owner.kind)));
        keys.extend(outermost.map(bosun_proto::Object::key));
    }
    let request = FindJobRecordsRequest {
        namespace: namespace.to_owned(),
        ..FindJobRecordsRequest::default()
    };
    for record in client.all_job_records(request).await?.records {
        keys.insert(match record.cron_job.as_str() {
            "" => Key::new(Kind::Job, namespace, record.metadata.unwrap_or_default().name),
            name => Key::new(Kind::CronJob, namespace, name),
        });
    }
    Ok(keys)
}
