//! Keeps two pods of a Deployment with one replica from writing to its ReadWriteOnce claim at the same time. That access mode only
//! limits a volume to one node, and two database servers on one directory destroy it.

use bosun_proto::Resource;
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};

use crate::kinds::{controller_of, deployment, persistent_volume_claim, pod};
use crate::state::Snapshot;

/// Whether the old pod of a Deployment has to end before its replacement starts, whatever its strategy says.
pub fn is_needed(snapshot: &Snapshot, owner: &Deployment) -> bool {
    let spec = deployment::spec(owner);
    let Some(pod_spec) = spec
        .template
        .as_ref()
        .and_then(|template| template.spec.as_deref())
    else {
        return false;
    };
    // A claim that is created later may be ReadWriteOnce.
    let has_single_writer = |name| {
        let claim = snapshot.find::<PersistentVolumeClaim>(&owner.metadata().namespace, name);
        claim.is_none_or(|claim| persistent_volume_claim::has_single_writer(claim))
    };
    spec.replicas.unwrap_or(1) <= 1
        && !deployment::shares_files(owner)
        && pod::written_claims(pod_spec).any(has_single_writer)
}

/// Whether a new pod has to wait for another pod of its claim. The scheduler decides this, because no controller sees the pods of
/// a Deployment that was deleted and created again.
pub(super) fn waits_for(snapshot: &Snapshot, new: &Pod, other: &Pod) -> bool {
    let is_of_replica_set = controller_of(other.metadata()).is_some_and(|owner| owner.kind == "ReplicaSet");
    let is_abandoned = || {
        let set = snapshot.controller::<ReplicaSet>(other.metadata());
        set.is_none_or(|set| {
            controller_of(set.metadata()).is_some_and(|owner| owner.kind == "Deployment")
                && deployment_of(snapshot, other).is_none()
        })
    };
    is_of_replica_set
        && !pod::spec(other).node_name.is_empty()
        && (pod::is_terminating(other) || is_abandoned())
        && deployment_of(snapshot, new).is_some_and(|owner| is_needed(snapshot, owner))
}

fn deployment_of<'a>(snapshot: &'a Snapshot, pod: &Pod) -> Option<&'a Deployment> {
    let set = snapshot.controller::<ReplicaSet>(pod.metadata())?;
    snapshot
        .controller::<Deployment>(set.metadata())
        .map(AsRef::as_ref)
}
