//! The keys that have started a Job, so that none starts a second one after its Job is deleted. The name of a Job stands for its key.
//!
//! Part of the state, so that every server and every backup has them. `apply` decides by this module, so a change of it needs a new
//! entry format.

use std::sync::Arc;

use bosun_proto::batch_v1::Job;
use bosun_proto::log::{self, JobEnd};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Name, Object, Resource};
use imbl::{OrdMap, Vector};

use super::codec::UnreadableCommand;
use crate::kinds::job::{self, JobOutcome};

/// How many keys of a namespace are kept. The oldest go first.
const KEYS_MAX: usize = 100_000;
/// How long a key is kept.
const KEPT_SECONDS: i64 = 365 * 24 * 3_600;

/// A key that has started a Job.
#[derive(Clone, Debug, PartialEq)]
pub struct UsedKey {
    /// The uid of the Job.
    pub job_uid: String,
    /// How the Job has ended. `None` while it exists, and if it was deleted before it had ended.
    pub end: Option<JobEnd>,
    time: Time,
}

impl UsedKey {
    /// Whether the key may start another Job by now.
    pub fn has_expired(&self, now: Time) -> bool {
        self.time.plus_seconds(KEPT_SECONDS) < now
    }
}

/// The used keys by namespace. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct UsedKeys(OrdMap<Name, OfNamespace>);

#[derive(Clone, Debug, Default)]
struct OfNamespace {
    by_job: OrdMap<Name, Arc<UsedKey>>,
    /// Oldest first.
    order: Vector<Name>,
}

impl UsedKeys {
    pub(super) fn get(&self, job: &Key) -> Option<&UsedKey> {
        Some(self.0.get(&job.namespace)?.by_job.get(&job.name)?)
    }

    /// Records a key that is not recorded yet.
    pub(super) fn add(&mut self, job: &Key, job_uid: String, end: Option<JobEnd>, time: Time) {
        let keys = self.0.entry(job.namespace.clone()).or_default();
        keys.by_job
            .insert(job.name.clone(), Arc::new(UsedKey { job_uid, end, time }));
        keys.order.push_back(job.name.clone());
        if keys.order.len() > KEYS_MAX {
            keys.forget_oldest();
        }
    }

    /// Forgets the expired keys of a namespace.
    pub(super) fn expire(&mut self, namespace: &Name, now: Time) {
        let Some(keys) = self.0.get_mut(namespace) else {
            return;
        };
        while keys
            .order
            .front()
            .is_some_and(|oldest| keys.by_job[oldest].has_expired(now))
        {
            keys.forget_oldest();
        }
    }

    /// Keeps how a removed Job has ended, and forgets the keys of a removed namespace.
    pub(super) fn note_removal(&mut self, key: &Key, removed: &Object) {
        match removed {
            Object::Job(job)
                if self
                    .get(key)
                    .is_some_and(|used| used.job_uid == job.metadata().uid) =>
            {
                Arc::make_mut(&mut self.0[&key.namespace].by_job[&key.name]).end = end_of(job);
            }
            Object::Namespace(_) => drop(self.0.remove(&key.name)),
            _ => {}
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.values().map(|keys| keys.order.len()).sum()
    }

    /// The messages that stand for the keys in a snapshot.
    pub(super) fn to_wire(&self) -> impl Iterator<Item = log::UsedKey> {
        self.0.iter().flat_map(|(namespace, keys)| {
            keys.order.iter().map(|job| {
                let used = &keys.by_job[job];
                let key = log::UseKey {
                    namespace: namespace.to_string(),
                    job: job.to_string(),
                    job_uid: used.job_uid.clone(),
                };
                log::UsedKey {
                    key: Some(key),
                    time: Some(used.time),
                    end: used.end.clone(),
                }
            })
        })
    }

    /// Adds a message of a snapshot.
    pub(super) fn restore(&mut self, wire: log::UsedKey) -> Result<(), UnreadableCommand> {
        let (key, time) = wire
            .key
            .zip(wire.time)
            .ok_or(UnreadableCommand("a used key without its Job or time"))?;
        self.add(
            &Key::new(Kind::Job, &key.namespace, &key.job),
            key.job_uid,
            wire.end,
            time,
        );
        Ok(())
    }
}

impl OfNamespace {
    fn forget_oldest(&mut self) {
        if let Some(oldest) = self.order.pop_front() {
            self.by_job.remove(&oldest);
        }
    }
}

fn end_of(job: &Job) -> Option<JobEnd> {
    let status = job::status(job);
    Some(JobEnd {
        is_complete: job::outcome_of(job)? == JobOutcome::Complete,
        reason: job::condition(status, "Failed")
            .map(|failed| failed.reason.clone())
            .unwrap_or_default(),
        succeeded: status.succeeded,
        failed: status.failed,
    })
}

#[cfg(test)]
mod tests {
    use bosun_proto::batch_v1::JobCondition;

    use super::super::machine_tests::{command, machine_with, must, stored};
    use super::*;
    use crate::state::{Command, Machine, Outcome, Snapshot, Write, encode_snapshot};

    fn key(name: &str) -> Key {
        Key::new(Kind::Job, "default", name)
    }

    /// Starts a Job that is complete at once, and deletes it. False if the key is refused.
    fn run(machine: &mut Machine, name: &str, day: i64) -> bool {
        let mut job = Job::default();
        let (metadata, job_uid) = (job.metadata_mut(), format!("{name}-{day}"));
        (metadata.namespace, metadata.name, metadata.uid) = ("default".into(), name.into(), job_uid.clone());
        job.status.get_or_insert_default().conditions.push(JobCondition {
            r#type: "Complete".into(),
            status: "True".into(),
            ..JobCondition::default()
        });
        let writes = vec![
            Write::Create(job.into()),
            Write::UseKey {
                job: key(name),
                job_uid,
            },
        ];
        let time = Time::from_seconds(day * 24 * 3_600);
        let is_applied = matches!(
            machine.execute(Command {
                time,
                ..command(writes)
            }),
            Outcome::Applied(_)
        );
        if is_applied {
            let job = stored(machine, &key(name));
            must(machine, vec![Write::delete(&job)]);
        }
        assert!(machine.snapshot().get(&key(name)).is_none());
        is_applied
    }

    #[test]
    fn a_key_starts_one_job_in_a_year_also_after_a_restore() {
        let mut machine = machine_with(vec![]);
        assert!(run(&mut machine, "a", 0) && run(&mut machine, "b", 100));
        let mut bytes = Vec::new();
        encode_snapshot(&machine.snapshot(), &mut bytes).unwrap();
        let mut machine = Machine::new(Snapshot::decode_backup(&mut bytes.as_slice()).unwrap());
        let used = machine.snapshot().used_key(&key("a")).cloned().unwrap();
        assert!(used.job_uid == "a-0" && used.end.unwrap().is_complete);
        assert!(!run(&mut machine, "a", 365));
        assert!(run(&mut machine, "a", 366));
        assert!(!run(&mut machine, "b", 366) && !run(&mut machine, "a", 367));
    }

    #[test]
    fn a_full_namespace_forgets_its_oldest_key_and_no_key_of_another() {
        let (mut keys, other) = (UsedKeys::default(), Key::new(Kind::Job, "other", "0"));
        let all = (0..=KEYS_MAX).map(|number| key(&number.to_string()));
        for job in [other.clone()].into_iter().chain(all) {
            keys.add(&job, String::new(), None, Time::default());
        }
        assert_eq!(
            [key("0"), key("1"), other].map(|job| keys.get(&job).is_some()),
            [false, true, true]
        );
        assert_eq!(keys.len(), KEYS_MAX + 1);
    }
}
