//! The indexes of which Jobs and CronJobs start after which others, and of the Jobs of each pipeline's run.

use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind, Object, Resource};
use imbl::OrdSet;

use super::snapshot::{Snapshot, first_key};
use crate::kinds::cron_job;
use crate::kinds::job::{self, step};

#[derive(Clone, Debug, Default)]
pub(super) struct JobOrder {
    /// (Job, Job that starts after it) and (CronJob, CronJob whose Jobs start after its Jobs)
    successors: OrdSet<(Key, Key)>,
    /// (the Job that a run is named after, Job of that run)
    runs: OrdSet<(Key, Key)>,
}

impl JobOrder {
    /// Takes in the change of a Job or a CronJob.
    pub(super) fn update(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let (old, new) = (old.and_then(job_metadata), new.and_then(job_metadata));
        let pair = |name: &str| (Key::new(key.kind, &key.namespace, name), key.clone());
        let [was_after, is_after] =
            [old, new].map(|metadata| metadata?.annotations.get(job::AFTER_ANNOTATION));
        if was_after != is_after {
            let [old, new] = [old, new].map(|metadata| job::predecessors(metadata?).ok());
            for named in old.unwrap_or_default() {
                self.successors.remove(&pair(&named.job));
            }
            for named in new.unwrap_or_default() {
                self.successors.insert(pair(&named.job));
            }
        }
        let (old_run, new_run) = (old.and_then(step::run_of), new.and_then(step::run_of));
        if old_run != new_run {
            if let Some(run) = old_run {
                self.runs.remove(&pair(run));
            }
            self.runs.extend(new_run.map(pair));
        }
    }
}

fn job_metadata(object: &Object) -> Option<&ObjectMeta> {
    match object {
        Object::CronJob(found) => cron_job::template_metadata(found),
        _ => Some(object.metadata()),
    }
}

impl Snapshot {
    /// The Jobs that start after this Job, whether they still wait or not, or the CronJobs whose templates name this CronJob.
    pub fn successors_of<R: Resource + 'static>(
        &self,
        key: &Key,
    ) -> impl Iterator<Item = &Arc<R>> + use<'_, R> {
        paired_with(&self.index.job_order.successors, key.clone()).filter_map(|key| self.find_key(key))
    }

    /// The Jobs of a pipeline's run, by name.
    pub fn jobs_of_run(&self, namespace: &str, run: &str) -> impl Iterator<Item = &Arc<Job>> + use<'_> {
        paired_with(&self.index.job_order.runs, Key::new(Kind::Job, namespace, run))
            .filter_map(|key| self.find_key(key))
    }
}

fn paired_with(pairs: &OrdSet<(Key, Key)>, first: Key) -> impl Iterator<Item = &Key> {
    let from_there = pairs.range((first.clone(), first_key())..);
    from_there
        .take_while(move |(found, _)| *found == first)
        .map(|(_, second)| second)
}
