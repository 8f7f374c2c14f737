//! The status of a DaemonSet, from its pods as they will be after the plan.

use bosun_core::kinds::{daemon_set, pod};
use bosun_core::plan::Plan;
use bosun_proto::Resource;
use bosun_proto::apps_v1::{DaemonSet, DaemonSetStatus};
use bosun_proto::scalars::Time;

use super::node_pods::{Eligibility, NodePods};
use crate::availability::{self, ReadyCounts};
use crate::controller::as_field;
use crate::revisions::{self, Revisions, revision_of};

/// The new status. Requeues the DaemonSet for the time when the next pod has been ready for `minReadySeconds`.
///
/// Of two pods on a node, the older one counts. Source: Kubernetes.
pub(super) fn of(
    set: &DaemonSet,
    nodes: &[NodePods],
    revisions: &Revisions<'_>,
    now: Time,
    plan: &mut Plan,
) -> DaemonSetStatus {
    let before = daemon_set::status(set);
    let mut status = DaemonSetStatus {
        observed_generation: set.metadata().generation,
        collision_count: (revisions.collisions != 0).then_some(revisions.collisions),
        conditions: before.conditions.clone(),
        ..DaemonSetStatus::default()
    };
    let mut active = Vec::new();
    for node in nodes {
        let first = node.pods.first();
        if node.eligibility != Eligibility::ShouldRun {
            status.number_misscheduled += i32::from(first.is_some());
            continue;
        }
        status.desired_number_scheduled += 1;
        let Some(pod) = first else { continue };
        status.current_number_scheduled += 1;
        status.updated_number_scheduled += i32::from(revision_of(pod) == revisions::hash(&revisions.current));
        if pod::is_active(pod) {
            active.push(pod);
        }
    }
    let min_ready_seconds = daemon_set::spec(set).min_ready_seconds;
    let ReadyCounts { ready, available } = availability::count(active, min_ready_seconds, now, plan);
    status.number_ready = as_field(ready);
    status.number_available = as_field(available);
    status.number_unavailable = status.desired_number_scheduled - status.number_available;
    status
}
