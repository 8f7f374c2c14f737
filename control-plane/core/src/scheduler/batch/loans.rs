//! Lends reserved room to other namespaces, so that one team's waiting pod does not keep the cluster idle for all.
//!
//! A borrowing pod may delay the waiting one, but cannot starve it: a loan lasts only while pods are in the way that have not borrowed.

use std::collections::BTreeSet;

use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::Batch;
use super::backfill::{NEVER, room_at, start};

/// A pod that gets its room within this time is not delayed by a loan.
const LEND_AFTER_SECONDS: i64 = 30;

/// Who may borrow the room of a reservation.
#[derive(Clone, Copy)]
pub(super) struct Loan<'a> {
    lender: &'a str,
    /// Namespaces with a smaller weighted share may borrow.
    below_share: i128,
}

impl Loan<'_> {
    pub(super) fn is_open_to(&self, namespace: &str, weighted_share: i128) -> bool {
        namespace != self.lender && weighted_share < self.below_share
    }
}

/// When a waiting pod begins to lend its room to namespaces with smaller shares.
pub(super) fn begins_at(pod: &Pod) -> Time {
    let created = pod.metadata().creation_timestamp.unwrap_or_default();
    created.plus_seconds(LEND_AFTER_SECONDS)
}

impl<'a> Batch<'a> {
    /// The loan of the reservation on these nodes. `holder` is one of its pods.
    pub(super) fn loan(&self, holder: &'a Pod, nodes: &BTreeSet<usize>) -> Loan<'a> {
        let lender = holder.metadata().namespace.as_str();
        let begin = begins_at(holder);
        let below_share = if self.are_in_the_way(nodes, |pod| pod.metadata().namespace == lender) {
            i128::MAX
        } else if self.now >= begin && self.are_in_the_way(nodes, |pod| start(pod, self.now) < begin.seconds)
        {
            let mut held = self.reserving.get(lender).cloned().unwrap_or_default();
            held.add(self.usage(lender));
            self.weighted_share(lender, &held)
        } else {
            0
        };
        Loan { lender, below_share }
    }

    /// Whether the reservation would lack room even after all pods but the selected ones have ended.
    fn are_in_the_way(&self, nodes: &BTreeSet<usize>, selects: impl Fn(&Pod) -> bool) -> bool {
        let end_of = |pod: &Pod| if selects(pod) { NEVER } else { 0 };
        let mut node_infos = nodes.iter().map(|node_index| &self.node_infos[*node_index]);
        node_infos.any(|node_info| room_at(node_info, &node_info.reserved(), end_of) == NEVER)
    }
}
