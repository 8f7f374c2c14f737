//! Indexed Jobs: which indexes need a pod now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_core::kinds::job::failure_policy::{self, Action};
use bosun_core::kinds::job::pods::{completion_index, failures_of_index, ignored_failures_of_index};
use bosun_core::kinds::job::{Indexes, node_losses};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::backoff;
use super::context::JobContext;

/// How often pods of an index have failed so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Failures {
    /// Failures that count.
    pub(super) counted: i32,
    /// Failures that the pod failure policy ignores, and pods that were lost with their node.
    pub(super) ignored: i32,
}

/// An index that needs a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MissingIndex {
    pub(super) index: i32,
    pub(super) failures: Failures,
}

/// The lowest indexes that need a pod now, at most `limit`; and when the back-off of the next other one ends.
pub(super) fn needed(context: &JobContext<'_>, limit: usize) -> (Vec<MissingIndex>, Option<Time>) {
    let history = if context.spec.backoff_limit_per_index.is_some() {
        history(context)
    } else {
        BTreeMap::new()
    };
    let mut wait_until: Option<Time> = None;
    let mut found = Vec::new();
    for index in free(context) {
        if found.len() == limit {
            break;
        }
        let (failures, last_end) = history.get(&index).copied().unwrap_or_default();
        let retry =
            last_end.map(|end| backoff::after(failures.counted.saturating_add(failures.ignored), end));
        match retry.filter(|retry| *retry > context.now) {
            Some(retry) => wait_until = Some(wait_until.map_or(retry, |until| until.min(retry))),
            None => found.push(MissingIndex { index, failures }),
        }
    }
    (found, wait_until)
}

/// How many indexes need a pod or have one.
pub(super) fn unfinished(context: &JobContext<'_>) -> usize {
    let ended = |text: &str| Indexes::parse_lenient(text).len();
    let ended = ended(&context.status.completed_indexes)
        + ended(context.status.failed_indexes.as_deref().unwrap_or_default());
    usize::try_from(context.spec.completions.unwrap_or(0))
        .unwrap_or(0)
        .saturating_sub(ended)
}

/// The indexes that have neither completed nor failed, and have no pod; ascending.
fn free(context: &JobContext<'_>) -> impl Iterator<Item = i32> + use<> {
    let completed = Indexes::parse_lenient(&context.status.completed_indexes);
    let failed = Indexes::parse_lenient(context.status.failed_indexes.as_deref().unwrap_or_default());
    let mut taken: BTreeSet<i32> = context
        .active
        .iter()
        .filter_map(|pod| completion_index(pod))
        .collect();
    taken.extend(context.not_yet_replaced().filter_map(completion_index));
    let unfinished = completed.others_below(context.spec.completions.unwrap_or(0));
    unfinished
        .without(&failed)
        .into_ascending()
        .filter(move |index| !taken.contains(index))
}

/// By index: how often it has failed, and when it last did, if that failure calls for a back-off.
fn history(context: &JobContext<'_>) -> BTreeMap<i32, (Failures, Option<Time>)> {
    let mut history: BTreeMap<i32, (Failures, Option<Time>)> = BTreeMap::new();
    for pod in &context.failed {
        let Some(index) = completion_index(pod) else {
            continue;
        };
        let with_this = failures_with(context, pod);
        let entry = history.entry(index).or_default();
        let total = |failures: &Failures| failures.counted.saturating_add(failures.ignored);
        if total(&with_this) > total(&entry.0) {
            *entry = (with_this, backoff::end_of_failure(pod, context.now));
        }
    }
    history
}

fn failures_with(context: &JobContext<'_>, pod: &Arc<Pod>) -> Failures {
    let (counted, ignored) = (failures_of_index(pod), ignored_failures_of_index(pod));
    let decision = failure_policy::decide(context.job, pod);
    let is_ignored = decision.is_some_and(|decision| decision.action == Action::Ignore);
    if is_ignored || node_losses::is_recorded(context.job, pod) {
        Failures {
            counted,
            ignored: ignored.saturating_add(1),
        }
    } else {
        Failures {
            counted: counted.saturating_add(1),
            ignored,
        }
    }
}
