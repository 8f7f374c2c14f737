//! When a pod or gang that does not fit reserves room. It is nominated to a node then, and the room that becomes free there is kept for
//! it, except for what [`super::backfill`] allows.
//!
//! The oldest work of a namespace reserves at once, whatever the namespace's share is. That bounds every wait. Other pods reserve when a
//! pod behind them is about to take what they lack. Pods of equal size never overtake each other, so a long queue of them writes nothing.

use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::resource_amounts::{NO_AMOUNTS, ResourceAmounts};
use bosun_core::state::Backlog;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::outlook::Planned;
use super::trial::Assignment;
use super::{Batch, backfill};
use crate::domains::Placed;
use crate::standing::Standing;
use crate::{dominant_share, node_info, pod_plans};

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

impl<'a> Batch<'a> {
    /// Ends the reservation of a pod that is about to be tried, and returns its node.
    pub(super) fn release(&mut self, pod: &Pod) -> Option<usize> {
        let node_index = self.nominated(pod)?;
        self.node_infos[node_index].release(&pod.metadata().uid);
        Some(node_index)
    }

    pub(super) fn nominated(&self, pod: &Pod) -> Option<usize> {
        node_info::find(&self.node_infos, pod::nominated_node(pod)?)
    }

    /// Makes or renews the reservation of pods that have found no room, if they are due one. Otherwise only says why they wait.
    pub(super) fn reserve_or_wait(
        &mut self,
        asked_by: usize,
        pods: &[&'a Arc<Pod>],
        group: usize,
        message: &str,
    ) {
        let first: &'a Pod = pods[0];
        let is_first_replacement = !self.standings.of(first).is_new_work
            && !self.reserving.contains_key(first.metadata().namespace.as_str());
        let is_due = pod::nominated_node(first).is_some() || is_first_replacement || self.is_oldest(first);
        if !(is_due && self.will_fit_together(pods) && self.reserve(asked_by, pods, message)) {
            self.leave_waiting(asked_by, pods, message);
            self.note_blocked(asked_by, pods, group, message);
        }
    }

    /// Whether the pods behind this one in its namespace can neither reserve room, nor start on the nodes that have changed. So the end of a pod
    /// costs the same however many wait. An unknown node stands for any.
    pub(crate) fn is_rest_futile<'n>(
        &mut self,
        pod: &'a Pod,
        changed: impl IntoIterator<Item = &'n str>,
    ) -> bool {
        let backlog = self.snapshot.backlogs().get(pod.metadata().namespace.as_str());
        let least = backlog.map(Backlog::least_requests).unwrap_or_default();
        self.standings.of(pod) == Standing::ORDINARY
            && !self.is_oldest(pod)
            && changed.into_iter().all(|node| {
                node_info::find(&self.node_infos, node)
                    .is_some_and(|node_index| !self.may_take(node_index, &least))
            })
    }

    /// Notes what the start of a pod means for the reservations behind it.
    pub(super) fn note_start(&mut self, (pod, node_index): Placed<'a>) {
        if let Some(reserved) = self.nominated(pod).filter(|reserved| *reserved != node_index) {
            self.vacated.insert(node_index, reserved);
        }
        if pod::ends_by_itself(pod) {
            self.note_served(pod);
        } else {
            self.lasting
                .entry(node_index)
                .or_default()
                .add(&ResourceAmounts::of_pod(pod::spec(pod)));
        }
    }

    /// Notes that a pod has a reservation, or has got a node and will end.
    fn note_served(&mut self, pod: &'a Pod) {
        let oldest = self.oldest_served(&pod.metadata().namespace);
        *oldest = created(pod).min(*oldest);
    }

    fn is_oldest(&mut self, pod: &'a Pod) -> bool {
        created(pod) < *self.oldest_served(&pod.metadata().namespace)
    }

    /// The creation time, in seconds, of the oldest pod of a namespace that has a reservation, or runs and is expected to end.
    fn oldest_served(&mut self, namespace: &'a str) -> &mut i64 {
        let (snapshot, now) = (self.snapshot, self.now);
        self.oldest_served.entry(namespace).or_insert_with(|| {
            let oldest = snapshot
                .ending_pods(namespace)
                .find(|pod| !backfill::is_overdue(snapshot, pod, now));
            oldest.map_or(i64::MAX, |pod| created(pod))
        })
    }

    /// Remembers pods without a node, in case that later pods overtake them.
    fn note_blocked(&mut self, asked_by: usize, pods: &[&'a Arc<Pod>], group: usize, message: &str) {
        let first: &'a Pod = pods[0];
        let alike = self.groups[group]
            .blocked
            .entry((&first.metadata().namespace, pods.len()))
            .or_default();
        *alike += 1;
        if *alike > BLOCKED_ALIKE_MAX || self.blocked.len() == BLOCKED_MAX || !self.will_fit_together(pods) {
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

    /// Reserves room for pods that another is about to overtake: always for replacements, and once for each namespace. Against other
    /// namespaces, a namespace reserves further room up to its fair share.
    pub(super) fn reserve_against(&mut self, blocked: &Blocked<'a>, overtaking: &Pod) {
        let Blocked {
            asked_by,
            pods,
            requests,
            message,
            ..
        } = blocked;
        let own = pods[0].metadata().namespace.as_str();
        let is_allowed = !self.standings.of(pods[0]).is_new_work
            || !self.reserving.contains_key(own)
            || (own != overtaking.metadata().namespace && self.is_within_fair_share(own, requests.clone()));
        let earlier = self.decisions.len();
        if is_allowed && self.reserve(*asked_by, pods, message) {
            // A second write to a pod would conflict with the first.
            let nominations = self.decisions.split_off(earlier);
            self.decisions
                .retain(|decision| !pods.iter().any(|pod| Arc::ptr_eq(pod, decision.pod)));
            self.decisions.extend(nominations);
        }
    }

    /// Whether the namespace's pods and reservations, with `wanted`, are within its part of the weights of all namespaces that wait.
    fn is_within_fair_share(&self, namespace: &str, mut wanted: ResourceAmounts) -> bool {
        wanted.add(self.reserving.get(namespace).unwrap_or(&NO_AMOUNTS));
        wanted.add(
            self.snapshot
                .namespace_requests()
                .get(namespace)
                .unwrap_or(&NO_AMOUNTS),
        );
        let capacity = self
            .capacity
            .get_or_init(|| dominant_share::capacity(self.snapshot));
        let weight = |name: &str| i128::from(dominant_share::weight(self.snapshot, name));
        let weights: i128 = self.snapshot.backlogs().keys().map(|name| weight(name)).sum();
        dominant_share::of(&wanted, capacity).0 <= dominant_share::WHOLE * weight(namespace) / weights.max(1)
    }

    /// Nominates the pods. False if they do not fit beside the pods that never end.
    fn reserve(&mut self, asked_by: usize, pods: &[&'a Arc<Pod>], message: &str) -> bool {
        let Some((assignments, planned)) = self.plan_ahead(pods, Self::node_to_reserve) else {
            return false;
        };
        for Assignment {
            pod,
            group,
            node_index,
        } in assignments
        {
            let (requirements, node_info) =
                (&self.groups[group].requirements, &mut self.node_infos[node_index]);
            node_info.reserve(pod, requirements.standing.reserving());
            self.reserving
                .entry(&pod.metadata().namespace)
                .or_default()
                .add(&requirements.requests);
            let plan = pod_plans::unschedulable(pod, message, node_info.name(), false, self.now);
            self.record(asked_by, pod, plan);
            self.note_served(pod);
        }
        self.add_gaps(&planned);
        self.requeue(asked_by, self.now.plus_seconds(RECHECK_SECONDS));
        true
    }

    /// The node that the pod has reserved before, because a reservation that moves might never get its room. Otherwise the node that
    /// is likely to have room first, if possible one without a reservation.
    pub(super) fn node_to_reserve(&self, group: usize, pod: &Pod, planned: &Planned) -> Option<usize> {
        let requests = &self.groups[group].requirements.requests;
        let soonest = |nodes: &mut dyn Iterator<Item = usize>| {
            nodes.take(COMPARED_NODES_MAX).min_by_key(|node_index| {
                backfill::likely_room_at(self.snapshot, &self.node_infos[*node_index], requests, self.now)
            })
        };
        let nodes = || self.future_nodes(group, pod, planned);
        // If an older reservation has taken that node, the two swap.
        let before = self.nominated(pod);
        let swapped = before.and_then(|before| self.vacated.get(&before).copied());
        swapped
            .into_iter()
            .chain(before)
            .find(|node_index| self.will_have_room(group, *node_index, planned))
            .or_else(|| soonest(&mut nodes().filter(|node_index| self.is_unreserved(group, *node_index))))
            .or_else(|| soonest(&mut nodes()))
    }

    fn is_unreserved(&self, group: usize, node_index: usize) -> bool {
        let node_info = &self.node_infos[node_index];
        *node_info.unavailable_to(&self.groups[group].requirements) == *node_info.used()
    }
}

fn created(pod: &Pod) -> i64 {
    pod.metadata().creation_timestamp.unwrap_or_default().seconds
}
