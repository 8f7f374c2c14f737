//! The condition Progressing: whether a rollout gets ahead. Source of its reasons and of when it changes: Kubernetes.

use bosun_core::kinds::deployment::conditions::{COMPLETE, PROGRESSING, TIMED_OUT};
use bosun_core::kinds::deployment::{self, condition, is_complete, spec};
use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::apps_v1::{DeploymentCondition, DeploymentStatus};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::rollout::Rollout;
use crate::dependencies::{CHECK_SECONDS, Unmet};

/// The reason while the Deployment is paused.
const PAUSED: &str = "DeploymentPaused";
/// The reason while the rollout waits for its dependencies.
const WAITING: &str = "WaitingForDependencies";

/// A condition as it should be, without its times.
pub(super) struct WantedCondition {
    pub(super) condition: &'static str,
    pub(super) status: &'static str,
    pub(super) reason: &'static str,
    pub(super) message: String,
}

/// Sets a condition, unless it has this status for this reason already.
pub(super) fn set(status: &mut DeploymentStatus, wanted_condition: WantedCondition, now: Time) {
    let present = condition(status, wanted_condition.condition);
    if present.is_some_and(|present| {
        present.status == wanted_condition.status && present.reason == wanted_condition.reason
    }) {
        return;
    }
    replace(status, wanted_condition, now);
}

/// Sets a condition. Its lastTransitionTime stays the same while its status does.
fn replace(status: &mut DeploymentStatus, wanted_condition: WantedCondition, now: Time) {
    let present = condition(status, wanted_condition.condition)
        .filter(|present| present.status == wanted_condition.status);
    let since = present.and_then(|present| present.last_transition_time);
    let updated = DeploymentCondition {
        r#type: wanted_condition.condition.to_owned(),
        status: wanted_condition.status.to_owned(),
        reason: wanted_condition.reason.to_owned(),
        message: wanted_condition.message,
        last_update_time: Some(now),
        last_transition_time: Some(since.unwrap_or(now)),
    };
    let mut conditions = status.conditions.iter_mut();
    match conditions.find(|present| present.r#type == wanted_condition.condition) {
        Some(present) => *present = updated,
        None => status.conditions.push(updated),
    }
}

/// How long a rollout may take to get ahead; `None` for ever. Source of the largest number's meaning: Kubernetes.
fn deadline_seconds(rollout: &Rollout<'_>) -> Option<i64> {
    let seconds = spec(rollout.deployment).progress_deadline_seconds?;
    (seconds != i32::MAX).then_some(seconds.into())
}

/// Notes that a rollout begins, so that its deadline counts from now.
pub(super) fn begin_progress(rollout: &mut Rollout<'_>, reason: &'static str, message: &str) {
    if deadline_seconds(rollout).is_some() {
        let wanted_condition = WantedCondition {
            condition: PROGRESSING,
            status: "True",
            reason,
            message: message.to_owned(),
        };
        replace(&mut rollout.status, wanted_condition, rollout.now);
    }
}

/// Notes that the Deployment was paused or resumed. The deadline does not run while it is paused.
pub(super) fn follow_pause(rollout: &mut Rollout<'_>) {
    let present = condition(&rollout.status, PROGRESSING).map(|present| present.reason.as_str());
    if deadline_seconds(rollout).is_none() || present == Some(TIMED_OUT) {
        return;
    }
    let (reason, message) = match (spec(rollout.deployment).paused, present == Some(PAUSED)) {
        (true, false) => (PAUSED, "somebody has paused it"),
        (false, true) => ("DeploymentResumed", "somebody has resumed it"),
        _ => return,
    };
    let wanted_condition = WantedCondition {
        condition: PROGRESSING,
        status: "Unknown",
        reason,
        message: message.to_owned(),
    };
    set(&mut rollout.status, wanted_condition, rollout.now);
}

/// Says what the rollout waits for. The wait counts as a rollout that hangs after the deadline, or once a Job has failed.
pub(super) fn wait(rollout: &mut Rollout<'_>, unmet: &[Unmet]) {
    let now = rollout.now;
    rollout.plan.requeue_at(now.plus_seconds(CHECK_SECONDS));
    let texts: Vec<&str> = unmet.iter().map(|unmet| unmet.text.as_str()).collect();
    let message = format!("the rollout waits until {}", texts.join(", and "));
    let present = condition(&rollout.status, PROGRESSING).filter(|present| present.message == message);
    let since = present
        .and_then(|present| present.last_update_time)
        .unwrap_or(now);
    let hangs = unmet.iter().any(|unmet| unmet.has_failed)
        || deadline_seconds(rollout).is_some_and(|seconds| now >= since.plus_seconds(seconds));
    if present.is_some_and(|present| present.reason == TIMED_OUT || !hangs) {
        return;
    }
    let (status, reason) = if hangs {
        ("False", TIMED_OUT)
    } else {
        ("Unknown", WAITING)
    };
    let (key, uid) = (rollout.deployment.key(), &rollout.deployment.metadata().uid);
    rollout.plan.note(&key, uid, WAITING, message.as_str());
    let wanted_condition = WantedCondition {
        condition: PROGRESSING,
        status,
        reason,
        message,
    };
    replace(&mut rollout.status, wanted_condition, now);
}

/// Says whether the rollout has come to its end, gets ahead, or hangs.
pub(super) fn estimate_progress(rollout: &mut Rollout<'_>) {
    let Some(seconds) = deadline_seconds(rollout) else {
        let conditions = &mut rollout.status.conditions;
        return conditions.retain(|condition| condition.r#type != PROGRESSING);
    };
    let (status, now) = (&rollout.status, rollout.now);
    let Some(present) = condition(status, PROGRESSING) else {
        return;
    };
    // Pods that fail after the end of a rollout, or that scaling adds, are no rollout.
    if present.reason == COMPLETE && status.replicas == status.updated_replicas {
        return;
    }
    let name = match &rollout.current {
        Some(current) => format!("ReplicaSet {}", current.metadata().name),
        None => "the Deployment".to_owned(),
    };
    let progressing = |status: &'static str, reason: &'static str, message: String| WantedCondition {
        condition: PROGRESSING,
        status,
        reason,
        message,
    };
    if is_complete(rollout.deployment, status) {
        let done = progressing(
            "True",
            COMPLETE,
            format!("{name} has all pods, and they are available"),
        );
        return set(&mut rollout.status, done, now);
    }
    if has_got_ahead(deployment::status(rollout.deployment), status) {
        let ahead = progressing(
            "True",
            "ReplicaSetUpdated",
            format!("{name} gets more pods ready"),
        );
        return replace(&mut rollout.status, ahead, now);
    }
    if [COMPLETE, TIMED_OUT].contains(&present.reason.as_str()) {
        return;
    }
    let until = present.last_update_time.unwrap_or(now).plus_seconds(seconds);
    if now < until {
        return rollout.plan.requeue_at(until);
    }
    let why = obstacle(rollout).map_or_else(String::new, |why| format!(": {why}"));
    let message = format!("{name} has got no further for {seconds} s{why}");
    set(&mut rollout.status, progressing("False", TIMED_OUT, message), now);
}

/// Whether there are more new pods than before, fewer old ones, or more that are ready or available.
fn has_got_ahead(before: &DeploymentStatus, after: &DeploymentStatus) -> bool {
    let old = |status: &DeploymentStatus| status.replicas - status.updated_replicas;
    after.updated_replicas > before.updated_replicas
        || old(after) < old(before)
        || after.ready_replicas > before.ready_replicas
        || after.available_replicas > before.available_replicas
}

/// What keeps one of the new pods from being ready.
fn obstacle(rollout: &Rollout<'_>) -> Option<String> {
    let uid = &rollout.current.as_ref()?.metadata().uid;
    let mut pods = rollout.snapshot.controlled_by::<Pod>(uid);
    pods.find_map(|pod| pod::obstacle(pod))
}
