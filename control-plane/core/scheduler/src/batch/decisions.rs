//! Collects the plans of a batch, within their limits.

use std::sync::Arc;

use bosun_core::plan::Plan;
use bosun_core::volumes::ephemeral;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::Batch;
use crate::pod_plans;

/// A batch ends after this many plans that give or reserve nodes; the next batch handles the remaining pods. As many
/// again may only say why pods wait. These count apart, so that pods without a chance do not keep others from their turn.
pub const BATCH_PLANS_MAX: usize = 1_000;

/// A plan with the position of its key.
pub(crate) struct Decision<'a> {
    pub(crate) asked_by: usize,
    pub(crate) plan: Plan,
    pub(crate) pod: &'a Arc<Pod>,
}

impl<'a> Batch<'a> {
    pub(crate) fn is_full(&self) -> bool {
        self.decisions.len() >= BATCH_PLANS_MAX + self.explanations
    }

    pub(super) fn record(&mut self, asked_by: usize, pod: &'a Arc<Pod>, plan: Plan) {
        if !plan.is_empty() {
            self.decisions.push(Decision { asked_by, plan, pod });
        }
    }

    /// Asks for another decision about the key at this position.
    pub(crate) fn requeue(&mut self, asked_by: usize, at: Time) {
        let earliest = self.requeue_at.entry(asked_by).or_insert(at);
        *earliest = at.min(*earliest);
    }

    /// Writes why these pods have no node, and takes their nominations away.
    pub(super) fn leave_waiting(&mut self, asked_by: usize, pods: &[&'a Arc<Pod>], message: &str) {
        for pod in pods {
            if let Some(due) = ephemeral::claims_due_at(self.snapshot, pod).filter(|due| *due > self.now) {
                self.requeue(asked_by, due);
                continue;
            }
            if self.explanations == BATCH_PLANS_MAX {
                return self.requeue(asked_by, self.now);
            }
            let plan = pod_plans::unschedulable(pod, message, "", false, self.now);
            self.explanations += usize::from(!plan.is_empty());
            self.record(asked_by, pod, plan);
        }
    }
}
