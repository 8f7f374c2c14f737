//! Limits the pods that wait for a node, so that `replicas: 1000000` does not fill the servers' memory.
//!
//! An owner that is held back has a waiting pod. When that pod gets a node, the change wakes the owner, so no timer is needed.

use bosun_core::plan::Plan;
use bosun_core::state::{Backlog, Snapshot, WaitingPods};
use bosun_proto::Resource;
use bosun_proto::meta_v1::ObjectMeta;

/// The most that the waiting pods of one owner may take: 5,000 small ones, which is work for many rounds of the scheduler.
pub(crate) const OWNER_BYTES_MAX: usize = 5_000 * WaitingPods::OBJECT_BYTES_MIN;
/// The same for all waiting pods of the cluster.
const CLUSTER_BYTES_MAX: usize = 5 * OWNER_BYTES_MAX;
/// Gangs may go beyond it, so that single pods do not keep them out of the queue.
const NEW_GANGS_BYTES_MAX: usize = 3 * CLUSTER_BYTES_MAX / 2;
/// So may a namespace that has less than its part.
const SHARED_BYTES_MAX: usize = 2 * CLUSTER_BYTES_MAX;
/// A partly created gang may go furthest, because its pods leave the queue only when it is complete.
const BEGUN_GANGS_BYTES_MAX: usize = 3 * CLUSTER_BYTES_MAX;

/// Why an owner has fewer pods than it asks for. It has no numbers, so that one Event says it.
pub const MESSAGE: &str = "no more pods are created for now, because too many wait for a node; `bosun describe pod` says \
                                  why a pod waits";

/// How many more pods of this encoded size the owner may create now.
///
/// An owner without a waiting pod may always create one. So pods that fit on no node do not stop the work of others.
pub(crate) fn room(snapshot: &Snapshot, owner: &ObjectMeta, bytes_each: usize) -> usize {
    let waiting = snapshot.waiting_pods();
    let bytes_each = bytes_each.max(WaitingPods::OBJECT_BYTES_MIN);
    let own = waiting.count_of(&owner.uid);
    let of_owner = (OWNER_BYTES_MAX / bytes_each).saturating_sub(own);
    let below = |limit: usize| limit.saturating_sub(waiting.bytes()) / bytes_each;
    let backlog = snapshot.backlogs().get(owner.namespace.as_str());
    let namespaces = snapshot.backlogs().len() + usize::from(backlog.is_none());
    let of_cluster = if namespaces > 1 && waiting.bytes() > CLUSTER_BYTES_MAX / 2 {
        // A namespace needs waiting pods to get its share of the nodes. So each gets an equal part, even if another has taken more.
        let part = CLUSTER_BYTES_MAX / namespaces / bytes_each;
        part.saturating_sub(backlog.map_or(0, Backlog::count))
            .min(below(SHARED_BYTES_MAX))
    } else {
        below(CLUSTER_BYTES_MAX)
    };
    of_owner
        .min(of_cluster)
        .max(usize::from(own == 0))
        .min(reviewed_max(snapshot))
}

/// How many pods admission webhooks have let pass. If none, the admission of the template says why.
fn reviewed_max(snapshot: &Snapshot) -> usize {
    snapshot
        .pod_creation_limit()
        .map_or(usize::MAX, |limit| limit.count.max(1))
}

/// [`room`] for a gang that needs `together` more pods before any of them starts: none, or at least so many.
pub(crate) fn room_for(snapshot: &Snapshot, owner: &ObjectMeta, bytes_each: usize, together: usize) -> usize {
    let (waiting, room) = (snapshot.waiting_pods(), room(snapshot, owner, bytes_each));
    if room >= together {
        return room;
    }
    let limit = if waiting.count_of(&owner.uid) > 0 {
        BEGUN_GANGS_BYTES_MAX
    } else {
        NEW_GANGS_BYTES_MAX
    };
    let bytes = waiting.bytes() + together * bytes_each.max(WaitingPods::OBJECT_BYTES_MIN);
    if bytes <= limit {
        together.min(reviewed_max(snapshot))
    } else {
        0
    }
}

/// Warns that the owner is held back, unless an Event of this controller says so already.
pub(crate) fn tell(plan: &mut Plan, snapshot: &Snapshot, owner: &impl Resource, component: &str) {
    plan.warn(&owner.key(), &owner.metadata().uid, "TooManyWaitingPods", MESSAGE);
    plan.drop_last_note_if_recorded(snapshot, component);
}
