//! Assigns pods to nodes: a batch of pods against one snapshot, keeping track of what the batch itself has assigned.
//!
//! [`schedule`] is a pure function. The leader driver runs one batch at a time, and finds the keys as for a
//! controller: [`keys`] when a leader starts, [`touched_by`] for each change. The precondition of
//! [`bosun_core::state::Write::Bind`] checks again that the node has room, so two batches can never overfill a node.
//!
//! A key is a pod that needs a node; or a *node* where resources became free, which stands for all waiting pods; or a
//! *namespace* where pods changed, which stands for the waiting pods whose assignment depends on other pods; or a
//! *volume* or *StorageClass*, which stands for the waiting pods with claims. So a change costs one key, however many
//! pods wait.
//!
//! `filters` say which nodes are suitable and why the others are not, `scores` which suitable node is best. [`quota_line`] keeps the same
//! order among pods that a quota does not allow yet. For both, `reservation` says who may use reserved room. docs/reference/scheduling.md has the
//! rules of the queue.

mod anti_affinity;
mod batch;
mod budgets;
mod candidate;
mod candidates;
mod chunks;
mod data_placement;
mod domains;
mod dominant_share;
mod fair_queue;
mod filters;
mod group;
mod node_info;
mod pod_end;
mod pod_plans;
mod pod_requirements;
mod preassigned;
mod preemption;
mod preemption_preview;
mod priority;
mod queue_report;
mod quota_ledger;
pub mod quota_line;
mod reservation;
mod running_pod;
mod scores;
mod siblings;
mod standing;
mod suitable_nodes;
mod topology_counts;
mod topology_filters;
mod topology_rules;
mod triggers;

use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Resource};

pub use batch::decisions::BATCH_PLANS_MAX;
pub use batch::prefetch::prefetch_nodes;
pub use data_placement::DataPlacement;
pub use filters::selects;
pub use pod_plans::PREEMPTED;
pub use queue_report::{NamespaceShare, QueueEntry, QueueReport};
pub use suitable_nodes::SuitableNodes;
pub use triggers::{keys, touched_by};

/// The source of its Events, and the `schedulerName` of the pods that it handles. Source: Kubernetes.
pub const NAME: &str = pod::DEFAULT_SCHEDULER;

/// Finds a node for each of `keys`, or says why there is none.
///
/// The result has each of the given keys at least once and no other. There is a plan for each pod that something is written about: a
/// bind or a changed condition. The binds of a gang share one plan. A pod without a key of its own has its plan under another key. Each
/// plan is a transaction of its own.
///
/// Pods are tried in the order of `fair_queue`. A pod that is gone, has a node, has finished, is being deleted, has scheduling
/// gates or another scheduler's name gets an empty plan.
pub fn schedule(snapshot: &Snapshot, keys: &[Key], now: Time) -> Vec<(Key, Plan)> {
    let standings = standing::Standings::new(snapshot);
    // Reading all nodes costs time, so it is left out when no key stands for a pod that needs one.
    let Some((preassigned, mut queue)) = candidates::of(snapshot, &standings, keys) else {
        return keys.iter().map(|key| (key.clone(), Plan::default())).collect();
    };
    let placeholders = batch::placeholders::of(snapshot);
    let mut batch = batch::Batch::with_standings(snapshot, standings, now);
    // These come first, because the others only get the room that they leave.
    let mut preassigned = preassigned.into_iter();
    while !batch.is_full()
        && let Some(candidate) = preassigned.next()
    {
        batch.admit(candidate.asked_by, candidate.pod);
    }
    let admitted = batch.decisions.len();
    batch.keep_room_for(&placeholders);
    let nodes = || keys.iter().enumerate().filter(|(_, key)| key.kind == Kind::Node);
    while !batch.is_full()
        && let Some(candidate) = queue.next()
    {
        match batch.place(candidate.asked_by, candidate.pod) {
            0 => queue.miss(|| batch.is_rest_futile(candidate.pod, nodes().map(|(_, key)| &*key.name))),
            pods => (0..pods).for_each(|_| queue.charge(candidate.pod)),
        }
    }
    for number in preassigned.map(|left| left.asked_by).chain(queue.keys_left()) {
        batch.requeue(number, now);
    }
    if batch.is_full() {
        nodes().for_each(|(number, _)| batch.requeue(number, now));
    }
    // Applying is cheaper if the writes of an entry change the same branches of the state. Reservations keep their order.
    batch.decisions[admitted..].sort_by_key(|decision| {
        let waits = matches!(decision.plan.writes.first(), Some(Write::Replace { .. }));
        (waits, (!waits).then(|| &decision.pod.metadata().namespace))
    });
    let mut plans: Vec<(Key, Plan)> = Vec::with_capacity(keys.len());
    let mut is_answered = vec![false; keys.len()];
    for decision in batch.decisions {
        is_answered[decision.asked_by] = true;
        plans.push((keys[decision.asked_by].clone(), decision.plan));
    }
    for (number, key) in keys.iter().enumerate() {
        let requeue_at = batch.requeue_at.get(&number).copied();
        if requeue_at.is_some() || !is_answered[number] {
            plans.push((
                key.clone(),
                Plan {
                    requeue_at,
                    ..Plan::default()
                },
            ));
        }
    }
    plans
}

/// Whether a pod has been tried, still finds no node, and is kept off a suitable one by a host process with one of its containerPorts.
pub fn waits_for_process_port(snapshot: &Snapshot, pod: &Arc<Pod>, now: Time) -> bool {
    let was_tried = pod::needs_node(pod) && pod::condition(pod, "PodScheduled").is_some();
    if !was_tried || !pod_requirements::host_ports(pod).any(|port| port.is_of_process()) {
        return false;
    }
    let mut batch = batch::Batch::with_standings(snapshot, standing::Standings::new(snapshot), now);
    batch.lacks_process_port(pod) && batch.place(0, pod) == 0
}
