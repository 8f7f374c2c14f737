//! Lets pods use reserved room if they do not delay the pods that it is reserved for. The idea is EASY backfilling (Lifka, 1995),
//! with `activeDeadlineSeconds` as the time limit. Times are in seconds since 1970.

use bosun_core::kinds::{job, pod};
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::Batch;
use super::outlook::Planned;
use crate::filters;
use crate::node_info::NodeInfo;

/// The end of a pod without a deadline.
const NEVER: i64 = i64::MAX;
/// A pod without a deadline that has run for this long is not expected to end. Reserved room beside it could stay idle for ever.
const EXPECTED_SECONDS_MAX: i64 = 86_400;
/// The default grace period. Running pods may take it after their deadlines too, so only a longer one delays a reservation.
const USUAL_GRACE_SECONDS: i64 = 30;

/// The idle room on a reserved node.
pub(super) struct Gap {
    /// The sum of the reservations that have had their turn in the batch.
    reserved: ResourceAmounts,
    /// By the deadlines of running pods, the first of them has its room by then. `None` if that is not known for all.
    until: Option<i64>,
    /// At least this much becomes free before any of them has its room, whichever pod ends.
    freed: ResourceAmounts,
}

impl Gap {
    /// Whether a pod with these requests and this end is gone in time, or takes only what the reservations will leave over.
    fn admits(&self, node_info: &NodeInfo<'_>, requests: &ResourceAmounts, end: i64) -> bool {
        let mut used_then = node_info.used().clone();
        used_then.add(&self.reserved);
        used_then.subtract(&self.freed);
        self.until.is_some_and(|until| end <= until) || used_then.leaves_room(node_info.allocatable, requests)
    }
}

impl Batch<'_> {
    /// Adds one reservation to the gaps of its nodes.
    pub(super) fn add_gaps(&mut self, reserved: &Planned) {
        let end_of = |pod: &Pod| deadline(self.snapshot, pod, self.now);
        let times = reserved
            .iter()
            .map(|(node_index, wanted)| room_at(&self.node_infos[*node_index], wanted, end_of));
        let until = times.max().filter(|until| *until != NEVER);
        for (node_index, wanted) in reserved {
            let node_info = &self.node_infos[*node_index];
            let lacks_room = !node_info.used().leaves_room(node_info.allocatable, wanted);
            let ending = node_info
                .running_pods()
                .iter()
                .filter(|held| lacks_room && pod::ends_by_itself(held.pod));
            let freed = ending
                .map(|held| held.holds.clone())
                .reduce(|least, next| least.least(&next));
            let mut gap = Gap {
                reserved: wanted.clone(),
                until,
                freed: freed.unwrap_or_default(),
            };
            if let Some(earlier) = self.gaps.get(node_index) {
                gap.reserved.add(&earlier.reserved);
                gap.until = gap.until.min(earlier.until);
                gap.freed = gap.freed.least(&earlier.freed);
            }
            self.gaps.insert(*node_index, gap);
        }
    }

    /// When a waiting pod would end at the latest, if there are gaps for which that matters.
    pub(super) fn end_in_gap(&self, pod: &Pod) -> i64 {
        if self.gaps.is_empty() || !pod::ends_by_itself(pod) {
            NEVER
        } else {
            let grace = pod::spec(pod).termination_grace_period_seconds.unwrap_or(0);
            deadline(self.snapshot, pod, self.now)
                .saturating_add(grace.max(USUAL_GRACE_SECONDS) - USUAL_GRACE_SECONDS)
        }
    }

    /// A reserved node on which the pod delays no reservation.
    pub(super) fn gap_for(&self, group: usize, pod: &Pod) -> Option<usize> {
        let (requirements, end) = (&self.groups[group].requirements, self.end_in_gap(pod));
        self.gaps.iter().find_map(|(node_index, gap)| {
            let node_info = &self.node_infos[*node_index];
            // Room that is kept after a preemption or for a lost pod is in no gap: it is needed at any moment.
            let mut taken = node_info.unavailable_to(requirements).into_owned();
            taken.subtract(&gap.reserved);
            let fits = taken == *node_info.used()
                && taken.leaves_room(node_info.allocatable, &requirements.requests)
                && gap.admits(node_info, &requirements.requests, end)
                && filters::has_free_ports(requirements, node_info)
                && self.suits_but_for_room(group, *node_index);
            fits.then_some(*node_index)
        })
    }

    /// False if no further pod with at least these requests can start on the node, however soon it ends.
    pub(super) fn may_take(&self, node_index: usize, requests: &ResourceAmounts) -> bool {
        let node_info = &self.node_infos[node_index];
        node_info.used().leaves_room(node_info.allocatable, requests)
            && self
                .gaps
                .get(&node_index)
                .is_none_or(|gap| gap.admits(node_info, requests, self.now.seconds))
    }
}

/// Whether a pod that should end by itself has run for too long to wait for.
pub(crate) fn is_overdue(snapshot: &Snapshot, pod: &Pod, now: Time) -> bool {
    pod::ends_by_itself(pod)
        && now.seconds.saturating_sub(start(pod, now)) > EXPECTED_SECONDS_MAX
        && (pod::is_terminating(pod) || deadline(snapshot, pod, now) == NEVER)
}

/// A guess when the node has room for `wanted`: each pod runs for as long again as it has run, or until its deadline.
pub(super) fn likely_room_at(
    snapshot: &Snapshot,
    node_info: &NodeInfo<'_>,
    wanted: &ResourceAmounts,
    now: Time,
) -> i64 {
    room_at(node_info, wanted, |pod| {
        let age = now.seconds.saturating_sub(start(pod, now));
        deadline(snapshot, pod, now).min(now.seconds.saturating_add(age))
    })
}

/// When the node has room for `wanted`, if its pods end at these times; 0 if it has room now.
fn room_at(node_info: &NodeInfo<'_>, wanted: &ResourceAmounts, end_of: impl Fn(&Pod) -> i64) -> i64 {
    let mut used = node_info.used().clone();
    if used.leaves_room(node_info.allocatable, wanted) {
        return 0;
    }
    let ending = node_info
        .running_pods()
        .iter()
        .filter(|held| pod::ends_by_itself(held.pod));
    let mut ends: Vec<_> = ending.map(|held| (end_of(held.pod), &held.holds)).collect();
    ends.sort_by_key(|(end, _)| *end);
    for (end, holds) in ends {
        used.subtract(holds);
        if used.leaves_room(node_info.allocatable, wanted) {
            return end;
        }
    }
    NEVER
}

/// When the pod is stopped, by its own deadline, that of its Job, or its deletion.
fn deadline(snapshot: &Snapshot, pod: &Pod, now: Time) -> i64 {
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
fn start(pod: &Pod, now: Time) -> i64 {
    let scheduled = pod::condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "True");
    scheduled
        .and_then(|scheduled| scheduled.last_transition_time)
        .unwrap_or(now)
        .seconds
}
