//! The data of a volume goes only after somebody has deleted its claim, never if the policy of the volume is Retain,
//! and never while a container uses it.
//!
//! docs/design/volume-swap.md says why this holds: an agent gets the order to remove the data only when the claim is gone, the
//! claim goes only when all pods with it have finished, and a pod has finished only when its containers have ended. The
//! order begins with a write after which no policy changes, and nobody here changes a policy from Retain to Delete.

use std::collections::BTreeSet;

use bosun_core::kinds::persistent_volume::{self, RETAIN};
use bosun_proto::Resource;

use crate::evidence::{Evidence, Notes};
use crate::world::Life;

/// The name of a volume that an agent creates has this before the uid of its claim.
const NAME_START: &str = "pvc-";

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let retained = notes
        .seen_volumes()
        .filter(|volume| persistent_volume::spec(volume).persistent_volume_reclaim_policy == RETAIN);
    let retained: BTreeSet<&str> = retained.map(|volume| &*volume.metadata().name).collect();
    for data in &notes.volume_data {
        let Some(lost) = data.lost else { continue };
        let volume = data.volume.as_str();
        let loss = format!("at {lost:?}, the data of {volume} on {} was gone", data.node);
        let claim = volume.strip_prefix(NAME_START).unwrap_or_default();
        if notes
            .deleted_claims
            .get(claim)
            .is_none_or(|deleted| *deleted > lost)
        {
            return Err(format!("{loss}, but nobody had deleted its claim"));
        }
        if retained.contains(volume) {
            return Err(format!("{loss}, although its policy was {RETAIN}"));
        }
        let uses_it = |life: &&Life| {
            let ended = life.end.is_some_and(|(end, _)| end <= lost);
            life.volumes.contains(&data.volume) && life.from <= lost && !ended
        };
        if let Some(life) = notes.lives.iter().find(uses_it) {
            return Err(format!("{loss}, while a container used it: {life:#?}"));
        }
    }
    Ok(())
}
