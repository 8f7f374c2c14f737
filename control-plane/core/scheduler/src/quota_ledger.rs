//! The quotas of a namespace as room with occupants, so that [`crate::reservation`] treats them like a node. Each limit is one resource.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::kinds::job::gang;
use bosun_core::kinds::pod;
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::{BacklogPart, Snapshot};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Object, Resource, Time};

use super::batch::Batch;
use super::pod_end::{self, NEVER, PodEnd};
use super::reservation::{self, Occupant, Reservation};

/// A reservation reads this many running pods, and more only until their ends would give it room. So its cost does not grow with the namespace.
const OCCUPANTS_MIN: usize = 32;

type Pods<'a> = Box<dyn Iterator<Item = &'a Arc<Pod>> + 'a>;

/// The quotas of one namespace while their room is given out.
pub(crate) struct QuotaLedger<'a> {
    snapshot: &'a Snapshot,
    now: Time,
    free: ResourceAmounts,
    reservations: Vec<Reservation>,
    /// Those that were read or granted so far.
    occupants: Vec<Occupant>,
    /// What is free after their ends.
    free_later: ResourceAmounts,
    /// The unread occupants that have a node. The newest come first, because they are the last to count as stalled.
    running: Pods<'a>,
    /// The unread occupants that wait for a node.
    starting: Pods<'a>,
}

impl<'a> QuotaLedger<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, namespace: &'a str, now: Time) -> Self {
        let free = by_limit(snapshot.quota_left(namespace));
        let running = snapshot.ending_pods(namespace).rev();
        Self {
            snapshot,
            now,
            free_later: free.clone(),
            free,
            reservations: Vec::new(),
            occupants: Vec::new(),
            running: Box::new(
                running
                    .filter(move |pod| pod_end::is_expected(snapshot, pod, now))
                    .fuse(),
            ),
            starting: Box::new(starting_pods(snapshot, namespace, now).fuse()),
        }
    }

    /// How many pods may be created that take `each` and have this end.
    pub(crate) fn fitting(&self, each: &ResourceAmounts, end: PodEnd) -> usize {
        let available = reservation::available(&self.free, &self.reservations, end, self.now);
        let counts = each
            .amounts()
            .filter_map(|(limit, amount)| usize::try_from(available.get(limit).max(0) / amount).ok());
        counts.min().unwrap_or(usize::MAX)
    }

    /// Counts pods that are granted, at least one.
    pub(crate) fn take(&mut self, each: &ResourceAmounts, end: PodEnd, count: usize) {
        let all = times(each, count);
        self.free.subtract(&all);
        self.free_later.subtract(&all);
        if end != PodEnd::Never {
            // One pod stands apart, because a reservation asks how little an end may free.
            self.add_occupant(each.clone(), self.now.seconds);
            self.add_occupant(times(each, count - 1), self.now.seconds);
        }
    }

    /// What is neither used nor reserved against such pods, of each limit that they count against.
    pub(crate) fn unreserved(&self, each: &ResourceAmounts, end: PodEnd) -> Vec<i128> {
        let unreserved = reservation::unreserved(&self.free, &self.reservations, end, self.now);
        each.amounts().map(|(limit, _)| unreserved.get(limit)).collect()
    }

    pub(crate) fn count_reservations(&self) -> usize {
        self.reservations.len()
    }

    /// Reserves room for pods, unless they do not fit beside the pods that never end.
    pub(crate) fn reserve(&mut self, each: &ResourceAmounts, end: PodEnd, count: usize, waiting_since: Time) {
        let wanted = times(each, count);
        while self.occupants.len() < OCCUPANTS_MIN
            && let Some(pod) = self.running.next()
        {
            self.read(pod);
        }
        while !reservation::fits(&wanted, &self.free_later) {
            let Some(pod) = self.running.next().or_else(|| self.starting.next()) else {
                return;
            };
            self.read(pod);
        }
        let mut reservation = Reservation::new(wanted, waiting_since.seconds, &self.free, &self.occupants);
        let ahead = self.reservations.iter().map(|it| it.window);
        reservation.window = reservation.window.behind(ahead, end);
        self.reservations.push(reservation);
    }

    fn read(&mut self, pod: &Arc<Pod>) {
        self.add_occupant(
            taken_by(self.snapshot, &pod.clone().into()),
            pod_end::created(pod),
        );
    }

    fn add_occupant(&mut self, holds: ResourceAmounts, since: i64) {
        self.free_later.add(&holds);
        self.occupants.push(Occupant {
            holds,
            since,
            deadline: NEVER,
            is_rival: false,
        });
    }
}

/// What a pod takes of each limit.
pub(crate) fn taken_by(snapshot: &Snapshot, pod: &Object) -> ResourceAmounts {
    by_limit(snapshot.quota_taken_by(pod))
}

/// Names each limit by its position, because several quotas may limit one resource.
fn by_limit(list: Vec<i128>) -> ResourceAmounts {
    let mut amounts = ResourceAmounts::default();
    for (position, amount) in list.into_iter().enumerate() {
        amounts.set(&position.to_string(), amount);
    }
    amounts
}

fn times(each: &ResourceAmounts, count: usize) -> ResourceAmounts {
    let mut all = ResourceAmounts::default();
    for (limit, amount) in each.amounts() {
        all.set(
            limit,
            amount.saturating_mul(i128::try_from(count).unwrap_or(i128::MAX)),
        );
    }
    all
}

/// The waiting pods of a namespace that will get a node, and then end.
fn starting_pods<'a>(
    snapshot: &'a Snapshot,
    namespace: &'a str,
    now: Time,
) -> impl Iterator<Item = &'a Arc<Pod>> {
    let backlog = snapshot.backlogs().get(namespace).into_iter();
    let waiting = backlog.flat_map(|it| {
        it.pods(BacklogPart::WithClass)
            .chain(it.pods(BacklogPart::WithoutClass))
    });
    let mut batch = None;
    let mut verdicts = BTreeMap::new();
    waiting.filter(move |&pod| {
        let verdict = verdicts.entry(gang::job_uid(pod).unwrap_or(&pod.metadata().uid));
        pod::ends_by_itself(pod)
            && *verdict.or_insert_with(|| {
                batch
                    .get_or_insert_with(|| Batch::new(snapshot, now))
                    .will_fit(pod)
            })
    })
}
