//! The next step for a volume. This is where it is decided that data is deleted.

use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds::persistent_volume::{self, DELETE, DIRECTORY_FINALIZER, PROTECTION, RETAIN, phase};
use bosun_core::kinds::{node, persistent_volume_claim};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes::holders::is_held;
use bosun_core::volumes::{bin, doubts, ephemeral, set_phase, volume_of};
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

/// How often an expired volume in the bin checks whether it may go.
const REPORT_WAIT_SECONDS: i64 = 60;

pub(super) fn reconcile(snapshot: &Snapshot, volume: &Arc<PersistentVolume>, now: Time) -> Plan {
    let mut plan = Plan::default();
    let (key, uid) = (volume.key(), &volume.metadata().uid);
    let mut next = volume.as_ref().clone();
    let new_phase = phase_of(snapshot, volume);
    if new_phase == phase::RELEASED
        && deletes_directory(volume)
        && let Some(reason) = why_data_stays(snapshot, volume)
    {
        retain(&mut next, &reason, &mut plan);
    }
    if new_phase != persistent_volume::status(volume).phase {
        set_phase(&mut next, new_phase, now);
        if new_phase == phase::RELEASED && persistent_volume::status(volume).phase == phase::BOUND {
            bin::put(snapshot, &mut next, now);
        }
    }
    let is_ending = volume.metadata().deletion_timestamp.is_some();
    // After a restore of the cluster, the node may report that the lost cluster has taken the volume out of the bin.
    let until_report = |end: Time| {
        if doubts::awaits_report(snapshot, volume) || bin::why_needed(snapshot, volume).is_some() {
            end.max(now.plus_seconds(REPORT_WAIT_SECONDS))
        } else {
            end
        }
    };
    let kept_until = bin::kept_until(&next)
        .map(until_report)
        .filter(|end| now < *end && !is_ending);
    if let Some(end) = kept_until {
        plan.requeue_at(end);
    }
    let wants_removal = new_phase == phase::RELEASED && deletes_directory(&next) && kept_until.is_none();
    let next = Object::from(next);
    if wants_removal && !is_ending {
        // From now on, nothing can stop the removal, so that agents may hear of it at any time.
        plan.writes
            .extend(deletion::begin(&next, Propagation::Background, None, now));
    } else if is_ending
        && new_phase != phase::BOUND
        && !is_held(volume)
        && !(wants_removal && has_node(snapshot, volume))
    {
        if wants_removal {
            let message =
                "its node does not exist any more; if the machine does, the directory is still there";
            plan.warn(&key, uid, "VolumeDirectoryKept", message);
        }
        let finalizers = [PROTECTION, DIRECTORY_FINALIZER];
        // The finalizers of a provisioner or an attacher may keep the volume for longer.
        let mut left = volume.metadata().finalizers.iter();
        if left.any(|name| finalizers.contains(&name.as_str())) || next != Object::from(volume.clone()) {
            plan.writes.push(deletion::without_finalizers(&next, &finalizers));
        }
    } else if next != Object::from(volume.clone()) {
        plan.writes.push(Write::replace(&volume.clone().into(), next));
    }
    plan
}

/// Records a claim that goes now for the bin, and keeps its data if its node is lost. When the volume's own turn comes, the claim is
/// gone, and the node may be back.
pub(super) fn prepare_release(snapshot: &Snapshot, claim: &PersistentVolumeClaim, plan: &mut Plan) {
    let Some(volume) = volume_of(snapshot, claim) else {
        return;
    };
    let mut prepared = volume.as_ref().clone();
    bin::remember(snapshot, &mut prepared, claim);
    if deletes_directory(volume)
        && let Some(reason) = why_lost(snapshot, volume)
    {
        retain(&mut prepared, &reason, plan);
    }
    if prepared != **volume {
        plan.writes.push(Write::replace(&volume.clone().into(), prepared));
    }
}

/// Changes the policy, so that the data stays.
fn retain(volume: &mut PersistentVolume, reason: &str, plan: &mut Plan) {
    let message = format!("the data stays, because {reason}; to delete it, set the policy to {DELETE}");
    plan.warn(&volume.key(), &volume.metadata().uid, "VolumeRetained", message);
    let spec = volume.spec.get_or_insert_default();
    spec.persistent_volume_reclaim_policy = RETAIN.into();
}

/// The phase that follows from the claim. Uids are never used again, so a claim that is gone does not come back.
fn phase_of(snapshot: &Snapshot, volume: &PersistentVolume) -> &'static str {
    let claim = persistent_volume::spec(volume).claim_ref.as_ref();
    match claim.map(|claim| claim.uid.as_str()) {
        // Without a uid, it is reserved for a claim that has not got it yet.
        None | Some("") => phase::AVAILABLE,
        Some(uid) if snapshot.by_uid(uid).is_some() => phase::BOUND,
        Some(_) => phase::RELEASED,
    }
}

/// Whether the volume has a directory of ours that goes with its claim.
fn deletes_directory(volume: &PersistentVolume) -> bool {
    persistent_volume::is_provisioned(volume)
        && persistent_volume::spec(volume).persistent_volume_reclaim_policy == DELETE
}

/// Why the data of a volume whose claim is gone is kept, although its policy says otherwise.
fn why_data_stays(snapshot: &Snapshot, volume: &PersistentVolume) -> Option<String> {
    // Otherwise a claim of any namespace could keep a volume in the bin for ever.
    if persistent_volume::is_being_removed(volume) || bin::kept_until(volume).is_some() {
        return None;
    }
    let name = &volume.metadata().name;
    let mut claims = snapshot.all::<PersistentVolumeClaim>(None);
    // Such as the same claim, created again from a saved manifest.
    if let Some(claim) = claims.find(|claim| persistent_volume_claim::spec(claim).volume_name == *name) {
        return Some(format!("{} wants it", claim.key()));
    }
    match persistent_volume::status(volume).phase.as_str() {
        phase::BOUND => why_lost(snapshot, volume),
        // Somebody has set the policy since.
        phase::RELEASED => None,
        // It was copied from another cluster, or created again from a saved manifest.
        _ => Some("no claim of this cluster had it".into()),
    }
}

/// Says so if the node with the data is lost.
fn why_lost(snapshot: &Snapshot, volume: &PersistentVolume) -> Option<String> {
    let name = persistent_volume::only_node(volume).unwrap_or_default();
    let node = snapshot.find::<Node>("", name);
    // Perhaps the claim was deleted so that its pod can run elsewhere, and the machine comes back with data that somebody misses.
    let is_lost = node.is_none_or(|node| !node::is_ready(node)) && !ephemeral::is_directory(volume);
    is_lost.then(|| format!("node {name} was lost when the claim was deleted"))
}

fn has_node(snapshot: &Snapshot, volume: &PersistentVolume) -> bool {
    let name = persistent_volume::only_node(volume).unwrap_or_default();
    snapshot.find::<Node>("", name).is_some()
}
