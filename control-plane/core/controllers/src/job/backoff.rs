//! How long a Job waits after failed pods before it creates new ones. Computed from the stored pods, so that a
//! restart or a new leader neither forgets nor restarts the wait.

use std::time::Duration;

use bosun_core::kinds::job::node_losses;
use bosun_core::kinds::pod;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Backoff, Resource};

use super::context::JobContext;
use crate::early_failure::may_recur;

/// The waits after failures. Source: Kubernetes since 1.28 (its documentation still says six minutes).
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_mins(10));

/// When new pods may be created after `failures` in a row, the last one at `last_end`.
pub fn after(failures: i32, last_end: Time) -> Time {
    last_end.plus(BACKOFF.after(u32::try_from(failures).unwrap_or(0)))
}

/// When new pods may be created; `None` when they may be created now.
///
/// The failures are those since the last success, if their pods are still there.
pub(super) fn wait_until(context: &JobContext<'_>) -> Option<Time> {
    let mut ends: Vec<Time> = context
        .failed
        .iter()
        .filter_map(|pod| end_of_failure(pod, context.now))
        .collect();
    let last_end = ends.iter().copied().max()?;
    // Checked first, because the last success below takes a search through all pods of the Job.
    if after(i32::try_from(ends.len()).unwrap_or(i32::MAX), last_end) <= context.now {
        return None;
    }
    let last_success = last_success(context);
    ends.retain(|end| last_success.is_none_or(|success| *end >= success));
    let retry = after(i32::try_from(ends.len()).unwrap_or(i32::MAX), last_end);
    (!ends.is_empty() && retry > context.now).then_some(retry)
}

/// When a pod that has failed ended, if this causes a back-off.
pub fn end_of_failure(pod: &Pod, now: Time) -> Option<Time> {
    let end = pod::finished_at(pod).filter(|_| causes_backoff(pod))?;
    // A leader whose clock was ahead has stored a later one. The Job would wait until then.
    (end <= now.plus(BACKOFF.longest())).then_some(end)
}

/// True for a pod that failed by itself or under pressure. The back-off spares the cluster pods that fail again
/// and again, whether the failure policy counts them or not. A pod that was deleted or lost with its node is replaced
/// at once. Kubernetes waits there as well, which delays the work of a dead node.
fn causes_backoff(pod: &Pod) -> bool {
    may_recur(pod) && !pod::was_deleted_before_end(pod) && node_losses::scheduled_time_if_lost(pod).is_none()
}

fn last_success(context: &JobContext<'_>) -> Option<Time> {
    let pods = context.snapshot.controlled_by::<Pod>(&context.job.metadata().uid);
    let succeeded = pods.filter(|pod| pod::status(pod).phase == pod::phase::SUCCEEDED);
    succeeded.filter_map(|pod| pod::finished_at(pod)).max()
}
