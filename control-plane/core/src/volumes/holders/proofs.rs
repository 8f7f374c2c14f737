//! The proofs that end or fence an idle holder.

use std::sync::Arc;
use std::time::Duration;

use bosun_proto::Resource;
use bosun_proto::core_v1::{Node, PersistentVolume};
use bosun_proto::node::ReleasedVolume;
use bosun_proto::volumes::VOLUMES_RELEASED;

use super::{Holder, held_by, is_idle, of, replace};
use crate::kinds::node;
use crate::state::{Snapshot, Write};

/// The write for an agent's answer to an order; `None` if the order no longer stands.
pub fn release(snapshot: &Snapshot, node: &str, released: &ReleasedVolume) -> Option<Write> {
    let volume = snapshot.find::<PersistentVolume>("", &released.name)?;
    let mut holders = of(volume);
    let position = holders
        .iter()
        .position(|holder| holder.node == node && holder.order == released.number)?;
    if is_idle(snapshot, volume, &holders[position]) {
        holders.remove(position);
    } else {
        // The order was for a flush, or has crossed a binding. The agent answers an order only once, so the end of the next pod needs
        // a new one.
        holders[position].order = 0;
    }
    replace(volume, &holders)
}

/// The writes for a node whose machine runs a new kernel.
pub fn after_reboot<'a>(snapshot: &'a Snapshot, node: &'a str) -> impl Iterator<Item = Write> {
    held_by(snapshot, node).filter_map(move |(volume, _)| {
        let mut holders = of(volume);
        holders.retain(|holder| holder.node != node || !is_idle(snapshot, volume, holder));
        replace(volume, &holders)
    })
}

/// Whether the node's last agent has signed off with nothing left to release.
pub fn has_signed_off_released(node: &Node) -> bool {
    node::is_signed_off(node) && node::condition(node, VOLUMES_RELEASED).is_some()
}

/// The write that records that a node can no longer write to a volume. `None` if that is recorded, if the holder is not idle, or if a
/// restored state may not know what the node does.
pub fn fence(snapshot: &Snapshot, volume: &Arc<PersistentVolume>, node: &str) -> Option<Write> {
    let mut holders = of(volume);
    let holder = holders.iter_mut().find(|holder| holder.node == node)?;
    if !is_idle(snapshot, volume, holder) || node::unknown_pods::is_set(snapshot.find::<Node>("", node)?) {
        return None;
    }
    holder.fenced = true;
    replace(volume, &holders)
}

/// The writes for a node that has certainly been lost for this long.
pub fn fences_of_lost_node(snapshot: &Snapshot, node: &Node, lost_for: Duration) -> Vec<Write> {
    let name = &node.metadata().name;
    held_by(snapshot, name)
        .filter(|(_, holder)| node::is_declared_off(node) || has_watchdog_expired(node, holder, lost_for))
        .filter_map(|(volume, _)| fence(snapshot, volume, name))
        .collect()
}

fn has_watchdog_expired(node: &Node, holder: &Holder, lost_for: Duration) -> bool {
    let Some(of_node) = node::watchdog_seconds(node).filter(|_| holder.watchdog_seconds > 0) else {
        return false;
    };
    let seconds = holder
        .delay_seconds
        .saturating_add(holder.watchdog_seconds.max(of_node));
    lost_for.as_secs() >= u64::from(seconds.unsigned_abs())
}
