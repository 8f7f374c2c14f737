//! Counts the pods of one owner by node, so that they are spread.

use std::collections::BTreeMap;

use bosun_core::kinds::pod;
use bosun_core::state::Snapshot;

use super::node_info::{self, NodeInfo};

/// About this many pods of an owner are counted. Of more, only every second, third and so on: pods with neighbouring
/// names were created at the same time.
const SIBLINGS_MAX: usize = 100;
/// At most this many pods are read for that, however many there are. They were created over a long enough time to be
/// a fair sample.
const LOOKED_AT_MAX: usize = 1_000;

/// The owners whose pods the batch has handled, with the counts of their pods, including those that the batch has
/// assigned.
#[derive(Default)]
pub(crate) struct Owners<'a>(BTreeMap<&'a str, Siblings>);

/// The pods of one owner.
#[derive(Default)]
pub(crate) struct Siblings {
    /// By node index. Small numbers, because each of the Jobs in a batch has a list for all nodes.
    counts: Vec<u16>,
    /// The most on one node.
    most: u16,
}

impl<'a> Owners<'a> {
    /// The siblings of the pods of this owner.
    pub(crate) fn of(
        &mut self,
        snapshot: &Snapshot,
        node_infos: &[NodeInfo<'_>],
        owner: &'a str,
    ) -> &mut Siblings {
        self.0.entry(owner).or_insert_with(|| {
            let mut siblings = Siblings {
                counts: vec![0; node_infos.len()],
                most: 0,
            };
            let looked_at = snapshot.count_open_pods_of(owner).min(LOOKED_AT_MAX);
            let placed = snapshot
                .open_pods_of(owner)
                .take(looked_at)
                .step_by(looked_at.div_ceil(SIBLINGS_MAX).max(1))
                .filter(|pod| pod::is_active(pod))
                .filter_map(|pod| node_info::find(node_infos, &pod::spec(pod).node_name));
            placed.for_each(|node_index| siblings.add(node_index, 1));
            siblings
        })
    }
}

impl Siblings {
    /// Adds pods, or takes some back. The highest number never shrinks, which is exact enough for a score.
    pub(crate) fn add(&mut self, node_index: usize, more: i16) {
        if let Some(count) = self.counts.get_mut(node_index) {
            *count = count.saturating_add_signed(more);
            self.most = self.most.max(*count);
        }
    }

    /// The number of pods on the node, and the highest number on any node.
    pub(crate) fn at(&self, node_index: usize) -> (i64, i64) {
        let here = self.counts.get(node_index).copied().unwrap_or(0);
        (here.into(), self.most.into())
    }
}
