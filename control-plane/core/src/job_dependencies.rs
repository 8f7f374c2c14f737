//! Cycles among Jobs that start after others (`bosun.dev/after`). Admission refuses a Job that would close one; the Job controller fails
//! those that got past admission, because another Job changed at the same time.

use std::collections::BTreeMap;

use bosun_proto::batch_v1::Job;
use bosun_proto::{Object, Resource};

use crate::field_error::{FieldError, FieldErrorKind};
use crate::kinds::job::{self, AFTER_ANNOTATION, Predecessor, is_waiting};
use crate::state::Snapshot;

/// The error for a Job that would wait for itself through others; `None` when it would not.
pub fn refuse_cycle(snapshot: &Snapshot, object: &Object) -> Option<FieldError> {
    let job = Job::from_object(object).filter(|job| is_waiting(job))?;
    let field = format!("metadata.annotations[{AFTER_ANNOTATION}]");
    cycle(snapshot, job).map(|message| FieldError::new(FieldErrorKind::Invalid, field, message))
}

/// Describes the cycle of waiting Jobs that this Job is part of; `None` when there is none.
pub fn cycle(snapshot: &Snapshot, job: &Job) -> Option<String> {
    let metadata = job.metadata();
    let cycle = cycle_from(&metadata.name, |name| {
        let stored = snapshot.find::<Job>(&metadata.namespace, name).map(AsRef::as_ref);
        let waiter = if name == metadata.name {
            Some(job)
        } else {
            stored.filter(|other| is_waiting(other))
        };
        waiter
            .and_then(|waiter| job::predecessors(waiter.metadata()).ok())
            .unwrap_or_default()
    })?;
    Some(format!("these Jobs would wait for each other for ever: {cycle}"))
}

/// A cycle that leads back to `start`, as `a after b after a`.
pub(crate) fn cycle_from(start: &str, awaited_by: impl Fn(&str) -> Vec<Predecessor>) -> Option<String> {
    let mut waiter_of: BTreeMap<String, String> = BTreeMap::new();
    let mut to_visit = vec![start.to_owned()];
    while let Some(waiter) = to_visit.pop() {
        for Predecessor { job: name, .. } in awaited_by(&waiter) {
            if waiter_of.contains_key(&name) {
                continue;
            }
            waiter_of.insert(name.clone(), waiter.clone());
            if name == start {
                return Some(describe_cycle(start, &waiter_of));
            }
            to_visit.push(name);
        }
    }
    None
}

fn describe_cycle(start: &str, waiter_of: &BTreeMap<String, String>) -> String {
    let mut cycle = vec![start];
    let mut job = start;
    while let Some(waiter) = waiter_of.get(job) {
        cycle.push(waiter);
        job = waiter;
        if job == start {
            break;
        }
    }
    cycle.reverse();
    cycle.join(" after ")
}
