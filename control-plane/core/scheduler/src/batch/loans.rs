//! Lends reserved room to other namespaces, so that one team's waiting pod does not keep the cluster idle for all.
//!
//! Nobody knows how long a pod without a deadline runs, so a borrowing pod may delay the waiting one. It cannot starve it: a loan needs
//! a pod in the way that has run for half of the wait. If pods run for a time T at most, loans end after 2 T, and the wait after 3 T.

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

/// How soon the time alone may open a loan of this waiting pod. The pauses grow with its wait.
pub(super) fn recheck_seconds(pod: &Pod, now: Time) -> i64 {
    match waited_seconds(pod, now) {
        waited @ ..LEND_AFTER_SECONDS => LEND_AFTER_SECONDS - waited,
        waited => waited / 4,
    }
}

fn waited_seconds(pod: &Pod, now: Time) -> i64 {
    now.seconds - pod.metadata().creation_timestamp.unwrap_or(now).seconds
}

impl<'a> Batch<'a> {
    /// The loan of the reservation on these nodes. `holder` is one of its pods.
    pub(super) fn loan(&self, holder: &'a Pod, nodes: &BTreeSet<usize>) -> Loan<'a> {
        let lender = holder.metadata().namespace.as_str();
        let waited = waited_seconds(holder, self.now);
        let is_long = |pod: &Pod| start(pod, self.now) <= self.now.seconds - waited / 2;
        let below_share = if self.are_in_the_way(nodes, |pod| pod.metadata().namespace == lender) {
            i128::MAX
        } else if waited >= LEND_AFTER_SECONDS && self.are_in_the_way(nodes, is_long) {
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
