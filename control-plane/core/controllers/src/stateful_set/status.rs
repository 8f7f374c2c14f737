//! The status of a StatefulSet, from its pods as they will be after the plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::kinds::{pod, stateful_set};
use bosun_core::plan::Plan;
use bosun_proto::Resource;
use bosun_proto::apps_v1::{StatefulSet, StatefulSetStatus};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use crate::availability::{self, ReadyCounts};
use crate::controller::as_field;
use crate::revisions::{Revisions, revision_of};

/// The new status. Requeues the StatefulSet for the time when the next pod has been ready for `minReadySeconds`.
///
/// Source of the rules: Kubernetes. `replicas` includes pods that are being deleted, the other numbers do not.
pub(super) fn of(
    set: &StatefulSet,
    pods: &BTreeMap<u32, Arc<Pod>>,
    revisions: &Revisions<'_>,
    now: Time,
    plan: &mut Plan,
) -> StatefulSetStatus {
    let (spec, before) = (stateful_set::spec(set), stateful_set::status(set));
    let active: Vec<&Arc<Pod>> = pods.values().filter(|pod| pod::is_active(pod)).collect();
    let ReadyCounts { ready, available } =
        availability::count(active.iter().copied(), spec.min_ready_seconds, now, plan);
    let newest = &revisions.current.metadata().name;
    let of_revision = |name: &str| {
        let pods = active.iter();
        pods.filter(|pod| revision_of(pod) == name).count()
    };
    let updated = of_revision(newest);
    let wanted = stateful_set::ordinals(spec).len();
    let is_complete = [pods.len(), updated, ready].iter().all(|count| *count == wanted);
    let current = match revisions.find(&before.current_revision) {
        Some(current) if !is_complete => &current.metadata().name,
        _ => newest,
    };
    StatefulSetStatus {
        observed_generation: set.metadata().generation,
        replicas: as_field(pods.len()),
        ready_replicas: as_field(ready),
        available_replicas: as_field(available),
        current_replicas: as_field(of_revision(current)),
        updated_replicas: as_field(updated),
        current_revision: current.clone(),
        update_revision: newest.clone(),
        collision_count: (revisions.collisions != 0).then_some(revisions.collisions),
        conditions: before.conditions.clone(),
    }
}
