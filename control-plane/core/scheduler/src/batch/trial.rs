//! Gives several pods nodes on trial: each pod sees the pods before it, and all can be taken back.

use std::sync::Arc;

use bosun_proto::core_v1::Pod;

use super::Batch;

/// A pod with the node on which the batch counts it.
#[derive(Clone, Copy)]
pub(super) struct Assignment<'a> {
    pub(super) pod: &'a Arc<Pod>,
    pub(super) group: usize,
    pub(super) node_index: usize,
}

impl<'a> Batch<'a> {
    /// Assigns all pods, or none. `choose` gets a group and a pod, and returns the index of a node.
    pub(super) fn assign_all(
        &mut self,
        pods: &[&'a Arc<Pod>],
        mut choose: impl FnMut(&mut Self, usize, &'a Arc<Pod>) -> Option<usize>,
    ) -> Option<Vec<Assignment<'a>>> {
        let mut assignments = Vec::new();
        for &pod in pods {
            let group = self.group_of(pod);
            let Some(node_index) = choose(self, group, pod) else {
                if !assignments.is_empty() {
                    self.groups[group].forget_findings();
                }
                self.take_back(&assignments);
                return None;
            };
            let assignment = Assignment {
                pod,
                group,
                node_index,
            };
            self.assign(assignment);
            assignments.push(assignment);
        }
        Some(assignments)
    }

    /// Counts a pod on its node, for the pods after it.
    pub(super) fn assign(&mut self, assignment: Assignment<'a>) {
        let Assignment {
            pod,
            group,
            node_index,
        } = assignment;
        self.node_infos[node_index].take(&self.groups[group].requirements);
        let volumes = &self.groups[group].requirements.volumes;
        if volumes.take_slots(self.node_infos[node_index].node, &mut self.taken_storage) {
            self.latest = None;
        }
        self.placed.push((pod, node_index));
        self.count(pod, node_index, 1);
    }

    /// Undoes the latest assignments.
    pub(super) fn take_back(&mut self, assignments: &[Assignment<'a>]) {
        for &Assignment {
            pod,
            group,
            node_index,
        } in assignments.iter().rev()
        {
            self.node_infos[node_index].give_back(&self.groups[group].requirements);
            let volumes = &self.groups[group].requirements.volumes;
            volumes.give_back_slots(self.node_infos[node_index].node, &mut self.taken_storage);
            self.placed.pop();
            self.count(pod, node_index, -1);
            self.groups[group].forget_findings();
            self.chunk = None;
            self.latest = None;
        }
    }

    /// Updates the counts that assignments of later pods depend on.
    fn count(&mut self, pod: &'a Pod, node_index: usize, more: i16) {
        let node = self.node_infos[node_index].node;
        self.anti_affinity.note(&self.node_infos, pod, node, more.into());
        for topology_counts in self
            .groups
            .iter_mut()
            .filter_map(|it| it.topology_counts.as_mut())
        {
            topology_counts.count(self.snapshot, pod, (node_index, node), more.into());
        }
        if let Some(owner) = self.spread_by(pod) {
            self.owners
                .of(self.snapshot, &self.node_infos, owner)
                .add(node_index, more);
        }
    }
}
