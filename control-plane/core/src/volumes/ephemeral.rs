//! The claims of `ephemeral` volumes. Each belongs to one pod; from its creation on, it is a claim like any other.

use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::volumes::claims_of;
use bosun_proto::{Resource, Time};

use crate::kinds::controller_of;
use crate::state::Snapshot;

/// The annotation of a directory that was created for an `ephemeral` volume.
pub(super) const EPHEMERAL: &str = "bosun.dev/ephemeral";
/// For how long it is no news that the claim of a new pod is missing.
const CREATION_SECONDS: i64 = 5;

/// Whether the pod has an `ephemeral` volume.
pub fn is_in(pod: &Pod) -> bool {
    claims_of(pod).any(|claim| claim.is_ephemeral)
}

/// Whether this is the name of the claim of one of the pod's `ephemeral` volumes.
pub fn is_named(pod: &Pod, name: &str) -> bool {
    claims_of(pod).any(|claim| claim.is_ephemeral && claim.name == name)
}

/// Whether the claim was created for the pod. A pod uses no other claim for an `ephemeral` volume. Source: Kubernetes.
pub fn belongs_to(claim: &PersistentVolumeClaim, pod: &Pod) -> bool {
    controller_of(claim.metadata()).is_some_and(|owner| owner.uid == pod.metadata().uid)
}

/// Whether the volume is a directory whose data nobody needs after its pod.
pub fn is_directory(volume: &PersistentVolume) -> bool {
    volume.metadata().annotations.contains_key(EPHEMERAL)
}

/// By when the controller should have created the claims that a pod lacks. `None` if it lacks none.
pub fn claims_due_at(snapshot: &Snapshot, pod: &Pod) -> Option<Time> {
    let metadata = pod.metadata();
    let is_missing = |name: &str| {
        snapshot
            .find::<PersistentVolumeClaim>(&metadata.namespace, name)
            .is_none()
    };
    let due = metadata.creation_timestamp?.plus_seconds(CREATION_SECONDS);
    claims_of(pod)
        .any(|claim| claim.is_ephemeral && is_missing(&claim.name))
        .then_some(due)
}

/// Why a pod waits whose claim of this name does not exist.
pub(super) fn why_missing(name: &str) -> String {
    format!("persistentvolumeclaim {name:?} of an ephemeral volume was not created; the pod's Events say why")
}
