//! The pods that have no node and have not finished: by namespace, in the order in which the scheduler tries them. So a batch
//! reads only the first of them, however many wait.

use std::cmp::Reverse;
use std::sync::Arc;

use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Name, Resource};
use imbl::OrdMap;

use super::snapshot::Snapshot;
use crate::kinds::pod;
use crate::resource_amounts::ResourceAmounts;

/// The priority of a pod, the highest first, its creation time, and its [`Snapshot::arrival`].
type Rank = (Reverse<i32>, Option<Time>, u64);

/// Part of the indexes of the state.
#[derive(Clone, Debug, Default)]
pub(super) struct UnassignedPods {
    /// Has no empty backlog.
    by_namespace: OrdMap<Name, Backlog>,
    /// How many of the pods are for our scheduler, and have no condition that says why they wait.
    untried: usize,
}

/// The unassigned pods of one namespace.
#[derive(Clone, Debug, Default)]
pub struct Backlog {
    /// By [`BacklogPart`]. They hold the pods themselves, because a batch may read thousands of them.
    parts: [OrdMap<(Rank, Name), Arc<Pod>>; 3],
    /// The [`Snapshot::arrival`] of the pods that have changed since.
    arrivals: OrdMap<Name, u64>,
    /// How many of the pods need a node and were tried. Each of the others has a key of its own for the scheduler.
    tried: usize,
    /// For each resource: how many of the tried pods request it, and how many request each amount.
    requests: OrdMap<Name, (usize, OrdMap<i128, usize>)>,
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
    /// By priority, then age.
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

    /// What each of its pods requests at least, of those that the scheduler has tried.
    pub fn least_requests(&self) -> ResourceAmounts {
        let mut least = ResourceAmounts::default();
        least.set("pods", 1);
        for (resource, (pods, amounts)) in &self.requests {
            if let Some((amount, _)) = amounts.get_min().filter(|_| *pods == self.tried) {
                least.set(resource, *amount);
            }
        }
        least
    }

    fn count_requests(&mut self, pod: &Pod, more: isize) {
        self.tried = self.tried.saturating_add_signed(more);
        let requests = ResourceAmounts::of_pod(pod::spec(pod));
        for (resource, amount) in requests.amounts().filter(|(resource, _)| *resource != "pods") {
            let (pods, amounts) = self.requests.entry(resource.into()).or_default();
            let alike = amounts.entry(amount).or_default();
            (*pods, *alike) = (
                pods.saturating_add_signed(more),
                alike.saturating_add_signed(more),
            );
            if *pods == 0 {
                self.requests.remove(resource);
            } else if *alike == 0 {
                amounts.remove(&amount);
            }
        }
    }
}

impl Snapshot {
    /// The version at which this server first saw a waiting pod. It orders the pods that were created within one second. Servers may
    /// differ in it after a restart, so `apply` must not read it.
    pub fn arrival(&self, pod: &Pod) -> u64 {
        let metadata = pod.metadata();
        let backlog = self.backlogs().get(metadata.namespace.as_str());
        let kept = backlog.and_then(|backlog| backlog.arrivals.get(metadata.name.as_str()));
        kept.copied().unwrap_or_else(|| pod_version(pod))
    }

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
        let is_unassigned = |pod: &&Arc<Pod>| pod::spec(pod).node_name.is_empty() && !pod::is_finished(pod);
        let (old, new) = (old.filter(is_unassigned), new.filter(is_unassigned));
        let Some(either) = old.or(new) else {
            return;
        };
        let is_untried =
            |pod: &Arc<Pod>| pod::needs_node(pod) && pod::condition(pod, "PodScheduled").is_none();
        self.untried += usize::from(new.is_some_and(is_untried));
        self.untried -= usize::from(old.is_some_and(is_untried));
        let backlog = self.by_namespace.entry(key.namespace.clone()).or_default();
        let kept = old.and_then(|_| backlog.arrivals.remove(&key.name));
        let arrival = kept.unwrap_or_else(|| pod_version(either));
        if old.is_some() && new.is_some() {
            backlog.arrivals.insert(key.name.clone(), arrival);
        }
        // The requests of a pod never change.
        let [counted, counts] = [old, new]
            .map(|pod| isize::from(pod.is_some_and(|pod| pod::needs_node(pod) && !is_untried(pod))));
        if counted != counts {
            backlog.count_requests(either, counts - counted);
        }
        let [was, is] = [old, new].map(|pod| pod.map(|pod| position(pod, arrival)));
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

pub(super) fn pod_version(pod: &Pod) -> u64 {
    pod.metadata().resource_version.parse().unwrap_or(0)
}

fn position(pod: &Pod, arrival: u64) -> (BacklogPart, Rank) {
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
            arrival,
        ),
    )
}
