//! Keeps a node for a pod while external provisioners create its volumes.
//!
//! The pod is nominated to the node, so each batch tries it before new pods and counts it there. Otherwise, replicas that must not share
//! a node could all get their volumes on one.

use super::Batch;
use super::trial::Assignment;
use crate::pod_plans;

impl<'a> Batch<'a> {
    /// Nominates assigned pods that start together, if one of them lacks a volume. False if they can be bound now.
    pub(super) fn await_provisioners(&mut self, asked_by: usize, assignments: &[Assignment<'a>]) -> bool {
        let lacks_volume = assignments.iter().any(|assignment| {
            let volumes = &self.groups[assignment.group].requirements.volumes;
            !volumes.is_empty()
                && !volumes
                    .to_provision(self.node_infos[assignment.node_index].node)
                    .is_empty()
        });
        if lacks_volume {
            for &Assignment {
                pod,
                group,
                node_index,
            } in assignments
            {
                let volumes = &self.groups[group].requirements.volumes;
                let node = self.node_infos[node_index].node;
                let plan = pod_plans::provision(pod, volumes, node, self.now);
                self.record(asked_by, pod, plan);
            }
        }
        lacks_volume
    }
}
