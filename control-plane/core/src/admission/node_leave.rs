//! The steps by which a node leaves its cluster, for `bosun cluster leave`. The servers take them, because a node may not change objects.

use std::sync::Arc;

use bosun_proto::core_v1::{Node, PersistentVolume, Pod, Volume};
use bosun_proto::images::{copies, image_of};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Resource, Time};

use super::{DeleteRequest, delete, evict};
use crate::kinds::{self, node, persistent_volume, pod};
use crate::state::{Snapshot, Write};
use crate::volumes::ephemeral;

/// What a user allows a drain to destroy.
#[derive(Clone, Copy, Debug, Default)]
pub struct DrainOptions {
    /// Pods that no controller would recreate.
    pub force: bool,
    /// The files in emptyDir volumes.
    pub delete_emptydir_data: bool,
}

/// What a drain does with one pod.
#[derive(Debug, PartialEq, Eq)]
pub enum DrainDecision {
    /// It is deleted; with a warning, if something is lost by it.
    Evicted(Option<&'static str>),
    /// It stays, and why that may be said.
    Left(&'static str),
    /// It must not be deleted without leave; why, and which option gives it.
    Kept(&'static str, &'static str),
}

impl DrainOptions {
    /// Source: `kubectl drain`.
    pub fn decide(self, pod: &Pod) -> DrainDecision {
        let owner = kinds::controller_of(pod.metadata());
        if pod::is_finished(pod) {
            return DrainDecision::Evicted(None);
        }
        if owner.is_some_and(|owner| owner.kind == "DaemonSet") {
            return DrainDecision::Left("Pods managed by a DaemonSet");
        }
        let is_empty_dir = |volume: &Volume| {
            let source = volume.volume_source.as_ref();
            source.is_some_and(|source| source.empty_dir.is_some())
        };
        match (owner.is_none(), pod::spec(pod).volumes.iter().any(is_empty_dir)) {
            (true, _) if !self.force => DrainDecision::Kept("Pods that declare no controller", "--force"),
            (_, true) if !self.delete_emptydir_data => {
                DrainDecision::Kept("Pods with local storage", "--delete-emptydir-data")
            }
            (true, _) => DrainDecision::Evicted(Some("Pods that declare no controller")),
            (false, _) => DrainDecision::Evicted(None),
        }
    }
}

/// What comes next for a node that leaves.
#[derive(Debug)]
pub enum LeaveStep {
    /// This transaction.
    Write(Vec<Write>),
    /// Nothing for now, for this reason.
    Wait(String),
    /// Nothing is left to do.
    Done,
}

/// What would be lost if the node left, each with the way to save it.
pub fn obstacles(snapshot: &Snapshot, name: &str, options: DrainOptions) -> Vec<String> {
    let volumes = snapshot
        .all::<PersistentVolume>(None)
        .filter(|volume| persistent_volume::only_node(volume) == Some(name) && !ephemeral::is_directory(volume))
        .filter_map(|volume| persistent_volume::spec(volume).claim_ref.as_ref())
        .filter(|claim| snapshot.by_uid(&claim.uid).is_some())
        .map(|claim| {
            format!(
                "claim {0}/{1} has its data only on this node: run `bosun volume move {1} -n {0} --to NODE`, or delete the claim",
                claim.namespace, claim.name
            )
        });
    let pods = snapshot
        .pods_on(name)
        .filter_map(|pod| match options.decide(pod) {
            DrainDecision::Kept(what, option) => Some(format!(
                "{} is among the {what}: delete it, or add {option}",
                pod.key()
            )),
            DrainDecision::Evicted(_) | DrainDecision::Left(_) => None,
        });
    volumes.chain(pods).collect()
}

/// Cordons the node, evicts its pods as their budgets allow, and waits until other nodes have its loaded images.
pub fn drain(snapshot: &Snapshot, stored: &Arc<Node>, options: DrainOptions, now: Time) -> LeaveStep {
    let name = &stored.metadata().name;
    if !node::spec(stored).unschedulable {
        let mut cordoned = stored.as_ref().clone();
        cordoned.spec.get_or_insert_default().unschedulable = true;
        node::taints::follow_conditions(&mut cordoned, now);
        return LeaveStep::Write(vec![Write::replace(&stored.clone().into(), cordoned)]);
    }
    let is_due =
        |pod: &&Arc<Pod>| !pod::is_finished(pod) && matches!(options.decide(pod), DrainDecision::Evicted(_));
    let mut awaited = None;
    for pod in snapshot.pods_on(name).filter(is_due) {
        match evict(snapshot, &request(pod.key()), now) {
            Ok(admitted) if !admitted.writes.is_empty() => return LeaveStep::Write(admitted.writes),
            Ok(_) => awaited = awaited.or(Some(format!("{} has not ended", pod.key()))),
            Err(refusal) => awaited = Some(refusal.to_string()),
        }
    }
    awaited
        .or_else(|| only_copy(snapshot, name))
        .map_or(LeaveStep::Done, LeaveStep::Wait)
}

/// Names a loaded image that only this node has.
fn only_copy(snapshot: &Snapshot, name: &str) -> Option<String> {
    let image = snapshot.list(Kind::LoadedImage, None).find(|image| {
        let holders = copies(image).iter().filter(|copy| copy.present);
        holders.map(|copy| copy.node.as_str()).eq([name])
    })?;
    let metadata = image.metadata();
    Some(format!(
        "no other node has the loaded image {} of the namespace {}",
        image_of(&metadata.name),
        metadata.namespace
    ))
}

/// Deletes the Node and its key. The machine has stopped its agent and all containers.
pub fn remove(snapshot: &Snapshot, stored: &Arc<Node>, now: Time) -> LeaveStep {
    match delete(snapshot, &request(stored.key()), now) {
        Ok(admitted) if admitted.writes.is_empty() => LeaveStep::Wait("the Node has finalizers".to_owned()),
        Ok(admitted) => LeaveStep::Write(admitted.writes),
        // Pods of DaemonSets still count as running, or hold a volume.
        Err(_) if !node::is_ready(stored) && !node::is_declared_off(stored) => {
            LeaveStep::Write(vec![Write::replace(
                &stored.clone().into(),
                node::taints::with_declared_off(stored),
            )])
        }
        Err(_) => LeaveStep::Wait("the servers have not given up the node's last pods".to_owned()),
    }
}

fn request(key: Key) -> DeleteRequest {
    DeleteRequest {
        key,
        options: DeleteOptions::default(),
    }
}
