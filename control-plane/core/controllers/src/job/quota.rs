//! A Job that a ResourceQuota holds back: how many pods it may create, its condition, and when it goes on.
//!
//! Jobs whose conditions have the same message wait for the same amount of the same quota. Only the oldest of them is woken, and it
//! wakes the next few by dropping or changing its condition. So the end of a pod costs the same however many Jobs wait. In return, every
//! decision about a Job has to drop the condition, unless the quota still holds the Job back.

use bosun_core::admission::pod_template;
use bosun_core::kinds::job::{self, OVER_QUOTA};
use bosun_core::state::{Change, Snapshot, quota_wait};
use bosun_proto::batch_v1::{JobCondition, JobStatus};
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::{Key, Kind, Object, Resource};

use super::context::{Draft, JobContext};
use super::{NAME, gang_quota};

/// A Job that goes on wakes this many behind it. With one, much free room would fill at one Job for each commit. With all, most of their
/// plans would be rejected.
const WOKEN_MAX: usize = 16;

/// How many of the `missing` pods the quotas allow: none unless they have room for `together`. Sets the condition if that is not all of them.
/// The template has been admitted.
pub(super) fn allowed(
    context: &JobContext<'_>,
    draft: &mut Draft,
    template: &PodTemplateSpec,
    missing: usize,
    together: usize,
) -> usize {
    let metadata = context.job.metadata();
    let room = pod_template::quota_room(context.snapshot, &metadata.namespace, template);
    let Some(room) = room.filter(|_| missing > 0) else {
        return missing;
    };
    if let Some(message) = gang_quota::gang_ahead(context, template) {
        gang_quota::give_way(context, draft);
        wait(context, draft, message);
        return 0;
    }
    if room.count >= missing.max(together) {
        return missing;
    }
    wait(context, draft, room.message(together));
    if room.count < together { 0 } else { room.count }
}

/// Sets the condition.
fn wait(context: &JobContext<'_>, draft: &mut Draft, message: String) {
    let metadata = context.job.metadata();
    let stored = &context.status.conditions;
    let place = stored.iter().position(|condition| condition.r#type == OVER_QUOTA);
    if place.is_none() {
        draft
            .plan
            .warn(&context.key(), &metadata.uid, "FailedCreate", message.as_str());
        draft.plan.drop_last_note_if_recorded(context.snapshot, NAME);
    }
    let since = job::condition(&context.status, OVER_QUOTA)
        .map_or(Some(context.now), |said| said.last_transition_time);
    let condition = JobCondition {
        r#type: OVER_QUOTA.to_owned(),
        status: "True".to_owned(),
        last_probe_time: since,
        last_transition_time: since,
        reason: "ExceededQuota".to_owned(),
        message,
    };
    // The condition returns to its place, so that an unchanged status is not written.
    let conditions = &mut draft.status.conditions;
    conditions.insert(place.unwrap_or(usize::MAX).min(conditions.len()), condition);
}

/// Drops the condition.
pub(super) fn stop_waiting(status: &mut JobStatus) {
    status
        .conditions
        .retain(|condition| condition.r#type != OVER_QUOTA);
}

/// The waiting Jobs that may be able to go on after this change.
pub(super) fn touched_by(change: &Change, snapshot: &Snapshot) -> Vec<Key> {
    let namespace = &change.key.namespace;
    if !snapshot.has_jobs_over_quota(namespace) {
        return Vec::new();
    }
    if change.key.kind == Kind::LimitRange || change.changes_quota() {
        // Jobs that waited for the same amount may now differ.
        return snapshot.jobs_over_quota(namespace).collect();
    }
    let waited = quota_wait(change.old.as_ref());
    // Younger Jobs may have waited for its first pod.
    let has_begun = matches!((&change.old, &change.new), (Some(Object::Job(old)), Some(Object::Job(new)))
        if job::status(old).active < job::status(new).active);
    if let Some(message) = waited
        && (waited != quota_wait(change.new.as_ref()) || has_begun)
    {
        let mut keys = snapshot.first_jobs_over_quota(namespace);
        keys.extend(snapshot.jobs_with_quota_wait(namespace, message).take(WOKEN_MAX));
        keys
    } else if change.may_free_pod_quota() {
        snapshot.first_jobs_over_quota(namespace)
    } else {
        Vec::new()
    }
}
