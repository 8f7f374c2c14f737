//! Which pods make their node a holder of a volume.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::core_v1::{NodeLossPolicy, PersistentVolume, PersistentVolumeClaim, Pod, PodSpec, Volume};
use bosun_proto::{Resource, volumes};

use super::Holder;
use crate::kinds::{persistent_volume, persistent_volume_claim, pod};
use crate::state::Snapshot;

/// How a pod uses a volume that has holders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// It writes to built-in NFS by a claim for one node. Such pods may still run on several nodes.
    NfsWriter,
    /// It mounts a CSI volume by a claim for one node.
    OneNode,
    /// It mounts a CSI volume by a claim for many nodes.
    Shared,
}

/// How a pod uses the volume of one of its claims; `None` if that needs no holder.
pub(crate) fn access(pod: &Pod, claim: &PersistentVolumeClaim, volume: &PersistentVolume) -> Option<Access> {
    let source = persistent_volume::source(volume)?;
    let is_for_one_node = persistent_volume_claim::has_single_writer(claim);
    if source.csi.is_some() {
        return Some(if is_for_one_node {
            Access::OneNode
        } else {
            Access::Shared
        });
    }
    let export = source.nfs.as_ref()?;
    let spec = pod::spec(pod);
    let writes = spec.volumes.iter().any(|named| {
        volumes::claim_of(pod, named).is_some_and(|found| found.name == claim.metadata().name)
            && writes_to(spec, named)
    });
    (is_for_one_node && writes && !export.read_only).then_some(Access::NfsWriter)
}

/// Whether the pod has a volume that no other node gets without a proof about the pod's node.
pub(crate) fn is_single_writer(snapshot: &Snapshot, pod: &Pod) -> bool {
    let mut uses = volumes::claims_of(pod).filter_map(|named| {
        let claim = snapshot.find::<PersistentVolumeClaim>(&pod.metadata().namespace, &named.name)?;
        let volume =
            snapshot.find::<PersistentVolume>("", &persistent_volume_claim::spec(claim).volume_name)?;
        access(pod, claim, volume)
    });
    uses.any(|access| access != Access::Shared)
}

/// Whether a container may write to a volume of its pod, as far as the pod decides that.
pub fn writes_to(spec: &PodSpec, volume: &Volume) -> bool {
    let source = volume.volume_source.as_ref();
    let claim = source.and_then(|source| source.persistent_volume_claim.as_deref());
    let containers = spec.init_containers.iter().chain(&spec.containers);
    let mut mounts = containers.flat_map(|container| &container.volume_mounts);
    claim.is_none_or(|claim| !claim.read_only)
        && mounts.any(|mount| mount.name == volume.name && !mount.read_only)
}

/// The holder that a pod with this policy needs.
pub(super) fn holder(node: &str, access: Access, policy: Option<&NodeLossPolicy>) -> Holder {
    Holder {
        node: node.to_owned(),
        shared: access == Access::Shared,
        writers: usize::from(access == Access::NfsWriter),
        delay_seconds: policy.map_or(0, |policy| policy.delay_seconds),
        watchdog_seconds: policy.map_or(0, |policy| policy.watchdog_seconds),
        ..Holder::default()
    }
}

/// One holder for each pod that needs one.
pub(super) fn wanted_holders(snapshot: &Snapshot, volume: &PersistentVolume) -> Vec<Holder> {
    let Some(claim) = claim_of(snapshot, volume) else {
        return Vec::new();
    };
    let holders = assigned_pods(snapshot, claim).filter_map(|pod| {
        let policy = pod::status(pod).on_node_loss.as_ref();
        Some(holder(
            &pod::spec(pod).node_name,
            access(pod, claim, volume)?,
            policy,
        ))
    });
    holders.collect()
}

/// The nodes with pods that need a holder, each with the number of these pods.
pub(super) fn using_nodes<'a>(snapshot: &'a Snapshot, volume: &PersistentVolume) -> BTreeMap<&'a str, usize> {
    let mut nodes = BTreeMap::new();
    let Some(claim) = claim_of(snapshot, volume) else {
        return nodes;
    };
    for pod in assigned_pods(snapshot, claim).filter(|pod| access(pod, claim, volume).is_some()) {
        *nodes.entry(pod::spec(pod).node_name.as_str()).or_default() += 1;
    }
    nodes
}

fn claim_of<'a>(snapshot: &'a Snapshot, volume: &PersistentVolume) -> Option<&'a PersistentVolumeClaim> {
    let named = persistent_volume::spec(volume).claim_ref.as_ref()?;
    let claim: &PersistentVolumeClaim =
        snapshot.find::<PersistentVolumeClaim>(&named.namespace, &named.name)?;
    (persistent_volume_claim::spec(claim).volume_name == volume.metadata().name).then_some(claim)
}

/// The unfinished pods with this claim that an agent may have got.
fn assigned_pods<'a>(
    snapshot: &'a Snapshot,
    claim: &PersistentVolumeClaim,
) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
    let pods = snapshot.pods_with_claim(&claim.key());
    pods.filter(|pod| !pod::spec(pod).node_name.is_empty() && !pod::awaits_node_admission(pod))
}
