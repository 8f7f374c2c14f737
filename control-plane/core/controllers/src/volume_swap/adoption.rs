//! Carries out a person's choice between the claim's volume and a newer generation that a node has reported.

use std::sync::Arc;

use bosun_core::kinds::{persistent_volume, persistent_volume_claim};
use bosun_core::plan::Plan;
use bosun_core::state::Write;
use bosun_core::volumes::generations::{self, ADOPT, Generation};
use bosun_core::volumes::maintenance::{self, reason};
use bosun_core::volumes::{DIRECTORY_OWNER, found_volume, set_phase};
use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};

use super::swap::{Obstacle, Swap};

/// The transaction for the claim's choice, or why it has to wait. `None` if the claim has made none.
pub(super) fn decide(swap: &Swap<'_>) -> Option<Result<Plan, Obstacle>> {
    let metadata = swap.claim.metadata();
    let chosen = metadata
        .annotations
        .get(ADOPT)
        .filter(|_| metadata.deletion_timestamp.is_none())?;
    let choice = swap.volume_of(swap.claim).zip(swap.newer_generation());
    let Some((volume, newer)) =
        choice.filter(|(volume, newer)| [&volume.metadata().name, &newer.directory].contains(&chosen))
    else {
        // A choice counts only for the generations that the person has seen.
        let mut withdrawn = swap.claim.as_ref().clone();
        withdrawn.metadata_mut().annotations.remove(ADOPT);
        let mut plan = Plan::default();
        plan.writes
            .push(Write::replace(&swap.claim.clone().into(), withdrawn));
        plan.requeue_at(swap.now);
        return Some(Ok(plan));
    };
    Some(if swap.snapshot.has_nodes_with_unknown_pods() {
        Err(refused("a node has not reported since the cluster was restored; start its agent, or use `bosun declare-off`".into()))
    } else if *chosen == volume.metadata().name {
        // The lost cluster may have started a pod of the backup with the newer directory, and that container may still run.
        swap.check_stopped().map(|()| keep(swap, volume))
    } else {
        adopt(swap, volume, &newer)
    })
}

fn keep(swap: &Swap<'_>, volume: &Arc<PersistentVolume>) -> Plan {
    let mut kept = volume.as_ref().clone();
    generations::set(&mut kept, generations::next(Some(volume), swap.now));
    generations::forget_newer(&mut kept);
    let mut plan = Plan::default();
    plan.writes.push(Write::replace(&volume.clone().into(), kept));
    plan.writes
        .push(Write::replace(&swap.claim.clone().into(), swap.settled_claim()));
    let message = "the claim keeps its volume; `bosun volume directories` lists the other data";
    plan.note(
        &swap.claim.key(),
        &swap.claim.metadata().uid,
        "VolumeKept",
        message,
    );
    plan
}

fn adopt(swap: &Swap<'_>, old: &PersistentVolume, newer: &Generation) -> Result<Plan, Obstacle> {
    swap.check_stopped()?;
    let node = swap
        .snapshot
        .find::<Node>("", &newer.node)
        .filter(|_| swap.is_ready(&newer.node));
    let node =
        node.ok_or_else(|| refused(format!("node {} with the later data is not ready", newer.node)))?;
    let mut plan = Plan::default();
    let mut new = match swap.snapshot.find::<PersistentVolume>("", &newer.directory) {
        Some(stored) => take_over(swap, stored, newer, &mut plan)?,
        None => found_volume(swap.claim, newer, node, swap.now),
    };
    let policy = &persistent_volume::spec(old).persistent_volume_reclaim_policy;
    new.spec
        .get_or_insert_default()
        .persistent_volume_reclaim_policy
        .clone_from(policy);
    swap.exchange(
        new,
        maintenance::old_claim_name(&swap.claim.metadata().name, old),
        &mut plan,
    );
    match swap.snapshot.exceeded_quota(&plan.writes) {
        Some(_) => Err(refused(
            "a ResourceQuota has no room for the claim that keeps the earlier data; raise the quota".into(),
        )),
        None => Ok(plan),
    }
}

/// The state has a volume for the directory: that of a restored incoming claim, or of a claim for old data. That claim is deleted.
fn take_over(
    swap: &Swap<'_>,
    stored: &PersistentVolume,
    newer: &Generation,
    plan: &mut Plan,
) -> Result<PersistentVolume, Obstacle> {
    let name = &newer.directory;
    if !newer.is_of(stored) || stored.metadata().deletion_timestamp.is_some() {
        return Err(refused(format!(
            "PersistentVolume {name} is being deleted, or is on another node"
        )));
    }
    let reference = persistent_volume::spec(stored).claim_ref.as_ref();
    let other = reference
        .and_then(|reference| PersistentVolumeClaim::from_object(swap.snapshot.by_uid(&reference.uid)?));
    if let Some(other) = other {
        let metadata = other.metadata();
        let is_side_claim = persistent_volume_claim::is_restored(other)
            || stored.metadata().annotations.contains_key(DIRECTORY_OWNER);
        if metadata.namespace != swap.claim.metadata().namespace || !is_side_claim {
            return Err(refused(format!(
                "PersistentVolume {name} belongs to claim {}/{}",
                metadata.namespace, metadata.name
            )));
        }
        swap.check_unused(other)?;
        plan.writes.push(Write::delete(&other.clone().into()));
    }
    let mut taken = stored.clone();
    taken.metadata_mut().annotations.remove(DIRECTORY_OWNER);
    set_phase(&mut taken, persistent_volume::phase::BOUND, swap.now);
    Ok(taken)
}

fn refused(message: String) -> Obstacle {
    Obstacle(reason::REFUSED, message)
}
