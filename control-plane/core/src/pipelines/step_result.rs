//! The result of a step: the termination message of the last of its pods that has succeeded with one. A result is passed on whole, or
//! its step fails.

use bosun_proto::batch_v1::{Job, JobCondition};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Resource, Time};

use crate::kinds::{job, pod};
use crate::results;
use crate::state::Snapshot;

/// The condition that keeps a result until the step has succeeded, because its pod may be deleted or belong to an earlier retry.
pub const PENDING_RESULT: &str = "bosun.dev/PendingResult";
/// The reason of a result that is not whole, and of its step's failure.
pub const INVALID_RESULT: &str = "InvalidResult";

/// Where a node cuts the termination message of a container, and those of a pod together. Source: Kubernetes.
const MESSAGE_BYTES_MAX: usize = 4096;
const POD_BYTES_MAX: usize = 12 << 10;
/// A node cuts between characters and leaves no mark. So only a message with room for one more character is surely whole.
const CHARACTER_BYTES_MAX: usize = 4;

/// The result of a step's Job so far, as the condition [`PENDING_RESULT`].
pub fn of_job(snapshot: &Snapshot, job: &Job) -> Option<JobCondition> {
    let pods = snapshot.controlled_by::<Pod>(&job.metadata().uid);
    let kept = job::condition(job::status(job), PENDING_RESULT).cloned();
    let lost = results::lost_pods_of(snapshot, job.metadata());
    kept.into_iter()
        .chain(lost.iter().filter_map(|lost| lost.step_result.clone()))
        .chain(pods.filter_map(|found| of_pod(found)))
        .max_by_key(|result| result.last_transition_time)
}

/// The result of one pod. With the reason [`INVALID_RESULT`], the message says what is wrong.
pub fn of_pod(found: &Pod) -> Option<JobCondition> {
    let (spec, status) = (pod::spec(found), pod::status(found));
    if status.phase != pod::phase::SUCCEEDED {
        return None;
    }
    let containers = status.container_statuses.iter();
    let ends = containers.filter_map(pod::reported_end);
    let last = ends
        .filter(|end| !end.message.is_empty())
        .max_by_key(|end| end.finished_at)?;
    let (reason, message) = match problem(&last.message, spec.init_containers.len() + spec.containers.len()) {
        Some(problem) => {
            let name = &found.metadata().name;
            (
                INVALID_RESULT,
                format!("the result of pod {name} {problem}; write it to a volume, and pass on the path"),
            )
        }
        // Like $(...) in a shell, because `echo` adds a line end.
        None => ("Succeeded", last.message.trim_end_matches('\n').to_owned()),
    };
    let time = last.finished_at.map(Time::whole_seconds);
    Some(JobCondition {
        r#type: PENDING_RESULT.to_owned(),
        status: "True".to_owned(),
        last_probe_time: time,
        last_transition_time: time,
        reason: reason.to_owned(),
        message,
    })
}

fn problem(message: &str, containers: usize) -> Option<String> {
    let bytes_max = MESSAGE_BYTES_MAX
        .min(POD_BYTES_MAX / containers.max(1))
        .saturating_sub(CHARACTER_BYTES_MAX);
    // A variable cannot hold a NUL, and the node has replaced bytes that are not UTF-8.
    if message.contains(['\0', char::REPLACEMENT_CHARACTER]) {
        return Some("has a NUL or bytes that are not UTF-8".to_owned());
    }
    (message.len() > bytes_max).then(|| format!("is longer than {bytes_max} bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_a_node_may_have_cut_is_no_result() {
        for (containers, longest) in [(1, 4092), (3, 4092), (6, 2044)] {
            assert_eq!(problem(&"x".repeat(longest), containers), None);
            assert!(problem(&"x".repeat(longest + 1), containers).is_some());
        }
    }
}
