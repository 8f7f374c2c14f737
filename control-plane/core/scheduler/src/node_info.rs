//! The nodes during a batch: what each offers, and what is in use, including the pods that the batch has assigned.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::resource_amounts::{NO_AMOUNTS, ResourceAmounts};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::{Kind, Name, Resource};

use super::pod_requirements::{HostPort, PodRequirements, host_ports};
use super::priority::Priority;
use super::running_pod::RunningPod;
use super::standing::{Standing, Standings};

/// A node during a batch. Small, and mostly references into the snapshot: a batch has one for each node, and reads few of them
/// further.
pub(crate) struct NodeInfo<'a> {
    snapshot: &'a Snapshot,
    name: &'a Name,
    pub(crate) node: &'a Node,
    pub(crate) allocatable: &'a ResourceAmounts,
    /// Only a lack of room speaks against a pod that does not choose its nodes.
    pub(crate) is_open: bool,
    /// Counts the changes of what is in use or reserved.
    pub(crate) changes: u32,
    /// The requests of its unfinished pods before the batch.
    used_before: &'a ResourceAmounts,
    /// The same with what the batch has changed; `None` if that is nothing.
    used_now: Option<Box<ResourceAmounts>>,
    /// Room that is reserved for pods which wait here for others to terminate.
    reserved: Vec<Reserved<'a>>,
    /// The part of what is in use that belongs to pods which were created with this node's name and are not accepted yet.
    unaccepted: Option<Box<ResourceAmounts>>,
    /// Read only when a pod needs a host port, which is rare.
    host_ports: OnceCell<Vec<HostPort<'a>>>,
    /// Read only for preemption; the most important pods first.
    running_pods: OnceCell<Vec<RunningPod<'a>>>,
}

struct Reserved<'a> {
    pod: &'a Pod,
    priority: Priority,
    standing: Standing,
    requests: ResourceAmounts,
}

impl Reserved<'_> {
    /// A local priority counts only within its namespace.
    fn goes_before(&self, other: &PodRequirements<'_>) -> bool {
        let by_priority = if other.preempts_in == Some(self.pod.metadata().namespace.as_str()) {
            self.priority.cmp(&other.priority)
        } else {
            self.priority.cluster.cmp(&other.priority.cluster)
        };
        by_priority.then(other.standing.cmp(&self.standing)).is_gt()
    }
}

impl<'a> NodeInfo<'a> {
    pub(crate) fn name(&self) -> &'a str {
        self.name
    }

    /// The requests of its unfinished pods, including those that the batch has assigned.
    pub(crate) fn used(&self) -> &ResourceAmounts {
        self.used_now.as_deref().unwrap_or(self.used_before)
    }

    /// What the node offers beyond these requests.
    pub(crate) fn free(&self) -> ResourceAmounts {
        let mut free = self.allocatable.clone();
        free.subtract(self.used());
        free
    }

    fn used_mut(&mut self) -> &mut ResourceAmounts {
        let before = self.used_before;
        self.used_now.get_or_insert_with(|| Box::new(before.clone()))
    }

    /// What is not available to a pod: the requests of other pods, and reservations for pods that
    /// go before it.
    pub(crate) fn unavailable_to(&self, requirements: &PodRequirements<'_>) -> Cow<'_, ResourceAmounts> {
        let mut held = Cow::Borrowed(self.used());
        for reserved in self.reserved.iter().filter(|it| it.goes_before(requirements)) {
            held.to_mut().add(&reserved.requests);
        }
        held
    }

    /// Whether `pod` has a reservation here that goes before a pod with these requirements.
    pub(crate) fn is_reserved_against(&self, pod: &Pod, requirements: &PodRequirements<'_>) -> bool {
        self.reserved
            .iter()
            .any(|it| it.pod.metadata().uid == pod.metadata().uid && it.goes_before(requirements))
    }

    /// The host ports that are not available to a pod: those in use, and those of the reservations that go before it.
    pub(crate) fn ports_unavailable_to(
        &self,
        requirements: &PodRequirements<'_>,
    ) -> impl Iterator<Item = HostPort<'a>> {
        let ahead = self.reserved.iter().filter(|it| it.goes_before(requirements));
        let reserved = ahead
            .flat_map(|it| host_ports(it.pod))
            .filter(|port| port.is_on(self.node));
        self.host_ports().iter().copied().chain(reserved)
    }

    /// The host ports of its unfinished pods.
    pub(crate) fn host_ports(&self) -> &[HostPort<'a>] {
        self.host_ports.get_or_init(|| {
            let ports = self.unfinished().flat_map(|pod| host_ports(pod));
            ports.filter(|port| port.is_on(self.node)).collect()
        })
    }

    /// Its unfinished pods except for those that the batch has assigned, the most important first.
    pub(crate) fn running_pods(&self) -> &[RunningPod<'a>] {
        self.running_pods.get_or_init(|| {
            let mut held: Vec<RunningPod<'a>> = self
                .unfinished()
                .map(|pod| RunningPod::new(self.snapshot, pod))
                .collect();
            held.sort_by_key(RunningPod::rank);
            held
        })
    }

    fn unfinished(&self) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
        let pods = self.snapshot.pods_on(self.name());
        pods.filter(|pod| !pod::is_finished(pod))
    }

    /// Notes that the batch has assigned a pod to this node.
    pub(crate) fn take(&mut self, requirements: &PodRequirements<'a>) {
        self.changes += 1;
        self.used_mut().add(&requirements.requests);
        if requirements.host_ports.iter().any(|port| port.is_on(self.node)) {
            self.host_ports();
            if let Some(taken) = self.host_ports.get_mut() {
                let ports = requirements.host_ports.iter();
                taken.extend(ports.filter(|port| port.is_on(self.node)));
            }
        }
    }

    /// Undoes the last [`Self::take`].
    pub(crate) fn give_back(&mut self, requirements: &PodRequirements<'a>) {
        self.changes += 1;
        self.used_mut().subtract(&requirements.requests);
        let ports = requirements
            .host_ports
            .iter()
            .filter(|port| port.is_on(self.node))
            .count();
        if let Some(taken) = self.host_ports.get_mut() {
            taken.truncate(taken.len() - ports);
        }
    }

    /// What is in use by pods that the node has accepted.
    pub(crate) fn decided(&self) -> ResourceAmounts {
        let mut decided = self.used().clone();
        if let Some(unaccepted) = &self.unaccepted {
            decided.subtract(unaccepted);
        }
        decided
    }

    /// Notes whether a pod that was created with this node's name is accepted. If not, its room is free again.
    pub(crate) fn decide(&mut self, requests: &ResourceAmounts, stays: bool) {
        self.changes += 1;
        self.unaccepted.get_or_insert_default().subtract(requests);
        if !stays {
            self.used_mut().subtract(requests);
        }
    }

    /// Reserves room for a pod that will be assigned here once others have ended.
    pub(crate) fn reserve(&mut self, pod: &'a Pod, standing: Standing) {
        self.changes += 1;
        self.reserved.push(Reserved {
            pod,
            priority: Priority::of(self.snapshot, pod::spec(pod)),
            standing,
            requests: ResourceAmounts::of_pod(pod::spec(pod)),
        });
    }

    /// Counts the victims of a preemption as terminating. A second call takes that back.
    pub(crate) fn toggle_ending(&mut self, victims: &[&Arc<Pod>]) {
        for held in self.running_pods.get_mut().into_iter().flatten() {
            held.is_ending ^= victims.iter().any(|victim| Arc::ptr_eq(victim, held.pod));
        }
    }

    /// Ends the reservation for a pod.
    pub(crate) fn release(&mut self, uid: &str) {
        self.changes += 1;
        self.reserved
            .retain(|reserved| reserved.pod.metadata().uid != uid);
    }
}

/// The index of a node, by its name.
pub(crate) fn find(node_infos: &[NodeInfo<'_>], node: &str) -> Option<usize> {
    node_infos
        .binary_search_by(|node_info| node_info.name().cmp(node))
        .ok()
}

/// All nodes, in the order of their names.
pub(crate) fn all<'a>(snapshot: &'a Snapshot, standings: &Standings<'_>) -> Vec<NodeInfo<'a>> {
    let mut usages = snapshot.usages().peekable();
    let mut used_on = |node: &Name| {
        while usages.next_if(|(name, _)| *name < node).is_some() {}
        let found = usages.next_if(|(name, _)| *name == node);
        found.map_or(&NO_AMOUNTS, |(_, usage)| usage)
    };
    let mut node_infos = Vec::with_capacity(snapshot.count(Kind::Node));
    for (name, offer) in snapshot.node_offers() {
        node_infos.push(NodeInfo {
            snapshot,
            name,
            node: &offer.node,
            allocatable: &offer.allocatable,
            is_open: offer.is_open,
            changes: 0,
            used_before: used_on(name),
            used_now: None,
            reserved: Vec::new(),
            unaccepted: None,
            host_ports: OnceCell::new(),
            running_pods: OnceCell::new(),
        });
    }
    for (node, held) in unaccepted_requests(snapshot) {
        if let Some(node_index) = find(&node_infos, node) {
            let unaccepted = &mut node_infos[node_index].unaccepted;
            unaccepted.get_or_insert_default().add(&held);
        }
    }
    for pod in snapshot.nominated_pods() {
        if let Some(node_index) = pod::nominated_node(pod).and_then(|node| find(&node_infos, node)) {
            node_infos[node_index].reserve(pod, standings.of(pod).reserving());
        }
    }
    node_infos
}

/// The requests of the pods that are not accepted yet, with the names of their nodes.
fn unaccepted_requests(snapshot: &Snapshot) -> impl Iterator<Item = (&str, ResourceAmounts)> {
    snapshot.pods_awaiting_their_node().map(|pod| {
        let spec = pod::spec(pod);
        (spec.node_name.as_str(), ResourceAmounts::of_pod(spec))
    })
}
