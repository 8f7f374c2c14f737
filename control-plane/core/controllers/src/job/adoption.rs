//! Adopts pods that match the Job's selector and have no controller, and releases pods that no longer match.

use std::sync::Arc;

use bosun_core::admission::deletion;
use bosun_core::kinds::job::pods::{TRACKING_FINALIZER, has_tracking_finalizer, remove_tracking_finalizer};
use bosun_core::kinds::job::{is_managed_here, retained_pods};
use bosun_core::kinds::{controller_of, controller_reference, job, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Key, Kind, Object, Resource, SharedTexts};

use super::PODS_PER_PLAN;
use super::context::JobContext;
use crate::ownership;

/// Adoptions and releases.
pub(super) fn plan<'a>(context: &JobContext<'a>) -> Plan {
    let (snapshot, job) = (context.snapshot, context.job);
    let Some(selector) = selector_of(job) else {
        return Plan::default();
    };
    let metadata = job.metadata();
    // Pods that were created together share their labels in memory, so each set of labels is compared once.
    let mut fitting: Option<&SharedTexts> = None;
    let mut fits = |labels: &'a SharedTexts| {
        if !fitting.is_some_and(|fitting| fitting.is_same(labels)) && selector.matches(labels) {
            fitting = Some(labels);
        }
        fitting.is_some_and(|fitting| fitting.is_same(labels))
    };
    let released = snapshot
        .open_pod_entries(&metadata.uid)
        // While the Job is being deleted, the propagation policy decides about its pods.
        .filter(|_| metadata.deletion_timestamp.is_none())
        .filter(|open| !fits(&open.labels))
        .map(|open| release(job, &open.pod));
    let takes = metadata.deletion_timestamp.is_none() && job::outcome_of(job).is_none();
    let mut adopted = snapshot
        .uncontrolled_pods(&metadata.namespace)
        .filter(|pod| takes && !pod::is_terminating(pod) && selector.matches(&pod.metadata().labels))
        .map(|pod| adopt(job, pod))
        .peekable();
    // A Job that was deleted in the meantime must not adopt a pod: garbage collection would delete the pod, too.
    let unchanged = adopted.peek().is_some().then(|| {
        let key = job.key();
        let version = snapshot.version_of(&key);
        Write::Expect { key, version }
    });
    Plan {
        writes: unchanged
            .into_iter()
            .chain(released)
            .chain(adopted)
            .take(PODS_PER_PLAN)
            .collect(),
        ..Plan::default()
    }
}

/// The pods that the Job has to release although it does not read them any more, as they have succeeded and are
/// counted. Each is a key of its own, so that a decision about the Job need not read every pod it ever had.
pub(super) fn pods_to_release(snapshot: &Snapshot, job: &Job) -> Vec<Key> {
    let Some(selector) = selector_of(job).filter(|_| releases(job)) else {
        return Vec::new();
    };
    let pods = snapshot.controlled_by::<Pod>(&job.metadata().uid);
    pods.filter(|pod| pod::is_finished(pod) && !selector.matches(&pod.metadata().labels))
        .map(|pod| pod.key())
        .collect()
}

/// True for a pod of [`pods_to_release`].
pub(super) fn must_be_released(snapshot: &Snapshot, pod: &Pod) -> bool {
    former_job(snapshot, pod).is_some()
}

/// Releases a pod of [`pods_to_release`].
pub(super) fn release_finished(snapshot: &Snapshot, pod: &Arc<Pod>) -> Plan {
    let release = former_job(snapshot, pod).map(|job| release(job, pod));
    Plan {
        writes: release.into_iter().collect(),
        ..Plan::default()
    }
}

/// The Job that controls a finished pod although the pod no longer matches its selector.
fn former_job<'a>(snapshot: &'a Snapshot, pod: &Pod) -> Option<&'a Arc<Job>> {
    let owner = controller_of(pod.metadata()).filter(|_| pod::is_finished(pod))?;
    let job = snapshot.by_uid(&owner.uid).and_then(Job::from_object)?;
    let selector = selector_of(job).filter(|_| releases(job))?;
    (!selector.matches(&pod.metadata().labels)).then_some(job)
}

fn releases(job: &Job) -> bool {
    is_managed_here(job) && job.metadata().deletion_timestamp.is_none()
}

/// The Jobs that could adopt a pod without a controller.
pub(super) fn possible_owners(snapshot: &Snapshot, pod: &Pod) -> Vec<Key> {
    if pod::is_terminating(pod) || pod.metadata().labels.is_empty() {
        return Vec::new();
    }
    let fits = |job: &&Arc<Job>| {
        is_managed_here(job)
            && selector_of(job).is_some_and(|selector| selector.matches(&pod.metadata().labels))
    };
    let jobs = snapshot.all::<Job>(Some(&pod.metadata().namespace)).filter(fits);
    jobs.map(|job| Key::new(Kind::Job, &job.metadata().namespace, &job.metadata().name))
        .collect()
}

/// `None` for a Job whose selector is missing, empty or unreadable: it would match every pod.
fn selector_of(job: &Job) -> Option<LabelSelector> {
    ownership::selector(job::spec(job).selector.as_ref())
}

fn adopt(job: &Job, pod: &Arc<Pod>) -> Write {
    let mut adopted = pod.as_ref().clone();
    let tracked = has_tracking_finalizer(&adopted);
    let metadata = adopted.metadata_mut();
    ownership::adopt(metadata, controller_reference(Kind::Job, job.metadata()));
    if !tracked {
        metadata.finalizers.push(TRACKING_FINALIZER.to_owned());
    }
    Write::replace(&Object::from(pod.clone()), adopted)
}

fn release(job: &Job, pod: &Arc<Pod>) -> Write {
    let mut released = pod.as_ref().clone();
    remove_tracking_finalizer(&mut released);
    retained_pods::release(&mut released);
    ownership::release(released.metadata_mut(), &job.metadata().uid);
    deletion::write_of(&Object::from(pod.clone()), released.into())
}
