//! When pods count as available: after they have been ready for `minReadySeconds`.

use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::plan::Plan;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

/// A pod cannot have become ready further in the future than this. A leader whose clock was ahead has stored such a
/// time, and the pod would not be available until then.
const AHEAD_MAX_SECONDS: i64 = 600;

/// When the pod becomes or became available; `None` while it is not ready.
fn available_at(pod: &Pod, min_ready_seconds: i32, now: Time) -> Option<Time> {
    let ready = pod::condition(pod, "Ready").filter(|ready| ready.status == "True")?;
    // If that is unknown, it counts as ready for ever.
    let since = ready.last_transition_time.unwrap_or_default();
    if since > now.plus_seconds(AHEAD_MAX_SECONDS) {
        return Some(now);
    }
    Some(since.plus_seconds(i64::from(min_ready_seconds)))
}

/// True for a pod that is available and not being deleted.
pub(crate) fn is_available(pod: &Pod, min_ready_seconds: i32, now: Time) -> bool {
    pod::is_active(pod) && available_at(pod, min_ready_seconds, now).is_some_and(|at| at <= now)
}

/// How many pods are ready, and how many of these are also available.
pub(crate) struct ReadyCounts {
    pub(crate) ready: usize,
    pub(crate) available: usize,
}

/// Counts the pods of an owner for its status. Requeues the owner for the time when the next pod becomes available.
pub(crate) fn count<'a>(
    pods: impl IntoIterator<Item = &'a Arc<Pod>>,
    min_ready_seconds: i32,
    now: Time,
    plan: &mut Plan,
) -> ReadyCounts {
    let ready = pods.into_iter();
    let ready = ready.filter_map(|pod| available_at(pod, min_ready_seconds, now));
    let mut counts = ReadyCounts {
        ready: 0,
        available: 0,
    };
    for available_at in ready {
        counts.ready += 1;
        if available_at <= now {
            counts.available += 1;
        } else {
            plan.requeue_at(available_at);
        }
    }
    counts
}
