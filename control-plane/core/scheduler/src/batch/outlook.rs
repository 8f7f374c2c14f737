//! Where waiting pods will have room once the pods have ended that end by themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::kinds::job::gang;
use bosun_core::kinds::pod;
use bosun_core::resource_amounts::{NO_AMOUNTS, ResourceAmounts};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::trial::Assignment;
use super::{Batch, hash, start};
use crate::preemption::wants_a_port_of;
use crate::{pod_end, topology_filters};

/// The requests of the pods of a trial, by node index.
pub(super) type Planned = BTreeMap<usize, ResourceAmounts>;

impl<'a> Batch<'a> {
    /// Whether a waiting pod, with its gang, fits beside the pods that never end.
    pub(crate) fn will_fit(&mut self, pod: &'a Arc<Pod>) -> bool {
        let gang = gang::job_uid(pod).and_then(|job| Some((job, self.needed_by_gang(job)?)));
        let (pods, needed) = match gang {
            Some((job, needed @ 2..)) => (self.waiting_in_gang(job), needed),
            _ => (vec![pod], 1),
        };
        pods.get(..needed)
            .is_some_and(|pods| self.will_fit_together(pods))
    }

    /// Whether these pods, which are alike, fit at once beside the pods that never end.
    pub(super) fn will_fit_together(&mut self, pods: &[&'a Arc<Pod>]) -> bool {
        let group = self.group_of(pods[0]);
        if pods.len() >= self.groups[group].hopeless_from {
            return false;
        }
        let fits = match pods {
            [pod] => self.future_nodes(group, pod, &Planned::new()).next().is_some(),
            _ => self
                .plan_ahead(pods, |batch, group, pod, planned| {
                    batch.future_nodes(group, pod, planned).next()
                })
                .is_some(),
        };
        if !fits {
            self.groups[group].hopeless_from = pods.len();
        }
        fits
    }

    /// Finds a node for each pod, and leaves the batch as it was.
    pub(super) fn plan_ahead(
        &mut self,
        pods: &[&'a Arc<Pod>],
        choose: impl Fn(&Self, usize, &Pod, &Planned) -> Option<usize>,
    ) -> Option<(Vec<Assignment<'a>>, Planned)> {
        let mut planned = Planned::new();
        let assignments = self.assign_all(pods, |batch, group, pod| {
            let node_index = choose(batch, group, pod, &planned)?;
            planned
                .entry(node_index)
                .or_default()
                .add(&batch.groups[group].requirements.requests);
            Some(node_index)
        })?;
        self.take_back(&assignments);
        Some((assignments, planned))
    }

    pub(super) fn future_nodes(
        &self,
        group: usize,
        pod: &Pod,
        planned: &Planned,
    ) -> impl Iterator<Item = usize> {
        let (before, after) = self.groups[group]
            .fits
            .split_at(start(&self.groups[group], hash(&pod.metadata().uid)));
        let nodes = after.iter().chain(before).map(|fit| fit.node_index);
        nodes.filter(move |node_index| self.will_have_room(group, *node_index, planned))
    }

    /// Whether a pod of the group can run on the node once the pods there have ended that end by themselves.
    pub(super) fn will_have_room(&self, group: usize, node_index: usize, planned: &Planned) -> bool {
        let mut staying = planned.get(&node_index).cloned().unwrap_or_default();
        let (ports, node_info) = (
            &self.groups[group].requirements.host_ports,
            &self.node_infos[node_index],
        );
        let collides_with_gang = !staying.is_empty() && ports.iter().any(|port| port.is_on(node_info.node));
        if collides_with_gang || !self.fits_beside(group, node_index, staying.clone()) {
            return false;
        }
        if !self.will_suit_neighbours(group, node_index, planned) {
            return false;
        }
        let running = node_info.running_pods().iter();
        for held in running.filter(|held| !pod_end::is_expected(self.snapshot, held.pod, self.now)) {
            if wants_a_port_of(ports, held.pod, node_info.node) {
                return false;
            }
            if pod::ends_by_itself(held.pod) {
                staying.add(&held.holds);
            }
        }
        self.fits_beside(group, node_index, staying)
    }

    /// Whether a pod of the group can run on the node beside `staying` and the pods that never end. Reads no pods.
    fn fits_beside(&self, group: usize, node_index: usize, mut staying: ResourceAmounts) -> bool {
        let node_info = &self.node_infos[node_index];
        staying.add(&self.snapshot.lasting_usage(node_info.name()));
        staying.add(self.reservations.lasting.get(&node_index).unwrap_or(&NO_AMOUNTS));
        staying.leaves_room(node_info.allocatable, &self.groups[group].requirements.requests)
            && self.groups[group].may_use(node_index)
    }

    /// Whether the rules between pods allow a pod of the group on the node, once its rivals have ended that are expected to end.
    fn will_suit_neighbours(&self, group: usize, node_index: usize, planned: &Planned) -> bool {
        if !self.groups[group].depends_on_others() {
            return true;
        }
        let node = self.node_infos[node_index].node;
        let counts = self.groups[group].topology_counts.as_ref();
        // The planned pods were assigned last. They start together with this pod, so their end does not help.
        let planned_pods: usize = planned
            .values()
            .filter_map(|it| usize::try_from(it.pods).ok())
            .sum();
        let (earlier, peers) = self.placed.split_at(self.placed.len() - planned_pods);
        counts.is_none_or(|counts| topology_filters::explain_spread_and_affinity(counts, node).is_none())
            && self.rivals_among(group, node_index, peers).is_empty()
            && self
                .rivals(group, node_index, earlier)
                .all(|rival| pod_end::is_expected(self.snapshot, rival, self.now))
    }
}
