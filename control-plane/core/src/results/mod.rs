//! The true results of runs: finds the LostPods of pods, Jobs and nodes in the state, and the failures that still need attention.
//! docs/design/fencing.md, "Results", has the rules.

pub mod failed_runs;

use std::sync::Arc;

use bosun_proto::batch_v1::{Job, LostWork};
use bosun_proto::core_v1::Node;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::records_v1::LostPod;
use bosun_proto::{Key, Kind, Resource, Time};

use crate::kinds::job::lost_work::{self, Counted};
use crate::kinds::job::{self, JobOutcome};
use crate::kinds::{lost_pod, node};
use crate::stamp::derived_uid;
use crate::state::Snapshot;

/// Whether all servers know LostPods, and the fields that came with them.
pub fn are_tracked(snapshot: &Snapshot) -> bool {
    snapshot.entry_format() >= Kind::LostPod.info().entry_format
}

/// The uid of the LostPod of a pod, so that [`lost_pod_of`] needs no index.
pub(crate) fn uid_for(pod_uid: &str) -> String {
    derived_uid(pod_uid, "lost", 0)
}

/// The LostPod of the pod with this uid.
pub fn lost_pod_of<'a>(snapshot: &'a Snapshot, pod_uid: &str) -> Option<&'a Arc<LostPod>> {
    if snapshot.count(Kind::LostPod) == 0 {
        return None;
    }
    LostPod::from_object(snapshot.by_uid(&uid_for(pod_uid))?)
}

/// The LostPods of a Job, or of the Job of a record.
pub fn lost_pods_of<'a>(snapshot: &'a Snapshot, job: &ObjectMeta) -> Vec<&'a Arc<LostPod>> {
    with_job(snapshot, &job.namespace, &job.name, &job.uid)
}

/// All LostPods of the same Job as this one.
pub fn siblings<'a>(snapshot: &'a Snapshot, lost: &LostPod) -> Vec<&'a Arc<LostPod>> {
    with_job(snapshot, &lost.metadata().namespace, &lost.job, &lost.job_uid)
}

fn with_job<'a>(snapshot: &'a Snapshot, namespace: &str, job: &str, uid: &str) -> Vec<&'a Arc<LostPod>> {
    if snapshot.count(Kind::LostPod) == 0 {
        return Vec::new();
    }
    with_job_name(snapshot, namespace, job)
        .filter(|lost| lost.job_uid == uid)
        .collect()
}

/// The LostPods of all Jobs that have had this name.
pub fn with_job_name<'a>(
    snapshot: &'a Snapshot,
    namespace: &str,
    job: &str,
) -> impl Iterator<Item = &'a Arc<LostPod>> {
    let prefix = lost_pod::name(job, "");
    snapshot
        .list_after(&Key::new(Kind::LostPod, namespace, prefix.as_str()))
        .take_while(move |found| {
            found.metadata().namespace == namespace && found.metadata().name.starts_with(&prefix)
        })
        .filter_map(LostPod::from_object)
}

/// The Job, unless it is deleted.
pub fn job_of<'a>(snapshot: &'a Snapshot, lost: &LostPod) -> Option<&'a Arc<Job>> {
    let found = snapshot.find::<Job>(&lost.metadata().namespace, &lost.job)?;
    (found.metadata().uid == lost.job_uid).then_some(found)
}

/// The LostPods for which this node has not answered.
pub fn awaited_from<'a>(snapshot: &'a Snapshot, node: &'a str) -> impl Iterator<Item = &'a Arc<LostPod>> {
    let all = snapshot.all::<LostPod>(None);
    all.filter(move |lost| lost.node == node && lost_pod::end(lost).is_none())
}

/// Keeps new pods from a node that is about to become ready, if it [`holds_back`].
pub fn await_answers(snapshot: &Snapshot, returning: &mut Node, now: Time) {
    if !node::is_ready(returning)
        && node::reports_lost_pods(returning)
        && holds_back(snapshot, &returning.metadata().name)
    {
        node::conditions::set_owes_ends(returning, now);
    }
}

/// Whether the node has to wait for new pods, because one of them might repeat work that the node has done.
pub fn holds_back(snapshot: &Snapshot, node: &str) -> bool {
    let mut all = snapshot.all::<LostPod>(None).filter(|lost| lost.node == node);
    all.any(|lost| {
        lost_pod::end(lost).is_none() || (lost_pod::is_undecided(lost) && job_of(snapshot, lost).is_some())
    })
}

/// What belongs into `status.lostWork` of a Job that has succeeded or failed.
pub fn lost_work_of(snapshot: &Snapshot, job: &Job) -> Option<LostWork> {
    let status = job::status(job);
    let counted = Counted {
        is_complete: job::has_condition(status, "SuccessCriteriaMet"),
        succeeded: status.succeeded,
        completions: job::spec(job).completions,
    };
    lost_work::sum(&lost_pods_of(snapshot, job.metadata()), counted)
        .or_else(|| lost_work::stored(job).cloned())
}

/// Why a retry of this Job would repeat work on a guess, or work that is done.
pub fn obstacle_to_retry(snapshot: &Snapshot, job: &Job) -> Option<String> {
    let (work, metadata) = (
        lost_work_of(snapshot, job).filter(|_| job::outcome_of(job).is_some())?,
        job.metadata(),
    );
    let (name, why) = (&metadata.name, &work.message);
    if lost_work::is_open(&work) {
        let advice = lost_work::advice(&metadata.namespace, name);
        return Some(format!(
            "job {name} may have done its work: {why}. To repeat it anyway, use `bosun retry --unknown`. Otherwise {advice}"
        ));
    }
    (work.result == JobOutcome::Complete.word()).then(|| format!("job {name} has done its work: {why}"))
}
