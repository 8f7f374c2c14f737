//! Carries out a person's choice of a volume for a claim: its own, a newer generation that a node has reported, that of an old claim, or
//! one in the bin.

use std::sync::Arc;

use bosun_core::kinds::{persistent_volume, persistent_volume_claim};
use bosun_core::plan::Plan;
use bosun_core::state::Write;
use bosun_core::volumes::generations::{self, ADOPT, Generation};
use bosun_core::volumes::maintenance::{self, reason};
use bosun_core::volumes::{
    DIRECTORY_OWNER, bin, claim_of, directory_owner, doubts, first_volume_name, found_volume, set_phase,
    unclaimed,
};
use bosun_proto::core_v1::{Node, PersistentVolume};
use bosun_proto::{Object, Resource};

use super::swap::{Obstacle, Swap};

/// The transaction for the claim's choice, or why it has to wait. `None` if the claim has made none.
pub(super) fn decide(swap: &Swap<'_>) -> Option<Result<Plan, Obstacle>> {
    let metadata = swap.claim.metadata();
    let chosen = metadata
        .annotations
        .get(ADOPT)
        .filter(|_| metadata.deletion_timestamp.is_none())?;
    let volume = swap.volume_of(swap.claim);
    let newer = swap.newer_generation();
    let is_own = volume.map_or_else(
        || first_volume_name(swap.claim),
        |volume| volume.metadata().name.clone(),
    ) == *chosen;
    let awaits_nodes = swap.snapshot.has_nodes_with_unknown_pods();
    let all_reported = || {
        let message = "a node has not reported since the cluster was restored; start its agent, or use `bosun declare-off`";
        if awaits_nodes {
            Err(refused(message.into()))
        } else {
            Ok(())
        }
    };
    // A choice counts only for the generations that the person has seen.
    Some(match (volume, newer) {
        // The lost cluster may have started a pod of the backup with the newer directory, and that container may still run.
        (Some(_), Some(_)) if is_own => all_reported()
            .and_then(|()| swap.check_stopped())
            .map(|()| keep(swap)),
        (_, None) if is_own && !awaits_nodes && (volume.is_none() || doubts::first(swap.claim).is_some()) => {
            Ok(keep(swap))
        }
        (Some(old), Some(newer)) if newer.directory == *chosen && !newer.is_of_other_claim => {
            all_reported().and_then(|()| adopt(swap, old, &newer))
        }
        (_, newer) => match spare_volume(swap, chosen).filter(|_| newer.is_none()) {
            Some(spare) => all_reported().and_then(|()| take_back(swap, spare)),
            None => Ok(withdraw(swap)),
        },
    })
}

fn withdraw(swap: &Swap<'_>) -> Plan {
    let mut withdrawn = swap.claim.as_ref().clone();
    withdrawn.metadata_mut().annotations.remove(ADOPT);
    let mut plan = Plan::default();
    plan.writes
        .push(Write::replace(&swap.claim.clone().into(), withdrawn));
    plan.requeue_at(swap.now);
    plan
}

fn keep(swap: &Swap<'_>) -> Plan {
    let mut plan = Plan::default();
    let mut settled = swap.settled_claim();
    if let Some(volume) = swap.volume_of(swap.claim) {
        let mut kept = volume.as_ref().clone();
        generations::set(&mut kept, generations::next(Some(volume), swap.now));
        generations::forget_newer(&mut kept);
        plan.writes.push(Write::replace(&volume.clone().into(), kept));
    } else {
        doubts::choose_empty(&mut settled, swap.now);
    }
    plan.writes
        .push(Write::replace(&swap.claim.clone().into(), settled));
    // A maintenance that an incoming claim asks for begins again.
    plan.requeue_at(swap.now);
    let message = "the claim keeps its data; `bosun volume directories` lists any other data";
    plan.note(
        &swap.claim.key(),
        &swap.claim.metadata().uid,
        "VolumeKept",
        message,
    );
    plan
}

/// The volume of this name, if the claim's team may take it: that of one of its old claims, or its own in the bin.
/// Quotas go on to count the claim's class, so the volume has to have it.
fn spare_volume<'a>(swap: &'a Swap<'_>, name: &str) -> Option<&'a Arc<PersistentVolume>> {
    let volume = swap.snapshot.find::<PersistentVolume>("", name)?;
    let metadata = swap.claim.metadata();
    let is_allowed = match claim_of(swap.snapshot, volume) {
        Some(other) => {
            maintenance::is_old(volume)
                && other.metadata().namespace == metadata.namespace
                && other
                    .metadata()
                    .name
                    .starts_with(&maintenance::old_claim_prefix(&metadata.name))
        }
        None => bin::former_claim(swap.snapshot, volume)
            .is_some_and(|former| former.namespace == metadata.namespace && former.name == metadata.name),
    };
    let class = persistent_volume_claim::spec(swap.claim)
        .storage_class_name
        .as_ref();
    let is_suitable = class == Some(&persistent_volume::spec(volume).storage_class_name)
        && volume.metadata().deletion_timestamp.is_none();
    (is_allowed && is_suitable).then_some(volume)
}

fn take_back(swap: &Swap<'_>, spare: &PersistentVolume) -> Result<Plan, Obstacle> {
    let mut plan = Plan::default();
    let mut taken = spare.clone();
    keep_label(&mut taken, directory_owner(spare).to_owned());
    if let Some(old_claim) = claim_of(swap.snapshot, spare) {
        plan.writes.push(Write::delete(&old_claim.clone().into()));
    }
    set_phase(&mut taken, persistent_volume::phase::BOUND, swap.now);
    match exchange(swap, taken, plan) {
        Ok(plan) => {
            swap.check_stopped()?;
            claim_of(swap.snapshot, spare).map_or(Ok(()), |old_claim| swap.check_unused(old_claim))?;
            Ok(plan)
        }
        // The claim's pods work, and must not be stopped for a swap that cannot happen.
        Err(Obstacle(reason, message)) => {
            let mut plan = withdraw(swap);
            plan.warn(&swap.claim.key(), &swap.claim.metadata().uid, reason, message);
            Ok(plan)
        }
    }
}

/// Leaves the directory's label to an earlier claim of the same name. So a cluster that is restored to that claim still gets the data.
fn keep_label(volume: &mut PersistentVolume, owner: String) {
    volume
        .metadata_mut()
        .annotations
        .insert(DIRECTORY_OWNER.into(), owner);
}

/// Adds the exchange of the volumes to the plan.
fn exchange(swap: &Swap<'_>, new: PersistentVolume, mut plan: Plan) -> Result<Plan, Obstacle> {
    let old = swap.volume_of(swap.claim);
    let old_name = old.map(|old| maintenance::old_claim_name(&swap.claim.metadata().name, &**old));
    swap.exchange(new, old_name.unwrap_or_default(), &mut plan);
    match swap.snapshot.exceeded_quota(&plan.writes) {
        Some(_) => Err(refused(
            "a ResourceQuota has no room for the claim that keeps the earlier data; raise the quota".into(),
        )),
        None => Ok(plan),
    }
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
        Some(stored) => take_over(swap, stored, newer, node, &mut plan)?,
        None => found_volume(swap.claim, newer, node, swap.now),
    };
    let policy = &persistent_volume::spec(old).persistent_volume_reclaim_policy;
    new.spec
        .get_or_insert_default()
        .persistent_volume_reclaim_policy
        .clone_from(policy);
    if let Some(owner) = newer
        .reported_owner
        .clone()
        .filter(|owner| *owner != swap.claim.metadata().uid)
    {
        keep_label(&mut new, owner);
    }
    let mut plan = exchange(swap, new, plan)?;
    if newer.reported_owner.is_some() {
        keep_looking(swap, newer, &mut plan);
    }
    Ok(plan)
}

/// The adopted data is later than the claim's, but a silent node or a snapshot may have still later data. So the adoption is no choice
/// against these: the claim is checked again, and the directory keeps its rank.
fn keep_looking(swap: &Swap<'_>, newer: &Generation, plan: &mut Plan) {
    for write in &mut plan.writes {
        let (Write::Replace { object, .. } | Write::Create(object)) = write else {
            continue;
        };
        match object {
            Object::PersistentVolume(volume) if newer.is_of(volume) => {
                generations::let_outrank(swap.snapshot, Arc::make_mut(volume), newer.number);
            }
            Object::PersistentVolumeClaim(claim) if claim.key() == swap.claim.key() => {
                let claim = Arc::make_mut(claim);
                persistent_volume_claim::begin_doubts(claim);
                if let Some(lost) = doubts::get(swap.claim, doubts::MAY_BE_OUTDATED)
                    .filter(|doubt| doubt.reason == doubts::reason::LOST_NODE)
                {
                    persistent_volume_claim::set_condition(claim, lost.clone());
                } else if newer.is_leaving {
                    doubts::set_replaced(claim, swap.now);
                }
            }
            _ => {}
        }
    }
}

/// The state has a volume for the directory. If that of a restored incoming claim or of an old claim, that claim is deleted.
fn take_over(
    swap: &Swap<'_>,
    stored: &PersistentVolume,
    newer: &Generation,
    node: &Node,
    plan: &mut Plan,
) -> Result<PersistentVolume, Obstacle> {
    let name = &newer.directory;
    if !newer.is_of(stored) || stored.metadata().deletion_timestamp.is_some() {
        return Err(refused(format!(
            "PersistentVolume {name} is being deleted, or is on another node"
        )));
    }
    if let Some(other) = claim_of(swap.snapshot, stored) {
        let metadata = other.metadata();
        let is_side_claim = persistent_volume_claim::is_restored(other) || maintenance::is_old(stored);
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
    if unclaimed::is_found(stored) {
        taken.spec = found_volume(swap.claim, newer, node, swap.now).spec;
    }
    taken.metadata_mut().annotations.remove(DIRECTORY_OWNER);
    set_phase(&mut taken, persistent_volume::phase::BOUND, swap.now);
    Ok(taken)
}

fn refused(message: String) -> Obstacle {
    Obstacle(reason::REFUSED, message)
}
