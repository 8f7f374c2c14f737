//! A waiting pod with its priority, and its rank within a namespace.

use std::cmp::Reverse;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::priority::Priority;
use super::standing::{Standing, Standings};

/// A pod that needs a node.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    /// The position in the batch of the key that stands for the pod: its own or, for example, a node's.
    pub(crate) asked_by: usize,
    pub(crate) pod: &'a Arc<Pod>,
    pub(crate) priority: Priority,
    pub(crate) standing: Standing,
    /// Its creation time, and its order within that second.
    pub(crate) arrival: (Option<Time>, u64),
}

impl Candidate<'_> {
    /// The order within a namespace.
    pub(crate) fn rank(&self) -> impl Ord + use<> {
        (Reverse(self.priority), self.standing, self.arrival)
    }
}

/// Makes candidates of pods with the positions of their keys.
pub(crate) fn with_priorities<'a>(
    snapshot: &'a Snapshot,
    standings: Standings<'a>,
    pods: impl Iterator<Item = (usize, &'a Arc<Pod>)>,
) -> impl Iterator<Item = Candidate<'a>> {
    // A priority takes look-ups, and neighbours mostly have the same.
    let mut last = (None, Priority::default());
    pods.map(move |(asked_by, pod)| {
        let spec = pod::spec(pod);
        let given = Some((spec.priority, spec.priority_class_name.is_empty()));
        if last.0 != given {
            last = (given, Priority::of(snapshot, spec));
        }
        Candidate {
            asked_by,
            pod,
            priority: last.1,
            standing: standings.of(pod),
            arrival: (pod.metadata().creation_timestamp, snapshot.arrival(pod)),
        }
    })
}

/// Sorts by rank, and keeps each pod once. Of several keys for one pod, the first counts.
pub(crate) fn sort(candidates: &mut Vec<Candidate<'_>>) {
    candidates.sort_by_key(Candidate::rank);
    candidates.dedup_by(|later, earlier| Arc::ptr_eq(later.pod, earlier.pod));
}
