//! Nobody starves: while the large pod waits, small pods do not keep taking the room that it needs. That every pod runs in the end is
//! part of convergence.

use std::collections::BTreeSet;

use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::gangs::{is_just_bound, seen_pods};
use crate::evidence::{Evidence, Notes};
use crate::workload::queue::{LARGE, NODES_MAX, SMALL};

/// After a wait of this length, a reservation may lend its room (docs/reference/scheduling.md).
const LOAN_SECONDS_MIN: i64 = 60;

pub(super) fn check(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    // A reservation can be lost with its leader while the binds of the same batch are not. Each node has at most one free seat then.
    let overtaking_max = evidence.shape.nodes.min(NODES_MAX);
    let (mut waiting, mut overtaking) = (None::<&Pod>, Vec::new());
    // Other reservations may leave no node to reserve.
    let mut nominated = BTreeSet::new();
    for pod in seen_pods(notes).into_values() {
        let metadata = pod.metadata();
        if pod::needs_node(pod) && !pod::status(pod).nominated_node_name.is_empty() {
            nominated.insert(&metadata.uid);
        } else {
            nominated.remove(&metadata.uid);
        }
        if metadata.namespace == LARGE {
            // If the watchers have missed the bind, they do not know how long the pod waited.
            if is_just_bound(pod) && overtaking.len() > overtaking_max {
                return Err(format!("{} waited while {overtaking:?} took its room", pod.key()));
            }
            waiting = (pod::needs_node(pod) && pod::condition(pod, "PodScheduled").is_some()).then_some(pod);
            if waiting.is_none() {
                overtaking.clear();
            }
        } else if let Some(large) = waiting.filter(|_| metadata.namespace == SMALL && is_just_bound(pod))
            && !may_have_borrowed(pod, large)
            && (nominated.is_empty() || pod::status(large).nominated_node_name == pod::spec(pod).node_name)
        {
            overtaking.push(&metadata.name);
        }
    }
    Ok(())
}

fn may_have_borrowed(small: &Pod, large: &Pod) -> bool {
    let bound = pod::condition(small, "PodScheduled").and_then(|scheduled| scheduled.last_transition_time);
    let times = bound.zip(large.metadata().creation_timestamp);
    times.is_some_and(|(bound, created)| bound.seconds - created.seconds >= LOAN_SECONDS_MIN)
}
