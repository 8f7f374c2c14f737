//! Lets pods use reserved room if they do not delay the pods that it is reserved for. The idea is EASY backfilling (Lifka, 1995),
//! with `activeDeadlineSeconds` as the time limit. Times are in seconds since 1970.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::job::gang;
use bosun_core::kinds::{job, pod};
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::Batch;
use super::loans::Loan;
use crate::node_info::NodeInfo;

/// The end of a pod without a deadline.
pub(super) const NEVER: i64 = i64::MAX;
/// A pod without a deadline that has run for this long is not expected to end. Reserved room beside it could stay idle for ever.
const EXPECTED_SECONDS_MAX: i64 = 86_400;

/// The idle room on a reserved node.
pub(super) struct Gap<'a> {
    /// The gap counts only while this is what is reserved on the node.
    reserved: ResourceAmounts,
    /// By the deadlines of running pods, the reservation has its room by then. [`NEVER`] if that is not known.
    until: i64,
    /// At least this much becomes free before the reservation has its room, whichever pod ends.
    freed: ResourceAmounts,
    /// Which other namespaces may use the gap, whenever their pods end.
    loan: Loan<'a>,
}

impl<'a> Batch<'a> {
    /// Finds the gaps of the reservations in the snapshot.
    pub(super) fn find_gaps(&mut self) {
        let mut by_holder: BTreeMap<&str, (&Pod, BTreeSet<usize>)> = BTreeMap::new();
        let snapshot = self.snapshot;
        for pod in snapshot.nominated_pods() {
            if let Some(node_index) = self.nominated(pod) {
                let holder = gang::job_uid(pod).unwrap_or(&pod.metadata().uid);
                by_holder
                    .entry(holder)
                    .or_insert((pod, BTreeSet::new()))
                    .1
                    .insert(node_index);
                self.reserving
                    .entry(&pod.metadata().namespace)
                    .or_default()
                    .add(&ResourceAmounts::of_pod(pod::spec(pod)));
            }
        }
        for (pod, nodes) in by_holder.into_values() {
            self.add_gaps(pod, &nodes);
        }
    }

    /// Adds the gaps on the nodes of one reservation. `holder` is one of its pods.
    pub(super) fn add_gaps(&mut self, holder: &'a Pod, nodes: &BTreeSet<usize>) {
        let node_infos = || nodes.iter().map(|node_index| &self.node_infos[*node_index]);
        // Terminating pods, such as preempted ones, make room at any moment.
        if node_infos()
            .flat_map(NodeInfo::running_pods)
            .any(|held| held.is_ending)
        {
            return;
        }
        let end_of = |pod: &Pod| deadline(self.snapshot, pod, self.now);
        let times = node_infos().map(|node_info| room_at(node_info, &node_info.reserved(), end_of));
        let until = times.max().unwrap_or(NEVER);
        let loan = self.loan(holder, nodes);
        for (node_index, node_info) in nodes.iter().zip(node_infos()) {
            let reserved = node_info.reserved();
            let lacks_room = !node_info.used().leaves_room(node_info.allocatable, &reserved);
            let ending = node_info
                .running_pods()
                .iter()
                .filter(|held| lacks_room && pod::ends_by_itself(held.pod));
            let freed = ending
                .map(|held| held.holds.clone())
                .reduce(|least, next| least.least(&next));
            self.gaps.insert(
                *node_index,
                Gap {
                    reserved,
                    until,
                    freed: freed.unwrap_or_default(),
                    loan,
                },
            );
        }
    }

    /// When a waiting pod would end at the latest, if there are gaps for which that matters.
    pub(super) fn end_in_gap(&self, pod: &Pod) -> i64 {
        if self.gaps.is_empty() {
            NEVER
        } else {
            deadline(self.snapshot, pod, self.now)
        }
    }

    /// A reserved node on which the pod may borrow room, ends in time, or takes only what the reservation will leave over.
    pub(super) fn gap_for(&mut self, group: usize, pod: &'a Pod) -> Option<usize> {
        let (namespace, end) = (pod.metadata().namespace.as_str(), self.end_in_gap(pod));
        if self.gaps.is_empty()
            || self.groups[group]
                .no_gap_from
                .is_some_and(|(of, missed)| of == namespace && end >= missed)
        {
            return None;
        }
        let requests = &self.groups[group].requirements.requests;
        let share = self.weighted_share(namespace, self.usage(namespace));
        let found = self.gaps.iter().find_map(|(node_index, gap)| {
            let node_info = &self.node_infos[*node_index];
            let mut used_then = node_info.used().clone();
            used_then.add(&gap.reserved);
            used_then.subtract(&gap.freed);
            let ends_in_time = gap.until != NEVER && end <= gap.until;
            let fits = (gap.loan.is_open_to(namespace, share)
                || ends_in_time
                || used_then.leaves_room(node_info.allocatable, requests))
                && node_info.used().leaves_room(node_info.allocatable, requests)
                && node_info.reserved() == gap.reserved
                && self.suits_but_for_room(group, *node_index);
            fits.then_some(*node_index)
        });
        if found.is_none() {
            self.groups[group].no_gap_from = Some((namespace, end));
        }
        found
    }
}

/// Whether a pod that should end by itself has run for too long to wait for.
pub(super) fn is_overdue(snapshot: &Snapshot, pod: &Pod, now: Time) -> bool {
    pod::ends_by_itself(pod)
        && now.seconds.saturating_sub(start(pod, now)) > EXPECTED_SECONDS_MAX
        && deadline(snapshot, pod, now) == NEVER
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
pub(super) fn room_at(
    node_info: &NodeInfo<'_>,
    wanted: &ResourceAmounts,
    end_of: impl Fn(&Pod) -> i64,
) -> i64 {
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

/// When the pod is stopped, by its own deadline or that of its Job.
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
    own.into_iter().chain(of_job).min().unwrap_or(NEVER)
}

/// When the pod got its node; now, if it has none.
pub(super) fn start(pod: &Pod, now: Time) -> i64 {
    let scheduled = pod::condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "True");
    scheduled
        .and_then(|scheduled| scheduled.last_transition_time)
        .unwrap_or(now)
        .seconds
}
