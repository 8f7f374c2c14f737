//! The steps by which a node leaves its cluster, for `bosun cluster leave`. The servers take them, because a node may not change objects.

use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Node, PersistentVolume};
use bosun_proto::images::{copies, image_of};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::node_loss::waits_for_its_node;
use bosun_proto::{Key, Kind, Resource, Time};

use super::drain::{DrainOptions, DrainStep, stays, unfinished_job};
use super::{DeleteRequest, delete, evict};
use crate::kinds::{node, persistent_volume, pod};
use crate::state::{Snapshot, Write};
use crate::volumes::{ephemeral, holders};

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
pub fn obstacles(snapshot: &Snapshot, name: &str, options: DrainOptions, now: Time) -> Vec<String> {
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
    // Only the agent can confirm the end of these pods, but they would outlast the agent.
    let daemons = snapshot
        .pods_on(name)
        .filter(|pod| stays(pod) && (waits_for_its_node(pod) || holders::is_single_writer(snapshot, pod)))
        .map(|pod| {
            format!(
                "{} of a DaemonSet has a single-writer volume or the policy `wait`, so it has to end before the agent does: take the \
                 DaemonSet off this node, for example with a nodeSelector",
                pod.key()
            )
        });
    let mut found: Vec<String> = volumes.chain(daemons).collect();
    if let DrainStep::Refuse(pods) = next_step(snapshot, name, options, now) {
        found.extend(pods);
    }
    found
}

/// Leaves finished pods out, because they are deleted with the Node.
fn next_step(snapshot: &Snapshot, name: &str, options: DrainOptions, now: Time) -> DrainStep {
    let pods: Vec<_> = snapshot
        .pods_on(name)
        .filter(|pod| !pod::is_finished(pod))
        .cloned()
        .collect();
    let jobs = pods
        .iter()
        .filter_map(|pod| snapshot.find_key::<Job>(&unfinished_job(pod)?).cloned());
    options.next_step(&pods, &jobs.collect::<Vec<_>>(), now)
}

/// Cordons and drains the node. Then waits until the node has released its volumes, and other nodes have its loaded images.
pub fn drain(snapshot: &Snapshot, stored: &Arc<Node>, options: DrainOptions, now: Time) -> LeaveStep {
    let name = &stored.metadata().name;
    if !node::spec(stored).unschedulable {
        let mut cordoned = stored.as_ref().clone();
        cordoned.spec.get_or_insert_default().unschedulable = true;
        node::taints::follow_conditions(&mut cordoned, now);
        return LeaveStep::Write(vec![Write::replace(&stored.clone().into(), cordoned)]);
    }
    let evicted = match next_step(snapshot, name, options, now) {
        DrainStep::Refuse(obstacles) => return LeaveStep::Wait(obstacles.join("; ")),
        DrainStep::Wait(jobs) => return LeaveStep::Wait(jobs),
        DrainStep::Evict(pods) => pods,
    };
    let mut awaited = None;
    for (pod, _) in evicted {
        match evict(snapshot, &request(pod.key()), now) {
            Ok(admitted) if !admitted.writes.is_empty() => return LeaveStep::Write(admitted.writes),
            Ok(_) => awaited = awaited.or(Some(format!("{} has not ended", pod.key()))),
            Err(refusal) => awaited = Some(refusal.to_string()),
        }
    }
    awaited
        .or_else(|| unreleased_volume(snapshot, name))
        .or_else(|| only_copy(snapshot, name))
        .map_or(LeaveStep::Done, LeaveStep::Wait)
}

fn unreleased_volume(snapshot: &Snapshot, name: &str) -> Option<String> {
    Some(format!(
        "the node has not released {}, and may still write to it: its agent has to run, and to reach the storage",
        holders::awaiting_release(snapshot, name)?.key()
    ))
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

/// Deletes the Node and its key. The machine has stopped its agent and all containers. But its kernel still runs and may write to
/// a volume, so this never declares the machine off.
pub fn remove(snapshot: &Snapshot, stored: &Arc<Node>, now: Time) -> LeaveStep {
    match delete(snapshot, &request(stored.key()), now) {
        Ok(admitted) if admitted.writes.is_empty() => LeaveStep::Wait("the Node has finalizers".to_owned()),
        Ok(admitted) => LeaveStep::Write(admitted.writes),
        Err(refusal) => LeaveStep::Wait(refusal.to_string()),
    }
}

fn request(key: Key) -> DeleteRequest {
    DeleteRequest {
        key,
        options: DeleteOptions::default(),
    }
}
