//! `bosun.dev/start-deadline`: a Job fails if none of its pods can start for this long, instead of hanging for ever.

use bosun_core::kinds::{age, job, pod, problem};
use bosun_proto::Resource;
use bosun_proto::core_v1::{ContainerStatus, Pod};
use bosun_proto::scalars::Time;

use super::context::JobContext;
use super::result::JobResult;

/// When the deadline runs out; `None` while a pod of the Job runs, and without the annotation.
///
/// Counts from the end of the last finished pod, or else from the creation of the oldest waiting one: pods that wait
/// for others of the same Job do not mean that it cannot start. A pod that cannot be created counts like a waiting pod.
pub(super) fn deadline(context: &JobContext<'_>) -> Option<Time> {
    let seconds = seconds(context)?;
    if context.is_suspended() || context.active.iter().any(|pod| has_begun(pod)) {
        return None;
    }
    let waits_since = context
        .active
        .iter()
        .filter_map(|pod| pod.metadata().creation_timestamp)
        .chain(problem::creation_obstacle(&context.status).and_then(|said| said.last_transition_time))
        .min()?;
    let all = context.snapshot.controlled_by::<Pod>(&context.job.metadata().uid);
    let last_end = all
        .filter(|pod| pod::is_finished(pod))
        .filter_map(|pod| pod::finished_at(pod))
        .max();
    Some(
        last_end
            .map_or(waits_since, |end| end.max(waits_since))
            .plus_seconds(seconds),
    )
}

/// The failure of the Job once the deadline has passed.
pub(super) fn deadline_passed(context: &JobContext<'_>) -> Option<JobResult> {
    deadline(context).filter(|deadline| *deadline <= context.now)?;
    let oldest = context
        .active
        .iter()
        .min_by_key(|pod| pod.metadata().creation_timestamp);
    let why = match oldest {
        Some(oldest) => format!("pod {} {}", oldest.metadata().name, obstacle(oldest)),
        None => problem::creation_obstacle(&context.status)?.message.clone(),
    };
    let message = format!(
        "no pod of the Job could start for {}: {why}",
        age::duration(seconds(context)?)
    );
    Some(JobResult::failure("StartDeadlineExceeded", message))
}

fn seconds(context: &JobContext<'_>) -> Option<i64> {
    // Admission refuses unreadable values, but not in the template of a CronJob. A Job from there then has no
    // deadline.
    job::start_deadline_seconds(context.job.metadata()).ok().flatten()
}

/// True once any of its containers has run, including init containers.
fn has_begun(pod: &Pod) -> bool {
    let has_run = |container: &ContainerStatus| {
        let state = container.state.as_ref();
        container.restart_count > 0
            || container
                .last_state
                .as_ref()
                .is_some_and(|last| last.terminated.is_some())
            || state.is_some_and(|state| state.running.is_some() || state.terminated.is_some())
    };
    pod::status(pod).phase == pod::phase::RUNNING || pod::container_statuses(pod).any(has_run)
}

/// Why a pod does not start, from its status.
fn obstacle(pod: &Pod) -> String {
    let unscheduled = pod::condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "False");
    if let Some(unscheduled) = unscheduled {
        return format!("has no node: {}", unscheduled.message);
    }
    let waits = |container: &ContainerStatus| {
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let (name, reason) = (&container.name, &waiting.reason);
        Some(format!(
            "waits with container {name}: {reason} {}",
            waiting.message
        ))
    };
    let waiting = pod::container_statuses(pod).find_map(waits);
    waiting.map_or_else(|| "is pending".to_owned(), |text| text.trim_end().to_owned())
}
