//! The problems of objects that keep pods running: Deployments, ReplicaSets, StatefulSets and DaemonSets.

use bosun_proto::Object;

use super::{last_event, replicas, worst, worst_of_pods};
use crate::kinds::deployment::conditions::REPLICA_FAILURE;
use crate::kinds::problem::{self, Problem, Severity};
use crate::kinds::{daemon_set, deployment, job, pod, replica_set, replication_controller, stateful_set};
use crate::state::Snapshot;

const FAILED_CREATE: &str = "FailedCreate";

pub(super) fn of(snapshot: &Snapshot, object: &Object) -> Option<Problem> {
    let is_down = replicas::is_down(snapshot, object);
    let of_pods = if is_down {
        worst_of_pods(snapshot, replicas::pods(snapshot, object))
    } else {
        worst_of_pods(snapshot, replicas::unready(snapshot, object))
    };
    if let Object::Deployment(deployment) = object
        && let Some(hang) = problem::of_rollout(deployment)
    {
        let (output, pod) = of_pods.map(|found| (found.output, found.pod)).unwrap_or_default();
        return Some(Problem { output, pod, ..hang });
    }
    let found = worst(of_pods.into_iter().chain(uncreated_pods(snapshot, object)));
    if found.is_none() && is_down {
        return only_failed_pods(snapshot, object);
    }
    found
}

/// That all pods have failed, for example by evictions, and the controller backs off before it creates the next one.
fn only_failed_pods(snapshot: &Snapshot, object: &Object) -> Option<Problem> {
    if !replicas::pods(snapshot, object).all(|found| pod::is_finished(found)) {
        return None;
    }
    let last = replicas::pods(snapshot, object).max_by_key(|found| pod::finished_at(found))?;
    // As a wait, the problem would never need attention: each new pod fails before a minute is over.
    Some(Problem {
        severity: Severity::Stuck,
        ..problem::of_pod(last)?
    })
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
