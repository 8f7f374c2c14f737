//! Decides how far a migration or a rollout is.

use crate::verbs::pod_problems;
use crate::verbs::run_command::start_failure::start_failure;
use bosun_core::kinds::deployment::revision;
use bosun_core::kinds::job::{JobOutcome, lost_work};
use bosun_core::kinds::{deployment, is_controlled_by, job, pod};
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Resource, Time};
use std::sync::Arc;

/// A version has failed after this many crashes, which take half a minute. Some programs crash until their database answers.
const CRASHES_MAX: i32 = 3;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Done,
    /// Why, or empty if nothing special holds it up.
    Waits(String),
    Failed(String),
}

/// The progress of a Job or Deployment, and the pod whose output explains it. `stored` has the Jobs, ReplicaSets and pods.
pub(super) fn of<'a>(
    workload: &'a Object,
    stored: &'a [Object],
    now: Time,
) -> (Progress, Option<&'a Arc<Pod>>) {
    let (owner, verdict) = match workload {
        Object::Job(first) => {
            let job = last_attempt(first, stored);
            (Some(job.metadata()), of_job(job))
        }
        Object::Deployment(found) => {
            let template = deployment::spec(found).template.clone().unwrap_or_default();
            let set = owned::<ReplicaSet>(found.metadata(), stored)
                .find(|set| revision::is_same(&revision::template_of(set), &template));
            (set.map(|set| set.metadata()), of_deployment(found, set))
        }
        _ => return (Progress::Done, None),
    };
    let pods = owner.into_iter().flat_map(|owner| owned::<Pod>(owner, stored));
    let pod = pods.max_by_key(|pod| (!pod::is_ready(pod), pod.metadata().creation_timestamp));
    let progress =
        verdict.unwrap_or_else(|| pod.map_or(Progress::Waits(String::new()), |pod| of_pod(pod, now)));
    (progress, pod)
}

pub(super) fn last_attempt<'a>(first: &'a Arc<Job>, stored: &'a [Object]) -> &'a Arc<Job> {
    job::retry::last_attempt(first, |name| {
        stored
            .iter()
            .filter_map(Job::from_object)
            .find(|job| job.metadata().name == name)
    })
}

fn owned<'a, R: Resource + 'a>(
    owner: &'a ObjectMeta,
    stored: &'a [Object],
) -> impl Iterator<Item = &'a Arc<R>> {
    stored
        .iter()
        .filter(|object| is_controlled_by(object.metadata(), owner))
        .filter_map(R::from_object)
}

fn of_job(found: &Job) -> Option<Progress> {
    let ObjectMeta { namespace, name, .. } = found.metadata();
    job::outcome_of(found)?;
    Some(match lost_work::settled_outcome(found) {
        Some(JobOutcome::Complete) => Progress::Done,
        Some(JobOutcome::Failed) => {
            Progress::Failed("it has failed, so the services that wait for it keep their version".to_owned())
        }
        None => Progress::Failed(format!(
            "its result is unknown; {}",
            lost_work::advice(namespace, name)
        )),
    })
}

fn of_deployment(found: &Deployment, set: Option<&Arc<ReplicaSet>>) -> Option<Progress> {
    let status = deployment::status(found);
    if status.observed_generation < found.metadata().generation {
        return Some(Progress::Waits(String::new()));
    }
    if deployment::is_complete(found, status) {
        return Some(Progress::Done);
    }
    if deployment::spec(found).paused {
        return Some(Progress::Failed(
            "it is paused; use `bosun rollout resume`".to_owned(),
        ));
    }
    // Before its ReplicaSet exists, it waits for others, whose own progress counts.
    let why = deployment::hangs(found).filter(|_| set.is_some())?;
    Some(Progress::Failed(why.message.clone()))
}

fn of_pod(found: &Pod, now: Time) -> Progress {
    let crashes = pod::container_statuses(found).any(|container| {
        container.restart_count >= CRASHES_MAX
            && container
                .state
                .as_ref()
                .is_some_and(|state| state.running.is_none())
    });
    let failure = if crashes && pod::is_active(found) {
        Some(pod_problems::trouble(found).unwrap_or_else(|| "it keeps crashing".to_owned()))
    } else {
        start_failure([found].into_iter(), now)
    };
    failure.map_or_else(
        || Progress::Waits(pod::obstacle(found).unwrap_or_default()),
        Progress::Failed,
    )
}
