//! What is wrong with an object, as far as its own status shows it. The module `problems` adds what only other objects show.

use std::borrow::Cow;
use std::sync::Arc;

use bosun_proto::Resource;
use bosun_proto::apps_v1::Deployment;
use bosun_proto::batch_v1::{Job, JobCondition, JobStatus};
use bosun_proto::core_v1::{ContainerStateTerminated, ContainerStatus, Node, Pod};
use bosun_proto::scalars::Time;
use serde::Serialize;

use super::job::JobOutcome;
use super::pod::FailureCause;
use super::{deployment, job, node, pod};
use crate::kinds::job::lost_work::UNKNOWN;

/// The condition that a Job has while admission refuses its pods, for example by a LimitRange.
pub const FAILED_CREATE: &str = "bosun.dev/FailedCreate";
/// Quotas say this of a request that exceeds their whole limit.
pub(crate) const NEVER_FITS: &str = "never fits";
/// The Job controller says this of a Job in `bosun.dev/after` that does not exist.
pub const MISSING_JOB: &str = "there is none yet";
/// The reasons of a Job that has failed because of its pods.
const OF_PODS: [&str; 4] = [
    "BackoffLimitExceeded",
    "FailedIndexes",
    "MaxFailedIndexesExceeded",
    "PodFailurePolicy",
];
/// The conditions that a healthy node does not have.
const NODE_FAULTS: [&str; 5] = [
    "bosun.dev/UnknownPods",
    "ContainerRuntimeUnhealthy",
    "MemoryPressure",
    "DiskPressure",
    "PIDPressure",
];

/// What is wrong with one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// How bad it is.
    pub severity: Severity,
    /// One word, for a column.
    pub reason: String,
    /// The cause, for people.
    pub message: String,
    /// What else helps to understand the problem; often empty.
    pub detail: String,
    /// When the problem began.
    pub since: Time,
    /// The name of the Job that has failed; empty if none has.
    pub job: String,
    /// The container whose output explains the problem.
    pub output: Option<FailedContainer>,
    /// The name of the pod that has the problem; empty if no pod has it.
    #[serde(skip)]
    pub pod: String,
}

/// How bad a problem is, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Severity {
    /// The work has ended badly, or the object is out of service.
    Failed,
    /// Waiting will not help.
    Stuck,
    /// The problem may end by itself, for example when other pods end.
    Waiting,
}

/// A container that has ended with an error, or that hangs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FailedContainer {
    /// The name of its pod.
    pub pod: String,
    /// Its own name.
    pub container: String,
    /// How often it was restarted.
    pub restarts: i32,
}

impl Problem {
    pub(crate) fn new(severity: Severity, reason: &str, message: &str, since: Option<Time>) -> Self {
        Self {
            severity,
            reason: reason.to_owned(),
            message: message.to_owned(),
            detail: String::new(),
            since: since.unwrap_or_default(),
            job: String::new(),
            output: None,
            pod: String::new(),
        }
    }

    /// A wait for room, which is endless if the message says so.
    pub(crate) fn no_room(reason: &str, message: &str, since: Option<Time>) -> Self {
        let severity = if message.contains(NEVER_FITS) {
            Severity::Stuck
        } else {
            Severity::Waiting
        };
        Self::new(severity, reason, message, since)
    }
}

/// The condition that says why a Job cannot create pods.
pub fn creation_obstacle(status: &JobStatus) -> Option<&JobCondition> {
    job::condition(status, FAILED_CREATE).or_else(|| job::condition(status, job::OVER_QUOTA))
}

/// That a Job has failed, cannot create pods, or waits for a Job that does not exist. A skipped step has not failed.
pub fn of_job(job: &Job) -> Option<Problem> {
    let status = job::status(job);
    if let Some(result) = job::result_word(job) {
        let failed = job::condition(status, "Failed").filter(|_| ["Failed", UNKNOWN].contains(&result))?;
        let message = match job::lost_work::stored(job) {
            Some(work) if result == UNKNOWN => work.message.clone(),
            Some(work) => format!("{}: {}; {}", failed.reason, failed.message, work.message),
            None => format!("{}: {}", failed.reason, failed.message),
        };
        return Some(Problem {
            job: job.metadata().name.clone(),
            ..Problem::new(Severity::Failed, result, &message, failed.last_transition_time)
        });
    }
    if job.metadata().deletion_timestamp.is_some() || job::has_condition(status, "Suspended") {
        return None;
    }
    let missing_job =
        || job::condition(status, job::WAITING).filter(|said| said.message.contains(MISSING_JOB));
    let said = creation_obstacle(status)
        .or_else(missing_job)
        .filter(|said| said.status == "True")?;
    let (message, since) = (&said.message, said.last_transition_time);
    Some(match said.r#type.as_str() {
        FAILED_CREATE => Problem::new(Severity::Stuck, "FailedCreate", message, since),
        job::OVER_QUOTA => Problem::no_room("OverQuota", message, since),
        _ => Problem::new(Severity::Waiting, "Waiting", message, since),
    })
}

/// The pod that tells most about the end of a Job: the one that ended last, preferably one that ended like the Job.
pub(crate) fn decisive_pod<'a>(job: &Job, pods: impl Iterator<Item = &'a Arc<Pod>>) -> Option<&'a Arc<Pod>> {
    let phase = match job::outcome_of(job) {
        Some(JobOutcome::Complete) => pod::phase::SUCCEEDED,
        Some(JobOutcome::Failed) | None => pod::phase::FAILED,
    };
    // When a pod makes a parallel Job fail, the Job deletes its other pods. They fail later, but are not the cause.
    let failed = job::condition(job::status(job), "Failed");
    let has_deleted_others = job::spec(job).parallelism > Some(1)
        && failed.is_some_and(|failed| OF_PODS.contains(&failed.reason.as_str()));
    pods.max_by_key(|pod| {
        let was_stopped =
            has_deleted_others && pod::was_deleted_before_end(pod) && pod::interruption(pod).is_none();
        (
            pod::status(pod).phase == phase,
            !was_stopped,
            pod::finished_at(pod),
        )
    })
}

/// The pod without the attempts that its Job has stopped. With `restartPolicy: OnFailure`, the Job fails when a container is restarted once
/// too often, so the attempt before is the cause.
pub(crate) fn as_it_failed<'a>(job: &Job, pod: &'a Pod) -> Cow<'a, Pod> {
    let failed = job::condition(job::status(job), "Failed");
    if !failed.is_some_and(|failed| OF_PODS.contains(&failed.reason.as_str()))
        || !pod::was_deleted_before_end(pod)
    {
        return Cow::Borrowed(pod);
    }
    let mut earlier = pod.clone();
    let containers = earlier
        .status
        .iter_mut()
        .flat_map(|status| &mut status.container_statuses);
    for container in containers.filter(|container| container.last_state.is_some()) {
        let is_waiting = container
            .state
            .as_ref()
            .is_some_and(|state| state.waiting.is_some());
        container.restart_count -= i32::from(!is_waiting);
        container.state = container.last_state.take().as_deref().cloned();
    }
    Cow::Owned(earlier)
}

/// What has made a Job fail whose decisive pod is this one. The message has the cause, and then the condition `failed`.
/// `None` if the Job has not failed of its pods, but for example of a deadline.
pub fn cause_of_failure(failed: &JobCondition, pod: &Pod) -> Option<FailureCause> {
    let cause = pod::failure_cause(pod).filter(|_| OF_PODS.contains(&failed.reason.as_str()))?;
    let verdict = format!("{}: {}", failed.reason, failed.message);
    let message = format!("{} ({verdict})", cause.message);
    Some(FailureCause { message, ..cause })
}

/// That a pod has failed, gets no node, or has a container that cannot start or keeps failing.
pub fn of_pod(pod: &Pod) -> Option<Problem> {
    let status = pod::status(pod);
    if status.phase == pod::phase::FAILED {
        let reason = if status.reason.is_empty() {
            &status.phase
        } else {
            &status.reason
        };
        let problem = Problem::new(Severity::Failed, reason, &status.message, pod::finished_at(pod));
        // Init containers come last, because sidecars are stopped after the others.
        let mut containers = status
            .container_statuses
            .iter()
            .chain(&status.init_container_statuses);
        return Some(
            match containers.find(|container| failed_end(container).is_some()) {
                Some(container) => with_exit(problem, pod, container),
                None => problem,
            },
        );
    }
    if !pod::is_active(pod) || pod::is_ready(pod) {
        return None;
    }
    let unready = pod::condition(pod, "Ready").and_then(|ready| ready.last_transition_time);
    let since = unready.or(pod.metadata().creation_timestamp);
    let mut waits = pod::container_statuses(pod)
        .filter_map(|container| Some((container, container.state.as_ref()?.waiting.as_ref()?)));
    match waits.find(|(_, waiting)| !pod::STARTING_REASONS.contains(&waiting.reason.as_str())) {
        Some((container, waiting)) => {
            let problem = Problem::new(Severity::Stuck, &waiting.reason, &waiting.message, since);
            Some(with_exit(problem, pod, container))
        }
        None if status.container_statuses.is_empty() || pod::awaits_node_admission(pod) => without_node(pod),
        None => None,
    }
}

fn without_node(pod: &Pod) -> Option<Problem> {
    let (spec, since) = (pod::spec(pod), pod.metadata().creation_timestamp);
    if let Some(gate) = spec.scheduling_gates.first() {
        let message = format!("It has the scheduling gate {}.", gate.name);
        return Some(Problem::new(
            Severity::Waiting,
            "SchedulingGated",
            &message,
            since,
        ));
    }
    if spec.node_name.is_empty() && !pod::needs_node(pod) {
        let message = format!("It is for the scheduler {}.", spec.scheduler_name);
        return Some(Problem::new(Severity::Waiting, "Pending", &message, since));
    }
    let said = pod::condition(pod, "PodScheduled").filter(|said| said.status == "False")?;
    Some(Problem::no_room("Unschedulable", &said.message, since))
}

fn failed_end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let mut states = container.state.iter().chain(container.last_state.as_deref());
    states
        .find_map(|state| state.terminated.as_ref().filter(|end| !pod::is_assumed(end)))
        .filter(|end| end.exit_code != 0)
}

/// Adds how the container has failed, if it has.
fn with_exit(mut problem: Problem, pod: &Pod, container: &ContainerStatus) -> Problem {
    if let Some(end) = failed_end(container) {
        let said = std::mem::replace(&mut problem.message, exit_of(end));
        problem.detail = if end.message.is_empty() {
            said
        } else {
            end.message.clone()
        };
        problem.output = Some(FailedContainer {
            pod: pod.metadata().name.clone(),
            container: container.name.clone(),
            restarts: container.restart_count,
        });
    }
    problem
}

fn exit_of(end: &ContainerStateTerminated) -> String {
    match end.reason.as_str() {
        "" | "Error" => format!("exit code {}", end.exit_code),
        reason => format!("exit code {}, {reason}", end.exit_code),
    }
}

/// That a rollout has made no progress for `progressDeadlineSeconds`.
pub fn of_rollout(deployment: &Deployment) -> Option<Problem> {
    let said = deployment::hangs(deployment)?;
    Some(Problem::new(
        Severity::Failed,
        &said.reason,
        &said.message,
        said.last_update_time,
    ))
}

/// That a node is not ready, or is unhealthy in another way. A node that never had an agent is not lost.
pub(crate) fn of_node(node: &Node) -> Option<Problem> {
    let ready = node::condition(node, "Ready")?;
    let mut faults = NODE_FAULTS
        .into_iter()
        .filter_map(|fault| node::condition(node, fault));
    let fault = faults.find(|fault| fault.status == "True");
    if ready.status == "True" {
        let fault = fault?;
        let since = fault.last_transition_time.or(ready.last_transition_time);
        return Some(Problem::new(
            Severity::Stuck,
            &fault.r#type,
            &fault.message,
            since,
        ));
    }
    let mut message = format!("{}: {}", ready.reason, ready.message);
    let mut detail = fault.map(|fault| fault.message.clone()).unwrap_or_default();
    // This stops Jobs on all other nodes too, so it must also show where details are left out.
    if node::unknown_pods::is_set(node) {
        detail.clear();
        message = format!(
            "{message}; since the cluster was restored, no Job or other fenced pod starts without this node: start it, or say that its \
             machine is off with `bosun declare-off {}`",
            node.metadata().name
        );
    }
    Some(Problem {
        detail,
        ..Problem::new(Severity::Failed, "NotReady", &message, ready.last_transition_time)
    })
}
