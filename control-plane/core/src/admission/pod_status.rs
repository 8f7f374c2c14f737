//! All changes of a pod's status pass through here: by its agent, the node lifecycle, or a client.
//!
//! One transaction both finishes a pod and adds it to its Job's counters.

use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Pod, PodStatus};
use bosun_proto::log::Count;
use bosun_proto::node_loss::awaits_permission;
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};

use super::{deletion, lost_pods, readiness_gates, reported_times};
use crate::kinds;
use crate::kinds::job::counting;
use crate::kinds::job::pods::has_tracking_finalizer;
use crate::kinds::pod::{
    assume_ends, disrupted_at, finished_at, is_active, is_finished, keep_since, lacks_ends, set_condition,
    status,
};
use crate::plan::Note;
use crate::state::{Snapshot, Write};

/// The writes for what an agent reports of a stored pod.
///
/// `stopped` says that no process of the pod is left, so a pod that is being deleted can be removed. A pod that has
/// finished keeps its last status: phases only move forward.
pub fn report(
    snapshot: &Snapshot,
    stored: &Arc<Pod>,
    mut reported: PodStatus,
    stopped: bool,
    now: Time,
) -> Vec<Write> {
    let status = if is_finished(stored) {
        stored.status.clone()
    } else {
        reported_times::correct(&mut reported, stored.metadata().creation_timestamp, now);
        Some(merged(status(stored), reported))
    };
    let mut pod = Pod {
        metadata: stored.metadata.clone(),
        spec: stored.spec.clone(),
        status,
    };
    let ends = stored.metadata().deletion_timestamp.is_some();
    if stopped && ends && !is_finished(&pod) {
        // It was deleted before it could finish, and no process is left that could still succeed.
        pod.status.get_or_insert_default().phase = "Failed".into();
    }
    if ends && !stopped && is_finished(&pod) {
        // It has finished, but some processes are left. The pod is removed after they have stopped.
        return Vec::new();
    }
    transition(snapshot, stored, pod, now)
}

/// The write that permits the start of a pod in this boot of its node. `None` if the pod needs no permission, or must not start.
pub fn permit(stored: &Arc<Pod>, boot: &str) -> Option<Write> {
    if boot.is_empty() || !is_active(stored) || !awaits_permission(stored) {
        return None;
    }
    let mut permitted = stored.as_ref().clone();
    boot.clone_into(&mut permitted.status.as_mut()?.on_node_loss.as_mut()?.permitted_boot);
    Some(Write::replace(&Object::from(stored.clone()), permitted))
}

/// The warning for a node that returns with a pod that had succeeded, although the servers have given the pod up.
pub fn success_after_loss(snapshot: &Snapshot, stored: &Pod, reported: &PodStatus) -> Option<Note> {
    if reported.phase != kinds::pod::phase::SUCCEEDED || !kinds::pod::is_lost(stored) {
        return None;
    }
    let owner = snapshot.controller::<Job>(stored.metadata());
    let (about, metadata) = owner.map_or((stored.key(), stored.metadata()), |job| {
        (job.key(), job.metadata())
    });
    Some(Note {
        about,
        uid: metadata.uid.clone(),
        reason: "FinishedOnLostNode".to_owned(),
        message: format!(
            "pod {} had finished its work on node {} while that node was silent",
            stored.metadata().name,
            kinds::pod::spec(stored).node_name
        ),
        warning: true,
        failed_pod: None,
    })
}

/// The writes that change the stored pod `old` into `pod`: a replacement, or a removal when nothing delays it any
/// more; and, when this finishes the pod, the addition to its Job's counters and perhaps a LostPod. No container of a finished
/// pod stays running.
///
/// A pod that finishes while it is being deleted is stored once more, so that watches see its last status. Then
/// garbage collection removes it.
pub fn transition(snapshot: &Snapshot, old: &Arc<Pod>, mut pod: Pod, now: Time) -> Vec<Write> {
    readiness_gates::follow(&mut pod, now);
    let mut writes = Vec::new();
    let mut successes = 0;
    if is_finished(&pod) && has_tracking_finalizer(&pod) {
        let owner = kinds::controller_of(pod.metadata());
        let job = owner
            .and_then(|owner| snapshot.by_uid(&owner.uid))
            .and_then(Job::from_object);
        let count = counting::count_and_untrack(job.map(AsRef::as_ref), &mut pod);
        successes = count.as_ref().map_or(0, |count| count.succeeded);
        let active = i32::from(is_active(old));
        writes.extend(count.map(|count| Write::Count(Count { active, ..count })));
    }
    let finishes = is_finished(&pod) && !is_finished(old);
    if finishes {
        writes.extend(lost_pods::of_finished(snapshot, &pod, successes, now));
    }
    if lacks_ends(&pod) {
        let earlier_end = finished_at(old).max(disrupted_at(old)).filter(|_| !finishes);
        assume_ends(&mut pod, earlier_end.unwrap_or(now));
    }
    let (mut old, mut new) = (Object::from(old.clone()), Object::from(pod));
    // Agents report times with fractions of a second, which are not stored.
    old.cut_times();
    new.cut_times();
    if finishes {
        writes.insert(0, Write::replace(&old, new));
    } else if new != old || deletion::can_be_removed(&new) {
        writes.insert(0, deletion::write_of(&old, new));
    }
    writes
}

/// The agent's status merged into the stored one: conditions by type, and the phase never goes back.
fn merged(stored: &PodStatus, mut reported: PodStatus) -> PodStatus {
    let generation = reported.observed_generation;
    let mut said = std::mem::take(&mut reported.conditions);
    for condition in &mut said {
        condition.observed_generation = generation;
    }
    // One more for PodScheduled, which agents do not report.
    reported.conditions.reserve_exact(said.len() + 1);
    for present in &stored.conditions {
        let again = said.iter().position(|said| said.r#type == present.r#type);
        let condition = again.map(|again| said.remove(again)).map(|mut condition| {
            keep_since(&mut condition, present);
            condition
        });
        reported
            .conditions
            .push(condition.unwrap_or_else(|| present.clone()));
    }
    for condition in said {
        set_condition(&mut reported, condition);
    }
    // The agent reports on this generation of the pod, so the condition PodScheduled holds for it as well.
    let mut conditions = reported.conditions.iter_mut();
    if let Some(scheduled) = conditions.find(|condition| condition.r#type == "PodScheduled") {
        scheduled.observed_generation = generation;
    }
    if rank(&reported.phase) < rank(&stored.phase) {
        reported.phase.clone_from(&stored.phase);
    }
    reported.qos_class.clone_from(&stored.qos_class);
    reported.on_node_loss.clone_from(&stored.on_node_loss);
    reported
        .nominated_node_name
        .clone_from(&stored.nominated_node_name);
    reported.start_time = stored.start_time.or(reported.start_time);
    reported
}

fn rank(phase: &str) -> u8 {
    match phase {
        "Running" => 1,
        "Succeeded" | "Failed" => 2,
        _ => 0,
    }
}
