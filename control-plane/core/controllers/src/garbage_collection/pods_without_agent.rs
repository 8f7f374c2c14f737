//! Finishes pods that no agent can finish: pods that never had a node, and pods whose node does not exist. Also
//! removes finalizers for Jobs that do not exist.

use std::sync::Arc;

use bosun_core::admission::disruption::reason;
use bosun_core::admission::{deletion, pod_status};
use bosun_core::kinds::job::pods::TRACKING_FINALIZER;
use bosun_core::kinds::job::retained_pods;
use bosun_core::kinds::{self, pod};
use bosun_core::plan::Plan;
use bosun_core::state::Snapshot;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::node_loss::NODE_LOST;
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use crate::node_lifecycle::fail_pods_of_dead_nodes::failed_by_disruption;

/// How long a pod that was created with the name of a missing node waits for that node. Source: Kubernetes' pod
/// garbage collection.
const NODE_AWAITED_SECONDS: i64 = 40;

/// True when [`reconcile`] may have something to do because of this change.
pub(super) fn may_need_work(snapshot: &Snapshot, old: Option<&Arc<Pod>>, new: &Pod) -> bool {
    let is_news = old.is_none_or(|old| {
        let (old, new) = (old.metadata(), new.metadata());
        old.finalizers != new.finalizers
            || old.owner_references != new.owner_references
            || old.deletion_timestamp != new.deletion_timestamp
    });
    let has_new_node = old.map(|old| &pod::spec(old).node_name) != Some(&pod::spec(new).node_name);
    (is_news && (obsolete_finalizer(snapshot, new).is_some() || ended_unassigned(new)))
        || (has_new_node && is_on_missing_node(snapshot, new))
}

/// The next step for such a pod; `None` for all others.
pub(super) fn reconcile(snapshot: &Snapshot, pod: &Arc<Pod>, now: Time) -> Option<Plan> {
    let mut plan = Plan::default();
    if let Some(finalizer) = obsolete_finalizer(snapshot, pod) {
        let write = deletion::without_finalizers(&Object::from(pod.clone()), &[finalizer]);
        plan.writes.push(write);
    } else if ended_unassigned(pod) {
        // Not a disruption, as its deletion was requested: failure policies must not treat it as one.
        let mut failed = pod.as_ref().clone();
        let status = failed.status.get_or_insert_default();
        status.phase = pod::phase::FAILED.into();
        status.reason = "Deleted".into();
        status.message = "the pod was deleted before it got a node".into();
        plan.writes = pod_status::transition(snapshot, pod, failed, now);
    } else if is_on_missing_node(snapshot, pod) {
        let awaited_until = pod
            .metadata()
            .creation_timestamp
            .map(|at| at.plus_seconds(NODE_AWAITED_SECONDS));
        match awaited_until {
            Some(until) if until > now && !was_scheduled(pod) => plan.requeue_at(until),
            _ => {
                let message = format!("node {} does not exist", pod::spec(pod).node_name);
                let failed = failed_by_disruption(pod, NODE_LOST, &message, reason::POD_GC, now);
                plan.writes = pod_status::transition(snapshot, pod, failed, now);
                plan.warn(&pod.key(), &pod.metadata().uid, NODE_LOST, message);
            }
        }
    } else {
        return None;
    }
    Some(plan)
}

/// The finalizer by which the pod waits for a Job that does not exist or does not control it any more.
fn obsolete_finalizer(snapshot: &Snapshot, pod: &Pod) -> Option<&'static str> {
    let metadata = pod.metadata();
    let waits_by = |name: &&str| metadata.finalizers.iter().any(|finalizer| finalizer == name);
    let finalizer = [TRACKING_FINALIZER, retained_pods::FINALIZER]
        .into_iter()
        .find(waits_by)?;
    let job = || {
        kinds::controller_of(metadata)
            .and_then(|owner| snapshot.by_uid(&owner.uid))
            .and_then(Job::from_object)
    };
    job().is_none().then_some(finalizer)
}

/// True for a pod that was deleted before it had a node: no agent will ever report that it has stopped.
fn ended_unassigned(pod: &Pod) -> bool {
    pod::is_terminating(pod) && !pod::is_finished(pod) && pod::spec(pod).node_name.is_empty()
}

fn is_on_missing_node(snapshot: &Snapshot, pod: &Pod) -> bool {
    let node = &pod::spec(pod).node_name;
    !node.is_empty() && !pod::is_finished(pod) && snapshot.find::<Node>("", node).is_none()
}

/// True for a pod whose node existed at some time.
fn was_scheduled(pod: &Pod) -> bool {
    let scheduled = pod::condition(pod, "PodScheduled").is_some_and(|condition| condition.status == "True");
    scheduled || pod::status(pod).start_time.is_some()
}
