//! The numbers in the status of a Deployment. They are the sums of what its ReplicaSets have counted.

use bosun_core::kinds::deployment::conditions::{AVAILABLE, REPLICA_FAILURE};
use bosun_core::kinds::deployment::{DeploymentBudget, spec};
use bosun_proto::Resource;
use bosun_proto::apps_v1::DeploymentStatus;

use super::conditions::{self, WantedCondition};
use super::revision::Revision;
use super::rollout::Rollout;

/// Brings the numbers up to date, and the conditions that follow from them.
pub(super) fn count(rollout: &mut Rollout<'_>) {
    let available = sum(rollout, |revision| revision.status().available_replicas);
    let mut status = DeploymentStatus {
        observed_generation: rollout.deployment.metadata().generation,
        replicas: sum(rollout, |revision| revision.status().replicas),
        updated_replicas: rollout
            .current
            .as_ref()
            .map_or(0, |current| current.status().replicas),
        ready_replicas: sum(rollout, |revision| revision.status().ready_replicas),
        available_replicas: available,
        unavailable_replicas: (sum(rollout, Revision::replicas) - available).max(0),
        terminating_replicas: Some(sum(rollout, Revision::terminating)),
        collision_count: rollout.status.collision_count,
        conditions: std::mem::take(&mut rollout.status.conditions),
    };
    set_availability(&mut status, rollout);
    set_failure(&mut status, rollout);
    rollout.status = status;
}

fn sum<'a>(rollout: &Rollout<'a>, of: fn(&Revision<'a>) -> i32) -> i32 {
    rollout.revisions().map(of).fold(0, i32::saturating_add)
}

fn set_availability(status: &mut DeploymentStatus, rollout: &Rollout<'_>) {
    let spec = spec(rollout.deployment);
    let least = spec.replicas.unwrap_or(1) - DeploymentBudget::of(spec).unavailable;
    let available = status.available_replicas;
    let wanted_condition = if available >= least {
        WantedCondition {
            condition: AVAILABLE,
            status: "True",
            reason: "MinimumReplicasAvailable",
            message: "enough pods are available".to_owned(),
        }
    } else {
        WantedCondition {
            condition: AVAILABLE,
            status: "False",
            reason: "MinimumReplicasUnavailable",
            message: "too few pods are available".to_owned(),
        }
    };
    conditions::set(status, wanted_condition, rollout.now);
}

/// Takes over from the ReplicaSets why pods cannot be created. That of the present template comes first.
fn set_failure(status: &mut DeploymentStatus, rollout: &Rollout<'_>) {
    let revisions = rollout.current.iter().chain(&rollout.old);
    let failure = revisions
        .flat_map(|revision| &revision.status().conditions)
        .find(|condition| condition.r#type == REPLICA_FAILURE);
    match failure {
        Some(failure) => {
            let wanted_condition = WantedCondition {
                condition: REPLICA_FAILURE,
                status: "True",
                reason: "FailedCreate",
                message: failure.message.clone(),
            };
            conditions::set(status, wanted_condition, rollout.now);
        }
        None => status
            .conditions
            .retain(|condition| condition.r#type != REPLICA_FAILURE),
    }
}
