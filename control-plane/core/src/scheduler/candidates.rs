//! Which pods a batch handles, and in which order.

use std::cmp::{Ordering, Reverse};
use std::iter::Peekable;
use std::sync::Arc;
use std::vec;

use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Resource};

use crate::kinds::pod;
use crate::state::Snapshot;

/// A pod that needs a node.
pub(super) struct Candidate<'a> {
    /// The position in the batch of the key that stands for the pod: its own or, for example, a node's.
    pub(super) asked_by: usize,
    pub(super) pod: &'a Arc<Pod>,
}

/// The pods that some keys stand for, by priority, then age, then name; before them the pods that were created with a
/// node name.
pub(super) struct Candidates<'a> {
    /// Those that were looked up and sorted.
    named: Peekable<vec::IntoIter<Candidate<'a>>>,
    /// All pods that need a node, if the key of a node stands for them. Read only as far as the batch gets.
    all: Peekable<Box<dyn Iterator<Item = Candidate<'a>> + 'a>>,
}

impl<'a> Candidates<'a> {
    pub(super) fn new(snapshot: &'a Snapshot, keys: &[Key]) -> Self {
        let node = first(keys, Kind::Node);
        let all = node.into_iter().flat_map(|asked_by| {
            let waiting = snapshot.unassigned_pods().filter(|pod| pod::needs_node(pod));
            waiting.map(move |pod| Candidate { asked_by, pod })
        });
        let all: Box<dyn Iterator<Item = Candidate<'a>>> = Box::new(all);
        Self {
            named: named(snapshot, keys).into_iter().peekable(),
            all: all.peekable(),
        }
    }

    /// The positions of the keys that stand for the remaining pods.
    pub(super) fn keys_left(self) -> impl Iterator<Item = usize> {
        let left = self.named.chain(self.all.take(1));
        left.map(|candidate| candidate.asked_by)
    }
}

impl<'a> Iterator for Candidates<'a> {
    type Item = Candidate<'a>;

    fn next(&mut self) -> Option<Candidate<'a>> {
        let (Some(named), Some(other)) = (self.named.peek(), self.all.peek()) else {
            return self.named.next().or_else(|| self.all.next());
        };
        match rank(named.pod).cmp(&rank(other.pod)) {
            Ordering::Less => self.named.next(),
            Ordering::Greater => self.all.next(),
            // The pod's own key counts.
            Ordering::Equal => self.all.next().and(self.named.next()),
        }
    }
}

/// The position of the first key of a kind. Such a key stands for all waiting pods, so one of each kind is enough.
fn first(keys: &[Key], kind: Kind) -> Option<usize> {
    keys.iter().position(|key| key.kind == kind)
}

/// The sorted candidates, without those that only the key of a node stands for because they need one.
fn named<'a>(snapshot: &'a Snapshot, keys: &[Key]) -> Vec<Candidate<'a>> {
    let mut candidates: Vec<Candidate<'a>> = Vec::with_capacity(keys.len());
    let mut add = |asked_by: usize, pod: &'a Arc<Pod>| {
        if pod::needs_node(pod) || pod::awaits_node_admission(pod) {
            candidates.push(Candidate { asked_by, pod });
        }
    };
    for (asked_by, key) in keys.iter().enumerate() {
        if let Some(pod) = snapshot.find_key::<Pod>(key) {
            add(asked_by, pod);
        }
    }
    if let Some(node) = first(keys, Kind::Node) {
        snapshot.pods_awaiting_their_node().for_each(|pod| add(node, pod));
    } else {
        if let Some(namespace) = first(keys, Kind::Namespace) {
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
    }
    // A stable sort: of several keys for one pod, the pod's own comes first and counts.
    candidates.sort_by(|a, b| rank(a.pod).cmp(&rank(b.pod)));
    candidates.dedup_by(|later, earlier| Arc::ptr_eq(later.pod, earlier.pod));
    candidates
}

/// The same order as that of [`Snapshot::unassigned_pods`].
fn rank(pod: &Pod) -> impl Ord {
    let priority = pod::spec(pod).priority.unwrap_or(0);
    let metadata = pod.metadata();
    (
        // These come first, because the others only get the room that they leave.
        !pod::awaits_node_admission(pod),
        Reverse(priority),
        metadata.creation_timestamp,
        &metadata.namespace,
        &metadata.name,
    )
}
