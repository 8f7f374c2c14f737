//! Deletes objects after a time: finished Jobs with `ttlSecondsAfterFinished`, Events, expired Invitations, and the LostPods of
//! deleted Jobs.

use bosun_core::admission::{Propagation, deletion};
use bosun_core::kinds::event::last_seen;
use bosun_core::kinds::wrong_time::is_wrong;
use bosun_core::kinds::{invitation, job};
use bosun_core::pipelines::RunState;
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::results;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::access_v1::Invitation;
use bosun_proto::batch_v1::{Job, JobCondition};
use bosun_proto::core_v1::{Event, Namespace};
use bosun_proto::records_v1::LostPod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use crate::controller::Controller;

/// How long an Event stays after it last happened. Source: Kubernetes' default.
const EVENT_SECONDS: i64 = 3_600;
/// How often the Events of a namespace are searched for old ones, so they may stay that much longer.
const EVENT_ROUND_SECONDS: i64 = 300;
/// How long an expired Invitation stays, so that a person who uses it late learns why the server refuses it.
const EXPIRED_SECONDS: i64 = 24 * 3_600;

/// How long the LostPods of a deleted Job stay, so that its node can still answer.
const LOST_POD_SECONDS: i64 = 30 * 24 * 3_600;

/// Deletes finished Jobs after their ttlSecondsAfterFinished, Events after an hour, and Invitations a day after they have
/// expired.
///
/// Its keys are Jobs, Invitations, and Namespaces for their Events and LostPods: a timer for each of these would be too many.
#[derive(Debug)]
pub struct TtlController;

impl Controller for TtlController {
    fn name(&self) -> &'static str {
        "ttl-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let kinds = [Kind::Job, Kind::Namespace, Kind::Invitation];
        let objects = kinds.into_iter().flat_map(|kind| snapshot.list(kind, None));
        objects.map(Object::key).collect()
    }

    fn touched_by(&self, change: &Change, _snapshot: &Snapshot) -> Vec<Key> {
        match (&change.new, &change.old) {
            (Some(Object::Job(job)), _) if end(job).is_some() => vec![change.key.clone()],
            (Some(Object::Namespace(_) | Object::Invitation(_)), None) => vec![change.key.clone()],
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        if let Some(job) = snapshot.find_key::<Job>(key) {
            expire(
                &Object::from(job.clone()),
                due(job, now),
                Propagation::Foreground,
                now,
            )
        } else if let Some(invitation) = snapshot.find_key::<Invitation>(key) {
            let due = invitation::expires_at(invitation, now).plus_seconds(EXPIRED_SECONDS);
            expire(
                &Object::from(invitation.clone()),
                Some(due),
                Propagation::Background,
                now,
            )
        } else if snapshot.find_key::<Namespace>(key).is_some() {
            expire_events(snapshot, &key.name, now)
        } else {
            Plan::default()
        }
    }
}

/// The condition by which a Job with a TTL has finished; `None` when it has not, has no TTL, or is being deleted
/// already. For a step of a pipeline, the whole run has to be complete, because a retry needs all of its Jobs.
fn end(job: &Job) -> Option<&JobCondition> {
    job::spec(job).ttl_seconds_after_finished?;
    if job::step::run_of(job.metadata()).is_some() && RunState::recorded_in(job) != RunState::Complete {
        return None;
    }
    let status = job::status(job);
    let mut conditions = ["Complete", "Failed"]
        .into_iter()
        .filter_map(|name| job::condition(status, name));
    let finish = conditions.find(|condition| condition.status == "True")?;
    job.metadata().deletion_timestamp.is_none().then_some(finish)
}

/// When to delete a Job; `None` if never.
fn due(job: &Job, now: Time) -> Option<Time> {
    let seconds = job::spec(job).ttl_seconds_after_finished?;
    let end = end(job)?;
    let since = end.last_transition_time?;
    // The Job controller notes when it has first seen a wrong time.
    let since = if is_wrong(since, now) {
        end.last_probe_time?
    } else {
        since
    };
    Some(since.plus_seconds(seconds.into()))
}

/// Deletes an object that is due, or asks for another decision when it will be. Jobs go after their pods.
fn expire(stored: &Object, due: Option<Time>, propagation: Propagation, now: Time) -> Plan {
    let mut plan = Plan::default();
    match due {
        Some(due) if due <= now => {
            let write = deletion::begin(stored, propagation, None, now);
            plan.writes.extend(write);
        }
        Some(due) => plan.requeue_at(due),
        None => {}
    }
    plan
}

fn expire_events(snapshot: &Snapshot, namespace: &str, now: Time) -> Plan {
    // The Events of a leader whose clock was far ahead would stay for months. If this leader's clock is the wrong one,
    // only those of an hour are lost.
    let is_old = |event: &&std::sync::Arc<Event>| {
        last_seen(event).is_none_or(|seen| seen.plus_seconds(EVENT_SECONDS) <= now || is_wrong(seen, now))
    };
    let old = snapshot.all::<Event>(Some(namespace)).filter(is_old);
    let is_expired = |lost: &&std::sync::Arc<LostPod>| {
        lost.answer_time.max(lost.metadata().creation_timestamp) < Some(now.plus_seconds(-LOST_POD_SECONDS))
    };
    // Those of one Job go together, because its result is their sum.
    let lost = snapshot
        .all::<LostPod>(Some(namespace))
        .filter(is_expired)
        .filter(|lost| {
            results::job_of(snapshot, lost).is_none()
                && results::siblings(snapshot, lost).iter().all(is_expired)
        });
    let old = old
        .cloned()
        .map(Object::from)
        .chain(lost.cloned().map(Object::from));
    let gone = old.filter_map(|old| deletion::begin(&old, Propagation::Background, None, now));
    let mut plan = Plan {
        writes: gone.take(PLAN_OBJECTS_MAX).collect(),
        ..Plan::default()
    };
    plan.requeue_at(now.plus_seconds(EVENT_ROUND_SECONDS));
    plan
}
