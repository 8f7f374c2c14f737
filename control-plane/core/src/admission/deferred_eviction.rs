//! Lets a drain move the last backends of a Service without an outage.
//!
//! The eviction only marks such a pod. Its ReplicaSet creates a replacement, and deletes the pod when the replacement is ready. Every
//! drain, also that of kubectl, waits until its pods are gone, so clients need not know about this.

use std::sync::Arc;

use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::{Resource, Time};

use super::deletion::{self, Propagation};
use super::disruption::{self, reason};
use crate::kinds::deployment::{self, DeploymentBudget};
use crate::kinds::pod;
use crate::state::{Snapshot, Write};
use crate::volumes::one_writer;

/// How long an evicted pod waits for a ready replacement.
const WAIT_SECONDS_MAX: i64 = 120;
/// Keeps the grace period of the eviction until the deletion begins.
const GRACE_ANNOTATION: &str = "bosun.dev/eviction-grace-seconds";

/// Whether the pod is a ready backend, it and its Deployment allow surplus pods, and all ready pods of its ReplicaSet are on cordoned nodes.
pub(super) fn is_needed(snapshot: &Snapshot, evicted: &Pod) -> bool {
    let Some(set) = snapshot.controller::<ReplicaSet>(evicted.metadata()) else {
        return false;
    };
    let serves = |pod: &Pod| pod::is_active(pod) && pod::is_ready(pod);
    let is_cordoned = |pod: &Pod| {
        let node = snapshot.find::<Node>("", &pod::spec(pod).node_name);
        node.and_then(|node| node.spec.as_ref())
            .is_some_and(|spec| spec.unschedulable)
    };
    let owner = snapshot.controller::<Deployment>(set.metadata());
    let mut siblings = snapshot.controlled_by::<Pod>(&set.metadata().uid);
    serves(evicted)
        && !pod::is_single_copy(evicted)
        && owner.is_some_and(|owner| {
            DeploymentBudget::of(deployment::spec(owner)).surge > 0 && !one_writer::is_needed(snapshot, owner)
        })
        && snapshot.services_selecting(evicted).next().is_some()
        && siblings.all(|pod| !serves(pod) || is_cordoned(pod))
}

/// The write that marks the pod; `None` if it is marked already.
pub(super) fn mark(stored: &Arc<Pod>, grace_seconds: Option<i64>, now: Time) -> Option<Write> {
    if pod::evicted_at(stored).is_some() {
        return None;
    }
    let message = "the pod is evicted as soon as its replacement is ready";
    let mut marked = disruption::with_condition(stored, reason::EVICTION, message, now);
    if let Some(seconds) = grace_seconds {
        marked
            .metadata_mut()
            .annotations
            .insert(GRACE_ANNOTATION.into(), seconds.to_string());
    }
    Some(Write::replace(&stored.clone().into(), marked))
}

/// Until when a marked pod serves on; `None` if it no longer does.
pub fn serves_until(marked: &Pod, now: Time) -> Option<Time> {
    let deadline = pod::evicted_at(marked)?.plus_seconds(WAIT_SECONDS_MAX);
    (now < deadline && pod::is_ready(marked)).then_some(deadline)
}

/// The write that begins the deletion of a marked pod.
pub fn finish(marked: &Arc<Pod>, now: Time) -> Option<Write> {
    let grace = marked.metadata().annotations.get(GRACE_ANNOTATION);
    let grace_seconds = grace
        .and_then(|seconds| seconds.parse().ok())
        .filter(|seconds| *seconds > 0);
    deletion::begin(
        &marked.clone().into(),
        Propagation::Background,
        grace_seconds,
        now,
    )
}
