//! A Job counts each end of a pod once: what it says is what its pods say, and what its pods say is what really
//! happened.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::{is_controlled_by, pod};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Event, Pod};
use bosun_proto::records_v1::LostPod;
use bosun_proto::{Kind, Resource};

use crate::evidence::{Evidence, Notes};
use crate::shape::Feature;
use crate::workload::{node_names, teams};

pub(super) fn check(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    let well_ended: BTreeSet<&str> = notes
        .lives
        .iter()
        .filter(|life| life.end.is_some_and(|(_, exit_code)| exit_code == 0))
        .map(|life| &*life.id.pod_uid)
        .collect();
    for job in notes.at_the_end(Kind::Job).filter_map(Job::from_object) {
        let status = job.status.clone().unwrap_or_default();
        let key = job.key();
        let pods: Vec<_> = notes
            .at_the_end(Kind::Pod)
            .filter_map(Pod::from_object)
            .filter(|pod| {
                pod.metadata()
                    .owner_references
                    .iter()
                    .any(|owner| owner.uid == job.metadata().uid)
            })
            .collect();
        let of_phase = |phase: &str| {
            pods.iter()
                .filter(|pod| pod.status.as_ref().is_some_and(|status| status.phase == phase))
                .count()
        };
        let lost: i32 = status.node_losses.iter().map(|loss| loss.pods).sum();
        let says = (status.succeeded, status.failed + lost);
        // Such a pod stays Failed.
        let lost_pods = notes.at_the_end(Kind::LostPod).filter_map(LostPod::from_object);
        let late = lost_pods.filter(|lost| lost.job_uid == job.metadata().uid && lost.counted == Some(true));
        let late = late.filter(|lost| well_ended.contains(&*lost.pod_uid));
        let is = (of_phase("Succeeded") + late.count(), of_phase("Failed"));
        // A preempted or evicted pod is deleted, and may have ended either way before that.
        let gone = disrupted_and_gone(evidence, notes, job, &pods);
        // A stop deletes the one pod of a step.
        let deleted = gone.len() + usize::from(job::step::is_stopped(job));
        let more = |says: i32, is: usize| usize::try_from(says).ok()?.checked_sub(is);
        let is_right = more(says.0, is.0)
            .zip(more(says.1, is.1))
            .is_some_and(|(succeeded, failed)| {
                succeeded <= gone.intersection(&well_ended).count() && succeeded + failed <= deleted
            });
        if !is_right {
            return Err(format!(
                "{key} counts {says:?} succeeded and failed or lost pods, there are {is:?}"
            ));
        }
        lost_pods_were_on_their_nodes(job, &pods, deleted)?;
        let wanted = job.spec.as_ref().and_then(|spec| spec.completions).unwrap_or(1);
        if says.0 != wanted && job::outcome_of(job) != Some(JobOutcome::Failed) {
            return Err(format!("{key} is complete with {} of {wanted}", says.0));
        }
        succeeded_pods_have_ended_well(&pods, &well_ended)?;
    }
    Ok(())
}

fn succeeded_pods_have_ended_well(pods: &[&Arc<Pod>], well_ended: &BTreeSet<&str>) -> Result<(), String> {
    let mut succeeded = pods
        .iter()
        .filter(|pod| pod::status(pod).phase == pod::phase::SUCCEEDED);
    match succeeded.find(|pod| !well_ended.contains(&*pod.metadata().uid)) {
        Some(pod) => Err(format!("{} succeeded, but never ended with 0", pod.key())),
        None => Ok(()),
    }
}

/// The uids of the pods of a Job that watchers or Events have shown, and that are not among its `pods` any more.
/// Empty unless its pods can be preempted or evicted.
fn disrupted_and_gone<'a>(
    evidence: &Evidence,
    notes: &'a Notes,
    job: &Job,
    pods: &[&Arc<Pod>],
) -> BTreeSet<&'a str> {
    let is_preemptible =
        evidence.shape.has(Feature::Priorities) && teams::NAMESPACES.contains(&&*job.metadata().namespace);
    let is_evictable = notes.taints > 0 && job.metadata().name.starts_with(node_names::PREFIX);
    if !is_preemptible && !is_evictable {
        return BTreeSet::new();
    }
    let seen = notes.seen.iter().map(|seen| seen.object.metadata());
    let uids = seen
        .filter(|metadata| is_controlled_by(metadata, job.metadata()))
        .map(|metadata| &*metadata.uid);
    // A watcher that has to list again may miss the whole life of a pod.
    let events = notes.at_the_end(Kind::Event).filter_map(Event::from_object);
    let name_start = format!("{}-", job.metadata().name);
    let subjects = events.filter_map(|event| event.involved_object.as_ref());
    let subjects = subjects.filter(|subject| subject.kind == "Pod" && subject.name.starts_with(&name_start));
    uids.chain(subjects.map(|subject| &*subject.uid))
        .filter(|uid| pods.iter().all(|pod| pod.metadata().uid != *uid))
        .collect()
}

/// A Job says of no node that it lost more pods than were disrupted there, or have ended without an exit code.
fn lost_pods_were_on_their_nodes(job: &Job, pods: &[&Arc<Pod>], gone: usize) -> Result<(), String> {
    let losses = || job.status.iter().flat_map(|status| &status.node_losses);
    for node in losses().map(|loss| &loss.node) {
        let of_node = losses().filter(|loss| loss.node == *node);
        let says: i32 = of_node.map(|loss| loss.pods).sum();
        let on_node = pods.iter().filter(|pod| pod::spec(pod).node_name == *node);
        let disrupted = on_node
            .filter(|pod| pod::is_disrupted(pod) || has_unknown_end(pod))
            .count();
        if !usize::try_from(says).is_ok_and(|says| says <= disrupted + gone) {
            return Err(format!(
                "{} has lost {says} pods with {node}, where {disrupted} were disrupted",
                job.key()
            ));
        }
    }
    Ok(())
}

fn has_unknown_end(pod: &Pod) -> bool {
    let states = pod::container_statuses(pod).filter_map(|container| container.state.as_ref());
    let mut ends = states.filter_map(|state| state.terminated.as_ref());
    ends.any(|end| end.reason == "ContainerStatusUnknown" && !pod::is_assumed(end))
}
