//! Why a pod has failed. What ended the pod counts before how its containers exited, because a program may exit with 0 on SIGTERM.

use bosun_proto::Resource;
use bosun_proto::core_v1::{ContainerStateTerminated, ContainerStatus, Pod};

use super::{condition, has_run, reported_end, status};

/// The reason of a pod that its node has evicted. Source: the kubelet.
pub const EVICTED: &str = "Evicted";
/// The reason of a container that has exited by itself with a code other than 0. Source: the kubelet.
pub const ERROR: &str = "Error";

/// What has made a pod fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureCause {
    /// One word, such as OOMKilled.
    pub reason: String,
    /// The details. They never quote the container's output.
    pub message: String,
}

/// What has ended or refused the pod from outside, if anything has.
pub fn interruption(pod: &Pod) -> Option<FailureCause> {
    let status = status(pod);
    let (reason, message) = if status.reason.is_empty() {
        let said = condition(pod, "DisruptionTarget").filter(|said| said.status == "True")?;
        let is_eviction = said.reason == super::EVICTION_REASON;
        (if is_eviction { EVICTED } else { &said.reason }, &said.message)
    } else {
        (status.reason.as_str(), &status.message)
    };
    Some(FailureCause {
        reason: reason.to_owned(),
        message: message.clone(),
    })
}

/// Whether the pod was still running when its deletion began.
pub fn was_deleted_before_end(pod: &Pod) -> bool {
    let metadata = pod.metadata();
    let grace = metadata.deletion_grace_period_seconds.unwrap_or(0);
    let deleted_at = metadata.deletion_timestamp.map(|end| end.plus_seconds(-grace));
    deleted_at.is_some_and(|deletion| super::finished_at(pod).is_none_or(|end| end >= deletion))
}

/// The cause with a message that begins with the reason. `None` if nothing has failed in the pod.
pub fn failure_cause(pod: &Pod) -> Option<FailureCause> {
    if let Some(FailureCause { reason, message }) = interruption(pod) {
        let separator = if message.is_empty() { "" } else { ": " };
        let message = format!("{reason}{separator}{}", message.trim_end_matches('.'));
        return Some(FailureCause { reason, message });
    }
    let end = decisive_end(pod).filter(|end| end.exit_code != 0)?;
    let (reason, message) = match end.reason.as_str() {
        "" | ERROR => (ERROR, format!("exit code {}", end.exit_code)),
        reason if has_run(end) => (reason, format!("{reason}, exit code {}", end.exit_code)),
        reason => (reason, format!("{reason}: {}", end.message)),
    };
    Some(FailureCause {
        reason: reason.to_owned(),
        message,
    })
}

/// The end of a container that tells how its pod went. Init containers count only if no other container has ended: among them are
/// sidecars, which are stopped after the others.
pub fn decisive_end(pod: &Pod) -> Option<&ContainerStateTerminated> {
    let status = status(pod);
    first_failure(&status.container_statuses).or_else(|| first_failure(&status.init_container_statuses))
}

/// The end of the first container that has failed or, if none has, of the first one that has ended.
fn first_failure(containers: &[ContainerStatus]) -> Option<&ContainerStateTerminated> {
    let ends: Vec<&ContainerStateTerminated> = containers.iter().filter_map(last_end).collect();
    let failed = ends.iter().find(|end| end.exit_code != 0);
    failed.or(ends.first()).copied()
}

fn last_end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    reported_end(container).or_else(|| container.last_state.as_ref()?.terminated.as_ref())
}
