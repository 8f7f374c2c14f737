//! Creates the LostPod of a pod whose end its Job has not seen, and takes in what the node says about it later.

use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Container, Node, Pod, PodStatus};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node_loss::{awaits_permission, is_at_most_once, permitted_boot};
use bosun_proto::records_v1::LostPod;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object, Resource};

use crate::kinds::job::node_losses::{is_stopped_by_node, replaces_lost_pods, scheduled_time_if_lost};
use crate::kinds::job::pods::completion_index;
use crate::kinds::lost_pod::{self, PodEnd};
use crate::kinds::{controller_of, cron_job, job, node, pod};
use crate::pipelines::step_result;
use crate::results;
use crate::state::{Snapshot, Write, namespace_accepts};

/// The boot of a pod whose node could not vouch for it. No node has this boot, so none says that the pod has never started.
const UNKNOWN_BOOT: &str = "unknown";

/// The LostPod of a pod that finishes now, if it needs one. `successes` is what the same transaction adds to its Job's.
pub(super) fn of_finished(snapshot: &Snapshot, finished: &Pod, successes: i32, now: Time) -> Option<Write> {
    let is_given_up = pod::is_lost(finished) && !is_stopped_by_node(finished);
    if is_given_up {
        scheduled_time_if_lost(finished)?;
        return Some(Write::Create(new(snapshot, finished, now)?.into()));
    }
    let end = end_of(finished);
    let is_uncounted = successes == 0 && pod::is_terminating(finished);
    if end != PodEnd::Unknown && !(end == PodEnd::Succeeded && is_uncounted) {
        return None;
    }
    let owner = snapshot.controller::<Job>(finished.metadata());
    let lost = answered(snapshot, new(snapshot, finished, now)?, finished, now);
    // With retries, a pod that was told to stop simply runs again. And a Job that has succeeded needs none of its other pods.
    let is_settled = (end == PodEnd::Unknown && lost.exit_code == Some(0) && !lost.at_most_once)
        || owner.is_some_and(|owner| job::has_condition(job::status(owner), "SuccessCriteriaMet"));
    (!is_settled).then(|| Write::Create(lost.into()))
}

/// The LostPod of a pod without retries, if this write removes the pod before its node has reported its end.
pub fn of_removed(snapshot: &Snapshot, removed: &Pod, write: &Write, now: Time) -> Option<Write> {
    if !matches!(write, Write::Delete { .. }) || pod::is_finished(removed) || !is_at_most_once(removed) {
        return None;
    }
    Some(Write::Create(new(snapshot, removed, now)?.into()))
}

/// The write for a node's last status of a lost pod.
pub fn answer(snapshot: &Snapshot, stored: &Arc<LostPod>, status: PodStatus, now: Time) -> Write {
    let reported = Pod {
        status: Some(status),
        ..outline(stored)
    };
    let changed = answered(snapshot, stored.as_ref().clone(), &reported, now);
    Write::replace(&Object::from(stored.clone()), changed)
}

/// As much of a deleted pod as its agent needs to stop its containers, and to say how they have ended.
pub fn outline(lost: &LostPod) -> Pod {
    let named = |names: &[String]| {
        let containers = names.iter().map(|name| Container {
            name: name.clone(),
            ..Container::default()
        });
        containers.collect::<Vec<_>>()
    };
    let mut outline = Pod::default();
    let job = ObjectMeta {
        name: lost.job.clone(),
        uid: lost.job_uid.clone(),
        ..ObjectMeta::default()
    };
    *outline.metadata_mut() = ObjectMeta {
        name: lost.pod.clone(),
        namespace: lost.metadata().namespace.clone(),
        uid: lost.pod_uid.clone(),
        owner_references: vec![crate::kinds::controller_reference(Kind::Job, &job)].into(),
        ..ObjectMeta::default()
    };
    let spec = outline.spec.get_or_insert_default();
    spec.containers = named(&lost.containers).into();
    spec.init_containers = named(&lost.init_containers);
    spec.restart_policy = "Never".into();
    outline.status.get_or_insert_default().phase = pod::phase::FAILED.into();
    outline
}

/// `None` for a pod that has no Job, has certainly not started, or has a LostPod already.
fn new(snapshot: &Snapshot, of_job: &Pod, now: Time) -> Option<LostPod> {
    let (metadata, spec) = (of_job.metadata(), pod::spec(of_job));
    let reference = controller_of(metadata).filter(|owner| owner.kind == Kind::Job.info().kind)?;
    if !results::are_tracked(snapshot)
        || awaits_permission(of_job)
        || results::lost_pod_of(snapshot, &metadata.uid).is_some()
    {
        return None;
    }
    let owner = snapshot.controller::<Job>(metadata);
    let has_retries = owner.map(|owner| replaces_lost_pods(job::spec(owner)));
    let of_node = snapshot
        .find::<Node>("", &spec.node_name)
        .filter(|found| node::reports_lost_pods(found))
        .and_then(|found| node::boot_id(found));
    let names = |containers: &[Container]| {
        containers
            .iter()
            .map(|container| container.name.clone())
            .collect()
    };
    let lost = LostPod {
        metadata: Some(ObjectMeta {
            name: lost_pod::name(&reference.name, &metadata.uid),
            namespace: metadata.namespace.clone(),
            uid: results::uid_for(&metadata.uid),
            creation_timestamp: Some(now.whole_seconds()),
            generation: 1,
            ..ObjectMeta::default()
        }),
        job: reference.name.clone(),
        job_uid: reference.uid.clone(),
        cron_job: owner
            .and_then(|owner| cron_job::owner_name(owner.metadata()))
            .unwrap_or_default()
            .to_owned(),
        due_time: owner
            .and_then(|owner| cron_job::due_time(owner.metadata()))
            .unwrap_or_default(),
        pod: metadata.name.clone(),
        pod_uid: metadata.uid.clone(),
        index: completion_index(of_job),
        node: spec.node_name.clone(),
        boot: permitted_boot(of_job)
            .or(of_node.map(String::as_str))
            .unwrap_or(UNKNOWN_BOOT)
            .to_owned(),
        containers: names(&spec.containers),
        init_containers: names(&spec.init_containers),
        at_most_once: is_at_most_once(of_job) || has_retries == Some(false),
        ..LostPod::default()
    };
    namespace_accepts(snapshot, &lost.key()).is_ok().then_some(lost)
}

fn answered(snapshot: &Snapshot, mut lost: LostPod, reported: &Pod, now: Time) -> LostPod {
    let end = end_of(reported);
    end.word().clone_into(&mut lost.end);
    lost.answer_time = Some(now.whole_seconds());
    let decisive = pod::decisive_end(reported).filter(|end| end.reason != pod::STATUS_UNKNOWN);
    lost.exit_code = decisive.map(|end| end.exit_code);
    lost.step_result = step_result::of_pod(reported);
    if end == PodEnd::Succeeded && results::job_of(snapshot, &lost).is_none() {
        lost.counted = Some(false);
        lost.repeated |= lost.replaced;
    }
    lost
}

/// How a pod has ended, by the last status from its node.
fn end_of(reported: &Pod) -> PodEnd {
    let status = pod::status(reported);
    let ends = || status.container_statuses.iter().map(pod::reported_end);
    let has_vanished = ends()
        .flatten()
        .any(|end| end.reason == pod::STATUS_UNKNOWN && end.started_at.is_some());
    let has_obeyed = ends().next().is_some() && ends().all(|end| end.is_some_and(|end| end.exit_code == 0));
    let has_started = |container: &bosun_proto::core_v1::ContainerStatus| {
        container.last_state.is_some()
            || pod::reported_end(container).is_some_and(|end| end.started_at.is_some())
    };
    match () {
        () if status.phase == pod::phase::SUCCEEDED => PodEnd::Succeeded,
        () if has_vanished || has_obeyed || status.reason == pod::STATUS_UNKNOWN => PodEnd::Unknown,
        () if pod::container_statuses(reported).any(has_started) => PodEnd::Failed,
        () => PodEnd::NotStarted,
    }
}
