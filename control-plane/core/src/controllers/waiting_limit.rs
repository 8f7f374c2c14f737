//! Limits the pods that wait for a node, so that `replicas: 1000000` does not fill the servers' memory.
//!
//! An owner that is held back has a waiting pod. When that pod gets a node, the change wakes the owner, so no timer is needed.

use bosun_proto::Resource;
use bosun_proto::meta_v1::ObjectMeta;

use crate::plan::Plan;
use crate::state::{Snapshot, WaitingPods};

/// The most that the waiting pods of one owner may take: 5,000 small ones, which is work for many rounds of the scheduler.
pub(super) const OWNER_BYTES_MAX: usize = 5_000 * WaitingPods::OBJECT_BYTES_MIN;
/// The same for all waiting pods of the cluster.
const CLUSTER_BYTES_MAX: usize = 5 * OWNER_BYTES_MAX;

/// Why an owner has fewer pods than it asks for. It has no numbers, so that one Event says it.
pub(super) const MESSAGE: &str = "no more pods are created for now, because too many wait for a node; `bosun describe pod` says \
                                  why a pod waits";

/// How many more pods of this encoded size the owner may create now.
///
/// An owner without a waiting pod may always create one. So pods that fit on no node do not stop the work of others.
pub(super) fn room(snapshot: &Snapshot, owner: &ObjectMeta, bytes_each: usize) -> usize {
    let waiting = snapshot.waiting_pods();
    let bytes_each = bytes_each.max(WaitingPods::OBJECT_BYTES_MIN);
    let own = waiting.count_of(&owner.uid);
    let of_owner = (OWNER_BYTES_MAX / bytes_each).saturating_sub(own);
    let of_cluster = CLUSTER_BYTES_MAX.saturating_sub(waiting.bytes()) / bytes_each;
    of_owner.min(of_cluster).max(usize::from(own == 0))
}

/// Warns that the owner is held back, unless an Event of this controller says so already.
pub(super) fn tell(plan: &mut Plan, snapshot: &Snapshot, owner: &impl Resource, component: &str) {
    plan.warn(&owner.key(), &owner.metadata().uid, "TooManyWaitingPods", MESSAGE);
    plan.drop_last_note_if_recorded(snapshot, component);
}

#[cfg(test)]
#[path = "waiting_limit_tests.rs"]
mod tests;
