//! How a ReadWriteOncePod claim passes from one pod to the next: its user ends, and then that pod's node releases the volume. The scheduler
//! decides whether the user is preempted.

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};

use crate::kinds::{persistent_volume_claim, pod};
use crate::state::Snapshot;

/// Names the pod that uses a claim for one pod at a time. Each assignment of such a pod changes the claim, so two assignments that were
/// decided at the same time cannot both succeed.
const USED_BY: &str = "bosun.dev/used-by";

/// What has to happen before a pod can have its ReadWriteOncePod claims.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Handover {
    /// The pods that have to end.
    pub users: Vec<Arc<Pod>>,
    /// A claim has no user, but its volume lacks the proof that the last node writes no more.
    pub awaits_proof: bool,
}

impl Handover {
    /// Whether this pod has to end.
    pub fn waits_for(&self, pod: &Pod) -> bool {
        self.users
            .iter()
            .any(|user| user.metadata().uid == pod.metadata().uid)
    }
}

/// The other pod that has a ReadWriteOncePod claim. A pod that only names its node has no claims until the scheduler accepts it there.
pub(super) fn other_user<'a>(
    snapshot: &'a Snapshot,
    pod: &Pod,
    claim: &PersistentVolumeClaim,
) -> Option<&'a Arc<Pod>> {
    if !persistent_volume_claim::is_for_one_pod(claim) {
        return None;
    }
    snapshot.pods_with_claim(&claim.key()).find(|user| {
        user.metadata().uid != pod.metadata().uid
            && !pod::spec(user).node_name.is_empty()
            && !pod::awaits_node_admission(user)
    })
}

/// The claim as it is after the assignment of this pod.
pub(super) fn used_by(mut claim: PersistentVolumeClaim, pod: &Pod) -> PersistentVolumeClaim {
    if persistent_volume_claim::is_for_one_pod(&claim) {
        let uid = pod.metadata().uid.clone();
        claim.metadata_mut().annotations.insert(USED_BY.into(), uid);
    }
    claim
}
