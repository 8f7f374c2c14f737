//! What every object has to be like at the end of a run: Jobs are complete, workloads have their pods, nodes are ready,
//! and volumes without a claim are deleted or keep their data for good.

use bosun_core::kinds::cron_job::triggers;
use bosun_core::kinds::job;
use bosun_core::kinds::lost_pod;
use bosun_core::kinds::persistent_volume::phase::RELEASED;
use bosun_core::kinds::persistent_volume::{self, DELETE};
use bosun_core::volumes::bin;
use bosun_proto::apps_v1::{Deployment, ReplicaSet, StatefulSet};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Node, NodeCondition, PersistentVolume, Pod, PodTemplateSpec};
use bosun_proto::{Object, Resource};

use super::manifests::{is_pod_of, release_of};
use super::payments;
use super::{autoscaler, branches, custom_resources};

/// Why one object is not as it has to be.
pub(super) fn unsettled(object: &Object) -> Option<String> {
    if object.metadata().deletion_timestamp.is_some() {
        return Some(format!("{} is still being deleted", object.key()));
    }
    let well = match object {
        // These may fail, or be skipped.
        Object::Job(job)
            if [branches::NAMESPACE, payments::NAMESPACE].contains(&&*job.metadata().namespace) =>
        {
            job::outcome_of(job).is_some()
        }
        Object::LostPod(lost) => lost_pod::end(lost).is_some() && !lost_pod::is_undecided(lost),
        Object::Job(job) => is_complete(job),
        Object::CronJob(cron_job) => triggers::of(cron_job).is_empty(),
        Object::ReplicaSet(set) => is_full(set),
        Object::Deployment(deployment) => {
            is_rolled_out(deployment) && autoscaler::replicas(object) != Some(1)
        }
        Object::ConfigMap(map) => map.metadata().name != custom_resources::DEPENDENT,
        Object::StatefulSet(set) => is_updated(set),
        Object::Node(node) => is_ready(node),
        Object::Pod(pod) => is_settled(pod),
        Object::PersistentVolume(volume) => !is_to_go(volume),
        _ => true,
    };
    (!well).then(|| format!("not well yet: {}", object.to_json()))
}

/// Says so if a Deployment or a StatefulSet has not as many pods as it wants, or one that is not of its latest
/// template. Their status says the same; this looks at the pods themselves.
pub(super) fn wrong_pods(objects: &[&Object]) -> Option<String> {
    objects.iter().copied().find_map(|owner| {
        let (replicas, template) = wanted(owner)?;
        let release = release_of(template.metadata.as_ref()?);
        let pods = objects.iter().copied().filter_map(Pod::from_object);
        let pods = pods.filter(|pod| is_pod_of(pod.metadata(), &owner.metadata().name));
        let running = pods.filter(|pod| phase(pod) == "Running");
        let releases: Vec<Option<&str>> = running.map(|pod| release_of(pod.metadata())).collect();
        let are_right = releases.len() == replicas && releases.iter().all(|found| *found == release);
        (!are_right).then(|| {
            let key = owner.key();
            format!("{key} wants {replicas} pods of release {release:?}, and has {releases:?}")
        })
    })
}

/// How many pods a Deployment or a StatefulSet wants, and their template.
fn wanted(owner: &Object) -> Option<(usize, &PodTemplateSpec)> {
    let (replicas, template) = match owner {
        Object::Deployment(deployment) => {
            let spec = deployment.spec.as_ref()?;
            (spec.replicas, &spec.template)
        }
        Object::StatefulSet(set) => {
            let spec = set.spec.as_ref()?;
            (spec.replicas, &spec.template)
        }
        _ => return None,
    };
    Some((usize::try_from(replicas?).ok()?, template.as_ref()?))
}

fn is_complete(job: &Job) -> bool {
    let status = job.status.clone().unwrap_or_default();
    let complete = status
        .conditions
        .iter()
        .any(|condition| condition.r#type == "Complete");
    complete && status.active == 0
}

fn is_full(set: &ReplicaSet) -> bool {
    let wanted = set.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(1);
    let status = set.status.clone().unwrap_or_default();
    let current = status.observed_generation == set.metadata().generation;
    current && status.replicas == wanted && status.ready_replicas == wanted
}

/// Whether all pods are available and have the latest template.
fn is_rolled_out(deployment: &Deployment) -> bool {
    let wanted = deployment.spec.as_ref().and_then(|spec| spec.replicas);
    let status = deployment.status.clone().unwrap_or_default();
    let current = status.observed_generation == deployment.metadata().generation;
    let updated = status.updated_replicas;
    current && [status.replicas, updated, status.available_replicas] == [wanted.unwrap_or(1); 3]
}

/// The same for a StatefulSet.
fn is_updated(set: &StatefulSet) -> bool {
    let wanted = set.spec.as_ref().and_then(|spec| spec.replicas);
    let status = set.status.clone().unwrap_or_default();
    let current = status.observed_generation == set.metadata().generation;
    let updated = status.updated_replicas;
    current && [status.replicas, updated, status.available_replicas] == [wanted.unwrap_or(1); 3]
}

fn is_ready(node: &Node) -> bool {
    let status = node.status.clone().unwrap_or_default();
    let ready = |condition: &NodeCondition| condition.r#type == "Ready" && condition.status == "True";
    status.conditions.iter().any(ready) && node.spec.as_ref().is_none_or(|spec| spec.taints.is_empty())
}

/// Whether the pod has ended, or runs and shall go on.
fn is_settled(pod: &Pod) -> bool {
    let mut owners = pod.metadata().owner_references.iter();
    let of_job = owners.any(|owner| owner.kind == "Job");
    matches!(phase(pod), "Succeeded" | "Failed") || (phase(pod) == "Running" && !of_job)
}

/// Whether the claim of a volume is gone, and the data has to follow now.
fn is_to_go(volume: &PersistentVolume) -> bool {
    let policy = &persistent_volume::spec(volume).persistent_volume_reclaim_policy;
    persistent_volume::status(volume).phase == RELEASED
        && policy == DELETE
        && bin::kept_until(volume).is_none()
}

fn phase(pod: &Pod) -> &str {
    pod.status.as_ref().map_or("", |status| &status.phase)
}
