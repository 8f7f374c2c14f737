//! The problems of objects that keep pods running: Deployments, ReplicaSets, StatefulSets and DaemonSets.

use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::{Object, Resource};

use super::{last_refusal, worst, worst_pod};
use crate::kinds::deployment::conditions::REPLICA_FAILURE;
use crate::kinds::problem::{self, Problem};
use crate::kinds::{daemon_set, deployment, job, replica_set, stateful_set};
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

/// Why a Job, Deployment, ReplicaSet, StatefulSet or DaemonSet cannot create the pods that it lacks.
pub fn uncreated_pods(snapshot: &Snapshot, object: &Object) -> Option<Problem> {
    let lacks_pods = match object {
        Object::Job(job) if job::outcome_of(job).is_none() => return problem::of_job(job),
        Object::ReplicaSet(set) => {
            let mut conditions = replica_set::status(set).conditions.iter();
            let said = conditions.find(|said| said.r#type == REPLICA_FAILURE)?;
            return Some(Problem::no_room(
                FAILED_CREATE,
                &said.message,
                said.last_transition_time,
            ));
        }
        Object::Deployment(found) => {
            let (spec, status) = (deployment::spec(found), deployment::status(found));
            if let Some(said) = deployment::condition(status, REPLICA_FAILURE) {
                return Some(Problem::no_room(
                    FAILED_CREATE,
                    &said.message,
                    said.last_transition_time,
                ));
            }
            // A quota may refuse the ReplicaSet itself.
            status.updated_replicas == 0 && spec.replicas != Some(0)
        }
        Object::StatefulSet(set) => {
            stateful_set::status(set).replicas < stateful_set::spec(set).replicas.unwrap_or(1)
        }
        Object::DaemonSet(set) => {
            let status = daemon_set::status(set);
            status.current_number_scheduled < status.desired_number_scheduled
        }
        _ => false,
    };
    if !lacks_pods {
        return None;
    }
    let said = last_refusal(snapshot, object.metadata())?;
    Some(Problem::no_room(
        FAILED_CREATE,
        &said.message,
        said.first_timestamp,
    ))
}
