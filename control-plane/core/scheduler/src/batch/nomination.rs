//! Which nodes a pod or gang reserves, and which pods are in its way there. [`super::reservations`] says when it does.

use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_proto::core_v1::Pod;

use super::Batch;
use super::outlook::Planned;
use super::trial::Assignment;
use crate::domains::Placed;
use crate::pod_end::{self, PodEnd};
use crate::preemption::wants_a_port_of;
use crate::reservation::{self, Occupant, Reservation, Window};

/// This many nodes are compared for a reservation. Each comparison reads all pods of the node.
const COMPARED_NODES_MAX: usize = 10;

/// The reservations of one pod or gang.
pub(super) struct Nomination<'a> {
    /// Never empty.
    pub(super) assignments: Vec<Assignment<'a>>,
    /// With the indexes of their nodes.
    pub(super) reservations: Vec<(usize, Reservation)>,
    /// All these reservations have this window.
    pub(super) window: Window,
}

impl<'a> Batch<'a> {
    /// What the pods would reserve. `None` if they do not fit beside the pods that never end.
    pub(super) fn nomination(&mut self, pods: &[&'a Arc<Pod>]) -> Option<Nomination<'a>> {
        let (assignments, planned) = self.plan_ahead(pods, Self::node_to_reserve)?;
        let Assignment { pod, group, .. } = *assignments.first()?;
        let end = PodEnd::of(self.snapshot, pod, self.now);
        let mut reservations = Vec::new();
        for (node_index, wanted) in planned {
            let node_info = &self.node_infos[node_index];
            let occupants = self.occupants(group, node_index, &self.placed);
            let mut reservation =
                Reservation::new(wanted, pod_end::created(pod), &node_info.free(), &occupants);
            let ahead = self.reservations.on(node_index).iter().map(|it| it.window);
            let ahead = ahead.chain(self.groups[group].exclusions_at(node_info.node));
            reservation.window = reservation.window.behind(ahead, end);
            reservations.push((node_index, reservation));
        }
        let window = reservations
            .iter()
            .map(|(_, it)| it.window)
            .reduce(Window::together_with)?;
        for (_, reservation) in &mut reservations {
            reservation.window = window;
        }
        Some(Nomination {
            assignments,
            reservations,
            window,
        })
    }

    /// The node that the pod has reserved before, because a reservation that moves might never get its room. Otherwise the node that
    /// is likely to have room first, if possible one without a reservation.
    pub(super) fn node_to_reserve(&self, group: usize, pod: &Pod, planned: &Planned) -> Option<usize> {
        let soonest = |nodes: &mut dyn Iterator<Item = usize>| {
            nodes
                .take(COMPARED_NODES_MAX)
                .min_by_key(|node_index| self.likely_room_at(group, *node_index))
        };
        let nodes = || self.future_nodes(group, pod, planned);
        // If an older reservation has taken that node, the two swap.
        let before = self.nominated(pod);
        let swapped = before.and_then(|before| self.reservations.vacated.get(&before).copied());
        swapped
            .into_iter()
            .chain(before)
            .find(|node_index| self.will_have_room(group, *node_index, planned))
            .or_else(|| soonest(&mut nodes().filter(|node_index| self.is_unreserved(group, *node_index))))
            .or_else(|| soonest(&mut nodes()))
    }

    fn is_unreserved(&self, group: usize, node_index: usize) -> bool {
        let node_info = &self.node_infos[node_index];
        *node_info.unavailable_to(&self.groups[group].requirements) == *node_info.used()
    }

    /// A guess when the node has room for a pod of the group: each pod runs for as long again as it has run, or until its deadline.
    fn likely_room_at(&self, group: usize, node_index: usize) -> i64 {
        let likely_end = |occupant: &Occupant| {
            let age = self.now.seconds.saturating_sub(occupant.since);
            occupant.deadline.min(self.now.seconds.saturating_add(age))
        };
        reservation::room_at(
            &self.groups[group].requirements.requests,
            &self.node_infos[node_index].free(),
            &self.occupants(group, node_index, &[]),
            likely_end,
        )
    }

    /// The pods whose end a pod of the group may wait for on the node: those in the snapshot, and those of `placed`.
    pub(super) fn occupants(&self, group: usize, node_index: usize, placed: &[Placed<'a>]) -> Vec<Occupant> {
        let node_info = &self.node_infos[node_index];
        let ports = &self.groups[group].requirements.host_ports;
        let occupant = |pod: &Pod, holds: ResourceAmounts| {
            pod_end::is_expected(self.snapshot, pod, self.now).then(|| Occupant {
                holds,
                since: pod_end::start(pod, self.now),
                deadline: pod_end::deadline(self.snapshot, pod, self.now),
                is_rival: wants_a_port_of(ports, pod, node_info.node),
            })
        };
        let stored = node_info
            .running_pods()
            .iter()
            .map(|held| occupant(held.pod, held.holds.clone()));
        let new = placed
            .iter()
            .filter(|(_, placed_on)| *placed_on == node_index)
            .map(|(pod, _)| occupant(pod, ResourceAmounts::of_pod(pod::spec(pod))));
        // What a rival holds is on another node, or counted above.
        let rivals = self.rivals(group, node_index, placed).map(|pod| {
            Some(Occupant {
                is_rival: true,
                ..occupant(pod, ResourceAmounts::default())?
            })
        });
        stored.chain(new).chain(rivals).flatten().collect()
    }
}
