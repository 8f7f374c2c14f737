//! Which waiting pods go before others of their priority: replacements of lost pods, and pods with a reservation.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bosun_core::kinds::job::gang;
use bosun_core::kinds::pod;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::priority::Priority;

/// Compared in this order; the lowest goes first. A reservation holds only against pods with a higher value, so no two reservations wait for
/// each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Standing {
    pub(crate) is_new_work: bool,
    /// The version of the state at which the pod made its reservation; the highest number without one.
    reserved_at: u64,
}

impl Standing {
    /// New work without a reservation.
    pub(crate) const ORDINARY: Self = Self {
        is_new_work: true,
        reserved_at: u64::MAX,
    };
    /// A replacement without a reservation.
    pub(crate) const REPLACEMENT: Self = Self {
        is_new_work: false,
        ..Self::ORDINARY
    };

    /// The standing of the pod's reservation. A new reservation comes after all stored ones.
    pub(crate) fn reserving(self) -> Self {
        Self {
            reserved_at: self.reserved_at.min(u64::MAX - 1),
            ..self
        }
    }
}

/// The pods whose standing is not [`Standing::ORDINARY`], by uid. Cloning is cheap.
#[derive(Clone, Default)]
pub(crate) struct Standings<'a>(Rc<BTreeMap<&'a str, (&'a Arc<Pod>, Standing)>>);

impl<'a> Standings<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        let mut all = BTreeMap::new();
        for loss in snapshot.losses(None) {
            let pods = snapshot.open_pods_of(&loss.owner.metadata().uid);
            let mut waiting: Vec<_> = pods.filter(|pod| pod::needs_node(pod)).collect();
            waiting.sort_by_cached_key(|pod| {
                Reverse((pod.metadata().creation_timestamp, snapshot.arrival(pod)))
            });
            for pod in waiting.into_iter().take(loss.lost) {
                all.insert(pod.metadata().uid.as_str(), (pod, Standing::REPLACEMENT));
            }
        }
        // The pods of a gang share one reservation.
        let mut holders: BTreeMap<&str, (Standing, Vec<&Arc<Pod>>)> = BTreeMap::new();
        for (pod, reserved_at) in snapshot.nominations().filter(|(pod, _)| pod::needs_node(pod)) {
            let uid = pod.metadata().uid.as_str();
            let own = Standing {
                is_new_work: !all.contains_key(uid),
                reserved_at,
            };
            let (standing, pods) = holders
                .entry(gang::job_uid(pod).unwrap_or(uid))
                .or_insert((own, Vec::new()));
            *standing = own.min(*standing);
            pods.push(pod);
        }
        // A holder never goes before one with a higher priority in its namespace. With a third between them, all would wait in a circle.
        let priority = |pod: &Pod| Priority::of(snapshot, pod::spec(pod));
        let mut holders: Vec<_> = holders.into_values().collect();
        holders.sort_by_cached_key(|(standing, pods)| (Reverse(priority(pods[0])), *standing));
        let mut last = BTreeMap::new();
        for (standing, pods) in holders {
            let first: &'a Pod = pods[0];
            let last = last
                .entry((&first.metadata().namespace, priority(first).cluster))
                .or_insert(standing);
            *last = standing.max(*last);
            all.extend(
                pods.into_iter()
                    .map(|pod| (pod.metadata().uid.as_str(), (pod, *last))),
            );
        }
        Self(Rc::new(all))
    }

    pub(crate) fn of(&self, pod: &Pod) -> Standing {
        let found = self.0.get(pod.metadata().uid.as_str());
        found.map_or(Standing::ORDINARY, |(_, standing)| *standing)
    }

    pub(crate) fn pods(&self) -> impl Iterator<Item = &'a Arc<Pod>> {
        self.0.values().map(|(pod, _)| *pod)
    }
}
