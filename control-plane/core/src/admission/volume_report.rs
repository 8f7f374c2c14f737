//! What agents say about the directories of volumes.

use std::sync::Arc;

use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::node::{VolumeDirectory, VolumeReport};
use bosun_proto::{Object, Resource, Time};

use super::deletion;
use crate::kinds::persistent_volume::{self, DIRECTORY_FINALIZER, PROTECTION};
use crate::kinds::{persistent_volume_claim, storage_class};
use crate::plan::Plan;
use crate::state::{Snapshot, Write};
use crate::volumes::generations::{self, Generation};
use crate::volumes::{self, clones};

/// The plan that follows from a report of the agent of this node. Reports about volumes that are not there, or on other nodes, change
/// nothing.
pub fn report(snapshot: &Snapshot, node: &str, report: &VolumeReport) -> Plan {
    let mut plan = Plan::default();
    let is_meant = |volume: &&Arc<PersistentVolume>| {
        volume.metadata().uid == report.uid
            && persistent_volume::is_provisioned(volume)
            && persistent_volume::only_node(volume) == Some(node)
    };
    let volume = snapshot.find::<PersistentVolume>("", &report.name);
    let Some(volume) = volume.filter(is_meant) else {
        return plan;
    };
    let stored = Object::from(volume.clone());
    if !report.path.is_empty() {
        let mut created = volume.as_ref().clone();
        volumes::set_path(&mut created, &report.path);
        if created != **volume {
            plan.writes.push(Write::replace(&stored, created));
        }
    } else if !report.clone_failure.is_empty() {
        record_clone_failure(snapshot, volume, &report.clone_failure, &mut plan);
    } else if volumes::removal(snapshot, volume).is_some() {
        if !report.kept_because.is_empty() {
            let message = format!("the directory stays on node {node}: {}", report.kept_because);
            plan.warn(&volume.key(), &report.uid, "VolumeDirectoryKept", message);
        }
        let finalizers = [PROTECTION, DIRECTORY_FINALIZER];
        plan.writes
            .push(deletion::without_finalizers(&stored, &finalizers));
    }
    plan
}

/// From now on, the agent fails the containers that mount the clone.
fn record_clone_failure(snapshot: &Snapshot, volume: &Arc<PersistentVolume>, why: &str, plan: &mut Plan) {
    let owner = persistent_volume::spec(volume).claim_ref.as_ref();
    let claim = owner.and_then(|owner| PersistentVolumeClaim::from_object(snapshot.by_uid(&owner.uid)?));
    if let Some(claim) = claim
        && let Some(order) = clones::order(claim, volume)
        && order.failure.is_empty()
    {
        let message = format!(
            "the clone of PersistentVolumeClaim {:?} has failed: {why}. Only a new claim tries again",
            order.source_claim
        );
        plan.warn(
            &claim.key(),
            &claim.metadata().uid,
            "CloneFailed",
            message.as_str(),
        );
        let mut failed = volume.as_ref().clone();
        failed
            .metadata_mut()
            .annotations
            .insert(clones::CLONE_FAILURE.into(), message);
        plan.writes.push(Write::replace(&volume.clone().into(), failed));
    }
}

/// The plan for a directory that the agent of this node has found. It is empty unless the state has gone back in time.
pub fn directory(snapshot: &Snapshot, node: &str, directory: &VolumeDirectory, now: Time) -> Plan {
    let mut plan = Plan::default();
    let claim = snapshot
        .by_uid(&directory.claim_uid)
        .and_then(PersistentVolumeClaim::from_object);
    let Some(claim) = claim.filter(|_| !generations::is_known(snapshot, node, directory)) else {
        return plan;
    };
    let found = Generation::of(node, directory);
    let name = &persistent_volume_claim::spec(claim).volume_name;
    if name.is_empty() {
        plan.writes = bind_found(snapshot, claim, &found, now).unwrap_or_default();
    } else if let Some(volume) = snapshot.find::<PersistentVolume>("", name)
        && persistent_volume::is_provisioned(volume)
        && found.number > generations::highest(volume)
    {
        let mut noted = volume.as_ref().clone();
        if found.is_of(volume) {
            // The lost cluster has kept this directory, so a generation that was reported earlier is not the newer one.
            generations::set(&mut noted, found.number);
            generations::forget_newer(&mut noted);
        } else {
            generations::set_newer(&mut noted, &found);
        }
        plan.writes.push(Write::replace(&volume.clone().into(), noted));
    }
    plan
}

/// Gives a claim the directory that it has got after the backup.
fn bind_found(
    snapshot: &Snapshot,
    claim: &Arc<PersistentVolumeClaim>,
    found: &Generation,
    now: Time,
) -> Option<Vec<Write>> {
    if snapshot.find::<PersistentVolume>("", &found.directory).is_some()
        || claim.metadata().deletion_timestamp.is_some()
    {
        return None;
    }
    let class = volumes::class_of(snapshot, claim).filter(|class| storage_class::is_local(class))?;
    let mut volume = volumes::found_volume(claim, found, snapshot.find::<Node>("", &found.node)?, now);
    // The copy of a restored command may be the only one.
    let policy = if persistent_volume_claim::is_restored(claim) {
        persistent_volume::RETAIN
    } else {
        class
            .reclaim_policy
            .as_deref()
            .unwrap_or(persistent_volume::DELETE)
    };
    volume
        .spec
        .get_or_insert_default()
        .persistent_volume_reclaim_policy = policy.into();
    let bound = volumes::with_volume(claim, &volume);
    Some(vec![
        Write::replace(&claim.clone().into(), bound),
        Write::Create(volume.into()),
    ])
}
