//! Completes or fails a Job in two steps, as Kubernetes does: first the condition SuccessCriteriaMet or FailureTarget
//! and the deletion of running pods; then, once all pods have ended and are counted, the condition Complete or
//! Failed.

use bosun_core::kinds::job::pods::has_tracking_finalizer;
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::wrong_time::is_wrong;
use bosun_core::plan::Plan;
use bosun_proto::Resource;
use bosun_proto::batch_v1::JobCondition;
use bosun_proto::scalars::Time;

use super::context::{Draft, JobContext};
use super::late_ends;
use super::pod_deletion::{self, Counted};
use super::result::JobResult;
use super::{PODS_PER_PLAN, pipeline_step, quota, start_after};

/// The next step for a Job with this result.
pub(super) fn plan(context: &JobContext<'_>, result: &JobResult) -> Plan {
    let mut draft = context.draft();
    // A Job that fails while it waits for others or is suspended needs a start time, too: its duration counts from
    // there. The clock of the leader that stored it may have been ahead, and no Job ends before its start.
    let start = draft.status.start_time.unwrap_or(context.now);
    draft.status.start_time = Some(start.min(context.now));
    start_after::stop_waiting(context, &mut draft.status);
    quota::stop_waiting(&mut draft.status);
    let announcement = if result.success {
        "SuccessCriteriaMet"
    } else {
        "FailureTarget"
    };
    let is_announced = job::has_condition(&context.status, announcement);
    if !is_announced {
        set(context, &mut draft, announcement, result);
        if result.success {
            pipeline_step::record_result(context, &mut draft.status);
        }
    }
    // Pods that still run add to the failures of a Job that fails. They do not count for a Job that has succeeded.
    let counted = if result.success { Counted::No } else { Counted::Yes };
    let victims: Vec<_> = context.active.iter().copied().take(PODS_PER_PLAN).collect();
    pod_deletion::delete(context, &mut draft, &victims, counted);
    let waits = context.open.iter().any(|pod| has_tracking_finalizer(pod));
    if is_announced && context.active.is_empty() && context.terminating.is_empty() && !waits {
        let end = if result.success {
            JobOutcome::Complete
        } else {
            JobOutcome::Failed
        };
        late_ends::add_up(context, &mut draft.status);
        // Later Jobs read a corrected result from this Job, and wait for an unknown one.
        let is_corrected = draft
            .status
            .lost_work
            .as_ref()
            .is_some_and(|work| !work.result.is_empty());
        let (told, all_are_told) = if is_corrected {
            (Vec::new(), true)
        } else {
            start_after::note_end(context, end)
        };
        draft.plan.writes.extend(told);
        if all_are_told {
            finish(context, &mut draft, result);
        } else {
            draft.plan.requeue_at(context.now);
        }
    }
    context.close(draft)
}

/// The plan for a finished Job. If the clock of the leader was far ahead when it finished, `ttlSecondsAfterFinished`
/// counts from the moment when this is first seen, and `lastProbeTime` says when that was. The other times stay, because
/// this leader's clock may be the wrong one.
pub(super) fn note_wrong_end(context: &JobContext<'_>) -> Plan {
    if context.spec.ttl_seconds_after_finished.is_none() {
        return Plan::default();
    }
    let mut draft = context.draft();
    let is_ahead = |time: Option<Time>| time.is_some_and(|time| is_wrong(time, context.now));
    let mut has_wrong_end = false;
    for condition in &mut draft.status.conditions {
        if is_ahead(condition.last_transition_time) && is_ahead(condition.last_probe_time) {
            condition.last_probe_time = Some(context.now);
            has_wrong_end = true;
        }
    }
    if has_wrong_end {
        context.close(draft)
    } else {
        Plan::default()
    }
}

fn finish(context: &JobContext<'_>, draft: &mut Draft, result: &JobResult) {
    let (key, uid) = (context.key(), &context.job.metadata().uid);
    if result.success {
        set(context, draft, "Complete", result);
        draft.status.completion_time = Some(context.now);
        if let Some(wanted) = context
            .spec
            .completions
            .filter(|wanted| context.status.succeeded > *wanted)
        {
            let message = format!(
                "{} pods have succeeded, {wanted} were asked for",
                context.status.succeeded
            );
            draft.plan.warn(&key, uid, "TooManySucceededPods", message);
        }
        draft.plan.note(&key, uid, "Completed", "the Job is complete");
    } else {
        set(context, draft, "Failed", result);
        if result.reason == job::step::SKIPPED {
            draft
                .plan
                .note(&key, uid, &result.reason, result.message.as_str());
        } else {
            draft
                .plan
                .warn(&key, uid, &result.reason, result.message.as_str());
        }
    }
}

fn set(context: &JobContext<'_>, draft: &mut Draft, condition_type: &str, result: &JobResult) {
    let condition = JobCondition {
        r#type: condition_type.to_owned(),
        status: "True".to_owned(),
        last_probe_time: Some(context.now),
        last_transition_time: Some(context.now),
        reason: result.reason.clone(),
        message: result.message.clone(),
    };
    job::set_condition(&mut draft.status, condition);
}
