//! Which pods have to end before others start in their place, so that one copy means one copy. Kubernetes starts the replacement
//! while its predecessor still stops, also under `concurrencyPolicy` Forbid and Replace.

use std::sync::Arc;

use bosun_core::kinds::{controller_of, cron_job, job, pod};
use bosun_core::pipelines::Membership;
use bosun_core::state::Snapshot;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Resource};

use super::context::JobContext;

/// The number in the name of a run, which is its minute or the id of its trigger, has at least this many digits.
const RUN_DIGITS_MIN: usize = 8;

/// Whether the Job belongs to a CronJob or pipeline whose runs may not overlap.
pub(super) fn runs_alone(snapshot: &Snapshot, job: &Job) -> bool {
    let owner = snapshot.controller::<CronJob>(job.metadata());
    owner.is_some_and(|owner| !steps_if_alone(snapshot, owner).is_empty())
}

/// A pod of a deleted run that has to end before this Job creates its first pod.
pub(super) fn of_deleted_run<'a>(context: &JobContext<'a>) -> Option<&'a Arc<Pod>> {
    let (snapshot, status) = (context.snapshot, &context.status);
    if !context.open.is_empty() || status.succeeded > 0 || status.failed > 0 {
        return None;
    }
    let owner = snapshot.controller::<CronJob>(context.job.metadata())?;
    steps_if_alone(snapshot, owner).into_iter().find_map(|step| {
        // The names of a CronJob's pods begin with its own, so the other pods of the namespace are not read.
        let step = step.metadata();
        let prefix = format!("{}-", step.name);
        let later = snapshot.list_after(&Key::new(Kind::Pod, &step.namespace, &prefix));
        later
            .filter_map(Pod::from_object)
            .take_while(|found| {
                found.metadata().namespace == step.namespace && found.metadata().name.starts_with(&prefix)
            })
            .find(|found| may_run(found) && former_cron_job(snapshot, found) == Some(&step.name))
    })
}

/// The Jobs that may have waited for this change of a pod.
pub(super) fn touched_by_pod(
    snapshot: &Snapshot,
    old: Option<&Arc<Pod>>,
    new: Option<&Arc<Pod>>,
) -> Vec<Key> {
    let ended = old.filter(|old| {
        may_run(old) && new.is_none_or(|new| !may_run(new) || controller_of(new.metadata()).is_none())
    });
    let owner = ended.and_then(|ended| {
        snapshot.find::<CronJob>(&ended.metadata().namespace, former_cron_job(snapshot, ended)?)
    });
    let steps = owner
        .map(|owner| steps_if_alone(snapshot, owner))
        .unwrap_or_default();
    let jobs = steps
        .into_iter()
        .flat_map(|step| snapshot.controlled_by::<Job>(&step.metadata().uid));
    jobs.filter(|found| job::outcome_of(found).is_none())
        .map(|found| found.key())
        .collect()
}

/// The CronJob, or all steps of its pipeline. Empty if its runs may overlap.
fn steps_if_alone<'a>(snapshot: &'a Snapshot, owner: &'a Arc<CronJob>) -> Vec<&'a Arc<CronJob>> {
    let membership = Membership::of(snapshot, owner);
    let mut steps = membership
        .pipeline()
        .map_or_else(|| vec![owner], |pipeline| pipeline.steps.clone());
    if steps
        .iter()
        .all(|step| cron_job::spec(step).concurrency_policy == "Allow")
    {
        steps.clear();
    }
    steps
}

fn may_run(found: &Pod) -> bool {
    !pod::is_finished(found) && !pod::spec(found).node_name.is_empty()
}

/// For a pod whose Job is deleted: the CronJob that has named the Job. Nothing else is left of the Job.
fn former_cron_job<'a>(snapshot: &Snapshot, found: &'a Pod) -> Option<&'a str> {
    let owner = controller_of(found.metadata())
        .filter(|owner| owner.kind == Kind::Job.info().kind && snapshot.by_uid(&owner.uid).is_none())?;
    // A retry adds to the name of its run.
    let mut name = owner.name.as_str();
    loop {
        let (before, last) = name.rsplit_once('-')?;
        let digits = last.strip_prefix('t').unwrap_or(last);
        if digits.len() >= RUN_DIGITS_MIN && digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Some(before);
        }
        name = before;
    }
}
