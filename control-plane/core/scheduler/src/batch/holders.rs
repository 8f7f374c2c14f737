//! Makes the nodes of assigned pods the holders of their volumes.

use bosun_core::admission::node_loss_policy;
use bosun_core::plan::Plan;
use bosun_core::state::Write;
use bosun_core::volumes::holders;
use bosun_proto::Kind;

use super::Batch;
use super::trial::Assignment;

impl<'a> Batch<'a> {
    /// Adds the holder to the plan that binds the pod.
    pub(super) fn record_holder(&self, assignment: Assignment<'a>, plan: &mut Plan) {
        let volumes = &self.groups[assignment.group].requirements.volumes;
        if volumes.is_empty() {
            return;
        }
        let chosen = &self.node_infos[assignment.node_index];
        let policy = node_loss_policy::choose(self.snapshot, assignment.pod, volumes, chosen.node);
        let claims = volumes.on(chosen.node);
        holders::record(
            self.snapshot,
            assignment.pod,
            &claims,
            chosen.name(),
            Some(&policy),
            &mut plan.writes,
        );
    }

    /// Records the plan that binds one pod, with its holder. If an earlier plan of this batch changes the same volume, the pod is left to the
    /// next batch. Otherwise the pods of a claim would be rejected once for each new holder, and back off.
    pub(super) fn record_binding(&mut self, asked_by: usize, assignment: Assignment<'a>, mut plan: Plan) {
        self.record_holder(assignment, &mut plan);
        let mut of_volumes = plan
            .writes
            .iter()
            .filter(|write| write.kind() == Kind::PersistentVolume && !matches!(write, Write::Create(_)));
        if of_volumes.any(|write| self.changes_volume(&write.key().name)) {
            self.requeue(asked_by, self.now);
        } else {
            self.record(asked_by, assignment.pod, plan);
        }
    }

    fn changes_volume(&self, name: &str) -> bool {
        let mut writes = self.decisions.iter().flat_map(|decision| &decision.plan.writes);
        writes.any(|write| {
            matches!(write, Write::Replace { object, .. } if object.kind() == Kind::PersistentVolume && object.metadata().name == name)
        })
    }
}
