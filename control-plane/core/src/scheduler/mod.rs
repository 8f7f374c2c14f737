//! Assigns pods to nodes: a batch of pods against one snapshot, keeping track of what the batch itself has assigned.
//!
//! [`schedule`] is a pure function. The leader driver runs one batch at a time, and finds the keys as for a
//! controller: [`keys`] when a leader starts, [`touched_by`] for each change. The precondition of
//! [`crate::state::Write::Bind`] checks again that the node has room, so two batches can never overfill a node.
//!
//! A key is a pod that needs a node; or a *node* where resources became free, which stands for all waiting pods; or a
//! *namespace* where pods changed, which stands for the waiting pods whose assignment depends on other pods; or a
//! *volume* or *StorageClass*, which stands for the waiting pods with claims. So a change costs one key, however many
//! pods wait.
//!
//! `filters` say which nodes are suitable and why the others are not, `scores` which suitable node is best.

mod anti_affinity;
mod batch;
mod budgets;
mod candidates;
mod domains;
mod filters;
mod group;
mod node_info;
mod pod_plans;
mod pod_requirements;
mod portions;
mod preassigned;
mod preemption;
mod preemption_preview;
mod scores;
mod siblings;
mod topology_counts;
mod topology_rules;
mod triggers;

use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Resource};

use crate::kinds::pod;
use crate::plan::Plan;
use crate::state::{Snapshot, Write};

pub(crate) use filters::{PROCESS_PORT_TAKEN, selects};
pub use triggers::{keys, touched_by};

/// The source of its Events, and the `schedulerName` of the pods that it handles. Source: Kubernetes.
pub const NAME: &str = pod::DEFAULT_SCHEDULER;

/// A batch ends after this many plans that write something; the next batch handles the remaining pods.
pub const BATCH_PLANS_MAX: usize = 1_000;

/// Finds a node for each of `keys`, or says why there is none.
///
/// The result has each of the given keys at least once and no other. A pod's key has one plan: a bind, a changed
/// condition, or nothing. Any other key has a plan for each waiting pod that something is written about. Each plan is a
/// transaction of its own.
///
/// Pods are tried by priority, then by age. A pod that is gone, has a node, has finished, is being deleted, has scheduling
/// gates or another scheduler's name gets an empty plan.
pub fn schedule(snapshot: &Snapshot, keys: &[Key], now: Time) -> Vec<(Key, Plan)> {
    let mut candidates = candidates::Candidates::new(snapshot, keys);
    // Reading all nodes costs time, so it is left out when no key stands for a pod that needs one.
    let mut batch = None;
    let mut plans: Vec<(Key, Plan)> = Vec::with_capacity(keys.len());
    let mut is_answered = vec![false; keys.len()];
    // When to handle each key again.
    let mut requeue_at = vec![None; keys.len()];
    while plans.len() < BATCH_PLANS_MAX
        && let Some(candidate) = candidates.next()
    {
        let batch = batch.get_or_insert_with(|| batch::Batch::new(snapshot, now));
        let plan = batch.place(candidate.pod);
        if !plan.is_empty() {
            is_answered[candidate.asked_by] = true;
            plans.push((keys[candidate.asked_by].clone(), plan));
        } else if let Some(at) = plan.requeue_at {
            let earliest = &mut requeue_at[candidate.asked_by];
            *earliest = Some(earliest.map_or(at, |earlier: Time| earlier.min(at)));
        }
    }
    for number in candidates.keys_left() {
        requeue_at[number] = Some(now);
    }
    for (number, key) in keys.iter().enumerate() {
        if requeue_at[number].is_some() || !is_answered[number] {
            let plan = Plan {
                requeue_at: requeue_at[number],
                ..Plan::default()
            };
            plans.push((key.clone(), plan));
        }
    }
    plans
}

/// Whether the scheduler would bind this waiting pod now. Its condition PodScheduled tells only what the last attempt has found.
pub(crate) fn has_node_for(snapshot: &Snapshot, pod: &Pod, now: Time) -> bool {
    let plans = schedule(snapshot, &[pod.key()], now);
    let mut writes = plans.iter().flat_map(|(_, plan)| &plan.writes);
    writes.any(|write| matches!(write, Write::Bind { .. }))
}

#[cfg(test)]
mod portions_tests;
#[cfg(test)]
mod preassigned_tests;
#[cfg(test)]
mod preemption_tests;
#[cfg(test)]
mod scheduler_tests;
#[cfg(test)]
mod topology_tests;
