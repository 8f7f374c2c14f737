//! What is wrong with an object. The web page, `get`, `queue` and Notifications all take it from here, so that they agree.
//!
//! [`of`] decides. The rules that need only the object itself are in [`crate::kinds::problem`], because `get` has no snapshot.

mod cron_jobs;
mod evictions;
mod isolation;
mod long_runs;
mod lost_pods;
mod machines;
pub mod replicas;
mod report;
pub mod servers;
mod volumes;
mod workloads;

use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Event, Node, Pod};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

pub use evictions::{EVICTION_LOOP, eviction_loop};
pub use long_runs::{RUNS_TOO_LONG, too_long_since};
pub use lost_pods::RAN_TWICE;
pub use machines::{DISK_NEARLY_FULL, DISK_WARNING_SECONDS, OUTDATED_SUPERVISOR, TUNNEL_BLOCKED};
pub use report::{ProblemEntry, ProblemReport, all};
pub use workloads::uncreated_pods;

use crate::kinds::pod::NODE_NOT_READY;
use crate::kinds::problem::{self, Problem, Severity};
use crate::kinds::{job, node, pod};
use crate::results;
use crate::state::Snapshot;

/// At most this many unready pods of one object are looked at.
const PODS_READ_MAX: usize = 1_000;
/// A shorter wait needs no attention.
pub const WAIT_SECONDS: i64 = 60;
/// The reason of a pod that is not ready, although nothing has failed.
pub const SLOW: &str = "Unready";
/// The reason of a CronJob that cannot be a step of its pipeline.
pub const BLOCKED: &str = "Blocked";
/// The reason of a CronJob whose run is overdue.
pub const LATE: &str = "Late";

/// The worst problem of an object; `None` if it is well, or only needs time to start.
pub fn of(snapshot: &Snapshot, object: &Object, now: Time) -> Option<Problem> {
    from_first_moment(snapshot, object, now).filter(|found| !may_be_starting(found, now))
}

/// Whether the problem is only that a pod has not been ready for less than [`WAIT_SECONDS`].
pub fn may_be_starting(problem: &Problem, now: Time) -> bool {
    problem.reason == SLOW && now < problem.since.plus_seconds(WAIT_SECONDS)
}

/// [`of`], including the problems for which [`may_be_starting`] holds.
fn from_first_moment(snapshot: &Snapshot, object: &Object, now: Time) -> Option<Problem> {
    match object {
        Object::Job(job) => of_job(snapshot, job),
        Object::CronJob(cron_job) => cron_jobs::of(snapshot, cron_job, now),
        Object::Pod(pod) => of_pod(snapshot, pod),
        Object::LostPod(lost) => lost_pods::of(snapshot, lost),
        Object::Node(node) => machines::of_node(snapshot, node),
        Object::Namespace(namespace) => {
            machines::of_backups(namespace, now).or_else(|| machines::full_disk(snapshot, namespace, now))
        }
        Object::Deployment(_)
        | Object::ReplicaSet(_)
        | Object::ReplicationController(_)
        | Object::StatefulSet(_)
        | Object::DaemonSet(_) => {
            workloads::of(snapshot, object).or_else(|| eviction_loop(snapshot, object, now))
        }
        Object::PersistentVolumeClaim(claim) => volumes::of_claim(snapshot, claim),
        Object::PersistentVolume(volume) => volumes::of_volume(snapshot, volume),
        _ => None,
    }
}

/// [`of`] for a Job. Pods that wait for room are no problem while other pods of the Job run.
pub fn of_job(snapshot: &Snapshot, job: &Job) -> Option<Problem> {
    let (own, uid) = (problem::of_job(job), &job.metadata().uid);
    if job::outcome_of(job).is_some() {
        return Some(with_last_attempt(snapshot, job, own?));
    }
    let runs = job::status(job).ready.unwrap_or(0) > 0;
    let all = own
        .into_iter()
        .chain(worst_pod(snapshot, snapshot.open_pods_of(uid)));
    worst(all).filter(|found| !runs || found.severity != Severity::Waiting || found.reason == NODE_NOT_READY)
}

/// Adds to the failure of a Job how its last pod has failed.
fn with_last_attempt(snapshot: &Snapshot, job: &Job, mut failure: Problem) -> Problem {
    let pods = snapshot.open_pods_of(&job.metadata().uid).take(PODS_READ_MAX);
    // Such a pod shows only that it was given up.
    let last = problem::decisive_pod(job, pods)
        .filter(|pod| results::lost_pod_of(snapshot, &pod.metadata().uid).is_none());
    let last = last.map(|pod| problem::as_it_failed(job, pod));
    let last = last.as_deref();
    let failed = job::condition(job::status(job), "Failed");
    if let Some(cause) = failed
        .zip(last)
        .and_then(|(failed, pod)| problem::cause_of_failure(failed, pod))
    {
        failure.message = cause.message;
    }
    if let Some(attempt) = last.and_then(problem::of_pod) {
        let detail = if attempt.output.is_some() {
            attempt.detail
        } else {
            attempt.message
        };
        if !failure.message.contains(detail.trim_end_matches('.')) {
            failure.detail = detail;
        }
        failure.output = attempt.output;
    }
    failure
}

fn of_pod(snapshot: &Snapshot, pod: &Pod) -> Option<Problem> {
    let name = &pod::spec(pod).node_name;
    let stored = snapshot.find::<Node>("", name);
    let found = match stored.and_then(|node| node::condition(node, "Ready")) {
        None if stored.is_none() && pod::awaits_node_admission(pod) => {
            let message =
                format!("the node {name} of spec.nodeName does not exist; name another node, or none");
            let since = pod.metadata().creation_timestamp;
            Some(Problem::new(Severity::Stuck, "Unschedulable", &message, since))
        }
        // The reported states of its containers are out of date.
        Some(ready) if ready.status != "True" && !pod::is_finished(pod) => {
            let message = format!(
                "the node {name} is not ready; if its machine is off, an administrator can say so with `bosun declare-off {name}`"
            );
            Some(Problem::new(
                Severity::Waiting,
                NODE_NOT_READY,
                &message,
                ready.last_transition_time,
            ))
        }
        _ => problem::of_pod(pod).or_else(|| slow_start(pod)),
    }?;
    Some(Problem {
        pod: pod.metadata().name.clone(),
        ..found
    })
}

/// A pod that ends by itself need not be ready while it works, and a pull may take long.
fn slow_start(pod: &Pod) -> Option<Problem> {
    let mut states = pod::container_statuses(pod).filter_map(|container| container.state.as_ref());
    if pod::pull_progress(pod).is_some()
        || (pod::ends_by_itself(pod) && states.any(|state| state.waiting.is_none()))
    {
        return None;
    }
    let since = pod::condition(pod, "Ready")?.last_transition_time;
    Some(Problem::new(Severity::Waiting, SLOW, &pod::obstacle(pod)?, since))
}

/// The worst problem among the pods that have not ended, and are not ready or on a silent node.
fn worst_pod<'a>(snapshot: &Snapshot, pods: impl Iterator<Item = &'a Arc<Pod>>) -> Option<Problem> {
    worst_of_pods(
        snapshot,
        pods.filter(|pod| !pod::is_ready(pod) || pod::is_node_silent(pod)),
    )
}

/// The worst problem among the pods that have not ended.
fn worst_of_pods<'a>(snapshot: &Snapshot, pods: impl Iterator<Item = &'a Arc<Pod>>) -> Option<Problem> {
    worst(
        pods.filter(|pod| !pod::is_finished(pod))
            .take(PODS_READ_MAX)
            .filter_map(|pod| of_pod(snapshot, pod)),
    )
}

/// A long wait for room must not hide a pod that waits for a dead node.
fn worst(problems: impl Iterator<Item = Problem>) -> Option<Problem> {
    problems.min_by_key(|found| (found.severity, found.reason != NODE_NOT_READY, found.since))
}

/// The latest Event with this reason about an object, for the kinds whose status has no condition for it.
fn last_event<'a>(snapshot: &'a Snapshot, object: &ObjectMeta, reason: &str) -> Option<&'a Arc<Event>> {
    let events = events_about(snapshot, object).filter(|event| event.reason == reason);
    events.max_by_key(|event| event.last_timestamp)
}

fn events_about<'a>(snapshot: &'a Snapshot, object: &ObjectMeta) -> impl Iterator<Item = &'a Arc<Event>> {
    // The name of an Event begins with that of its object.
    let prefix = format!("{}.", object.name);
    snapshot
        .list_after(&Key::new(Kind::Event, object.namespace.as_str(), prefix.as_str()))
        .take_while(move |event| event.metadata().name.starts_with(&prefix))
        .filter_map(Event::from_object)
        .filter(|event| {
            event
                .involved_object
                .as_ref()
                .is_some_and(|about| about.uid == object.uid)
        })
}
