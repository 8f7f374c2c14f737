//! When a pod is expected to end. Times are in seconds since 1970.

use bosun_core::kinds::{job, pod};
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

/// A time that does not come, such as the deadline of a pod that has none.
pub(crate) const NEVER: i64 = i64::MAX;
/// A pod without a deadline that has run for this long is not expected to end. Reserved room beside it could stay idle for ever.
const EXPECTED_SECONDS_MAX: i64 = 86_400;
/// The default grace period. Running pods may take it after their deadlines too, so only a longer one delays a reservation.
const USUAL_GRACE_SECONDS: i64 = 30;

/// When a waiting pod would give its room back, if it started now. A lower value may use more of the reserved room.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PodEnd {
    By(i64),
    Eventually,
    Never,
}

impl PodEnd {
    pub(crate) fn of(snapshot: &Snapshot, pod: &Pod, now: Time) -> Self {
        if !pod::ends_by_itself(pod) {
            return Self::Never;
        }
        let grace = pod::spec(pod).termination_grace_period_seconds.unwrap_or(0);
        let unusual_grace = grace.max(USUAL_GRACE_SECONDS) - USUAL_GRACE_SECONDS;
        match deadline(snapshot, pod, now).saturating_add(unusual_grace) {
            NEVER => Self::Eventually,
            end => Self::By(end),
        }
    }
}

/// Whether a reservation may wait for the end of this pod.
pub(crate) fn is_expected(snapshot: &Snapshot, pod: &Pod, now: Time) -> bool {
    let is_overdue = || {
        now.seconds.saturating_sub(start(pod, now)) > EXPECTED_SECONDS_MAX
            && (pod::is_terminating(pod) || deadline(snapshot, pod, now) == NEVER)
    };
    pod::ends_by_itself(pod) && !is_overdue()
}

/// When the pod is stopped, by its own deadline, that of its Job, or its deletion.
pub(crate) fn deadline(snapshot: &Snapshot, pod: &Pod, now: Time) -> i64 {
    let own = pod::spec(pod)
        .active_deadline_seconds
        .map(|seconds| start(pod, now).saturating_add(seconds));
    let of_job = snapshot.controller::<Job>(pod.metadata()).and_then(|job| {
        Some(
            job::status(job)
                .start_time?
                .seconds
                .saturating_add(job::spec(job).active_deadline_seconds?),
        )
    });
    let deleted = pod.metadata().deletion_timestamp.map(|_| now.seconds);
    own.into_iter()
        .chain(of_job)
        .chain(deleted)
        .min()
        .unwrap_or(NEVER)
}

/// When the pod got its node; now, if it has none.
pub(crate) fn start(pod: &Pod, now: Time) -> i64 {
    let scheduled = pod::condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "True");
    scheduled
        .and_then(|scheduled| scheduled.last_transition_time)
        .unwrap_or(now)
        .seconds
}

/// When the pod was created.
pub(crate) fn created(pod: &Pod) -> i64 {
    pod.metadata().creation_timestamp.unwrap_or_default().seconds
}
