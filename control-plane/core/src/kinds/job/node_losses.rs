//! Pods that a Job loses with their node. They go into `status.nodeLosses` instead of `status.failed`, because the pod has done
//! nothing wrong.
//!
//! The list has one entry for each failure of a node. When it is full, lost pods count as failed. So a pod that crashes machines
//! does not go on for ever.

use bosun_proto::batch_v1::{Job, JobNodeLoss, JobSpec, JobStatus};
use bosun_proto::core_v1::{ContainerStatus, Pod};
use bosun_proto::node_loss::awaits_permission;
use bosun_proto::node_loss::{LEASE_EXPIRED, NODE_LOST, NODE_SHUTDOWN};
use bosun_proto::scalars::Time;

use super::failure_policy::{self, Action};
use crate::kinds::{job, pod};

/// Every Job survives this many failures of nodes.
const FAILURES_MIN: i32 = 20;
/// No Job survives more: each entry makes every write of the Job larger.
const FAILURES_MAX: i32 = 1_000;

/// For a pod that has failed with its node: when it got that node. `None` for all other pods, including evicted ones.
pub fn scheduled_time_if_lost(pod: &Pod) -> Option<Time> {
    let status = pod::status(pod);
    let is_lost = match status.reason.as_str() {
        NODE_LOST => true,
        "Terminated" => is_stopped_by_node(pod),
        // A stored pod may have no reason, although its node has shut down.
        "" => is_stopped_by_node(pod) || has_vanished(pod),
        _ => false,
    };
    if status.phase != pod::phase::FAILED || !is_lost {
        return None;
    }
    // A pod that names a node which never existed has neither of these times.
    let scheduled = pod::condition(pod, "PodScheduled").filter(|found| found.status == "True");
    let time = scheduled.and_then(|found| found.last_transition_time);
    time.or(status.start_time).map(Time::whole_seconds)
}

pub(crate) fn is_stopped_by_node(pod: &Pod) -> bool {
    let disruption = pod::condition(pod, "DisruptionTarget");
    disruption.is_some_and(|found| found.status == "True" && found.reason == "TerminationByKubelet")
}

/// True if containers are gone without an exit code, and none has failed by itself. A machine that crashes and is back before it
/// counts as lost reports that.
fn has_vanished(pod: &Pod) -> bool {
    let ends = pod::container_statuses(pod).filter_map(pod::reported_end);
    let mut failures = ends.filter(|end| end.exit_code != 0).peekable();
    failures.peek().is_some() && failures.all(|end| end.reason == pod::STATUS_UNKNOWN)
}

/// The same as [`scheduled_time_if_lost`], for a pod that is to be added to `status.nodeLosses`. No rule of the failure policy may match it.
pub(super) fn scheduled_time_if_excused(job: &Job, pod: &Pod) -> Option<Time> {
    let scheduled =
        scheduled_time_if_lost(pod).filter(|_| tries_again(job::spec(job)) || awaits_permission(pod))?;
    (!is_full(job) || is_recorded(job, pod)).then_some(scheduled)
}

/// True for a pod that was lost with its node before it had the permission to start. It uses up no attempt.
pub fn is_lost_unstarted(pod: &Pod) -> bool {
    awaits_permission(pod) && scheduled_time_if_lost(pod).is_some()
}

/// True for a counted pod that was added to `status.nodeLosses`.
pub fn is_recorded(job: &Job, pod: &Pod) -> bool {
    let Some(scheduled) = scheduled_time_if_lost(pod) else {
        return false;
    };
    let mut losses = job::status(job).node_losses.iter();
    losses.any(|loss| loss.node == pod::spec(pod).node_name && loss.time >= Some(scheduled))
        && failure_policy::decide(job, pod).is_none()
}

/// True when the Job has used up its failures of nodes. A Job with more pods at once is on more nodes, so it has more.
pub fn is_full(job: &Job) -> bool {
    let parallelism = job::spec(job).parallelism.unwrap_or(1);
    let limit = usize::try_from(parallelism.clamp(FAILURES_MIN, FAILURES_MAX)).unwrap_or(0);
    job::status(job).node_losses.len() >= limit
}

/// Whether a Job with this spec creates another pod for one that is lost with its node.
pub fn replaces_lost_pods(spec: &JobSpec) -> bool {
    match failure_policy::action_for_disruption(spec) {
        Some(Action::Ignore) => true,
        Some(Action::FailJob | Action::FailIndex) => false,
        Some(Action::Count) | None => tries_again(spec),
    }
}

/// False for a Job whose pods must not be tried again, whatever has ended them.
fn tries_again(spec: &JobSpec) -> bool {
    spec.backoff_limit != Some(0) && spec.backoff_limit_per_index != Some(0)
}

/// Adds a lost pod. It belongs to an earlier failure of its node if it was on the node when that one was recorded: the pods of one
/// failure may end minutes apart. Part of `apply`, so a change needs a new entry format.
pub fn add(status: &mut JobStatus, node: &str, scheduled: Time, now: Time) {
    let now = now.whole_seconds();
    let is_same_failure = |loss: &&mut JobNodeLoss| {
        loss.node == node
            && loss
                .time
                .is_some_and(|time| scheduled.min(now) <= time && time <= now)
    };
    match status.node_losses.iter_mut().rfind(is_same_failure) {
        Some(loss) => loss.pods = loss.pods.saturating_add(1),
        None => status.node_losses.push(JobNodeLoss {
            node: node.to_owned(),
            time: Some(now),
            pods: 1,
        }),
    }
}

/// How many pods are in `status.nodeLosses`.
pub fn lost_pods(status: &JobStatus) -> i32 {
    let pods = status.node_losses.iter().map(|loss| loss.pods);
    pods.fold(0, i32::saturating_add)
}

/// The restarts of a container that count against `backoffLimit`. A pod that outlives the reboot of its node restarts in place.
/// Its status only has the reason for the last restart, so the earlier ones get the benefit of the doubt, up to the limit.
pub fn counted_restarts(job: &Job, container: &ContainerStatus) -> i32 {
    let last_end = container
        .last_state
        .as_ref()
        .and_then(|state| state.terminated.as_ref());
    let is_by_node = last_end.is_some_and(|end| {
        [NODE_SHUTDOWN, LEASE_EXPIRED, pod::STATUS_UNKNOWN].contains(&end.reason.as_str())
    });
    if is_by_node && tries_again(job::spec(job)) {
        container.restart_count.saturating_sub(FAILURES_MIN).max(0)
    } else {
        container.restart_count
    }
}
