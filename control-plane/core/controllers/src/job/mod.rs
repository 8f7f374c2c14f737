//! The Job controller: creates the pods of a Job, until enough have succeeded or too many have failed.
//!
//! Writes a Job's status except for its counters, which are part of the transaction that finishes a pod (see
//! [`bosun_core::kinds::job::counting`]). Creates and deletes the pods; the scheduler gives them a node, and the node's
//! agent reports their status.
//!
//! A decision takes these steps in order. The first one that writes something ends it, and the next decision is made
//! on the new state: what returning nodes have told ([`late_ends`]); which pods belong to the Job ([`adoption`]); which have ended and are not counted
//! ([`uncounted_pods`]); whether the Job waits for others ([`start_after`]); whether it has succeeded or failed
//! ([`result`], [`finishing`]); how many pods should run ([`running`]). Nothing is remembered between decisions:
//! back-off and deadlines follow from stored times.

mod adoption;
pub mod backoff;
pub mod context;
mod finishing;
mod gang_restart;
mod indexes;
mod late_ends;
mod lost_pods;
mod new_pods;
mod pipeline_step;
mod pod_deletion;
mod predecessors;
mod quota;
mod result;
mod running;
mod start_after;
mod start_deadline;
mod uncounted_pods;

use std::sync::Arc;

use bosun_core::kinds::{self, job};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Change, Snapshot};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};
use context::JobContext;

use super::ownership;
use crate::controller::Controller;

/// At most this many pods are changed or deleted in one plan. Each may need a second write for its count,
/// and one write is for the Job.
pub const PODS_PER_PLAN: usize = PLAN_OBJECTS_MAX / 2 - 1;
/// At most this many pods are created in one plan. One more write is for the Job.
pub const NEW_PODS_PER_PLAN: usize = PLAN_OBJECTS_MAX - 1;

/// The source of its Events.
const NAME: &str = "job-controller";

/// The Job controller.
#[derive(Debug)]
pub struct JobController;

impl Controller for JobController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let jobs = snapshot.list(Kind::Job, None).map(Object::key);
        let abandoned = snapshot
            .all::<Pod>(None)
            .filter(|pod| uncounted_pods::is_abandoned(snapshot, pod));
        let mut keys: Vec<Key> = jobs.chain(abandoned.map(|pod| pod.key())).collect();
        keys.extend(
            snapshot
                .all::<Job>(None)
                .flat_map(|job| adoption::pods_to_release(snapshot, job)),
        );
        keys.sort();
        keys.dedup();
        keys
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let mut keys = match change.object() {
            Object::Job(job) => {
                let mut keys = start_after::touched_by(change, snapshot);
                if change.new.is_none() {
                    keys.extend(uncounted_pods::abandoned_by(snapshot, job));
                }
                keys.push(change.key.clone());
                keys
            }
            Object::Pod(_) => {
                let (old, new) = (
                    change.old.as_ref().and_then(Pod::from_object),
                    change.new.as_ref().and_then(Pod::from_object),
                );
                // Nearly always both have the same Job, so its name need not be looked up.
                let is_moved = |old: &&Arc<Pod>| new.is_none_or(|new| has_other_owner(old, new));
                let mut keys: Vec<Key> = old
                    .filter(is_moved)
                    .into_iter()
                    .chain(new)
                    .filter_map(|pod| job_of(pod))
                    .collect();
                keys.dedup();
                keys.extend(start_after::touched_by_pod(snapshot, old, new));
                keys.extend(pipeline_step::touched_by_pod(snapshot, old, new));
                keys.extend(predecessors::touched_by_pod(snapshot, old, new));
                // The pod is a key of its own, so no other pods have to be searched.
                keys.extend(
                    new.filter(|pod| uncounted_pods::is_abandoned(snapshot, pod))
                        .map(|pod| pod.key()),
                );
                if let (Some(old), Some(new)) = (old, new)
                    && old.metadata().labels != new.metadata().labels
                    && adoption::must_be_released(snapshot, new)
                {
                    keys.push(change.key.clone());
                }
                if let Some(pod) = new.filter(|pod| kinds::controller_of(pod.metadata()).is_none()) {
                    keys.extend(adoption::possible_owners(snapshot, pod));
                }
                keys
            }
            Object::LostPod(lost) => vec![Key::new(Kind::Job, &change.key.namespace, &lost.job)],
            _ => Vec::new(),
        };
        // Jobs that have waited for a quota decide first, so the oldest gets the room.
        let waiting = quota::touched_by(change, snapshot);
        if !waiting.is_empty() {
            keys.splice(..0, waiting);
        }
        keys
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        if let Some(pod) = snapshot.find_key::<Pod>(key) {
            if uncounted_pods::is_abandoned(snapshot, pod) {
                return uncounted_pods::release_abandoned(pod);
            }
            return pipeline_step::keep_result(snapshot, pod)
                .unwrap_or_else(|| adoption::release_finished(snapshot, pod));
        }
        let Some(job) = snapshot.find_key::<Job>(key) else {
            return Plan::default();
        };
        let context = JobContext::new(snapshot, job, now);
        if let Some(plan) = late_ends::plan(&context) {
            return plan;
        }
        if !job::is_managed_here(job) {
            return Plan::default();
        }
        let changes = adoption::plan(&context);
        if !changes.writes.is_empty() {
            return changes;
        }
        let settling = uncounted_pods::plan(&context);
        if !settling.writes.is_empty() {
            return settling;
        }
        if job::outcome_of(job).is_some() {
            return finishing::note_wrong_end(&context);
        }
        if job::is_waiting(job) {
            return start_after::plan(&context);
        }
        match result::decide(&context) {
            _ if context.has_deletion_policy() => running::update_counts(&context),
            Some(result) => finishing::plan(&context, &result),
            None if !ownership::is_in_charge(snapshot, context.job.metadata()) => {
                running::update_counts(&context)
            }
            None => running::plan(&context),
        }
    }
}

/// Whether two versions of a pod may belong to different Jobs.
fn has_other_owner(old: &Pod, new: &Pod) -> bool {
    let (old, new) = (old.metadata(), new.metadata());
    old.owner_references != new.owner_references
        || old.labels != new.labels
        || old.finalizers != new.finalizers
}

/// The Job of a pod: its controller or, when it has none, the one that the label of all pods of Jobs names.
fn job_of(pod: &Pod) -> Option<Key> {
    let name = name_of_job(pod)?;
    Some(Key::new(Kind::Job, &pod.metadata().namespace, name))
}

fn name_of_job(pod: &Pod) -> Option<&str> {
    let metadata = pod.metadata();
    match kinds::controller_of(metadata) {
        Some(owner) if owner.kind == Kind::Job.info().kind => Some(&owner.name),
        None if uncounted_pods::waits_for_job(pod) => {
            let name = metadata.labels.get("batch.kubernetes.io/job-name");
            name.map(String::as_str)
        }
        _ => None,
    }
}
