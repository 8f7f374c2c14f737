//! When a pod or gang that does not fit reserves room. It is nominated to a node then, and the room that becomes free there is kept for
//! it, except for what [`crate::reservation`] allows.
//!
//! The oldest work of a namespace reserves at once, whatever the namespace's share is. That bounds every wait. Other pods reserve when a
//! pod behind them is about to take what they lack. Pods of equal size never overtake each other, so a long queue of them writes nothing.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::resource_amounts::{NO_AMOUNTS, ResourceAmounts};
use bosun_core::state::Backlog;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::Batch;
use super::nomination::Nomination;
use super::outlook::Planned;
use super::trial::Assignment;
use crate::domains::Placed;
use crate::pod_end::{self, PodEnd, created};
use crate::reservation::{self, Reservation};
use crate::standing::Standing;
use crate::{dominant_share, node_info, pod_plans};

/// A batch protects this many pods and gangs, the first in the queue.
const BLOCKED_MAX: usize = 100;
/// At most this many of them are alike and in one namespace, so that a large Job leaves places for others.
const BLOCKED_ALIKE_MAX: usize = 4;
/// A reservation is checked at least this often, because the pods on its nodes may be overdue.
const RECHECK_SECONDS: i64 = 3_600;

/// What a batch has reserved, and what it needs to decide about further reservations.
#[derive(Default)]
pub(super) struct Reservations<'a> {
    /// Of the pods that have had their turn.
    nominations: Vec<Nomination<'a>>,
    /// Their reservations by node index.
    pub(super) by_node: BTreeMap<usize, Vec<Reservation>>,
    /// The sum of their reservations by namespace.
    reserving: BTreeMap<&'a str, ResourceAmounts>,
    /// Pods without a node that reserve room if a later pod overtakes them, in the order of the queue.
    blocked: Vec<Blocked<'a>>,
    /// Of all nodes together.
    capacity: OnceCell<ResourceAmounts>,
    /// See [`Batch::oldest_served`].
    oldest_served: BTreeMap<&'a str, i64>,
    /// The requests of the assigned pods that never end, by node index.
    pub(super) lasting: BTreeMap<usize, ResourceAmounts>,
    /// For a node on which a pod has started: the other node that the pod had reserved. Both by index.
    pub(super) vacated: BTreeMap<usize, usize>,
}

impl Reservations<'_> {
    pub(super) fn on(&self, node_index: usize) -> &[Reservation] {
        self.by_node.get(&node_index).map_or(&[], Vec::as_slice)
    }

    /// The reservations that lend their room, with the indexes of their nodes.
    fn lent(&self, now: Time) -> impl Iterator<Item = &(usize, Reservation)> {
        let lent = self.nominations.iter().filter(move |it| it.window.is_lent(now));
        lent.flat_map(|it| &it.reservations)
    }

    fn are_all_lent(&self, namespace: &str, now: Time) -> bool {
        self.nominations
            .iter()
            .filter(|it| it.assignments[0].pod.metadata().namespace == namespace)
            .all(|it| it.window.is_lent(now))
    }
}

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
            && !self
                .reservations
                .reserving
                .contains_key(first.metadata().namespace.as_str());
        let is_due = pod::nominated_node(first).is_some() || is_first_replacement || self.is_oldest(first);
        if is_due
            && self.will_fit_together(pods)
            && let Some(nomination) = self.nomination(pods)
        {
            self.reserve(asked_by, nomination, message);
        } else {
            self.leave_waiting(asked_by, pods, message);
            self.note_blocked(asked_by, pods, group, message);
        }
    }

    /// Whether the pods behind this one in its namespace can neither reserve room, nor start on the nodes that have changed or lend room. So
    /// the end of a pod costs the same however many wait. An unknown node stands for any.
    pub(crate) fn is_rest_futile<'n>(
        &mut self,
        pod: &'a Pod,
        changed: impl IntoIterator<Item = &'n str>,
    ) -> bool {
        let backlog = self.snapshot.backlogs().get(pod.metadata().namespace.as_str());
        let least = backlog.map(Backlog::least_requests).unwrap_or_default();
        if self.standings.of(pod) != Standing::ORDINARY || self.is_oldest(pod) {
            return false;
        }
        let is_full = |node_index| !self.may_take(node_index, &least, PodEnd::By(self.now.seconds));
        changed
            .into_iter()
            .all(|node| node_info::find(&self.node_infos, node).is_some_and(is_full))
            && self
                .reservations
                .lent(self.now)
                .all(|(node_index, _)| is_full(*node_index))
    }

    /// Notes what the start of a pod means for the reservations behind it.
    pub(super) fn note_start(&mut self, (pod, node_index): Placed<'a>) {
        if let Some(reserved) = self.nominated(pod).filter(|reserved| *reserved != node_index) {
            self.reservations.vacated.insert(node_index, reserved);
        }
        if pod::ends_by_itself(pod) {
            self.note_served(pod);
        } else {
            self.reservations
                .lasting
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
        self.reservations
            .oldest_served
            .entry(namespace)
            .or_insert_with(|| {
                let oldest = snapshot
                    .ending_pods(namespace)
                    .find(|pod| pod_end::is_expected(snapshot, pod, now));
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
        if *alike > BLOCKED_ALIKE_MAX
            || self.reservations.blocked.len() == BLOCKED_MAX
            || !self.will_fit_together(pods)
        {
            return;
        }
        self.anti_affinity.register(first);
        let mut requests = ResourceAmounts::default();
        for _ in pods {
            requests.add(&self.groups[group].requirements.requests);
        }
        self.reservations.blocked.push(Blocked {
            asked_by,
            pods: pods.to_vec(),
            group,
            requests,
            message: message.to_owned(),
        });
    }

    /// Removes and returns the first blocked pods that a pod of this group would delay on this node: it takes what they lack, or is a rival.
    pub(super) fn take_overtaken(&mut self, group: usize, node_index: usize) -> Option<Blocked<'a>> {
        let (node_info, taken) = (
            &self.node_infos[node_index],
            &self.groups[group].requirements.requests,
        );
        let position = self.reservations.blocked.iter().position(|blocked| {
            let mut used = node_info.used().clone();
            used.add(taken);
            let mut lacking = used.lacking(node_info.allocatable, &blocked.requests);
            (lacking.any(|resource| taken.get(resource) > 0) || self.is_rival(group, blocked.pods[0]))
                && self.will_have_room(blocked.group, node_index, &Planned::new())
        })?;
        Some(self.reservations.blocked.remove(position))
    }

    /// Reserves room for pods that another is about to overtake: always for replacements, and once for each namespace. Against other
    /// namespaces, a namespace reserves further room up to its fair share.
    ///
    /// If all its reservations are lent, it gets one more for pods that only borrowers keep out. A driver may wait for these pods.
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
            || !self.reservations.reserving.contains_key(own)
            || (own != overtaking.metadata().namespace && self.is_within_fair_share(own, requests.clone()));
        let is_next_borrower =
            || self.reservations.are_all_lent(own, self.now) && self.waits_only_for_borrowers(blocked);
        if (is_allowed || is_next_borrower())
            && let Some(nomination) = self.nomination(pods)
        {
            let earlier = self.decisions.len();
            self.reserve(*asked_by, nomination, message);
            // A second write to a pod would conflict with the first.
            let nominations = self.decisions.split_off(earlier);
            self.decisions
                .retain(|decision| !pods.iter().any(|pod| Arc::ptr_eq(pod, decision.pod)));
            self.decisions.extend(nominations);
        }
    }

    /// Whether the pods could borrow room on one node, but for the pods that have started there since the loan began.
    fn waits_only_for_borrowers(&self, blocked: &Blocked<'a>) -> bool {
        let has_room = |(node_index, lent): &(usize, Reservation)| {
            let mut room = self.node_infos[*node_index].free();
            let occupants = self.occupants(blocked.group, *node_index, &self.placed);
            for borrower in occupants.iter().filter(|it| it.since >= lent.window.lent_from) {
                room.add(&borrower.holds);
            }
            self.groups[blocked.group].may_use(*node_index) && reservation::fits(&blocked.requests, &room)
        };
        pod::ends_by_itself(blocked.pods[0]) && self.reservations.lent(self.now).any(has_room)
    }

    /// Whether the namespace's pods and reservations, with `wanted`, are within its part of the weights of all namespaces that wait.
    fn is_within_fair_share(&self, namespace: &str, mut wanted: ResourceAmounts) -> bool {
        wanted.add(self.reservations.reserving.get(namespace).unwrap_or(&NO_AMOUNTS));
        wanted.add(
            self.snapshot
                .namespace_requests()
                .get(namespace)
                .unwrap_or(&NO_AMOUNTS),
        );
        let capacity = self
            .reservations
            .capacity
            .get_or_init(|| dominant_share::capacity(self.snapshot));
        let weight = |name: &str| i128::from(dominant_share::weight(self.snapshot, name));
        let weights: i128 = self.snapshot.backlogs().keys().map(|name| weight(name)).sum();
        dominant_share::of(&wanted, capacity).0 <= dominant_share::WHOLE * weight(namespace) / weights.max(1)
    }

    /// Keeps the room from the pods that come later, and writes the nodes into the nominated pods.
    fn reserve(&mut self, asked_by: usize, nomination: Nomination<'a>, message: &str) {
        for &Assignment {
            pod,
            group,
            node_index,
        } in &nomination.assignments
        {
            let (requirements, node_info) =
                (&self.groups[group].requirements, &mut self.node_infos[node_index]);
            node_info.reserve(pod, requirements.standing.reserving());
            self.reservations
                .reserving
                .entry(&pod.metadata().namespace)
                .or_default()
                .add(&requirements.requests);
            let plan = pod_plans::unschedulable(pod, message, node_info.name(), false, self.now);
            self.record(asked_by, pod, plan);
            self.note_served(pod);
        }
        for (node_index, reservation) in &nomination.reservations {
            self.reservations
                .by_node
                .entry(*node_index)
                .or_default()
                .push(reservation.clone());
        }
        for group in 0..self.groups.len() {
            let exclusions = self.exclusions(group, &nomination);
            self.groups[group].exclusions.extend(exclusions);
        }
        let seconds = match nomination.window.lent_from.saturating_sub(self.now.seconds) {
            until_loan @ 1..RECHECK_SECONDS => until_loan,
            _ => RECHECK_SECONDS,
        };
        self.requeue(asked_by, self.now.plus_seconds(seconds));
        self.reservations.nominations.push(nomination);
    }

    /// Keeps a new group away from the rivals that have reserved so far.
    pub(super) fn exclude_new_group(&mut self, group: usize) {
        let nominations = self.reservations.nominations.iter();
        let exclusions = nominations
            .flat_map(|nomination| self.exclusions(group, nomination))
            .collect();
        self.groups[group].exclusions = exclusions;
    }
}
