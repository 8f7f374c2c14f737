//! An index of the Jobs that wait for room in a ResourceQuota. The Job controller says how they are woken.

use bosun_proto::batch_v1::Job;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object, Resource};
use imbl::OrdSet;

use super::object_map::ObjectMap;
use super::snapshot::Snapshot;
use crate::kinds::job;

/// By namespace and by [`quota_wait`], the oldest first. Has no empty sets.
#[derive(Clone, Debug, Default)]
pub(super) struct JobsOverQuota(ObjectMap<OrdSet<(Option<Time>, Key)>>);

impl JobsOverQuota {
    pub(super) fn update(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let (waited, waits) = (quota_wait(old), quota_wait(new));
        if waited.is_none() && waits.is_none() {
            return;
        }
        let entry =
            |job: Option<&Object>| (job.and_then(|job| job.metadata().creation_timestamp), key.clone());
        if let Some(message) = waited
            && let Some((_, _, jobs)) = self.0.get_mut(&key.namespace, message)
        {
            jobs.remove(&entry(old));
            if jobs.is_empty() {
                self.0.remove(&key.namespace, message);
            }
        }
        if let Some(message) = waits {
            let mut jobs = self.0.get(&key.namespace, message).cloned().unwrap_or_default();
            jobs.insert(entry(new));
            self.0.insert(&key.namespace, message.into(), jobs);
        }
    }
}

/// The message that says what a Job waits for; `None` for other objects, and for Jobs that the Job controller would not continue.
pub fn quota_wait(object: Option<&Object>) -> Option<&str> {
    let found = Job::from_object(object?)?;
    let condition = job::condition(job::status(found), job::OVER_QUOTA)?;
    (job::is_managed_here(found) && job::outcome_of(found).is_none()).then_some(condition.message.as_str())
}

impl Snapshot {
    /// Whether a Job of this namespace waits for a quota.
    pub fn has_jobs_over_quota(&self, namespace: &str) -> bool {
        self.index.over_quota.0.values(Some(namespace)).next().is_some()
    }

    /// The Jobs of a namespace that wait for a quota.
    pub fn jobs_over_quota(&self, namespace: &str) -> impl Iterator<Item = Key> + use<'_> {
        self.index
            .over_quota
            .0
            .values(Some(namespace))
            .flatten()
            .map(|(_, key)| key.clone())
    }

    /// The Jobs of a namespace with this [`quota_wait`], the oldest first.
    pub fn jobs_with_quota_wait(
        &self,
        namespace: &str,
        message: &str,
    ) -> impl Iterator<Item = Key> + use<'_> {
        self.index
            .over_quota
            .0
            .get(namespace, message)
            .into_iter()
            .flatten()
            .map(|(_, key)| key.clone())
    }

    /// Of the Jobs that wait for the same, only the oldest. Sorted by age.
    pub fn first_jobs_over_quota(&self, namespace: &str) -> Vec<Key> {
        let mut first: Vec<_> = self
            .index
            .over_quota
            .0
            .values(Some(namespace))
            .filter_map(OrdSet::get_min)
            .collect();
        first.sort();
        first.into_iter().map(|(_, key)| key.clone()).collect()
    }
}
