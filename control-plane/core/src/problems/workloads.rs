//! The problems of objects that keep pods running: Deployments, ReplicaSets, StatefulSets and DaemonSets.

use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::{Object, Resource};

use super::{last_event, worst, worst_pod};
use crate::kinds::deployment::conditions::REPLICA_FAILURE;
use crate::kinds::problem::{self, Problem};
use crate::kinds::{daemon_set, deployment, job, replica_set, replication_controller, stateful_set};
use crate::state::Snapshot;

const FAILED_CREATE: &str = "FailedCreate";

pub(super) fn of(snapshot: &Snapshot, object: &Object) -> Option<Problem> {
    let uid = &object.metadata().uid;
    let of_pods = if let Object::Deployment(deployment) = object {
        let sets = snapshot.controlled_by::<ReplicaSet>(uid);
        let of_pods = worst_pod(
            snapshot,
            sets.flat_map(|set| snapshot.open_pods_of(&set.metadata().uid)),
        );
        if let Some(hang) = problem::of_rollout(deployment) {
            let output = of_pods.and_then(|found| found.output);
            return Some(Problem { output, ..hang });
        }
        of_pods
    } else {
        worst_pod(snapshot, snapshot.open_pods_of(uid))
    };
    worst(of_pods.into_iter().chain(uncreated_pods(snapshot, object)))
}

/// The problem that the conditions of a status name. Each kind has its own type for them.
macro_rules! named_by {
    ($status:expr) => {
        [(job::OVER_QUOTA, "OverQuota"), (REPLICA_FAILURE, FAILED_CREATE)]
            .into_iter()
            .find_map(|(condition, reason)| {
                let said = $status.conditions.iter().find(|said| said.r#type == condition)?;
                Some(Problem::no_room(reason, &said.message, said.last_transition_time))
            })
    };
}

/// Why a Job, Deployment, ReplicaSet, StatefulSet or DaemonSet cannot create the pods that it lacks.
pub fn uncreated_pods(snapshot: &Snapshot, object: &Object) -> Option<Problem> {
    let (named, lacks_pods) = match object {
        Object::Job(job) if job::outcome_of(job).is_none() => return problem::of_job(job),
        Object::ReplicaSet(set) => return named_by!(replica_set::status(set)),
        Object::ReplicationController(set) => return named_by!(replication_controller::status(set)),
        Object::Deployment(found) => {
            let (spec, status) = (deployment::spec(found), deployment::status(found));
            // A quota may refuse the ReplicaSet itself.
            (
                named_by!(status),
                status.updated_replicas == 0 && spec.replicas != Some(0),
            )
        }
        Object::StatefulSet(set) => {
            let (spec, status) = (stateful_set::spec(set), stateful_set::status(set));
            // The next pod of an ordered set also waits until the others are ready.
            (
                named_by!(status),
                status.replicas < spec.replicas.unwrap_or(1) && status.ready_replicas == status.replicas,
            )
        }
        Object::DaemonSet(set) => {
            let status = daemon_set::status(set);
            (
                named_by!(status),
                status.current_number_scheduled < status.desired_number_scheduled,
            )
        }
        _ => return None,
    };
    if named.is_some() || !lacks_pods {
        return named;
    }
    let said = last_event(snapshot, object.metadata(), FAILED_CREATE)?;
    Some(Problem::no_room(
        FAILED_CREATE,
        &said.message,
        said.first_timestamp,
    ))
}
