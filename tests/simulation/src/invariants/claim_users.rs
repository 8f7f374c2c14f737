//! At no instant do containers use two volumes of claims with one name. A volume is on one node, so pods never write to
//! a ReadWriteOnce claim on two nodes at once, even if it was deleted and created again.
//!
//! A claim keeps its name until all pods with it have finished. These pods are fenced. So if their node cannot be
//! heard, they count as finished only when their containers have certainly ended: see docs/design/fencing.md.

use std::collections::BTreeMap;

use bosun_core::kinds::persistent_volume;
use bosun_proto::Resource;

use crate::evidence::{Evidence, Notes};
use crate::world::Life;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let claims = notes.seen_volumes().filter_map(|volume| {
        let claim = persistent_volume::spec(volume).claim_ref.as_ref()?;
        Some((&*volume.metadata().name, &*claim.name))
    });
    let claims: BTreeMap<&str, &str> = claims.collect();
    let mut uses: BTreeMap<&str, Vec<(&str, &Life)>> = BTreeMap::new();
    for life in &notes.lives {
        for volume in life.volumes.iter().map(String::as_str) {
            let Some(claim) = claims.get(volume).copied() else {
                continue;
            };
            let earlier = uses.entry(claim).or_default();
            let is_elsewhere = |(other, user): &&(&str, &Life)| *other != volume && user.overlaps(life);
            if let Some((_, user)) = earlier.iter().find(is_elsewhere) {
                return Err(format!(
                    "two volumes of claim {claim} are in use at once, by {user:#?} and {life:#?}"
                ));
            }
            earlier.push((volume, life));
        }
    }
    Ok(())
}
