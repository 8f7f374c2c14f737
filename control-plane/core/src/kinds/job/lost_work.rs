//! The true result of a Job: its conditions, corrected by its LostPods.

use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::batch_v1::{Job, LostWork};
use bosun_proto::records_v1::LostPod;

use super::{Indexes, JobOutcome, Predecessor, outcome_of, predecessors, status, step};
use crate::kinds::lost_pod::{self, PodEnd};

/// The result of a run that may have done its work, although nobody has seen that.
pub const UNKNOWN: &str = "Unknown";

/// What a Job has counted itself.
#[derive(Clone, Copy, Debug)]
pub struct Counted {
    /// It has met its criteria for success.
    pub is_complete: bool,
    /// `status.succeeded`
    pub succeeded: i32,
    /// `spec.completions`
    pub completions: Option<i32>,
}

/// What the LostPods of one Job add up to. `None` if there are none.
pub fn sum(lost: &[&Arc<LostPod>], counted: Counted) -> Option<LostWork> {
    let count = |wanted: &dyn Fn(&LostPod) -> bool| {
        i32::try_from(lost.iter().filter(|pod| wanted(pod)).count()).unwrap_or(i32::MAX)
    };
    let is_late = |pod: &LostPod| lost_pod::end(pod) == Some(PodEnd::Succeeded) && pod.counted != Some(true);
    // The replacement of an index may be among the counted successes.
    let is_missing = |pod: &LostPod| is_late(pod) && !(pod.index.is_some() && pod.replaced && pod.repeated);
    let mut indexes = Indexes::default();
    for index in lost
        .iter()
        .filter(|pod| is_missing(pod))
        .filter_map(|pod| pod.index)
    {
        indexes.insert(index);
    }
    let succeeded = count(&|pod| is_missing(pod) && pod.index.is_none())
        .saturating_add(indexes.len().try_into().unwrap_or(0));
    let lacking = counted.completions.unwrap_or(1) - counted.succeeded - succeeded;
    let unknown = count(&lost_pod::is_unknown);
    // With retries, a Job that fails anyway may repeat what is unknown.
    let matters = unknown > 0 && (unknown >= lacking || lost.iter().any(|pod| pod.at_most_once));
    let resolved = lost
        .iter()
        .map(|pod| pod.resolved.as_str())
        .find(|word| !word.is_empty());
    let result = match () {
        () if counted.is_complete => "",
        () if succeeded > 0 && lacking <= 0 => JobOutcome::Complete.word(),
        () if matters => resolved.unwrap_or(UNKNOWN),
        () => "",
    };
    let telling = lost.iter().min_by_key(|pod| {
        (
            !lost_pod::ran_twice(pod),
            !lost_pod::is_unknown(pod),
            !is_late(pod),
        )
    })?;
    let mut message = lost_pod::in_words(telling);
    if resolved == Some(result) && lost_pod::is_unknown(telling) {
        message = format!("a person has resolved the run as {result}; {message}");
    }
    Some(LostWork {
        result: result.to_owned(),
        unknown,
        succeeded,
        succeeded_indexes: indexes.to_string(),
        twice: count(&lost_pod::ran_twice),
        repeated: unknown > 0 && count(&|pod| lost_pod::is_unknown(pod) && pod.repeated) == unknown,
        message,
    })
}

/// `status.lostWork`
pub fn stored(job: &Job) -> Option<&LostWork> {
    status(job).lost_work.as_ref()
}

/// The result of a finished Job, where its conditions do not tell it.
pub fn result(job: &Job) -> Option<&'static str> {
    let stated = &stored(job)?.result;
    outcome_of(job)?;
    [UNKNOWN, JobOutcome::Complete.word()]
        .into_iter()
        .find(|word| word == stated)
}

/// Whether the result is unknown, and nobody has asked to repeat the work.
pub fn is_open(work: &LostWork) -> bool {
    work.result == UNKNOWN && !work.repeated
}

/// The outcome on which later work may act. `None` while the Job runs, or its result [`is_open`].
pub fn settled_outcome(job: &Job) -> Option<JobOutcome> {
    let outcome = outcome_of(job)?;
    match stored(job) {
        Some(work) if is_open(work) => None,
        Some(work) if work.result == JobOutcome::Complete.word() => Some(JobOutcome::Complete),
        Some(_) | None => Some(outcome),
    }
}

/// What a person can do about an unknown result.
pub fn advice(namespace: &str, job: &str) -> String {
    format!(
        "check the work, and run `bosun resolve job/{job} -n {namespace} --as complete`, or `--as failed`; a node that returns answers by itself"
    )
}

/// Whether a step was skipped on a result that has been corrected since, so that it should have run. `find` gives the Job of a name.
pub fn is_skipped_in_error<'a>(job: &Job, find: impl Fn(&str) -> Option<&'a Arc<Job>>) -> bool {
    if !step::is_skipped(job) {
        return false;
    }
    let named = predecessors(job.metadata()).unwrap_or_default();
    let is_met = |named: &Predecessor| {
        let earlier = find(&named.job).filter(|earlier| !step::is_skipped(earlier));
        earlier
            .and_then(|earlier| settled_outcome(earlier))
            .is_some_and(|outcome| named.wanted.is_met_by(outcome))
    };
    named
        .iter()
        .any(|named| find(&named.job).is_some_and(|earlier| stored(earlier).is_some()))
        && named.iter().all(is_met)
}
