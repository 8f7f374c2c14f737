//! A Job that has neither succeeded nor failed: how many pods should run, and which to create or delete for that.

use bosun_core::admission::pod_template;
use bosun_core::kinds::job;
use bosun_core::plan::{Plan, objects_in_plan};
use bosun_core::rehearsal;
use bosun_core::volumes::{BACKUP_OF, backups};
use bosun_proto::Resource;
use bosun_proto::batch_v1::{CronJob, JobCondition};
use bosun_proto::core_v1::PodTemplateSpec;
use prost::Message;

use super::context::{Draft, JobContext};
use super::pod_deletion::{self, Counted};
use super::{
    NAME, NEW_PODS_PER_PLAN, PODS_PER_PLAN, backoff, gang_restart, indexes, lost_pods, new_pods,
    predecessors, quota, result, start_after, start_deadline,
};
use crate::pod_names::{self, NewNames};
use crate::waiting_limit;

/// Events name the new pods until a Job has had this many. Source: Kubernetes lets about this many Events of one
/// object through before it merges and drops them.
const NAMED_PODS_MAX: usize = 25;

/// Creates or deletes pods until as many run as should.
pub(super) fn plan(context: &JobContext<'_>) -> Plan {
    let mut draft = context.draft();
    quota::stop_waiting(&mut draft.status);
    lost_pods::tell(context, &mut draft.plan);
    if context.is_suspended() {
        suspend(context, &mut draft);
    } else {
        start(context, &mut draft);
        let surplus = pod_deletion::surplus(context, wanted(context));
        if surplus.is_empty() {
            if !awaits_deleted_run(context, &mut draft) && !gang_restart::holds_back(context, &mut draft) {
                add(context, &mut draft);
            }
        } else {
            let victims = &surplus[..surplus.len().min(PODS_PER_PLAN)];
            pod_deletion::delete(context, &mut draft, victims, Counted::No);
        }
    }
    if let Some(deadline) = result::deadline(context) {
        draft.plan.requeue_at(deadline);
    }
    if let Some(deadline) = start_deadline::deadline(context) {
        draft.plan.requeue_at(deadline);
    }
    context.close(draft)
}

/// Only updates the numbers of pods in the status: for a Job that is being deleted, or whose namespace is, and so
/// creates no pods.
pub(super) fn update_counts(context: &JobContext<'_>) -> Plan {
    let mut draft = context.draft();
    quota::stop_waiting(&mut draft.status);
    context.close(draft)
}

fn awaits_deleted_run(context: &JobContext<'_>, draft: &mut Draft) -> bool {
    let Some(earlier) = predecessors::of_deleted_run(context) else {
        return false;
    };
    let message = format!(
        "the Job waits until pod {} of a deleted run has ended, because its concurrencyPolicy allows only one run",
        earlier.metadata().name
    );
    draft.plan.note(
        &context.key(),
        &context.job.metadata().uid,
        "WaitingForEarlierRun",
        message,
    );
    draft.plan.drop_last_note_if_recorded(context.snapshot, NAME);
    true
}

fn suspend(context: &JobContext<'_>, draft: &mut Draft) {
    if !job::has_condition(&context.status, "Suspended") {
        set_suspended(context, draft, "True", "JobSuspended", "spec.suspend is true");
        draft.plan.note(
            &context.key(),
            &context.job.metadata().uid,
            "Suspended",
            "the Job is suspended",
        );
    }
    draft.status.start_time = None;
    let victims: Vec<_> = context.active.iter().copied().take(PODS_PER_PLAN).collect();
    pod_deletion::delete(context, draft, &victims, Counted::No);
}

/// `startTime` is set again at each resumption, so that the deadline counts from there.
fn start(context: &JobContext<'_>, draft: &mut Draft) {
    start_after::stop_waiting(context, &mut draft.status);
    if job::has_condition(&context.status, "Suspended") {
        set_suspended(context, draft, "False", "JobResumed", "spec.suspend is false");
        draft.status.start_time = Some(context.now);
        draft.plan.note(
            &context.key(),
            &context.job.metadata().uid,
            "Resumed",
            "the Job is resumed",
        );
    }
}

fn set_suspended(context: &JobContext<'_>, draft: &mut Draft, status: &str, reason: &str, message: &str) {
    let condition = JobCondition {
        r#type: "Suspended".to_owned(),
        status: status.to_owned(),
        last_probe_time: Some(context.now),
        last_transition_time: Some(context.now),
        reason: reason.to_owned(),
        message: message.to_owned(),
    };
    job::set_condition(&mut draft.status, condition);
}

/// How many pods should be active. With a fixed number of completions, no more than are missing. With a work queue,
/// no new ones once a pod has succeeded.
fn wanted(context: &JobContext<'_>) -> usize {
    let parallelism = count(context.spec.parallelism.unwrap_or(1));
    match context.spec.completions {
        None if context.status.succeeded > 0 => context.active.len(),
        None => parallelism,
        Some(_) if job::is_indexed(context.spec) => parallelism.min(indexes::unfinished(context)),
        Some(completions) => parallelism.min(count(completions.saturating_sub(context.status.succeeded))),
    }
}

fn add(context: &JobContext<'_>, draft: &mut Draft) {
    let waits = context.not_yet_replaced().count();
    let missing = wanted(context).saturating_sub(context.active.len() + waits);
    if missing == 0 {
        return;
    }
    let bytes_each = context.spec.template.as_ref().map_or(0, Message::encoded_len);
    let together = job::gang::size(context.job).saturating_sub(context.active.len() + waits);
    let room = waiting_limit::room_for(context.snapshot, context.job.metadata(), bytes_each, together);
    if room == 0 {
        if together > 0 {
            // No pod of an incomplete gang gets a node, which would wake the Job.
            draft
                .plan
                .requeue_at(context.now.plus_seconds(pod_template::REFUSED_SECONDS));
        }
        return waiting_limit::tell(&mut draft.plan, context.snapshot, context.job.as_ref(), NAME);
    }
    let missing = missing.min(room);
    let in_plan = missing.min(NEW_PODS_PER_PLAN).min(objects_in_plan(bytes_each));
    if context.spec.backoff_limit_per_index.is_none()
        && let Some(until) = backoff::wait_until(context)
    {
        draft.plan.requeue_at(until);
        return;
    }
    let mut template = match admitted_template(context) {
        Ok(template) => template,
        Err(reason) => return quota::refuse(context, draft, reason),
    };
    new_pods::prepare(context, &mut template);
    let mut names = NewNames::new(context.snapshot, context.job.metadata());
    if job::is_indexed(context.spec) {
        let (needed, until) = indexes::needed(context, in_plan);
        if let Some(until) = until {
            draft.plan.requeue_at(until);
        }
        // The other indexes back off.
        let missing = if needed.len() < in_plan {
            needed.len()
        } else {
            missing
        };
        let allowed = quota::allowed(context, draft, &template, missing, needed.len());
        let pods = needed
            .iter()
            .take(allowed)
            .map(|needed| new_pods::numbered(context, &template, needed, &mut names));
        draft.plan.writes.extend(pods);
    } else {
        let allowed = quota::allowed(context, draft, &template, missing, in_plan);
        let pods = (0..allowed).map(|_| new_pods::unnumbered(context, &template, &mut names));
        draft.plan.writes.extend(pods);
    }
    draft.active += names.given().len();
    note_created(context, draft, &names);
}

/// The template for new pods, or why the Job may have none.
fn admitted_template(context: &JobContext<'_>) -> Result<PodTemplateSpec, String> {
    let metadata = context.job.metadata();
    let mut template = context.spec.template.clone().unwrap_or_default();
    let has_got_script = backups::complete(context.snapshot, &metadata.namespace, &mut template);
    if rehearsal::is_on(context.snapshot) {
        let owner = context.snapshot.controller::<CronJob>(metadata);
        if has_got_script || owner.is_some_and(|owner| owner.metadata().annotations.contains_key(BACKUP_OF)) {
            return Err(rehearsal::NO_BACKUPS.to_owned());
        }
    }
    pod_template::admit_for(context.snapshot, metadata, &template)
}

fn note_created(context: &JobContext<'_>, draft: &mut Draft, names: &NewNames<'_>) {
    // Later Events have no names, so that they are equal and one Event counts them.
    let before = count(context.status.succeeded) + count(context.status.failed) + context.active.len();
    let message = if before < NAMED_PODS_MAX {
        pod_names::sentence("Created", names.given())
    } else {
        pod_names::number("Created", names.given().len())
    };
    if let Some(message) = message {
        let uid = &context.job.metadata().uid;
        draft.plan.note(&context.key(), uid, "SuccessfulCreate", message);
    }
}

fn count(number: i32) -> usize {
    usize::try_from(number).unwrap_or(0)
}
