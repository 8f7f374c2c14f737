//! The status of a ReplicaSet after the plan, from the number of its pods.

use std::sync::Arc;

use bosun_core::kinds::replica_set;
use bosun_core::plan::Plan;
use bosun_proto::Resource;
use bosun_proto::apps_v1::{ReplicaSet, ReplicaSetCondition, ReplicaSetStatus};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use crate::availability::{self, ReadyCounts};
use crate::controller::as_field;

/// The pods of a ReplicaSet after the plan.
pub(super) struct ReplicaCounts<'a> {
    /// Existing pods that have not finished and are not being deleted.
    pub(super) active: Vec<&'a Arc<Pod>>,
    /// Pods that have done their work. They count as available.
    pub(super) done: Vec<&'a Arc<Pod>>,
    /// Pods the plan creates.
    pub(super) created: usize,
    /// Pods that are being deleted and have not finished.
    pub(super) terminating: usize,
    /// Why missing pods cannot be created.
    pub(super) obstacle: Option<String>,
}

/// The new status. Requeues the ReplicaSet for the time when the next pod has been ready for `minReadySeconds`.
pub(super) fn of(
    set: &ReplicaSet,
    counts: &ReplicaCounts<'_>,
    now: Time,
    plan: &mut Plan,
) -> ReplicaSetStatus {
    let spec = replica_set::spec(set);
    let template_labels = spec
        .template
        .as_ref()
        .and_then(|template| template.metadata.as_ref());
    let is_fully_labelled = |pod: &Pod| {
        let labels = &pod.metadata().labels;
        template_labels.is_none_or(|template| {
            template
                .labels
                .iter()
                .all(|(key, value)| labels.get(key) == Some(value))
        })
    };
    let active = counts.active.iter().copied();
    let labelled = active.clone().filter(|pod| is_fully_labelled(pod)).count();
    let ReadyCounts { ready, available } = availability::count(active, spec.min_ready_seconds, now, plan);
    let done = counts.done.len();
    ReplicaSetStatus {
        replicas: as_field(counts.active.len() + counts.created + done),
        fully_labeled_replicas: as_field(labelled + counts.created + done),
        ready_replicas: as_field(ready + done),
        available_replicas: as_field(available + done),
        terminating_replicas: Some(as_field(counts.terminating)),
        observed_generation: set.metadata().generation,
        conditions: conditions(set, counts.obstacle.as_deref(), now),
    }
}

/// Keeps the conditions that other programs have set, and adds ReplicaFailure while pods cannot be created. Source:
/// Kubernetes, which removes that condition afterwards instead of setting it to False.
fn conditions(set: &ReplicaSet, obstacle: Option<&str>, now: Time) -> Vec<ReplicaSetCondition> {
    const REPLICA_FAILURE: &str = "ReplicaFailure";
    let mut conditions = replica_set::status(set).conditions.clone();
    let is_said = conditions
        .iter()
        .any(|condition| condition.r#type == REPLICA_FAILURE);
    match obstacle {
        Some(message) if !is_said => conditions.push(ReplicaSetCondition {
            r#type: REPLICA_FAILURE.into(),
            status: "True".into(),
            last_transition_time: Some(now),
            reason: "FailedCreate".into(),
            message: message.into(),
        }),
        Some(_) => {}
        None => conditions.retain(|condition| condition.r#type != REPLICA_FAILURE),
    }
    conditions
}
