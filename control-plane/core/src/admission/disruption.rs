//! Deletes a pod because of a disruption. The write that begins the deletion also sets the condition
//! DisruptionTarget, by which Jobs can tell the disruption from a failure of the pod itself.

use bosun_proto::Resource;
use bosun_proto::core_v1::{Pod, PodCondition};
use bosun_proto::scalars::Time;

use super::deletion::{self, Propagation};
use crate::kinds::pod;
use crate::state::Write;

/// Reasons for a disruption, in Kubernetes' words.
pub mod reason {
    /// A client asked for its eviction.
    pub const EVICTION: &str = crate::kinds::pod::EVICTION_REASON;
    /// It does not tolerate a taint of its node, or no longer does.
    pub const TAINT: &str = "DeletionByTaintManager";
    /// Its node does not exist, or there are too many finished pods.
    pub const POD_GC: &str = "DeletionByPodGC";
    /// A pod of higher priority needs its resources.
    pub const PREEMPTION: &str = "PreemptionByScheduler";
}

/// The write that sets the condition on a stored pod and begins its deletion; `None` when it is being deleted already
/// and nothing changes.
///
/// A pod that has finished or is being deleted does not get the condition. `grace_seconds`: see [`deletion::begin`].
pub fn disrupt(
    stored: &Pod,
    reason: &str,
    message: &str,
    grace_seconds: Option<i64>,
    now: Time,
) -> Option<Write> {
    let disrupted = with_condition(stored, reason, message, now);
    deletion::begin(&disrupted.into(), Propagation::Background, grace_seconds, now)
}

pub(super) fn with_condition(stored: &Pod, reason: &str, message: &str, now: Time) -> Pod {
    let mut disrupted = stored.clone();
    if pod::is_active(stored) {
        let condition = PodCondition {
            r#type: "DisruptionTarget".into(),
            status: "True".into(),
            reason: reason.into(),
            message: message.into(),
            last_transition_time: Some(now),
            observed_generation: stored.metadata().generation,
            ..PodCondition::default()
        };
        pod::set_condition(disrupted.status.get_or_insert_default(), condition);
    }
    disrupted
}
