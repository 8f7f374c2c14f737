//! What agents say about the directories of volumes.

use std::sync::Arc;

use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};
use bosun_proto::node::VolumeReport;
use bosun_proto::{Object, Resource};

use super::deletion;
use crate::kinds::persistent_volume::{self, DIRECTORY_FINALIZER, PROTECTION};
use crate::plan::Plan;
use crate::state::{Snapshot, Write};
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
        let spec = created.spec.get_or_insert_default();
        let source = spec.persistent_volume_source.get_or_insert_default();
        source.local.get_or_insert_default().path.clone_from(&report.path);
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
