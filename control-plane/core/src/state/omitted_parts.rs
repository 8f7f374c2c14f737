//! Leaves out of the log what a pod, Job or CronJob has in common with another one that every server has by then.
//!
//! Most commands of a busy cluster are about such objects: a new status of a stored one, or many new pods of one Job. What is left
//! out need not be encoded, encrypted, sent, stored and decoded, and the objects share it in the memory of every server.

use std::sync::Arc;

use bosun_proto::Object;
use bosun_proto::log::OmittedParts;

use super::snapshot::Snapshot;
use super::write::{Write, version_of};

/// Empties what other objects have as well: the stored one, or the one that the write before creates. Returns for each write which
/// parts these were.
pub(super) fn omit(writes: &mut [Write], state: &Snapshot) -> Vec<Option<OmittedParts>> {
    let mut omitted = vec![None; writes.len()];
    // From the last one on, so that the one before it is still complete.
    for (index, parts) in omitted.iter_mut().enumerate().rev() {
        let (before, rest) = writes.split_at_mut(index);
        *parts = match &mut rest[0] {
            Write::Create(object) => {
                let model = before.last().and_then(created);
                model.and_then(|model| omit_from(object, model))
            }
            Write::Replace {
                object,
                expected_version,
            } => {
                let stored = stored_at(state, object, *expected_version);
                stored.and_then(|stored| omit_from(object, stored))
            }
            Write::Delete { .. }
            | Write::Bind { .. }
            | Write::Count(_)
            | Write::Progress(_)
            | Write::UseKey { .. }
            | Write::Expect { .. } => None,
        };
    }
    omitted
}

/// The object that a write creates.
pub(super) fn created(write: &Write) -> Option<&Object> {
    if let Write::Create(object) = write {
        Some(object)
    } else {
        None
    }
}

/// The stored version of an object, if that is the expected one. All servers have the same object at a version.
pub(super) fn stored_at<'s>(
    state: &'s Snapshot,
    object: &Object,
    expected_version: u64,
) -> Option<&'s Object> {
    let stored = state.stored(object);
    stored.filter(|stored| version_of(stored) == expected_version)
}

fn omit_from(object: &mut Object, model: &Object) -> Option<OmittedParts> {
    let spec = match (&mut *object, model) {
        (Object::Pod(pod), Object::Pod(model)) => omit_equal(&mut Arc::make_mut(pod).spec, &model.spec),
        (Object::Job(job), Object::Job(model)) => omit_equal(&mut Arc::make_mut(job).spec, &model.spec),
        (Object::CronJob(cron_job), Object::CronJob(model)) => {
            omit_equal(&mut Arc::make_mut(cron_job).spec, &model.spec)
        }
        _ => return None,
    };
    let (metadata, same) = (object.metadata_mut(), model.metadata());
    Some(OmittedParts {
        spec,
        labels: omit_equal(&mut metadata.labels, &same.labels),
        annotations: omit_equal(&mut metadata.annotations, &same.annotations),
        owner_references: omit_equal(&mut metadata.owner_references, &same.owner_references),
        managed_fields: omit_equal(&mut metadata.managed_fields, &same.managed_fields),
    })
}

/// Empties a part if it equals the other one. Returns whether it does.
fn omit_equal<T: Default + PartialEq>(part: &mut T, other: &T) -> bool {
    let is_equal = *part == *other;
    if is_equal {
        *part = T::default();
    }
    is_equal
}

/// Gives an object back what [`omit`] has left out. `model` must be the object that has the same.
pub(super) fn restore(object: &mut Object, parts: OmittedParts, model: &Object) {
    if parts.spec {
        object.copy_spec_from(model);
    }
    let (metadata, same) = (object.metadata_mut(), model.metadata());
    if parts.labels {
        metadata.labels.clone_from(&same.labels);
    }
    if parts.annotations {
        metadata.annotations.clone_from(&same.annotations);
    }
    if parts.owner_references {
        metadata.owner_references.clone_from(&same.owner_references);
    }
    if parts.managed_fields {
        metadata.managed_fields.clone_from(&same.managed_fields);
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::batch_v1::{CronJob, CronJobSpec, Job, JobSpec};
    use bosun_proto::core_v1::{Namespace, Pod, PodSpec, PodStatus};
    use bosun_proto::log::{Count, Entry};
    use bosun_proto::meta_v1::{ManagedFieldsEntry, ObjectMeta};
    use bosun_proto::{Resource, Shared, Time};
    use prost::Message;

    use super::*;
    use crate::state::{Command, ENTRY_FORMAT, Machine, NO_REQUEST, Outcome, encode_snapshot};

    /// A server that gets complete pods, and one that gets the newest format.
    struct Servers([(u32, Machine); 2]);

    impl Servers {
        /// With these objects in the namespace `default`.
        fn with(objects: &[Write]) -> Self {
            let mut servers = Self([4, ENTRY_FORMAT].map(|format| (format, Machine::default())));
            let mut namespace = Namespace::default();
            namespace.metadata_mut().name = "default".into();
            servers.apply(&[Write::Create(namespace.into())]);
            if !objects.is_empty() {
                servers.apply(objects);
            }
            servers
        }

        /// The entry for each server, on its present state.
        fn encode(&self, writes: &[Write]) -> [Entry; 2] {
            self.0.each_ref().map(|(format, machine)| {
                let command = Command {
                    request_id: NO_REQUEST,
                    time: Time::from_seconds(1),
                    writes: writes.to_vec(),
                };
                Entry {
                    commands: vec![command.into_wire(*format, &machine.snapshot())],
                    format: *format,
                }
            })
        }

        /// Applies the entries, which must have the same result on both. Returns whether their writes happened.
        fn apply_encoded(&mut self, entries: &[Entry; 2]) -> bool {
            let apply = |((_, machine), entry): (&mut (u32, Machine), &Entry)| {
                let read = Entry::decode(entry.encode_to_vec().as_slice()).unwrap();
                let outcomes = machine.apply(read).unwrap();
                (outcomes, encoded(machine))
            };
            let results: Vec<_> = self.0.iter_mut().zip(entries).map(apply).collect();
            assert_eq!(results[0].0, results[1].0);
            assert!(
                results[0].1 == results[1].1,
                "the states differ after {entries:?}"
            );
            matches!(results[0].0[..], [Outcome::Applied(_)])
        }

        /// Encodes and applies writes that must happen. Returns the lengths of the entries.
        fn apply(&mut self, writes: &[Write]) -> [usize; 2] {
            let entries = self.encode(writes);
            assert!(self.apply_encoded(&entries), "{writes:?}");
            entries.map(|entry| entry.encoded_len())
        }

        /// Both go on with their snapshots.
        fn restart(&mut self) {
            for (_, machine) in &mut self.0 {
                let state = encoded(machine);
                *machine = Machine::new(Snapshot::decode(&mut state.as_slice()).unwrap());
            }
        }

        fn get<R: Resource>(&self, name: &str) -> R {
            let snapshot = self.0[1].1.snapshot();
            snapshot.find::<R>("default", name).unwrap().as_ref().clone()
        }

        /// The write that ends a pod, decided on its present version.
        fn end(&self, name: &str) -> Write {
            let old = self.get::<Pod>(name);
            let mut ended = old.clone();
            ended.status.get_or_insert_default().phase = "Succeeded".into();
            Write::replace(&old.into(), ended)
        }
    }

    fn encoded(machine: &Machine) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut state = machine.snapshot();
        // The differences that are meant.
        state.set_entry_format(0);
        state.newest_format = Default::default();
        encode_snapshot(&state, &mut bytes).unwrap();
        bytes
    }

    fn new_pod(name: &str, hostname: &str) -> Write {
        let metadata = ObjectMeta {
            name: name.into(),
            namespace: "default".into(),
            uid: format!("uid-{name}"),
            labels: [("app".to_owned(), "x".repeat(50))].into(),
            ..ObjectMeta::default()
        };
        let spec = PodSpec {
            hostname: hostname.into(),
            service_account_name: "y".repeat(200),
            ..PodSpec::default()
        };
        Write::Create(Object::from(Pod {
            metadata: Some(metadata),
            spec: Some(Shared::from(spec)),
            ..Pod::default()
        }))
    }

    fn new_job(name: &str) -> Write {
        let manager = ManagedFieldsEntry {
            manager: "z".repeat(300),
            ..ManagedFieldsEntry::default()
        };
        let metadata = ObjectMeta {
            name: name.into(),
            namespace: "default".into(),
            uid: format!("uid-{name}"),
            managed_fields: vec![manager],
            ..ObjectMeta::default()
        };
        let spec = JobSpec {
            completions: Some(7),
            ..JobSpec::default()
        };
        Write::Create(Object::from(Job {
            metadata: Some(metadata),
            spec: Some(Shared::from(spec)),
            ..Job::default()
        }))
    }

    #[test]
    fn what_the_log_leaves_out_is_there_again_on_every_server() {
        let mut servers = Servers::with(&[]);
        let [complete, short] = servers.apply(&[new_pod("a", "x"), new_pod("b", "x"), new_pod("c", "y")]);
        assert!(short + 200 < complete, "{short} {complete}");
        let [a, b] = ["a", "b"].map(|name| servers.get::<Pod>(name));
        assert!(a.spec.unwrap().is_same(&b.spec.unwrap()));

        let [complete, short] = servers.apply(&[servers.end("a")]);
        assert!(short * 2 < complete, "{short} {complete}");

        let old = servers.get::<Pod>("b");
        let mut changed = Pod {
            status: Some(PodStatus::default()),
            ..old.clone()
        };
        changed.metadata_mut().labels.clear();
        changed.spec.get_or_insert_default().node_name = "n".into();
        servers.apply(&[Write::replace(&old.into(), changed)]);
        assert_eq!(servers.get::<Pod>("b").spec.unwrap().node_name, "n");
    }

    /// An entry is encoded while others are under way. Servers may restart before they apply it.
    #[test]
    fn what_happens_before_an_entry_is_applied_does_not_change_what_it_writes() {
        let mut servers = Servers::with(&[new_pod("a", "x"), new_pod("b", "x"), new_pod("c", "x")]);
        let [a, b, c] = ["a", "b", "c"].map(|name| servers.encode(&[servers.end(name)]));
        assert!(servers.apply_encoded(&b));
        servers.restart();
        assert!(servers.apply_encoded(&a), "another pod has changed");
        assert!(!servers.apply_encoded(&a), "the pod itself has changed");

        let old = Object::from(servers.get::<Pod>("c"));
        servers.apply(&[Write::delete(&old)]);
        assert!(!servers.apply_encoded(&c), "the pod is gone");
        servers.apply(&[new_pod("c", "y")]);
        assert!(!servers.apply_encoded(&c), "another pod has its name");
        assert_eq!(servers.get::<Pod>("c").spec.unwrap().hostname, "y");
    }

    #[test]
    fn an_earlier_write_of_the_same_command_may_change_the_object() {
        let mut servers = Servers::with(&[new_job("j")]);
        let old = servers.get::<Job>("j");
        let mut started = old.clone();
        started.status.get_or_insert_default().active = 1;
        let start = Write::replace(&old.into(), started);
        let count = |job_uid: &str| {
            Write::Count(Count {
                namespace: "default".into(),
                job: "j".into(),
                job_uid: job_uid.into(),
                succeeded: 1,
                ..Count::default()
            })
        };
        let counted = servers.encode(&[count("uid-j"), start.clone()]);
        assert!(!servers.apply_encoded(&counted));
        servers.apply(&[count("of another Job"), start]);
        assert_eq!(servers.get::<Job>("j").spec.unwrap().completions, Some(7));
    }

    #[test]
    fn a_new_status_of_a_job_comes_without_its_spec_and_managed_fields() {
        let mut servers = Servers::with(&[new_job("j")]);
        let old = servers.get::<Job>("j");
        let mut started = old.clone();
        started.status.get_or_insert_default().active = 1;
        let [complete, short] = servers.apply(&[Write::replace(&old.into(), started)]);
        assert!(short + 250 < complete, "{short} {complete}");
        assert_eq!(servers.get::<Job>("j").spec.unwrap().completions, Some(7));
    }

    #[test]
    fn a_run_of_a_cron_job_comes_without_its_spec() {
        let mut old = CronJob {
            spec: Some(CronJobSpec {
                schedule: "s".repeat(300),
                ..CronJobSpec::default()
            }),
            ..CronJob::default()
        };
        let metadata = old.metadata_mut();
        (metadata.namespace, metadata.name) = ("default".into(), "c".into());
        let mut servers = Servers::with(&[Write::Create(old.into())]);
        let old = servers.get::<CronJob>("c");
        let mut run = old.clone();
        run.status.get_or_insert_default().last_schedule_time = Some(Time::from_seconds(60));
        let [complete, short] = servers.apply(&[Write::replace(&old.clone().into(), run)]);
        assert!(short + 250 < complete, "{short} {complete}");
        assert_eq!(servers.get::<CronJob>("c").spec, old.spec);
    }
}
