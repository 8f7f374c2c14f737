//! Warns about pods that will lack a token, because their ServiceAccount does not exist. They start nevertheless: earlier
//! versions knew neither, and manifests that worked with them still have to.

use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{Namespace, Pod, PodSpec, ServiceAccount};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Resource, Time};

use super::default_account;
use crate::kinds::{pod, template};
use crate::state::Snapshot;

/// How long after a pod's manifest that of its ServiceAccount may come, if they are in one folder. Agents wait as long.
const FOLLOWS_WITHIN_SECONDS: i64 = 5;

/// Whether somebody may be about to create the missing ServiceAccount of a pod. Only then is it worth waiting for: CronJobs and
/// ReplicaSets from before there were ServiceAccounts may name one that never comes, and their pods would all start late. The leader
/// creates `default` just after its namespace.
pub fn account_may_follow(snapshot: &Snapshot, pod: &Pod, now: Time) -> bool {
    let is_recent = |written: &ObjectMeta| {
        let created = written.creation_timestamp;
        created.is_none_or(|created| created.plus_seconds(FOLLOWS_WITHIN_SECONDS) >= now)
    };
    let metadata = pod.metadata();
    if pod::service_account_name(pod::spec(pod)) == default_account::NAME {
        let namespace = snapshot.find::<Namespace>("", &metadata.namespace);
        return namespace.is_some_and(|namespace| is_recent(namespace.metadata()));
    }
    let job = snapshot.controller::<Job>(metadata).map(|job| job.metadata());
    let cron_job = job.and_then(|job| snapshot.controller::<CronJob>(job));
    let cron_job = cron_job.map(|cron_job| cron_job.metadata());
    let replica_set = snapshot.controller::<ReplicaSet>(metadata);
    let replica_set = replica_set.map(|replica_set| replica_set.metadata());
    is_recent(cron_job.or(job).or(replica_set).unwrap_or(metadata))
}

/// The warning for a pod, or for another object with a pod template.
pub fn warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let spec = match object {
        Object::Pod(pod) => pod::spec(pod),
        _ => template(object)?.spec.as_deref()?,
    };
    // The namespace may be new, and about to get this account.
    if pod::service_account_name(spec) == default_account::NAME {
        return None;
    }
    let missing = message(snapshot, &object.metadata().namespace, spec)?;
    Some(format!("serviceAccountToken: {missing}"))
}

/// What pods with this spec will lack.
pub fn message(snapshot: &Snapshot, namespace: &str, spec: &PodSpec) -> Option<String> {
    if pod::projected_tokens(spec).next().is_none() && !pod::wants_api_access(spec, None) {
        return None;
    }
    let name = pod::service_account_name(spec);
    let account = snapshot.find::<ServiceAccount>(namespace, name);
    account.is_none().then(|| {
        format!(
            "there is no ServiceAccount {name:?} in this namespace; until somebody creates it, the file with its token is missing"
        )
    })
}
