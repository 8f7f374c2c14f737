//! Whether a Job has succeeded or failed, and why. The reasons are checked in Kubernetes' order.

use bosun_core::kinds::job::failure_policy::{self, Action};
use bosun_core::kinds::job::{self, Indexes, node_losses};
use bosun_core::kinds::pod;
use bosun_core::kinds::wrong_time::is_wrong;
use bosun_proto::scalars::Time;

use super::context::JobContext;
use super::{lost_pods, pipeline_step, start_deadline};

/// That a Job has succeeded or failed, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct JobResult {
    pub(super) success: bool,
    /// One word for the conditions' `reason`.
    pub(super) reason: String,
    /// One sentence for the conditions' `message`.
    pub(super) message: String,
}

impl JobResult {
    fn success(reason: &str, message: impl Into<String>) -> Self {
        Self {
            success: true,
            reason: reason.into(),
            message: message.into(),
        }
    }

    pub(super) fn failure(reason: &str, message: impl Into<String>) -> Self {
        Self {
            success: false,
            reason: reason.into(),
            message: message.into(),
        }
    }
}

/// `None` while the Job continues.
pub(super) fn decide(context: &JobContext<'_>) -> Option<JobResult> {
    announced(context)
        .or_else(|| failure_policy_says_so(context))
        .or_else(|| too_many_failures(context))
        .or_else(|| deadline_passed(context))
        .or_else(|| start_deadline::deadline_passed(context))
        .or_else(|| too_many_failed_indexes(context))
        .or_else(|| {
            let success = success_policy_met(context).or_else(|| completed(context))?;
            Some(pipeline_step::invalid_result(context).unwrap_or(success))
        })
        .or_else(|| pipeline_step::interruption(context))
}

/// When `activeDeadlineSeconds` runs out; `None` without it, before the start and while the Job is suspended.
pub(super) fn deadline(context: &JobContext<'_>) -> Option<Time> {
    let seconds = context
        .spec
        .active_deadline_seconds
        .filter(|_| !context.is_suspended())?;
    Some(start(context)?.plus_seconds(seconds))
}

/// When the Job has started. If the clock of the leader was far ahead at that time, the oldest container that runs
/// counts: its node has another clock.
fn start(context: &JobContext<'_>) -> Option<Time> {
    let stored = context.status.start_time?;
    if !is_wrong(stored, context.now) {
        return Some(stored);
    }
    let containers = context
        .active
        .iter()
        .flat_map(|pod| &pod::status(pod).container_statuses);
    let running = containers.filter_map(|container| container.state.as_ref()?.running.as_ref()?.started_at);
    running.min()
}

/// An earlier decision is final.
fn announced(context: &JobContext<'_>) -> Option<JobResult> {
    let holds = |condition_type| {
        job::condition(&context.status, condition_type).filter(|found| found.status == "True")
    };
    let success = holds("SuccessCriteriaMet").map(|met| JobResult::success(&met.reason, &met.message));
    success
        .or_else(|| holds("FailureTarget").map(|target| JobResult::failure(&target.reason, &target.message)))
}

fn failure_policy_says_so(context: &JobContext<'_>) -> Option<JobResult> {
    context.spec.pod_failure_policy.as_ref()?;
    let decisions = context
        .failed
        .iter()
        .filter_map(|pod| failure_policy::decide(context.job, pod));
    let decision = decisions
        .into_iter()
        .find(|decision| decision.action == Action::FailJob)?;
    Some(JobResult::failure("PodFailurePolicy", decision.message))
}

fn too_many_failures(context: &JobContext<'_>) -> Option<JobResult> {
    const DEFAULT_LIMIT: i32 = 6;
    let limit = context.spec.backoff_limit.unwrap_or(DEFAULT_LIMIT);
    if context.status.failed > limit {
        let failed = context.status.failed;
        let pods = if failed == 1 { "pod has" } else { "pods have" };
        let message = format!("{failed} {pods} failed, spec.backoffLimit allows {limit}");
        return Some(JobResult::failure(
            "BackoffLimitExceeded",
            lost_pods::explained(context, message),
        ));
    }
    let template = context.spec.template.as_ref()?.spec.as_ref()?;
    if template.restart_policy != "OnFailure" {
        return None;
    }
    let running = context.active.iter().chain(&context.terminating);
    let restarts = running
        .flat_map(|pod| pod::container_statuses(pod))
        .map(|container| node_losses::counted_restarts(context.job, container))
        .fold(0, i32::saturating_add);
    if restarts == 0 || restarts < limit {
        return None;
    }
    let message =
        format!("containers were restarted {restarts} times, spec.backoffLimit allows less than {limit}");
    Some(JobResult::failure("BackoffLimitExceeded", message))
}

fn deadline_passed(context: &JobContext<'_>) -> Option<JobResult> {
    let seconds = context.spec.active_deadline_seconds?;
    deadline(context)
        .filter(|deadline| *deadline <= context.now)
        .map(|_| {
            let message = format!("the Job ran longer than spec.activeDeadlineSeconds ({seconds}) allows");
            JobResult::failure("DeadlineExceeded", message)
        })
}

fn too_many_failed_indexes(context: &JobContext<'_>) -> Option<JobResult> {
    context.spec.backoff_limit_per_index?;
    let failed = Indexes::parse_lenient(context.status.failed_indexes.as_deref().unwrap_or_default()).len();
    if let Some(limit) = context.spec.max_failed_indexes
        && i32::try_from(failed).unwrap_or(i32::MAX) > limit
    {
        let message = format!("{failed} indexes have failed, spec.maxFailedIndexes allows {limit}");
        return Some(JobResult::failure(
            "MaxFailedIndexesExceeded",
            lost_pods::explained(context, message),
        ));
    }
    let completed = Indexes::parse_lenient(&context.status.completed_indexes).len();
    let all = usize::try_from(context.spec.completions?).unwrap_or(0);
    (failed > 0 && failed + completed >= all).then(|| {
        let message = format!("every index has ended, and {failed} of {all} have failed");
        JobResult::failure("FailedIndexes", lost_pods::explained(context, message))
    })
}

fn success_policy_met(context: &JobContext<'_>) -> Option<JobResult> {
    let rules = &context.spec.success_policy.as_ref()?.rules;
    let completed = Indexes::parse_lenient(&context.status.completed_indexes);
    let place = rules.iter().position(|rule| {
        let wanted = rule.succeeded_indexes.as_deref().map(Indexes::parse_lenient);
        let met = match &wanted {
            Some(wanted) => wanted.len() - wanted.without(&completed).len(),
            None => completed.len(),
        };
        let needed = match (rule.succeeded_count, &wanted) {
            (Some(count), _) => usize::try_from(count).unwrap_or(0),
            (None, Some(wanted)) => wanted.len(),
            (None, None) => return false,
        };
        // An empty set of indexes is never met: the Job would be complete without a pod.
        needed > 0 && met >= needed
    })?;
    Some(JobResult::success(
        "SuccessPolicy",
        format!("rule {place} of spec.successPolicy is met"),
    ))
}

fn completed(context: &JobContext<'_>) -> Option<JobResult> {
    if !context.active.is_empty() {
        return None;
    }
    let message = match context.spec.completions {
        Some(wanted) if context.status.succeeded >= wanted => format!("all {wanted} completions are reached"),
        None if context.status.succeeded > 0 => "a pod has succeeded, and no other one runs".to_owned(),
        _ => return None,
    };
    Some(JobResult::success("CompletionsReached", message))
}
