//! The flush that a holder owes when one of its NFS writers has ended while others go on. A release covers the last writer.

use std::collections::BTreeMap;

use bosun_proto::core_v1::PersistentVolume;

use super::{Holder, of};
use crate::kinds::persistent_volume;
use crate::state::Snapshot;

/// Whether a holder that has `writers` pods now may still have buffered writes of a pod that has ended.
pub(super) fn owes_flush(holder: &Holder, writers: usize) -> bool {
    holder.order != 0 || holder.writers > writers
}

/// Sets the count and the order of each holder that has writers. `using` has the number of pods on each node.
pub(super) fn order_flushes(
    snapshot: &Snapshot,
    volume: &PersistentVolume,
    using: &BTreeMap<&str, usize>,
    holders: &mut [Holder],
) {
    if persistent_volume::source(volume).is_none_or(|source| source.nfs.is_none()) {
        return;
    }
    let stored = of(volume);
    for holder in holders {
        let Some(&writers) = using.get(holder.node.as_str()) else {
            continue;
        };
        let recorded = stored.iter().find(|recorded| recorded.node == holder.node);
        holder.writers = writers;
        holder.order = match recorded.filter(|recorded| owes_flush(recorded, writers)) {
            // A standing order does not cover a writer that has ended after it.
            Some(recorded) if recorded.writers > writers => snapshot.version(),
            Some(recorded) => recorded.order,
            None => 0,
        };
    }
}
