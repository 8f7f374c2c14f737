//! The swap with an incoming claim, and the deadline after which a dead command is undone.

use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds::persistent_volume;
use bosun_core::kinds::persistent_volume_claim::{self, REPLACES};
use bosun_core::plan::Plan;
use bosun_core::state::Write;
use bosun_core::volumes::maintenance::{self, DEADLINE, DEADLINE_SECONDS, RENEW, reason};
use bosun_proto::Resource;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};
use bosun_proto::scalars::Time;

use super::swap::{Obstacle, Swap};
use super::unchanged;

/// The transaction of the swap, or why it has to wait. `None` unless an incoming claim asks for it.
pub(super) fn decide(swap: &Swap<'_>) -> Option<Result<Plan, Obstacle>> {
    let incoming = swap.incoming?;
    let is_asked = incoming.metadata().annotations.get(REPLACES) == Some(&swap.claim.metadata().uid)
        && incoming.metadata().deletion_timestamp.is_none()
        && swap.claim.metadata().deletion_timestamp.is_none();
    is_asked.then(|| commit(swap, incoming))
}

fn commit(swap: &Swap<'_>, incoming: &Arc<PersistentVolumeClaim>) -> Result<Plan, Obstacle> {
    if let Some(newer) = swap.newer_generation() {
        return Err(Obstacle(reason::REFUSED, newer.explain(swap.claim)));
    }
    if persistent_volume_claim::is_restored(incoming) {
        let message = "the restore or move comes from a backup of the cluster: repeat the command, or undo it with --abort";
        return Err(Obstacle(reason::RESTORED, message.into()));
    }
    swap.check_stopped()?;
    let Some(filler) = maintenance::finished_copy(swap.snapshot, incoming) else {
        let message = format!("pod {} has not finished the copy", incoming.metadata().name);
        return Err(Obstacle(reason::COPYING, message));
    };
    swap.check_unused(incoming)?;
    let new = new_volume(swap, incoming).map_err(|message| Obstacle(reason::REFUSED, message))?;

    let mut plan = Plan::default();
    // This comes first, so that quotas have room for the claim of the old volume.
    plan.writes.push(Write::delete(&incoming.clone().into()));
    let old_name = maintenance::old_claim_name(&swap.claim.metadata().name, &**incoming);
    swap.exchange(new.as_ref().clone(), old_name, &mut plan);
    plan.writes.push(unchanged(swap.snapshot, filler.key()));
    Ok(plan)
}

/// The volume of the incoming claim, if the claim can take it.
fn new_volume<'a>(
    swap: &'a Swap<'_>,
    incoming: &PersistentVolumeClaim,
) -> Result<&'a Arc<PersistentVolume>, String> {
    let name = &incoming.metadata().name;
    let volume = swap.volume_of(incoming);
    let volume = volume
        .filter(|volume| volume.metadata().deletion_timestamp.is_none())
        .ok_or_else(|| format!("claim {name} has no volume, or its volume is being deleted"))?;
    let asked = persistent_volume_claim::spec(swap.claim);
    let offered = persistent_volume_claim::spec(incoming);
    // Quotas go on to count the class and the request of the claim.
    if offered.storage_class_name != asked.storage_class_name
        || offered.access_modes != asked.access_modes
        || offered.volume_mode != asked.volume_mode
        || persistent_volume_claim::requested_bytes(incoming)
            > persistent_volume_claim::requested_bytes(swap.claim)
    {
        return Err(format!(
            "claim {name} has another storageClassName, accessModes or volumeMode, or a larger request"
        ));
    }
    match persistent_volume::only_node(volume) {
        Some(node) if !swap.is_ready(node) => Err(format!("node {node} with the new data is not ready")),
        Some(_) | None => Ok(volume),
    }
}

/// Sets the deadline that a command asks for, or undoes the command after its deadline. Returns whether the plan writes anything.
pub(super) fn follow_deadline(swap: &Swap<'_>, plan: &mut Plan) -> bool {
    let is_running = |incoming: &&Arc<PersistentVolumeClaim>| {
        incoming.metadata().deletion_timestamp.is_none() && !persistent_volume_claim::is_restored(incoming)
    };
    let Some(incoming) = swap.incoming.filter(is_running) else {
        return false;
    };
    let annotations = &incoming.metadata().annotations;
    if annotations.contains_key(RENEW) {
        let mut renewed = incoming.as_ref().clone();
        let annotations = &mut renewed.metadata_mut().annotations;
        annotations.remove(RENEW);
        annotations.insert(
            DEADLINE.into(),
            swap.now
                .plus_seconds(DEADLINE_SECONDS)
                .whole_seconds()
                .to_string(),
        );
        plan.writes
            .push(Write::replace(&incoming.clone().into(), renewed));
    } else if let Some(deadline) = annotations
        .get(DEADLINE)
        .and_then(|text| text.parse::<Time>().ok())
    {
        if swap.now < deadline {
            plan.requeue_at(deadline);
        } else {
            plan.writes.extend(deletion::begin(
                &incoming.clone().into(),
                Propagation::Foreground,
                None,
                swap.now,
            ));
            let message = format!(
                "the move was undone, because its command has been silent for {DEADLINE_SECONDS} s; run it again"
            );
            plan.warn(
                &swap.claim.key(),
                &swap.claim.metadata().uid,
                "MoveUndone",
                message,
            );
        }
    }
    !plan.writes.is_empty()
}
