//! A Job that the limits of its namespace hold back: how many pods it may create, and the condition that says why not more.
//! [`quota_line`] decides whose turn it is.

use bosun_core::admission::pod_template::REFUSED_SECONDS;
use bosun_core::kinds::job::{self, OVER_QUOTA, gang};
use bosun_core::kinds::pod;
use bosun_core::kinds::problem::FAILED_CREATE;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::batch_v1::{JobCondition, JobStatus};
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::{Key, Kind, Resource};
use bosun_scheduler::quota_line;

use super::context::{Draft, JobContext};
use super::pod_deletion::{self, Counted};
use super::{NAME, PODS_PER_PLAN};

/// How many pods the plan may create, if the Job lacks `missing` and the plan has room for `in_plan`. The template has been admitted.
pub(super) fn allowed(
    context: &JobContext<'_>,
    draft: &mut Draft,
    template: &PodTemplateSpec,
    missing: usize,
    in_plan: usize,
) -> usize {
    let grant = quota_line::grant(
        context.snapshot,
        context.job.metadata(),
        template,
        missing,
        context.now,
    );
    let allowed = grant.count.min(in_plan);
    // A Job that needs several plans stays in the line until the last one.
    let stays = job::condition(&context.status, OVER_QUOTA).filter(|_| in_plan < missing);
    if let Some(message) = grant.obstacle.or_else(|| Some(stays?.message.clone())) {
        let condition = wait(context, draft, (OVER_QUOTA, "ExceededQuota"), message);
        if allowed > 0 {
            // The wait for the next pod begins. The line reads this time for the Job's reservation.
            condition.last_probe_time = Some(context.now);
        }
        draft
            .plan
            .requeue_at(context.now.plus_seconds(quota_line::RECHECK_SECONDS));
        if grant.count == 0 {
            delete_incomplete_gang(context, draft);
        }
    }
    allowed
}

/// Says why admission refuses the pods, and asks for another attempt.
pub(super) fn refuse(context: &JobContext<'_>, draft: &mut Draft, message: String) {
    wait(context, draft, (FAILED_CREATE, "FailedCreate"), message);
    draft.plan.requeue_at(context.now.plus_seconds(REFUSED_SECONDS));
}

/// A large gang is created by several plans, so two could hold half of a quota each.
fn delete_incomplete_gang(context: &JobContext<'_>, draft: &mut Draft) {
    let pods = &context.active;
    if pods.len() < gang::size(context.job) && pods.iter().all(|pod| pod::spec(pod).node_name.is_empty()) {
        pod_deletion::delete(
            context,
            draft,
            &pods[..pods.len().min(PODS_PER_PLAN)],
            Counted::No,
        );
    }
}

/// Sets a condition, and returns it.
fn wait<'a>(
    context: &JobContext<'_>,
    draft: &'a mut Draft,
    (name, reason): (&str, &str),
    message: String,
) -> &'a mut JobCondition {
    let metadata = context.job.metadata();
    let stored = &context.status.conditions;
    let place = stored.iter().position(|condition| condition.r#type == name);
    if place.is_none() {
        draft
            .plan
            .warn(&context.key(), &metadata.uid, "FailedCreate", message.as_str());
        draft.plan.drop_last_note_if_recorded(context.snapshot, NAME);
    }
    let said = job::condition(&context.status, name);
    let condition = JobCondition {
        r#type: name.to_owned(),
        status: "True".to_owned(),
        last_probe_time: said.map_or(Some(context.now), |said| said.last_probe_time),
        last_transition_time: said.map_or(Some(context.now), |said| said.last_transition_time),
        reason: reason.to_owned(),
        message,
    };
    // The condition returns to its place, so that an unchanged status is not written.
    let conditions = &mut draft.status.conditions;
    let place = place.unwrap_or(usize::MAX).min(conditions.len());
    conditions.insert(place, condition);
    &mut conditions[place]
}

/// Drops both conditions.
pub(super) fn stop_waiting(status: &mut JobStatus) {
    status
        .conditions
        .retain(|condition| condition.r#type != OVER_QUOTA && condition.r#type != FAILED_CREATE);
}

/// The waiting Jobs that may be able to go on after this change.
pub(super) fn touched_by(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    quota_line::woken_by(change, snapshot, Kind::Job)
}
