//! Chooses what happens to a pod when its node is cut off. The choice is recorded in the pod's status when the pod gets its
//! node, so that the servers and the agent follow the same one. docs/design/fencing.md has the table.

use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, NodeLossPolicy, PersistentVolume, Pod, Volume};
use bosun_proto::node_loss::{KEEP, ON_NODE_LOSS_ANNOTATION, PAUSE, STOP, WAIT, is_fenced};

use crate::kinds::pod::node_loss_times::{DELAY, PAUSE_LIMIT};
use crate::kinds::{node, persistent_volume, pod};
use crate::state::Snapshot;
use crate::volumes::{ClaimOnNode, PodVolumes};

/// The first format of entries whose readers all know the record.
const RECORDING_FORMAT: u32 = 6;

/// The record for a pod that gets this node. `None` while a server or the node's agent would not follow it.
pub fn choose(snapshot: &Snapshot, pod: &Pod, volumes: &PodVolumes, node: &Node) -> Option<NodeLossPolicy> {
    if snapshot.entry_format() < RECORDING_FORMAT || !node::follows_node_loss_policies(node) {
        return None;
    }
    let annotations = &pod.metadata().annotations;
    let action = match annotations.get(ON_NODE_LOSS_ANNOTATION) {
        Some(chosen) => chosen,
        None => default_action(pod, &volumes.on(node), node),
    };
    Some(NodeLossPolicy {
        action: action.to_owned(),
        delay_seconds: DELAY.seconds(annotations),
        pause_limit_seconds: if action == PAUSE {
            PAUSE_LIMIT.seconds(annotations)
        } else {
            0
        },
    })
}

fn default_action(pod: &Pod, claims: &[ClaimOnNode<'_>], node: &Node) -> &'static str {
    let is_on_node = |volume| persistent_volume::only_node(volume) == Some(node.metadata().name.as_str());
    if !is_fenced(pod) {
        KEEP
    } else if !claims.is_empty() && claims.iter().all(|claim| claim.volume.is_none_or(is_on_node)) {
        // No other node could run a replacement.
        WAIT
    } else if pod::spec(pod)
        .volumes
        .iter()
        .any(|volume| is_writable_nfs(pod, volume, claims))
    {
        // A frozen process keeps its locks on the NFS server, and they would block the replacement.
        STOP
    } else {
        PAUSE
    }
}

fn is_writable_nfs(pod: &Pod, volume: &Volume, claims: &[ClaimOnNode<'_>]) -> bool {
    let Some(source) = &volume.volume_source else {
        return false;
    };
    let is_writable_export = |volume: &PersistentVolume| {
        let export = persistent_volume::source(volume).and_then(|source| source.nfs.as_ref());
        export.is_some_and(|export| !export.read_only)
    };
    let by_claim = source.persistent_volume_claim.as_deref().is_some_and(|named| {
        let claim = claims.iter().find(|claim| claim.name == named.claim_name);
        !named.read_only
            && claim
                .and_then(|claim| claim.volume)
                .is_some_and(is_writable_export)
    });
    let is_writable = by_claim || source.nfs.as_ref().is_some_and(|export| !export.read_only);
    let spec = pod::spec(pod);
    let containers = spec.init_containers.iter().chain(&spec.containers);
    let mut mounts = containers.flat_map(|container| &container.volume_mounts);
    is_writable && mounts.any(|mount| mount.name == volume.name && !mount.read_only)
}
