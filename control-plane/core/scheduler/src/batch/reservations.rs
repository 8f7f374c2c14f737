//! Keeps small pods from starving a large pod or a gang: when a later pod is about to take room that an earlier one lacks, the earlier
//! one is nominated to a node. The room that becomes free there is reserved for it, except for what [`super::backfill`] allows.
//!
//! Pods of equal size never overtake each other, so they reserve nothing. A node is reserved for one pod or gang, because two would
//! wait for each other. A namespace gets more than one reservation only up to its fair share.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::resource_amounts::{NO_AMOUNTS, ResourceAmounts};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::trial::Assignment;
use super::{Batch, backfill, explain_topology, hash, loans, start};
use crate::{dominant_share, filters, node_info, pod_plans};

/// A batch protects this many pods and gangs, the first in the queue.
const BLOCKED_MAX: usize = 100;
/// At most this many of them are alike and in one namespace, so that a large Job leaves places for others.
const BLOCKED_ALIKE_MAX: usize = 4;
/// A reservation is checked at least this often, because the pods on its nodes may be overdue.
const RECHECK_SECONDS: i64 = 3_600;
/// This many nodes are compared for a reservation. Each comparison reads all pods of the node.
const COMPARED_NODES_MAX: usize = 10;

/// A pod, or the pods that a gang needs, for which the batch has found no room.
pub(super) struct Blocked<'a> {
    asked_by: usize,
    pods: Vec<&'a Arc<Pod>>,
    group: usize,
    /// Of all these pods together.
    requests: ResourceAmounts,
    message: String,
}

/// The requests of the pods of a trial, by node index.
type Planned = BTreeMap<usize, ResourceAmounts>;

impl<'a> Batch<'a> {
    /// Ends the reservation of a pod that is about to be tried, and returns its node.
    pub(super) fn release(&mut self, pod: &Pod) -> Option<usize> {
        let node_index = self.nominated(pod)?;
        self.node_infos[node_index].release(&pod.metadata().uid);
        if let Some(reserved) = self.reserving.get_mut(pod.metadata().namespace.as_str()) {
            reserved.subtract(&ResourceAmounts::of_pod(pod::spec(pod)));
        }
        Some(node_index)
    }

    pub(super) fn nominated(&self, pod: &Pod) -> Option<usize> {
        node_info::find(&self.node_infos, pod::nominated_node(pod)?)
    }

    /// Renews the reservation that these pods had, if it can still lead to their start.
    pub(super) fn keep_reservation(&mut self, asked_by: usize, pods: &[&'a Arc<Pod>], message: &str) -> bool {
        let kept = self.plan_ahead(pods, |batch, group, pod, planned| {
            batch.nominated(pod).filter(|node_index| {
                batch.is_unreserved(group, *node_index) && batch.will_have_room(group, *node_index, planned)
            })
        });
        if let Some(assignments) = &kept {
            self.nominate(asked_by, assignments, message);
        }
        kept.is_some()
    }

    /// Remembers pods without a node, in case that later pods overtake them.
    pub(super) fn note_blocked(
        &mut self,
        asked_by: usize,
        pods: &[&'a Arc<Pod>],
        group: usize,
        message: &str,
    ) {
        let (first, of_pods): (&'a Pod, _) = (pods[0], &mut self.groups[group]);
        if !self.may_reserve || self.blocked.len() == BLOCKED_MAX || of_pods.reservation_is_futile {
            return;
        }
        let alike = of_pods
            .blocked
            .entry((&first.metadata().namespace, pods.len()))
            .or_default();
        *alike += 1;
        if *alike > BLOCKED_ALIKE_MAX {
            return;
        }
        // Only the cheap part of the check, since most of these pods are never overtaken.
        let mut nodes = self.groups[group].fits.iter();
        if !nodes.any(|fit| self.fits_beside(group, fit.node_index, ResourceAmounts::default())) {
            self.groups[group].reservation_is_futile = true;
            return;
        }
        let mut requests = ResourceAmounts::default();
        for _ in pods {
            requests.add(&self.groups[group].requirements.requests);
        }
        self.blocked.push(Blocked {
            asked_by,
            pods: pods.to_vec(),
            group,
            requests,
            message: message.to_owned(),
        });
    }

    /// Removes and returns the first blocked pods that lack a resource which a pod of this group would take on this node.
    pub(super) fn take_overtaken(&mut self, group: usize, node_index: usize) -> Option<Blocked<'a>> {
        let (node_info, taken) = (
            &self.node_infos[node_index],
            &self.groups[group].requirements.requests,
        );
        let position = self.blocked.iter().position(|blocked| {
            let mut used = node_info.used().clone();
            used.add(taken);
            let mut lacking = used.lacking(node_info.allocatable, &blocked.requests);
            lacking.any(|resource| taken.get(resource) > 0)
                && self.will_have_room(blocked.group, node_index, &Planned::new())
        })?;
        Some(self.blocked.remove(position))
    }

    /// Reserves room on the nodes that are likely to have it first.
    pub(super) fn reserve(&mut self, blocked: &Blocked<'a>, overtaking: &Pod) {
        let pods = &blocked.pods;
        let anywhere = |batch: &Self, group, pod: &Pod, planned: &Planned| {
            batch.future_nodes(group, pod, planned).next()
        };
        if !self.is_fair(blocked, &overtaking.metadata().namespace)
            || self.plan_ahead(pods, anywhere).is_none()
        {
            return;
        }
        let soonest = self.plan_ahead(pods, |batch, group, pod, planned| {
            let nodes = batch
                .future_nodes(group, pod, planned)
                .filter(|node_index| batch.is_unreserved(group, *node_index));
            let requests = &batch.groups[group].requirements.requests;
            nodes.take(COMPARED_NODES_MAX).min_by_key(|node_index| {
                backfill::likely_room_at(
                    batch.snapshot,
                    &batch.node_infos[*node_index],
                    requests,
                    batch.now,
                )
            })
        });
        let Some(assignments) = soonest else {
            // Only other reservations are in the way. If later pods could make new ones, that might never end.
            self.may_reserve = false;
            return self.blocked.clear();
        };
        // A second write to a pod would conflict with the first.
        self.decisions
            .retain(|decision| !pods.iter().any(|pod| Arc::ptr_eq(pod, decision.pod)));
        self.nominate(blocked.asked_by, &assignments, &blocked.message);
        self.add_gaps(pods[0], &assignments.iter().map(|it| it.node_index).collect());
    }

    /// Whether this is the first reservation of a namespace, or leaves its share within that of the namespace that gives way.
    fn is_fair(&self, blocked: &Blocked<'_>, other: &str) -> bool {
        let own = blocked.pods[0].metadata().namespace.as_str();
        let Some(mut reserved) = self.reserving.get(own).filter(|it| it.pods > 0).cloned() else {
            return true;
        };
        reserved.add(&blocked.requests);
        let mut of_own = self.usage(own).clone();
        of_own.add(&reserved);
        // The other namespace gives up only what is not free anyway.
        let mut left = self.capacity().clone();
        left.subtract(&reserved);
        for (_, usage) in self
            .snapshot
            .namespace_requests()
            .iter()
            .filter(|(name, _)| ***name != *other)
        {
            left.subtract(usage);
        }
        own != other
            && self.weighted_share(own, &of_own)
                <= self.weighted_share(other, &self.usage(other).clone().least(&left))
    }

    /// The requests of the namespace's pods that had a node before the batch.
    pub(super) fn usage(&self, namespace: &str) -> &'a ResourceAmounts {
        self.snapshot
            .namespace_requests()
            .get(namespace)
            .unwrap_or(&NO_AMOUNTS)
    }

    pub(super) fn weighted_share(&self, namespace: &str, usage: &ResourceAmounts) -> i128 {
        dominant_share::of(usage, self.capacity()).0
            / i128::from(dominant_share::weight(self.snapshot, namespace))
    }

    fn capacity(&self) -> &ResourceAmounts {
        self.capacity
            .get_or_init(|| dominant_share::capacity(self.snapshot))
    }

    fn nominate(&mut self, asked_by: usize, assignments: &[Assignment<'a>], message: &str) {
        for &Assignment { pod, node_index, .. } in assignments {
            let pause = loans::recheck_seconds(pod, self.now).min(RECHECK_SECONDS);
            self.requeue(asked_by, self.now.plus_seconds(pause));
            self.node_infos[node_index].reserve(pod);
            self.reserving
                .entry(&pod.metadata().namespace)
                .or_default()
                .add(&ResourceAmounts::of_pod(pod::spec(pod)));
            let plan =
                pod_plans::unschedulable(pod, message, self.node_infos[node_index].name(), false, self.now);
            self.record(asked_by, pod, plan);
        }
    }

    /// Finds a node for each pod, and leaves the batch as it was.
    fn plan_ahead(
        &mut self,
        pods: &[&'a Arc<Pod>],
        choose: impl Fn(&Self, usize, &Pod, &Planned) -> Option<usize>,
    ) -> Option<Vec<Assignment<'a>>> {
        let mut planned = Planned::new();
        let assignments = self.assign_all(pods, |batch, group, pod| {
            let node_index = choose(batch, group, pod, &planned)?;
            planned
                .entry(node_index)
                .or_default()
                .add(&batch.groups[group].requirements.requests);
            Some(node_index)
        })?;
        self.take_back(&assignments);
        Some(assignments)
    }

    fn future_nodes(&self, group: usize, pod: &Pod, planned: &Planned) -> impl Iterator<Item = usize> {
        let (before, after) = self.groups[group]
            .fits
            .split_at(start(&self.groups[group], hash(&pod.metadata().uid)));
        let nodes = after.iter().chain(before).map(|fit| fit.node_index);
        nodes.filter(move |node_index| self.will_have_room(group, *node_index, planned))
    }

    /// Whether a pod of the group can run on the node once the pods there have ended that end by themselves.
    fn will_have_room(&self, group: usize, node_index: usize, planned: &Planned) -> bool {
        let mut staying = planned.get(&node_index).cloned().unwrap_or_default();
        if !self.fits_beside(group, node_index, staying.clone()) {
            return false;
        }
        for held in self.node_infos[node_index].running_pods() {
            if backfill::is_overdue(self.snapshot, held.pod, self.now) {
                staying.add(&held.holds);
            }
        }
        self.fits_beside(group, node_index, staying)
    }

    /// Whether a pod of the group can run on the node beside `staying` and the pods that never end. Reads no pods.
    fn fits_beside(&self, group: usize, node_index: usize, mut staying: ResourceAmounts) -> bool {
        let node_info = &self.node_infos[node_index];
        staying.add(&self.snapshot.lasting_usage(node_info.name()));
        staying.leaves_room(node_info.allocatable, &self.groups[group].requirements.requests)
            && self.suits_but_for_room(group, node_index)
    }

    /// Whether only the requests of other pods can keep a pod of the group off the node.
    pub(super) fn suits_but_for_room(&self, group: usize, node_index: usize) -> bool {
        let (group, node_info) = (&self.groups[group], &self.node_infos[node_index]);
        group
            .fits
            .binary_search_by_key(&node_index, |fit| fit.node_index)
            .is_ok()
            && filters::has_free_ports(&group.requirements, node_info)
            && explain_topology(&self.anti_affinity, group, node_info).is_none()
    }

    fn is_unreserved(&self, group: usize, node_index: usize) -> bool {
        let node_info = &self.node_infos[node_index];
        *node_info.unavailable_to(&self.groups[group].requirements) == *node_info.used()
    }
}
