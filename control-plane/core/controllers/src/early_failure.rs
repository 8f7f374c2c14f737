//! Pods that fail soon after their creation are not replaced at once. Otherwise pods that cannot start at all would be
//! replaced as fast as the disk can write.

use bosun_core::kinds::pod;
use bosun_core::plan::{FailedPod, Note};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

/// A pod that fails within this many seconds of its creation is not replaced before that time.
const EARLY_FAILURE_SECONDS: i64 = 10;

/// Until when a pod that failed early is not replaced. `None` if it may be replaced now, as for pods that were lost
/// with their node.
pub(crate) fn delays_replacement_until(pod: &Pod, now: Time) -> Option<Time> {
    let created = pod.metadata().creation_timestamp?;
    let until = created.plus_seconds(EARLY_FAILURE_SECONDS);
    let failed = pod::status(pod).phase == pod::phase::FAILED && !pod::is_terminating(pod);
    let is_early = failed && may_recur(pod) && pod::finished_at(pod)? < until;
    // A leader whose clock was ahead has created a pod in the future. Its owner would wait until then.
    let is_plausible = created <= now.plus_seconds(EARLY_FAILURE_SECONDS);
    (is_early && is_plausible && until > now).then_some(until)
}

/// Whether the replacement of a failed pod may fail in the same way. After a disruption, the scheduler keeps the replacement away from
/// the cause. An eviction under pressure is the exception: a pod may tolerate the pressure, or cause it.
pub(crate) fn may_recur(pod: &Pod) -> bool {
    !pod::is_disrupted(pod) || pod::status(pod).reason == pod::EVICTED
}

/// The warning about a failed pod that its controller deletes. It keeps the pod's node and reason, which would go with the pod.
pub(crate) fn failure_note(owner: &impl Resource, pod: &Pod, reason: &str, message: String) -> Note {
    Note {
        about: owner.key(),
        uid: owner.metadata().uid.clone(),
        reason: reason.to_owned(),
        message,
        warning: true,
        failed_pod: Some(FailedPod {
            node: pod::spec(pod).node_name.clone(),
            reason: pod::status(pod).reason.clone(),
        }),
    }
}
