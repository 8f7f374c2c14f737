//! The pods that have no node and have not finished: by namespace, in the order in which the scheduler tries them. So a batch for new
//! pods reads only the first of them, however many wait.

use std::cmp::Reverse;
use std::sync::Arc;

use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Name, Resource};
use imbl::OrdMap;

use super::snapshot::Snapshot;
use crate::kinds::pod;

/// The priority of a pod, the highest first, and its creation time.
type Rank = (Reverse<i32>, Option<Time>);

/// Part of the indexes of the state.
#[derive(Clone, Debug, Default)]
pub(super) struct UnassignedPods {
    /// Has no empty backlog.
    by_namespace: OrdMap<Name, Backlog>,
    /// How many of the pods are for our scheduler, and have no condition that says why they wait.
    untried: usize,
    /// The highest [`Backlog::ticket`] so far.
    last_ticket: u64,
}

/// The unassigned pods of one namespace.
#[derive(Clone, Debug, Default)]
pub struct Backlog {
    /// By [`BacklogPart`]. They hold the pods themselves, because a batch on a full cluster reads all of them.
    parts: [OrdMap<(Rank, Name), Arc<Pod>>; 3],
    /// The namespace draws a higher number when it begins to wait, and when one of its pods gets a node or finishes. So namespaces
    /// with equal shares take turns. A restored state numbers them anew, so `apply` must not read this.
    pub ticket: u64,
}

/// Pods whose `spec.priority` can be compared without knowing the settings of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BacklogPart {
    /// They need a node, and have a PriorityClass.
    WithClass,
    /// They need a node, and have no PriorityClass.
    WithoutClass,
    /// They have scheduling gates or another scheduler, or are being deleted.
    Held,
}

impl Backlog {
    /// By priority, then age, then name.
    pub fn pods(&self, part: BacklogPart) -> impl Iterator<Item = &Arc<Pod>> {
        self.parts[part as usize].values()
    }

    /// How many pods it has.
    pub fn count(&self) -> usize {
        self.parts.iter().map(OrdMap::len).sum()
    }

    /// How many of its pods wait for our scheduler.
    pub fn count_needing_node(&self) -> usize {
        self.count() - self.parts[BacklogPart::Held as usize].len()
    }
}

impl Snapshot {
    /// The namespaces that have unassigned pods.
    pub fn backlogs(&self) -> &OrdMap<Name, Backlog> {
        &self.index.unassigned.by_namespace
    }
}

impl UnassignedPods {
    pub(super) fn pods(&self) -> impl Iterator<Item = &Arc<Pod>> {
        let parts = self.by_namespace.values().flat_map(|backlog| &backlog.parts);
        parts.flat_map(OrdMap::values)
    }

    /// How many of the pods the scheduler has not tried yet.
    pub(super) fn count_untried(&self) -> usize {
        self.untried
    }

    pub(super) fn update(&mut self, key: &Key, old: Option<&Arc<Pod>>, new: Option<&Arc<Pod>>) {
        let is_unfinished = |pod: &&Arc<Pod>| !pod::is_finished(pod);
        let (old, new) = (old.filter(is_unfinished), new.filter(is_unfinished));
        let has_node = |pod: &Arc<Pod>| !pod::spec(pod).node_name.is_empty();
        if old.is_some_and(has_node) != new.is_some_and(has_node)
            && let Some(backlog) = self.by_namespace.get_mut(&key.namespace)
        {
            self.last_ticket += 1;
            backlog.ticket = self.last_ticket;
        }
        let (old, new) = (old.filter(|pod| !has_node(pod)), new.filter(|pod| !has_node(pod)));
        let is_untried =
            |pod: &Arc<Pod>| pod::needs_node(pod) && pod::condition(pod, "PodScheduled").is_none();
        self.untried += usize::from(new.is_some_and(is_untried));
        self.untried -= usize::from(old.is_some_and(is_untried));
        let (was, is) = (old.map(position), new.map(position));
        if was.is_none() && is.is_none() {
            return;
        }
        let backlog = self.by_namespace.entry(key.namespace.clone()).or_default();
        if backlog.count() == 0 {
            self.last_ticket += 1;
            backlog.ticket = self.last_ticket;
        }
        if let Some((part, rank)) = was
            && was != is
        {
            backlog.parts[part as usize].remove(&(rank, key.name.clone()));
        }
        if let Some(((part, rank), pod)) = is.zip(new) {
            backlog.parts[part as usize].insert((rank, key.name.clone()), Arc::clone(pod));
        }
        if backlog.count() == 0 {
            self.by_namespace.remove(&key.namespace);
        }
    }
}

fn position(pod: &Arc<Pod>) -> (BacklogPart, Rank) {
    let spec = pod::spec(pod);
    let part = if !pod::needs_node(pod) {
        BacklogPart::Held
    } else if spec.priority_class_name.is_empty() {
        BacklogPart::WithoutClass
    } else {
        BacklogPart::WithClass
    };
    (
        part,
        (
            Reverse(spec.priority.unwrap_or(0)),
            pod.metadata().creation_timestamp,
        ),
    )
}
