//! The next step for a claim.

use std::sync::Arc;

use bosun_core::admission::deletion;
use bosun_core::kinds::persistent_volume::{self, STORAGE};
use bosun_core::kinds::persistent_volume_claim::{self, PROTECTION, phase};
use bosun_core::kinds::{external_deletion, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes::{
    best_volume, bin, bind, choose_class, clones, disk_bytes, gets_volume_with_pod, provisioning,
    taken_bytes, why_unbound, with_volume,
};
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use super::volume::prepare_release;

pub(super) fn reconcile(snapshot: &Snapshot, claim: &Arc<PersistentVolumeClaim>, now: Time) -> Plan {
    let mut plan = Plan::default();
    let stored = Object::from(claim.clone());
    let metadata = claim.metadata();
    if metadata.deletion_timestamp.is_some() {
        let is_protected = metadata
            .finalizers
            .iter()
            .any(|finalizer| finalizer == PROTECTION);
        if is_protected && !is_in_use(snapshot, claim) && !bin::is_being_rescued(snapshot, claim) {
            plan.writes
                .push(deletion::without_finalizers(&stored, &[PROTECTION]));
            prepare_release(snapshot, claim, &mut plan);
        }
        return plan;
    }
    let completed = completed(snapshot, claim);
    if completed != **claim {
        plan.writes.push(Write::replace(&stored, completed));
        return plan;
    }
    if persistent_volume_claim::status(claim).phase == phase::PENDING {
        find_volume(snapshot, claim, now, &mut plan);
    } else {
        check_volume(snapshot, claim, &mut plan);
    }
    plan
}

/// True while a pod that has a node and has not finished names the claim. The scheduler gives no node to a pod whose claim is being
/// deleted, and its write fails if the claim has changed since. So once this is false for such a claim, it stays false.
fn is_in_use(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> bool {
    let mut users = snapshot.pods_with_claim(&claim.key());
    users.any(|user| !pod::spec(user).node_name.is_empty())
}

/// The claim with what it lacks because a controller created it, or before there was a default class.
fn completed(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> PersistentVolumeClaim {
    let mut completed = claim.clone();
    let finalizers = &mut completed.metadata_mut().finalizers;
    if !finalizers.iter().any(|finalizer| finalizer == PROTECTION) {
        finalizers.push(PROTECTION.into());
    }
    let status = completed.status.get_or_insert_default();
    if status.phase.is_empty() {
        status.phase = phase::PENDING.into();
    }
    choose_class(snapshot, &mut completed);
    completed
}

/// Binds a claim that has no volume, unless the scheduler does that.
fn find_volume(snapshot: &Snapshot, claim: &Arc<PersistentVolumeClaim>, now: Time, plan: &mut Plan) {
    let (key, uid) = (claim.key(), &claim.metadata().uid);
    if claim
        .metadata()
        .annotations
        .contains_key(persistent_volume_claim::ADOPT)
    {
        return;
    }
    if let Some(provisioner) = provisioning::awaited_provisioner(snapshot, claim) {
        // Only the scheduler knows whether a free volume suits the claim's pod.
        let volume = best_volume(snapshot, claim).filter(|volume| {
            persistent_volume::spec(volume).claim_ref.is_some() || !gets_volume_with_pod(snapshot, claim)
        });
        if let Some(volume) = volume {
            plan.writes.extend(bind(claim, volume, now));
        } else if let Some(write) = provisioning::ask(claim, provisioner) {
            plan.writes.push(write);
        } else {
            plan.note(&key, uid, "ExternalProvisioning", why_unbound(snapshot, claim));
        }
    } else if let Err(why) = clones::source(snapshot, claim) {
        plan.warn(&key, uid, "ProvisioningFailed", why);
    } else if gets_volume_with_pod(snapshot, claim) {
        let message = why_unbound(snapshot, claim);
        plan.note(&key, uid, "WaitForFirstConsumer", message);
    } else if let Some(volume) = best_volume(snapshot, claim) {
        plan.writes.extend(bind(claim, volume, now));
    } else {
        let message = why_unbound(snapshot, claim);
        plan.warn(&key, uid, unbound_reason(snapshot, claim), message);
    }
}

/// The reason of the Event about a claim that gets no volume. Source: Kubernetes.
fn unbound_reason(snapshot: &Snapshot, claim: &PersistentVolumeClaim) -> &'static str {
    let spec = persistent_volume_claim::spec(claim);
    let has_class = spec
        .storage_class_name
        .as_ref()
        .is_some_and(|class| !class.is_empty());
    match snapshot.find::<PersistentVolume>("", &spec.volume_name) {
        Some(named) if persistent_volume::spec(named).claim_ref.is_none() => "VolumeMismatch",
        None if spec.volume_name.is_empty() && has_class => "ProvisioningFailed",
        Some(_) | None => "FailedBinding",
    }
}

/// Notices that the volume of a claim is gone, and makes it larger if the claim asks for more.
fn check_volume(snapshot: &Snapshot, claim: &Arc<PersistentVolumeClaim>, plan: &mut Plan) {
    let (key, uid) = (claim.key(), &claim.metadata().uid);
    let name = &persistent_volume_claim::spec(claim).volume_name;
    let is_own = |volume: &&Arc<PersistentVolume>| {
        let owner = persistent_volume::spec(volume).claim_ref.as_ref();
        owner.is_some_and(|owner| owner.uid == *uid)
    };
    let Some(volume) = snapshot.find::<PersistentVolume>("", name).filter(is_own) else {
        if persistent_volume_claim::status(claim).phase != phase::LOST {
            let mut lost = claim.as_ref().clone();
            let status = lost.status.get_or_insert_default();
            status.phase = phase::LOST.into();
            status.access_modes.clear();
            status.capacity.clear();
            plan.writes.push(Write::replace(&claim.clone().into(), lost));
            let message = format!("PersistentVolume {name:?} is gone, or belongs to another claim");
            plan.warn(&key, uid, "ClaimLost", message);
        }
        return;
    };
    if !persistent_volume_claim::is_bound(claim) {
        // Somebody has brought the volume back.
        let found = with_volume(claim, volume);
        plan.writes.push(Write::replace(&claim.clone().into(), found));
        return;
    }
    let more = persistent_volume_claim::requested_bytes(claim) - persistent_volume::capacity(volume);
    let Some(size) = persistent_volume_claim::requested(claim).filter(|_| more > 0) else {
        return;
    };
    if persistent_volume::is_provisioned(volume) && has_room(snapshot, volume, more) {
        let capacity = (STORAGE.to_owned(), size.clone());
        let mut larger = volume.as_ref().clone();
        larger
            .spec
            .get_or_insert_default()
            .capacity
            .extend([capacity.clone()]);
        let mut granted = claim.as_ref().clone();
        granted.status.get_or_insert_default().capacity.extend([capacity]);
        plan.writes.push(Write::replace(&volume.clone().into(), larger));
        plan.writes.push(Write::replace(&claim.clone().into(), granted));
    } else if let Some(provisioner) = external_deletion::provisioner(volume) {
        let message = format!("waiting for the resizer of {provisioner:?} to expand the volume to {size}");
        plan.note(&key, uid, "ExternalExpanding", message);
    } else {
        let message =
            format!("PersistentVolume {name:?} cannot grow to {size}: its node has not enough room");
        plan.warn(&key, uid, "VolumeResizeFailed", message);
    }
}

fn has_room(snapshot: &Snapshot, volume: &PersistentVolume, more: i64) -> bool {
    let Some(name) = persistent_volume::only_node(volume) else {
        return false;
    };
    let taken = taken_bytes(snapshot).get(name).copied().unwrap_or(0);
    let node = snapshot.find::<Node>("", name);
    node.is_some_and(|node| taken.saturating_add(more) <= disk_bytes(node))
}
