//! What agents say about the directories of volumes.

use std::sync::Arc;

use bosun_proto::core_v1::{Namespace, Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::node::{VolumeDirectory, VolumeReport};
use bosun_proto::{Object, Resource, Time};

use super::deletion::{self, Propagation};
use crate::kinds::persistent_volume::{self, DIRECTORY_FINALIZER, PROTECTION};
use crate::kinds::{persistent_volume_claim, storage_class};
use crate::plan::Plan;
use crate::stamp::derived_uid;
use crate::state::{Snapshot, Write};
use crate::validation::names;
use crate::volumes::generations::{self, Generation};
use crate::volumes::{self, bin, clones, doubts, unclaimed};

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
    if let Some(claim) = volumes::claim_of(snapshot, volume)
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

/// The plan for a node whose disk is short: erase the oldest volume in its bin.
pub fn make_space(snapshot: &Snapshot, node: &str, now: Time) -> Plan {
    let mut plan = Plan::default();
    if let Some(volume) = bin::oldest_on(snapshot, node) {
        let claim = persistent_volume::spec(volume)
            .claim_ref
            .clone()
            .unwrap_or_default();
        let message = format!(
            "node {node} is short of disk space, so it erases the deleted claim {}/{} from its bin",
            claim.namespace, claim.name
        );
        plan.warn(&volume.key(), &volume.metadata().uid, "BinEmptied", message);
        plan.writes.extend(deletion::begin(
            &volume.clone().into(),
            Propagation::Background,
            None,
            now,
        ));
    }
    plan
}

/// The plan for a directory that the agent of this node has found. It is empty if the state knows the directory.
pub fn directory(snapshot: &Snapshot, node: &str, directory: &VolumeDirectory, now: Time) -> Plan {
    let mut plan = Plan::default();
    let stored_node = snapshot.find::<Node>("", node);
    let Some(stored_node) = stored_node.filter(|_| !generations::is_known(snapshot, node, directory)) else {
        return plan;
    };
    let found = Generation::of(node, directory);
    let own = snapshot
        .by_uid(&directory.claim_uid)
        .and_then(PersistentVolumeClaim::from_object);
    if let Some(claim) = own.filter(|claim| persistent_volume_claim::spec(claim).volume_name.is_empty())
        && let Some(writes) = bind_found(snapshot, claim, &found, now)
    {
        plan.writes = writes;
        return plan;
    }
    // The claims of a namespace that is being deleted go to the bin, where later data must not end up.
    let namespace = snapshot.find::<Namespace>("", &directory.namespace);
    let is_ending = namespace.is_some_and(|found| found.metadata().deletion_timestamp.is_some());
    let claim = own.or_else(|| snapshot.find(&directory.namespace, &directory.claim));
    if let Some(claim) = claim.filter(|_| !is_ending) {
        plan.writes
            .extend(note_generation(snapshot, claim, directory, found.clone()));
    }
    let unclaimed = unclaimed::volume_for(directory, stored_node, now);
    match snapshot.find::<PersistentVolume>("", &directory.name) {
        // A person may have copied a directory to a name that no volume can have.
        None if names::dns_subdomain(&directory.name).is_none() => {
            plan.writes.push(creation(snapshot, unclaimed, now));
        }
        // The lost cluster has taken the directory out of the bin.
        Some(stored) if is_record_of(stored, &found) && (is_ending || is_released(stored)) => {
            let mut later = stored.as_ref().clone();
            later
                .metadata_mut()
                .annotations
                .clone_from(&unclaimed.metadata().annotations);
            later.spec = unclaimed.spec;
            later.status = unclaimed.status;
            plan.writes.push(Write::replace(&stored.clone().into(), later));
        }
        Some(_) | None => {}
    }
    plan
}

/// Nothing else gives the objects of a report a uid and a time.
fn creation(snapshot: &Snapshot, mut volume: PersistentVolume, now: Time) -> Write {
    let metadata = volume.metadata_mut();
    metadata.uid = derived_uid("", &metadata.name, snapshot.version());
    metadata.creation_timestamp = Some(now.whole_seconds());
    metadata.generation = 1;
    Write::Create(volume.into())
}

fn is_record_of(volume: &PersistentVolume, found: &Generation) -> bool {
    found.is_of(volume) && volume.metadata().deletion_timestamp.is_none() && !unclaimed::is_found(volume)
}

fn is_released(volume: &PersistentVolume) -> bool {
    persistent_volume::status(volume).phase == persistent_volume::phase::RELEASED
}

/// The write for a claim whose volume is older than the directory. The directory is that of the claim, or of another one with its name.
fn note_generation(
    snapshot: &Snapshot,
    claim: &PersistentVolumeClaim,
    directory: &VolumeDirectory,
    mut found: Generation,
) -> Option<Write> {
    let volume =
        volumes::volume_of(snapshot, claim).filter(|volume| persistent_volume::is_provisioned(volume))?;
    let mut noted = volume.as_ref().clone();
    let mut known = generations::highest(volume);
    if found.is_of(volume) {
        // The lost cluster has kept this directory, so a generation that was reported earlier is not the newer one.
        known = known.max(generations::of(volume));
        generations::set(&mut noted, found.number);
        generations::forget_newer(&mut noted);
    } else {
        found.is_of_other_claim = ![claim.metadata().uid.as_str(), volumes::directory_owner(volume)]
            .contains(&directory.claim_uid.as_str());
        if found.is_of_other_claim {
            found.number = found.number.max(directory.label_seconds);
        }
        // The claim would have waited beside this directory, but has started empty before the node joined.
        let node = snapshot.find::<Node>("", &found.node);
        let joined = node.and_then(|node| node.metadata().creation_timestamp);
        if generations::chosen(volume) == 0 && joined > volume.metadata().creation_timestamp {
            found.number = found.number.max(1);
        } else if found.is_of_other_claim {
            known = known.max(generations::among_claims(claim, Some(volume)));
        }
        found.reported_owner = Some(directory.claim_uid.clone());
        found.is_leaving = directory.is_leaving;
        generations::set_newer(&mut noted, &found);
    }
    (found.number > known).then(|| Write::replace(&volume.clone().into(), noted))
}

/// The plan for what a claim's own directory says about the time after the cluster's backup. It follows [`directory`].
pub fn doubts(snapshot: &Snapshot, node: &str, directory: &VolumeDirectory, now: Time) -> Plan {
    let mut plan = Plan::default();
    let volume = snapshot.find::<PersistentVolume>("", &directory.name);
    let volume = volume.filter(|volume| {
        doubts::awaits_report(snapshot, volume) && generations::is_known(snapshot, node, directory)
    });
    let claim = volume.and_then(|volume| volumes::claim_of(snapshot, volume));
    let Some(claim) = claim.filter(|claim| doubts::first(claim).is_some()) else {
        return plan;
    };
    let mut wanted = claim.as_ref().clone();
    // No swap happens while a container runs. But a pod that runs beside a known doubt proves nothing.
    let is_unchecked = |name| doubts::get(claim, name).is_none_or(|doubt| doubt.status != "True");
    if directory.is_in_use && is_unchecked(doubts::MAY_BE_OUTDATED) && is_unchecked(doubts::LATER_SNAPSHOT) {
        doubts::end(&mut wanted);
    } else if directory.is_leaving {
        doubts::set_replaced(&mut wanted, now);
    }
    plan.conclude(snapshot, &claim.clone().into(), wanted.into());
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
    // Another node may have reported first, while the claim had no volume to compare with.
    let own = generations::among_claims(claim, Some(&volume));
    if let Some(newer) = unclaimed::latest_for(snapshot, claim).filter(|latest| latest.number > own) {
        generations::set_newer(&mut volume, &newer);
    }
    let bound = volumes::with_volume(claim, &volume);
    Some(vec![
        Write::replace(&claim.clone().into(), bound),
        creation(snapshot, volume, now),
    ])
}
