//! Replaces a claim that is being deleted by a new one with the same name and volume. A deletion itself is never taken back, because
//! clients rely on that.

use bosun_core::kinds::{Rules, persistent_volume};
use bosun_core::plan::Plan;
use bosun_core::state::Write;
use bosun_core::volumes::{bin, doubts, generations, hand_over};
use bosun_proto::Resource;

use super::swap::{Obstacle, Swap};

/// The transaction of the rescue, or why it has to wait. `None` unless the claim asks for it.
pub(super) fn decide(swap: &Swap<'_>) -> Option<Result<Plan, Obstacle>> {
    let volume = swap
        .volume_of(swap.claim)
        .filter(|_| bin::is_being_rescued(swap.snapshot, swap.claim))?;
    // The new claim has no volume for a moment. A directory stays mounted meanwhile, but a node would release shared storage.
    if !persistent_volume::is_provisioned(volume)
        && let Err(obstacle) = swap.check_stopped()
    {
        return Some(Err(obstacle));
    }
    let mut new = bin::manifest(swap.claim);
    new.metadata_mut()
        .annotations
        .insert(bin::UNDELETE.into(), "true".into());
    new.spec
        .get_or_insert_default()
        .volume_name
        .clone_from(&volume.metadata().name);
    new.prepare_create(swap.now);
    // Claims of one name compare by their creation, so a later time would outrank data that a node has yet to report.
    new.metadata_mut().creation_timestamp = swap.claim.metadata().creation_timestamp;
    // A doubt or a newer generation is about the data, and so outlasts the claim.
    let mut reserved = hand_over(volume, &new);
    if let Some(newer) = swap.newer_generation() {
        generations::set_newer(&mut reserved, &newer);
    }
    for name in [doubts::MAY_BE_OUTDATED, doubts::LATER_SNAPSHOT] {
        new.status
            .get_or_insert_default()
            .conditions
            .extend(doubts::get(swap.claim, name).cloned());
    }
    let writes = vec![
        Write::delete(&swap.claim.clone().into()),
        Write::replace(&volume.clone().into(), reserved),
        Write::Create(new.into()),
    ];
    Some(Ok(Plan {
        writes,
        ..Plan::default()
    }))
}
