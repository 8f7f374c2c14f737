//! The rule of a drain: which pods keep it from beginning, which it waits for, and which it evicts.
//!
//! `bosun drain` carries the rule out with the permissions of its user. For `bosun cluster leave`, the servers do that
//! ([`super::node_leave`]), because a node may not evict pods.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{ContainerStatus, Pod, Volume};
use bosun_proto::{Key, Kind, Resource, Time};

use crate::kinds::job::failure_policy::{self, Action};
use crate::kinds::job::pods::{belongs_to_job, failures_of_index, has_tracking_finalizer};
use crate::kinds::{controller_of, job, pod};

/// How long a node may try to start a pod before a drain stops waiting for that pod. That allows three attempts to pull an image.
const START_TIMEOUT_MS: i64 = 60_000;

/// What a user asks of a drain.
#[derive(Clone, Copy, Debug, Default)]
pub struct DrainOptions {
    /// Evict pods that no controller would recreate.
    pub force: bool,
    /// Evict pods that would lose the files in their emptyDir volumes.
    pub delete_emptydir_data: bool,
    /// Also wait for the Jobs that would be retried.
    pub wait_for_jobs: bool,
}

/// What a drain does next.
#[derive(Debug)]
pub enum DrainStep {
    /// Nothing, because pods or data would be lost. Each text names a pod and the way out.
    Refuse(Vec<String>),
    /// It waits for Jobs, as this text says. All pods stay meanwhile, because a Job may need a database on the same node.
    Wait(String),
    /// It evicts these pods. A text warns of what the eviction costs.
    Evict(Vec<(Arc<Pod>, Option<&'static str>)>),
}

impl DrainOptions {
    /// The next step for the pods of a cordoned node. `jobs` are the Jobs that [`unfinished_job`] names. A Job that is missing there counts
    /// as one without a retry.
    pub fn next_step(self, pods: &[Arc<Pod>], jobs: &[Arc<Job>], now: Time) -> DrainStep {
        let mut obstacles = Vec::new();
        let mut awaited = BTreeSet::new();
        let mut evicted = Vec::new();
        for pod in pods.iter().filter(|pod| !stays(pod)) {
            let is_retried = || jobs.iter().any(|job| would_retry(job, pod, pods));
            let warning = match unfinished_job(pod) {
                Some(_) if cannot_start(pod, now) => Some("it cannot start, and its Job may fail"),
                Some(job) if self.wait_for_jobs || !is_retried() => {
                    awaited.insert(job);
                    continue;
                }
                Some(_) => Some("its Job retries it; --wait-for-jobs lets all Jobs finish"),
                None => is_unowned(pod).then_some("no controller recreates it"),
            };
            obstacles.extend(self.obstacle(pod));
            evicted.push((Arc::clone(pod), warning));
        }
        // The user should not wait for hours only to be refused.
        if !obstacles.is_empty() {
            return DrainStep::Refuse(obstacles);
        }
        let Some(first) = awaited.first() else {
            return DrainStep::Evict(evicted);
        };
        let why = if self.wait_for_jobs {
            ""
        } else {
            ", and would not be retried"
        };
        let others = match awaited.len() {
            1 => String::new(),
            count => format!(" (one of {count} such Jobs)"),
        };
        DrainStep::Wait(format!(
            "{first} has not finished{why}{others}; to give a Job up, delete it"
        ))
    }

    /// Why the pod may be evicted only with an option that the user has not given. Source: `kubectl drain`.
    fn obstacle(self, pod: &Pod) -> Option<String> {
        let is_empty_dir = |volume: &Volume| {
            let source = volume.volume_source.as_ref();
            source.is_some_and(|source| source.empty_dir.is_some())
        };
        let has_data = !pod::is_finished(pod) && pod::spec(pod).volumes.iter().any(is_empty_dir);
        let (loss, option) = if is_unowned(pod) && !self.force {
            ("has no controller that would recreate it", "--force")
        } else if has_data && !self.delete_emptydir_data {
            ("would lose the data in its emptyDir", "--delete-emptydir-data")
        } else {
            return None;
        };
        Some(format!("{} {loss}: delete it, or add {option}", pod.key()))
    }
}

/// Whether a drain leaves the pod running, because the pod belongs to a DaemonSet.
pub fn stays(pod: &Pod) -> bool {
    !pod::is_finished(pod) && controller_of(pod.metadata()).is_some_and(|owner| owner.kind == "DaemonSet")
}

/// The Job of a pod that has not finished, and is not being deleted.
pub fn unfinished_job(pod: &Pod) -> Option<Key> {
    let owner = controller_of(pod.metadata()).filter(|owner| owner.kind == Kind::Job.info().kind)?;
    pod::is_active(pod).then(|| Key::new(Kind::Job, &pod.metadata().namespace, &owner.name))
}

fn is_unowned(pod: &Pod) -> bool {
    !pod::is_finished(pod) && controller_of(pod.metadata()).is_none()
}

/// Whether the pod belongs to this Job, and the Job replaces it even if all its pods among `pods` are evicted.
fn would_retry(job: &Job, pod: &Pod, pods: &[Arc<Pod>]) -> bool {
    let spec = job::spec(job);
    let has_retries = || {
        let uncounted = pods
            .iter()
            .filter(|other| belongs_to_job(job, other) && has_tracking_finalizer(other));
        let failed = job::status(job)
            .failed
            .saturating_add(uncounted.count().try_into().unwrap_or(i32::MAX));
        spec.backoff_limit.is_none_or(|limit| failed <= limit)
            && spec
                .backoff_limit_per_index
                .is_none_or(|limit| failures_of_index(pod) < limit)
    };
    belongs_to_job(job, pod)
        && match failure_policy::worst_action_for_eviction(spec) {
            Action::Ignore => true,
            Action::Count => has_retries(),
            Action::FailJob | Action::FailIndex => false,
        }
}

/// Whether the pod has had its time to start, and something else than the pull of an image still holds it up.
fn cannot_start(pod: &Pod, now: Time) -> bool {
    let status = pod::status(pod);
    let is_blocked = |container: &ContainerStatus| {
        let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
        let last_end = container
            .last_state
            .as_ref()
            .and_then(|state| state.terminated.as_ref());
        waiting.is_some_and(pod::has_cause) && !last_end.is_some_and(pod::has_run)
    };
    let mut states = status
        .container_statuses
        .iter()
        .flat_map(|container| &container.state);
    let since = status.start_time.or(pod.metadata().creation_timestamp);
    since.is_some_and(|since| now.millis_since(since) >= START_TIMEOUT_MS)
        && states.all(|state| state.running.is_none())
        && pod::pull_progress(pod).is_none()
        && (pod::awaits_node_admission(pod) || pod::container_statuses(pod).any(is_blocked))
}
