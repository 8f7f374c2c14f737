//! Creates the claims of a pod's `ephemeral` volumes. Garbage collection deletes them after the pod. A clone is deleted as soon as the
//! pod has finished, because the history of a CronJob would otherwise keep several copies of a database. The other claims of a
//! finished pod are deleted early only if its workload needs their quota.
//!
//! A key is a pod.

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds::{Rules, controller_reference, metadata, pod};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::{choose_class, clones, ephemeral};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod, Volume};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::volumes::claim_of;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::{Controller, namespace_lives};

/// Its name in logs and Events.
const NAME: &str = "ephemeral-volume-controller";

/// Takes care of the claims of `ephemeral` volumes.
#[derive(Debug)]
pub(crate) struct EphemeralVolumeController;

impl Controller for EphemeralVolumeController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let pods = snapshot.all::<Pod>(None).filter(|pod| ephemeral::is_in(pod));
        pods.map(|pod| pod.key()).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match &change.new {
            Some(Object::Pod(pod)) if ephemeral::is_in(pod) => vec![change.key.clone()],
            None if change.key.kind == Kind::PersistentVolumeClaim => snapshot
                .pods_with_claim(&change.key)
                .map(|pod| pod.key())
                .collect(),
            Some(_) | None => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let Some(pod) = snapshot.find_key::<Pod>(key).filter(|pod| ephemeral::is_in(pod)) else {
            return plan;
        };
        let needs_claims = pod::is_active(pod) && namespace_lives(snapshot, &key.namespace);
        for volume in &pod::spec(pod).volumes {
            let Some(named) = claim_of(pod, volume).filter(|named| named.is_ephemeral) else {
                continue;
            };
            match snapshot.find::<PersistentVolumeClaim>(&key.namespace, &named.name) {
                Some(claim) if is_used_up(claim, pod) => plan.writes.extend(delete(claim, now)),
                None if needs_claims => match new_claim(snapshot, pod, volume, &named.name, now) {
                    Ok(claim) => plan.writes.push(Write::Create(claim)),
                    Err(why) => {
                        let message = format!(
                            "the claim of ephemeral volume {:?} would be invalid: {why}",
                            volume.name
                        );
                        plan.warn(key, &pod.metadata().uid, "FailedBinding", message);
                        plan.drop_last_note_if_recorded(snapshot, NAME);
                    }
                },
                Some(_) | None => {}
            }
        }
        // A plan that a quota rejects is decided again after a back-off, so pods that finish later are noticed.
        if snapshot.exceeded_quota(&plan.writes).is_some() {
            let deletions = free_quota(snapshot, pod, now);
            if !deletions.is_empty() {
                plan.writes = deletions;
            }
        }
        plan
    }
}

/// Deletes the claims of the finished pods of this pod's workload. Kubernetes keeps them, so there a Job can wait for ever at a quota.
fn free_quota(snapshot: &Snapshot, waiting: &Pod, now: Time) -> Vec<Write> {
    let workload = workload_uid(snapshot, waiting);
    let claims = snapshot.all::<PersistentVolumeClaim>(Some(&waiting.metadata().namespace));
    let deletions = claims.filter_map(|claim| {
        let metadata = claim.metadata();
        let owner = snapshot.controller::<Pod>(metadata)?;
        let is_spare = pod::is_finished(owner)
            && ephemeral::is_named(owner, &metadata.name)
            && workload_uid(snapshot, owner) == workload
            && metadata.deletion_timestamp.is_none();
        if is_spare { delete(claim, now) } else { None }
    });
    deletions.take(PLAN_OBJECTS_MAX).collect()
}

/// The uid of the pod's CronJob, or else of its Job, or else of the pod.
fn workload_uid<'a>(snapshot: &'a Snapshot, pod: &'a Pod) -> &'a str {
    let Some(job) = snapshot.controller::<Job>(pod.metadata()) else {
        return &pod.metadata().uid;
    };
    match snapshot.controller::<CronJob>(job.metadata()) {
        Some(cron_job) => &cron_job.metadata().uid,
        None => &job.metadata().uid,
    }
}

fn delete(claim: &PersistentVolumeClaim, now: Time) -> Option<Write> {
    deletion::begin(&claim.clone().into(), Propagation::Background, None, now)
}

fn is_used_up(claim: &PersistentVolumeClaim, pod: &Pod) -> bool {
    pod::is_finished(pod)
        && clones::source_name(claim).is_some()
        && ephemeral::belongs_to(claim, pod)
        && claim.metadata().deletion_timestamp.is_none()
}

/// A stored pod may have an invalid template, so the claim is checked here.
fn new_claim(
    snapshot: &Snapshot,
    pod: &Pod,
    volume: &Volume,
    name: &str,
    now: Time,
) -> Result<Object, String> {
    let source = volume
        .volume_source
        .as_ref()
        .and_then(|source| source.ephemeral.as_ref());
    let template = source
        .and_then(|source| source.volume_claim_template.clone())
        .unwrap_or_default();
    let of_template = template.metadata.unwrap_or_default();
    let mut claim = PersistentVolumeClaim {
        metadata: Some(ObjectMeta {
            name: name.to_owned(),
            namespace: pod.metadata().namespace.clone(),
            labels: of_template.labels,
            annotations: of_template.annotations,
            owner_references: vec![controller_reference(Kind::Pod, pod.metadata())].into(),
            ..ObjectMeta::default()
        }),
        spec: template.spec,
        status: None,
    };
    claim.fill_defaults();
    claim.prepare_create(now);
    choose_class(snapshot, &mut claim);
    let mut errors = claim.validate();
    let claim = Object::from(claim);
    errors.extend(metadata::validate(&claim));
    errors.first().map_or(Ok(claim), |error| Err(error.to_string()))
}
