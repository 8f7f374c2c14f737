//! The maintenance of a claim: no pod may use the claim until it has got the volume of its incoming claim. The controller of volume
//! swaps begins and ends a maintenance. docs/design/volume-swap.md says why old and new data never mix.

use std::sync::Arc;

use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimCondition, Pod};
use bosun_proto::{Key, Resource};

use super::DIRECTORY_OWNER;
pub use crate::kinds::persistent_volume_claim::INCOMING_SUFFIX;
use crate::kinds::persistent_volume_claim::{ADOPT, COMMAND};
use crate::kinds::{is_controlled_by, persistent_volume, persistent_volume_claim, pod};
use crate::state::Snapshot;

/// The annotation by which a command asks the controller to set the [`DEADLINE`] of its incoming claim. The controller removes it.
pub const RENEW: &str = "bosun.dev/renew";
/// The annotation of an incoming claim with the time at which the controller undoes its command.
pub const DEADLINE: &str = "bosun.dev/deadline";
/// How far ahead the controller sets a deadline.
pub const DEADLINE_SECONDS: i64 = 120;
/// The type of the condition that a claim has during its maintenance.
pub const MAINTENANCE: &str = "Maintenance";

/// Stands between the name of a claim and the id of its old claim.
const OLD: &str = ".old-";

/// The reasons of the condition.
pub mod reason {
    /// A pod or a node may still write to a volume.
    pub const STOPPING: &str = "StoppingPods";
    /// The old data no longer changes, and the copy is not complete.
    pub const COPYING: &str = "WaitingForCopy";
    /// The claim cannot take the new volume.
    pub const REFUSED: &str = "SwapRefused";
    /// The command comes from a backup of the cluster, and waits for a person.
    pub const RESTORED: &str = "ClusterRestored";
}

/// The key of the incoming claim of a claim.
pub fn incoming_key(claim: &Key) -> Key {
    let name = format!("{}{INCOMING_SUFFIX}", claim.name);
    Key::new(claim.kind, &claim.namespace, &name)
}

/// The name of the claim that keeps the old volume. `cause` is the incoming claim of a swap, or the old volume of an adoption.
pub fn old_claim_name(claim: &str, cause: &impl Resource) -> String {
    format!("{}{:.8}", old_claim_prefix(claim), cause.metadata().uid)
}

/// What the names of all old claims of a claim begin with.
pub fn old_claim_prefix(claim: &str) -> String {
    format!("{claim}{OLD}")
}

/// Whether the volume belongs to a claim of [`old_claim_name`].
pub fn is_old(volume: &PersistentVolume) -> bool {
    let owner = persistent_volume::spec(volume).claim_ref.as_ref();
    volume.metadata().annotations.contains_key(DIRECTORY_OWNER)
        && owner.is_some_and(|owner| owner.name.contains(OLD))
}

/// The condition of a claim that is under maintenance.
pub fn condition(claim: &PersistentVolumeClaim) -> Option<&PersistentVolumeClaimCondition> {
    persistent_volume_claim::condition(claim, MAINTENANCE)
}

/// The pod that has filled, verified and synced the volume of an incoming claim.
pub fn finished_copy<'a>(snapshot: &'a Snapshot, incoming: &PersistentVolumeClaim) -> Option<&'a Arc<Pod>> {
    let metadata = incoming.metadata();
    let filler = snapshot.find::<Pod>(&metadata.namespace, &metadata.name)?;
    let has_succeeded = pod::status(filler).phase == pod::phase::SUCCEEDED;
    (has_succeeded && is_controlled_by(filler.metadata(), metadata)).then_some(filler)
}

/// Whether the pod works on the copy for this incoming claim, and so may use the old volume.
pub fn is_copying(snapshot: &Snapshot, incoming: &PersistentVolumeClaim, pod: &Pod) -> bool {
    is_controlled_by(pod.metadata(), incoming.metadata()) && finished_copy(snapshot, incoming).is_none()
}

/// Fails with the reason if a maintenance keeps the pod from the claim.
pub(super) fn check(snapshot: &Snapshot, claim: &PersistentVolumeClaim, pod: &Pod) -> Result<(), String> {
    let Some(condition) = condition(claim) else {
        return Ok(());
    };
    let incoming = snapshot.find_key::<PersistentVolumeClaim>(&incoming_key(&claim.key()));
    if condition.reason == reason::COPYING
        && incoming.is_some_and(|incoming| is_copying(snapshot, incoming, pod))
    {
        return Ok(());
    }
    Err(explain(snapshot, claim))
}

/// Says which command keeps a claim under maintenance, and what a user can do.
pub(crate) fn explain(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> String {
    let metadata = claim.metadata();
    if let Some(condition) = condition(claim).filter(|_| metadata.annotations.contains_key(ADOPT)) {
        return format!(
            "persistentvolumeclaim {:?} is about to get another volume, but {}; `bosun annotate pvc {} -n {} {ADOPT}-` undoes that choice",
            metadata.name, condition.message, metadata.name, metadata.namespace
        );
    }
    let incoming = snapshot.find_key::<PersistentVolumeClaim>(&incoming_key(&claim.key()));
    let command = incoming.and_then(|incoming| incoming.metadata().annotations.get(COMMAND));
    format!(
        "persistentvolumeclaim {:?} is under maintenance by `{}`; if that command was interrupted, repeat it, or undo it with --abort",
        claim.metadata().name,
        command.map_or("bosun volume", String::as_str)
    )
}
