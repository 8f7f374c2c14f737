//! Moves a volume on shared storage to another node only on proof that the earlier node can write no more. The section "Volumes" of
//! docs/design/fencing.md has the rules, and why they are enough.

mod assignment;
mod ended_writers;
mod proofs;
mod usage;

use std::sync::Arc;

use bosun_proto::core_v1::{Node, PersistentVolume};
use bosun_proto::node::ReleaseOrder;
use bosun_proto::{Object, Resource, Time};

use crate::kinds::{node, volume_holder};
use crate::state::{Snapshot, Write};

pub use crate::kinds::volume_holder::{Holder, is_readable, of};
pub(super) use assignment::AllowedNodes;
pub use assignment::record;
pub(crate) use assignment::recorded_volumes;
pub use proofs::{after_reboot, fence, fences_of_lost_node, has_signed_off_released, release};
pub(crate) use usage::is_single_writer;
pub use usage::writes_to;

/// Whether some node may still write to the volume.
pub fn is_held(volume: &PersistentVolume) -> bool {
    !is_readable(volume) || of(volume).iter().any(|holder| !holder.fenced)
}

/// Whether the release is ordered, and no pod has needed the holder since. A binding that ends this also changes the volume, unless the
/// holder is shared.
pub fn is_idle(snapshot: &Snapshot, volume: &PersistentVolume, holder: &Holder) -> bool {
    holder.order != 0
        && holder.writers == 0
        && !usage::using_nodes(snapshot, volume).contains_key(holder.node.as_str())
}

/// The volumes that a node holds, each with the node's entry.
fn held_by<'a>(
    snapshot: &'a Snapshot,
    node: &'a str,
) -> impl Iterator<Item = (&'a Arc<PersistentVolume>, Holder)> {
    snapshot.volumes_held_by(node).filter_map(move |volume| {
        let holder = of(volume).into_iter().find(|holder| holder.node == node)?;
        Some((volume, holder))
    })
}

/// A volume that no other node gets without a proof about this node.
pub(crate) fn awaiting_proof<'a>(snapshot: &'a Snapshot, node: &'a str) -> Option<&'a Arc<PersistentVolume>> {
    let (volume, _) = held_by(snapshot, node).find(|(_, holder)| !holder.fenced && !holder.shared)?;
    Some(volume)
}

/// A volume that no pod of the node needs any more, and that the node has not released.
pub(crate) fn awaiting_release<'a>(
    snapshot: &'a Snapshot,
    node: &'a str,
) -> Option<&'a Arc<PersistentVolume>> {
    let mut volumes =
        held_by(snapshot, node).filter_map(|(volume, holder)| (!holder.fenced).then_some(volume));
    volumes.find(|volume| !usage::using_nodes(snapshot, volume).contains_key(node))
}

/// Whether the node may have a mount of a volume that was taken from it.
pub fn has_stale_mounts(snapshot: &Snapshot, node: &str) -> bool {
    held_by(snapshot, node).any(|(_, holder)| holder.fenced)
}

/// Makes a node ready. One that was declared off stays out of service while it may have stale mounts.
pub fn make_ready(snapshot: &Snapshot, node: &mut Node, now: Time) {
    if has_stale_mounts(snapshot, &node.metadata().name) {
        node::taints::keep_until_released(node);
    }
    node::make_ready(node, now);
}

/// The volumes that the agent of a node has to release.
pub fn orders(snapshot: &Snapshot, node: &str) -> Vec<ReleaseOrder> {
    held_by(snapshot, node)
        .filter(|(_, holder)| holder.order != 0)
        .map(|(volume, holder)| ReleaseOrder {
            volume: Some(volume.as_ref().clone()),
            number: holder.order,
        })
        .collect()
}

/// The write that brings the holders in line with the pods: it adds those that no binding has recorded, orders releases and flushes, and
/// removes idle holders from which no answer will come.
pub fn follow_pods(snapshot: &Snapshot, volume: &Arc<PersistentVolume>) -> Option<Write> {
    let using = usage::using_nodes(snapshot, volume);
    let mut holders = of(volume);
    holders.retain_mut(|holder| {
        if using.contains_key(holder.node.as_str()) {
            return true;
        }
        if holder.order == 0 || holder.writers > 0 {
            holder.order = snapshot.version();
            holder.writers = 0;
            return true;
        }
        let node = snapshot.find::<Node>("", &holder.node);
        node.is_some_and(|node| !has_signed_off_released(node))
    });
    for wanted in usage::wanted_holders(snapshot, volume) {
        add(&mut holders, wanted);
    }
    ended_writers::order_flushes(snapshot, volume, &using, &mut holders);
    if volume_holder::awaits_rebuild(volume) {
        return Some(overwrite(volume, &holders));
    }
    replace(volume, &holders)
}

/// Adds the holder that one more pod needs. That withdraws an order to its node.
fn add(holders: &mut Vec<Holder>, mut wanted: Holder) {
    let Some(known) = holders.iter_mut().find(|known| known.node == wanted.node) else {
        return holders.push(wanted);
    };
    wanted.shared &= known.shared;
    if wanted.writers > 0 {
        // The extra writer stands for those that the withdrawn order has covered, so that the controller orders their flush again.
        let withdrawn = usize::from(known.order != 0);
        wanted.writers = known.writers.saturating_add(wanted.writers + withdrawn);
    }
    wanted.delay_seconds = wanted.delay_seconds.max(known.delay_seconds);
    wanted.watchdog_seconds = match (wanted.watchdog_seconds, known.watchdog_seconds) {
        (0, _) | (_, 0) => 0,
        (new, old) => new.max(old),
    };
    *known = wanted;
}

/// The write that gives a volume these holders; `None` if it has them, or if its record is unreadable.
fn replace(volume: &Arc<PersistentVolume>, holders: &[Holder]) -> Option<Write> {
    (is_readable(volume) && of(volume) != holders).then(|| overwrite(volume, holders))
}

fn overwrite(volume: &Arc<PersistentVolume>, holders: &[Holder]) -> Write {
    let mut changed = volume.as_ref().clone();
    volume_holder::set(&mut changed, holders);
    Write::replace(&Object::from(volume.clone()), changed)
}
