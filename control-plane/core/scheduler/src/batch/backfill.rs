//! Finds reserved nodes that a pod may use. [`crate::reservation`] has the rules.

use bosun_core::resource_amounts::ResourceAmounts;
use bosun_proto::core_v1::Pod;

use super::{Batch, explain_neighbours};
use crate::filters;
use crate::pod_end::PodEnd;
use crate::reservation;

impl Batch<'_> {
    /// A node from which only reservations keep the pod, if all of them admit it.
    pub(super) fn gap_for(&self, group: usize, pod: &Pod) -> Option<usize> {
        if self.reservations.by_node.is_empty() {
            return None;
        }
        let end = PodEnd::of(self.snapshot, pod, self.now);
        let has_gap = |node_index: &usize| self.has_gap(group, *node_index, end);
        let mut exclusions = self.groups[group].exclusions.iter();
        // Anti-affinity also closes the other nodes of a zone.
        if exclusions.any(|exclusion| exclusion.window.admits(end, self.now)) {
            self.groups[group]
                .fits
                .iter()
                .map(|fit| fit.node_index)
                .find(has_gap)
        } else {
            self.reservations.by_node.keys().copied().find(has_gap)
        }
    }

    fn has_gap(&self, group: usize, node_index: usize, end: PodEnd) -> bool {
        let group = &self.groups[group];
        let requirements = &group.requirements;
        if !self.may_take(node_index, &requirements.requests, end) || !group.may_use(node_index) {
            return false;
        }
        let node_info = &self.node_infos[node_index];
        let reservations = self.reservations.on(node_index);
        // Room that is kept after a preemption or for a lost pod is in no gap: it is needed at any moment.
        let mut taken = node_info.unavailable_to(requirements).into_owned();
        for reservation in reservations {
            taken.subtract(&reservation.wanted);
        }
        let has_ports = if reservations.iter().all(|it| it.window.admits(end, self.now)) {
            filters::has_unused_ports(requirements, node_info)
        } else {
            filters::has_free_ports(requirements, node_info)
        };
        taken == *node_info.used()
            && has_ports
            && group
                .exclusions_at(node_info.node)
                .all(|window| window.admits(end, self.now))
            && explain_neighbours(&self.anti_affinity, group, node_info).is_none()
    }

    /// Whether the node and its reservations leave these requests to a pod with this end.
    pub(super) fn may_take(&self, node_index: usize, requests: &ResourceAmounts, end: PodEnd) -> bool {
        let node_info = &self.node_infos[node_index];
        let available =
            || reservation::available(&node_info.free(), self.reservations.on(node_index), end, self.now);
        node_info.used().leaves_room(node_info.allocatable, requests)
            && reservation::fits(requests, &available())
    }
}
