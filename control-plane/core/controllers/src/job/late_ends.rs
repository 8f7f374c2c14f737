//! What a Job makes of the ends that nodes report after their pods were given up. docs/design/fencing.md, "Results", has the rules.

use std::sync::Arc;

use bosun_core::admission::review::may_delete;
use bosun_core::kinds::job::pods::completion_index;
use bosun_core::kinds::job::{self, Indexes, JobOutcome};
use bosun_core::kinds::{lost_pod, pod};
use bosun_core::plan::Plan;
use bosun_core::results;
use bosun_core::state::Write;
use bosun_proto::batch_v1::JobStatus;
use bosun_proto::core_v1::Pod;
use bosun_proto::log::Count;
use bosun_proto::records_v1::LostPod;
use bosun_proto::{Object, Resource};

use super::context::JobContext;
use super::pod_deletion::{self, Counted};
use super::{PODS_PER_PLAN, pipeline_step, result};

/// Decides about one late success, or corrects the result of a finished Job. `None` if there is nothing to do.
pub(super) fn plan(context: &JobContext<'_>) -> Option<Plan> {
    let lost = results::lost_pods_of(context.snapshot, context.job.metadata());
    if let Some(late) = lost.iter().find(|lost| lost_pod::is_undecided(lost)) {
        return Some(decide(context, late));
    }
    let noted = note_replacements(context, &lost);
    if !noted.writes.is_empty() {
        return Some(noted);
    }
    if lost.is_empty() || job::outcome_of(context.job).is_none() || !job::is_managed_here(context.job) {
        return None;
    }
    let mut draft = context.draft();
    add_up(context, &mut draft.status);
    (draft.status != context.status).then(|| context.close(draft))
}

/// Writes `lostWork` into the status of a Job that has succeeded or failed.
pub(super) fn add_up(context: &JobContext<'_>, status: &mut JobStatus) {
    let is_complete = |status: &JobStatus| {
        status
            .lost_work
            .as_ref()
            .is_some_and(|work| work.result == JobOutcome::Complete.word())
    };
    let was_complete = is_complete(status);
    status.lost_work = results::lost_work_of(context.snapshot, context.job);
    if is_complete(status) && !was_complete && pipeline_step::invalid_result(context).is_none() {
        pipeline_step::record_result(context, status);
    }
}

/// The success counts while no replacement has a node. The withdrawal is in the same transaction, so it fails if the scheduler is faster.
fn decide(context: &JobContext<'_>, late: &Arc<LostPod>) -> Plan {
    let is_rival = |other: &&Arc<Pod>| late.index.is_none() || completion_index(other) == late.index;
    let progress = Progress::of(context);
    let is_taken = progress.is_taken(late);
    let mut waiting = context
        .active
        .iter()
        .copied()
        .filter(is_rival)
        .filter(|other| !is_bound(other));
    let is_surplus = late.index.is_some() || context.active.len() >= progress.lacking;
    let withdrawn = waiting.next_back().filter(|_| is_surplus);
    let failed = Indexes::parse_lenient(context.status.failed_indexes.as_deref().unwrap_or_default());
    let counts = !is_taken
        && job::is_managed_here(context.job)
        && job::outcome_of(context.job).is_none()
        && result::decide(context).is_none()
        && !late.index.is_some_and(|index| failed.contains(index))
        && withdrawn.is_none_or(|other| may_delete(context.snapshot, &other.clone().into()));
    let mut draft = context.draft();
    if counts {
        let metadata = context.job.metadata();
        pod_deletion::delete(context, &mut draft, withdrawn.as_slice(), Counted::No);
        draft.plan.writes.push(Write::Count(Count {
            namespace: metadata.namespace.clone(),
            job: metadata.name.clone(),
            job_uid: metadata.uid.clone(),
            succeeded: 1,
            completed_index: late.index,
            active: i32::from(withdrawn.is_some()),
            ..Count::default()
        }));
    }
    let replaced = !counts && (late.replaced || (is_taken && repeats_work(context)));
    let decided = LostPod {
        counted: Some(counts),
        replaced,
        repeated: late.repeated || replaced,
        ..late.as_ref().clone()
    };
    draft
        .plan
        .writes
        .push(Write::replace(&Object::from(late.clone()), decided));
    draft.plan
}

/// Marks the lost pods whose work another pod has begun. The Job may be deleted before their nodes answer.
fn note_replacements(context: &JobContext<'_>, lost: &[&Arc<LostPod>]) -> Plan {
    let mut plan = Plan::default();
    let mut open = lost
        .iter()
        .filter(|lost| lost_pod::end(lost).is_none() && !lost.replaced)
        .peekable();
    if open.peek().is_some() && repeats_work(context) {
        let progress = Progress::of(context);
        for stored in open.filter(|lost| progress.is_taken(lost)).take(PODS_PER_PLAN) {
            let replaced = LostPod {
                replaced: true,
                ..stored.as_ref().clone()
            };
            plan.writes
                .push(Write::replace(&Object::from(Arc::clone(stored)), replaced));
        }
    }
    plan
}

/// The pods of a work queue take different items, so none stands for another.
fn repeats_work(context: &JobContext<'_>) -> bool {
    job::node_losses::replaces_lost_pods(context.spec) && context.spec.completions.is_some()
}

fn is_bound(found: &Pod) -> bool {
    !pod::spec(found).node_name.is_empty() && !pod::awaits_node_admission(found)
}

/// The work that is done, or that a pod with a node does.
struct Progress {
    /// How many successes the Job still needs.
    lacking: usize,
    bound: usize,
    indexes: Indexes,
    is_gang: bool,
}

impl Progress {
    fn of(context: &JobContext<'_>) -> Self {
        let bound = || context.active.iter().filter(|found| is_bound(found));
        let mut indexes = Indexes::parse_lenient(&context.status.completed_indexes);
        for index in bound().filter_map(|found| completion_index(found)) {
            indexes.insert(index);
        }
        Self {
            lacking: usize::try_from(context.spec.completions.unwrap_or(1) - context.status.succeeded)
                .unwrap_or(0),
            bound: bound().count(),
            indexes,
            is_gang: job::gang::is_gang(context.spec),
        }
    }

    fn is_taken(&self, lost: &LostPod) -> bool {
        self.is_gang
            || lost
                .index
                .map_or(self.bound >= self.lacking, |index| self.indexes.contains(index))
    }
}
