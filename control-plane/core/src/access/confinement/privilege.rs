//! Which pods and workloads have power beyond their namespace, and through which objects somebody could make them run other code.

use std::collections::BTreeSet;

use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{Node, Pod, PodSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::pod_runtime::{ImageNeed, from_image};
use bosun_proto::{Key, Kind, Object, Resource};

use super::{enforced_level, labelled_level};
use crate::access::rbac::{Subject, holds_everything};
use crate::kinds::job::step;
use crate::kinds::pod_security::{PodSecurityLevel, violations};
use crate::kinds::{self, cron_job, loaded_image, node, notification, pod};
use crate::pipelines::{RUN_JOBS_MAX, connected};
use crate::state::Snapshot;

/// The kinds that run pods.
pub(crate) const WORKLOADS: [Kind; 8] = [
    Kind::CronJob,
    Kind::Job,
    Kind::Deployment,
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::StatefulSet,
    Kind::DaemonSet,
    Kind::Pod,
];

/// What a pod or workload can do beyond its namespace. Follows "it" in a message.
pub(crate) fn why_privileged(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let (spec, _) = kinds::pod_spec_and_path(object)?;
    let namespace = &object.metadata().namespace;
    let account = Some(spec.service_account_name.as_str())
        .filter(|name| !name.is_empty())
        .unwrap_or("default");
    if holds_everything(snapshot, &Subject::of_service_account(namespace, account)) {
        return Some(format!(
            "has the ServiceAccount {account:?}, which has full control"
        ));
    }
    // The label refuses the pods of such a template.
    if object.kind() != Kind::Pod && labelled_level(snapshot, namespace) > Some(PodSecurityLevel::Privileged)
    {
        return None;
    }
    if ImageNeed::of_spec(spec).is_for_host() {
        return Some("runs as a host process, without an image".to_owned());
    }
    let metadata = kinds::pod_metadata(object);
    let annotations = metadata
        .map(|metadata| metadata.annotations.clone())
        .unwrap_or_default();
    let excess: Vec<String> = violations(PodSecurityLevel::Baseline, &annotations, spec)
        .iter()
        .map(ToString::to_string)
        .collect();
    if !excess.is_empty() {
        return Some(format!(
            "exceeds the Pod Security level baseline: {}",
            excess.join(", ")
        ));
    }
    let need = ImageNeed::of(
        spec,
        enforced_level(snapshot, namespace, metadata) > PodSecurityLevel::Privileged,
    );
    let exposed = exposed_node(snapshot, object, spec, need)?;
    Some(format!("is not isolated from node {}", exposed.metadata().name))
}

/// The node that does not isolate a pod, or a node that may run the pods of a workload as host processes.
fn exposed_node<'a>(
    snapshot: &'a Snapshot,
    object: &Object,
    spec: &PodSpec,
    need: ImageNeed,
) -> Option<&'a Node> {
    let may_be_host =
        |node: &Node| need.allows(node::runtime(node)) && need.gets_image(node::runtime(node)) != Some(true);
    let Some(assigned) = Pod::from_object(object)
        .filter(|found| !spec.node_name.is_empty() && !pod::awaits_node_admission(found))
    else {
        let mut nodes = snapshot.all::<Node>(None).take_while(|_| !need.forbids_host());
        return nodes.find(|node| may_be_host(node)).map(AsRef::as_ref);
    };
    let node = snapshot.find::<Node>("", &spec.node_name)?;
    let is_on_host = from_image(assigned).map_or_else(|| may_be_host(node), |has_image| !has_image);
    (is_on_host || !node::isolates_pods(node)).then_some(node)
}

/// The objects whose content a pod or workload may run, whether they exist or not. The steps of a pipeline pass results to each other.
pub(super) fn inputs(snapshot: &Snapshot, object: &Object) -> BTreeSet<Key> {
    let Some(sample) = as_pod(object) else {
        return BTreeSet::new();
    };
    let mut keys = pod::settings_named_by(&sample);
    keys.extend(loaded_image::keys_named_by(&sample));
    keys.extend(pod::claims_named_by(&sample));
    keys.extend(linked_steps(snapshot, object).map(|step| step.key()));
    keys
}

/// A privileged pod or workload that somebody could influence by writing this object, or from inside this pod. Comes with the reason.
pub(super) fn reached_by(snapshot: &Snapshot, object: &Object) -> Option<(Key, String)> {
    let namespace = &object.metadata().namespace;
    let privileged = |found: &Object| Some((found.key(), why_privileged(snapshot, found)?));
    if let Object::Notification(found) = object {
        let receiver = Key::new(Kind::CronJob, namespace, &notification::spec(found).cron_job_name);
        return privileged(snapshot.get(&receiver)?);
    }
    let mut family = std::iter::once(object).chain(snapshot.controllers(object.metadata()));
    let of_family = family.find_map(|member| {
        let run = step::run_of(member.metadata()).filter(|_| member.kind() == Kind::Job);
        let jobs = run
            .into_iter()
            .flat_map(|run| snapshot.jobs_of_run(namespace, run).take(RUN_JOBS_MAX));
        let mut linked = linked_steps(snapshot, member).chain(jobs.map(|found| found.clone().into()));
        // The pod of an owner that has become privileged since is no threat, but a Job passes its parameters on to its retry.
        let is_relevant = std::ptr::eq(member, object) || object.kind() == Kind::Job;
        privileged(member)
            .filter(|_| is_relevant)
            .or_else(|| linked.find_map(|other| privileged(&other)))
    });
    let written: Vec<Key> = match kinds::pod_spec_and_path(object) {
        Some((spec, _)) => pod::written_claims(spec)
            .map(|claim| Key::new(Kind::PersistentVolumeClaim, namespace, claim))
            .collect(),
        None => vec![object.key()],
    };
    if of_family.is_some() || written.is_empty() {
        return of_family;
    }
    let workloads = WORKLOADS
        .into_iter()
        .flat_map(|kind| snapshot.list(kind, Some(namespace)));
    let mut users = workloads
        .filter(|found| kinds::may_run_pods(found) && !super::is_confined(found))
        .filter(|found| {
            let inputs = inputs(snapshot, found);
            written.iter().any(|key| inputs.contains(key))
        });
    users.find_map(privileged)
}

/// The other CronJobs in the pipeline of a CronJob, or of the CronJob that a Job names as its owner.
fn linked_steps(snapshot: &Snapshot, object: &Object) -> impl Iterator<Item = Object> + use<> {
    let metadata = object.metadata();
    let owner = || snapshot.find::<CronJob>(&metadata.namespace, cron_job::owner_name(metadata)?);
    let mut steps = Vec::new();
    if let Some(start) = CronJob::from_object(object).or_else(owner) {
        let others = connected(snapshot, start, |_| true)
            .into_values()
            .filter(|step| step.key() != start.key());
        steps.extend(others.map(|step| Object::from(step.clone())));
    }
    steps.into_iter()
}

fn as_pod(object: &Object) -> Option<Pod> {
    let spec = match object {
        Object::Pod(found) => found.spec.clone(),
        _ => kinds::template(object)?.spec.clone(),
    };
    let metadata = ObjectMeta {
        namespace: object.metadata().namespace.clone(),
        ..ObjectMeta::default()
    };
    Some(Pod {
        metadata: Some(metadata),
        spec,
        status: None,
    })
}
