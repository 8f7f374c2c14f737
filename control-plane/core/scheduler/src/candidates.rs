//! Which pods a batch handles. [`super::fair_queue`] puts them in order.

use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::state::{Backlog, Snapshot};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind};

use super::candidate::{Candidate, sort, with_priorities};
use super::fair_queue::{FairQueue, Lookahead};
use super::standing::Standings;

/// A batch for new pods also tries the other waiting pods, so that the new ones do not overtake them unnoticed. It gives that up after
/// about this many pods without a node, so that a new pod costs little however many wait.
const MISSES_MAX: usize = 1_000;

/// The pods that some keys stand for: those that were created with a node name, and the others. `None` if there is no such pod.
pub(crate) fn of<'a>(
    snapshot: &'a Snapshot,
    standings: &Standings<'a>,
    keys: &[Key],
) -> Option<(Vec<Candidate<'a>>, FairQueue<'a>)> {
    let named = named(snapshot, standings, keys);
    let backlogs = snapshot.backlogs();
    let waiting: usize = backlogs.values().map(Backlog::count_needing_node).sum();
    let (asked_by, misses_max) = match first(keys, Kind::Node) {
        Some(node) if waiting > 0 => (node, usize::MAX),
        // Only one namespace waits, and none of its pods has lacked room.
        _ if backlogs.len() <= 1 && waiting == snapshot.count_untried_pods() => (named.first()?.asked_by, 0),
        _ => (
            named.first()?.asked_by,
            MISSES_MAX.div_ceil(backlogs.len().max(1)),
        ),
    };
    let (preassigned, named) = named
        .into_iter()
        .partition(|named| pod::awaits_node_admission(named.pod));
    Some((
        preassigned,
        FairQueue::new(snapshot, standings, named, Lookahead { asked_by, misses_max }),
    ))
}

/// The position of the first key of a kind. Such a key stands for all waiting pods, so one of each kind is enough.
fn first(keys: &[Key], kind: Kind) -> Option<usize> {
    keys.iter().position(|key| key.kind == kind)
}

/// The sorted candidates, without those that only the key of a node stands for because they need one.
fn named<'a>(snapshot: &'a Snapshot, standings: &Standings<'a>, keys: &[Key]) -> Vec<Candidate<'a>> {
    let mut pods = Vec::with_capacity(keys.len());
    let mut add = |asked_by: usize, pod: &'a Arc<Pod>| {
        if pod::needs_node(pod) || pod::awaits_node_admission(pod) {
            pods.push((asked_by, pod));
        }
    };
    for (asked_by, key) in keys.iter().enumerate() {
        if let Some(pod) = snapshot.find_key::<Pod>(key) {
            add(asked_by, pod);
        }
    }
    if let Some(node) = first(keys, Kind::Node) {
        snapshot.pods_awaiting_their_node().for_each(|pod| add(node, pod));
    }
    if let Some(namespace) = first(keys, Kind::Node).or(first(keys, Kind::Namespace)) {
        snapshot
            .pods_waiting_for_others()
            .for_each(|pod| add(namespace, pod));
    }
    if let Some(volume) = first(keys, Kind::PersistentVolume).or(first(keys, Kind::StorageClass)) {
        let waiting = snapshot
            .pods_awaiting_their_node()
            .chain(snapshot.unassigned_pods());
        waiting
            .filter(|pod| !pod::claims_named_by(pod).is_empty())
            .for_each(|pod| add(volume, pod));
    }
    let mut candidates: Vec<_> = with_priorities(snapshot, standings.clone(), pods.into_iter()).collect();
    sort(&mut candidates);
    candidates
}
