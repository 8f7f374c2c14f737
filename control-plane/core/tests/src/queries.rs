//! Short ways to read objects, notes and Events.

use bosun_core::kinds;
use bosun_core::plan::Note;
use bosun_core::state::Snapshot;
use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{Event, Pod};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};

use super::fixture::{Fixture, NAMESPACE};

/// Whether an object controls the one with this metadata, itself or by a ReplicaSet.
pub(crate) fn is_controlled(snapshot: &Snapshot, metadata: &ObjectMeta, (kind, name): (Kind, &str)) -> bool {
    let is_direct = |metadata: &ObjectMeta| {
        kinds::controller_of(metadata)
            .is_some_and(|owner| owner.kind == kind.info().kind && owner.name == name)
    };
    is_direct(metadata)
        || snapshot
            .controller::<ReplicaSet>(metadata)
            .is_some_and(|set| is_direct(set.metadata()))
}

impl Fixture {
    /// All notes so far, with their times.
    pub(crate) fn notes(&self) -> &[(Time, Note)] {
        &self.notes
    }

    /// Reasons of the notes about one object, in order.
    pub(crate) fn reasons(&self, kind: Kind, name: &str) -> Vec<&str> {
        let about = |note: &Note| note.about.kind == kind && &*note.about.name == name;
        self.notes
            .iter()
            .filter(|(_, note)| about(note))
            .map(|(_, note)| note.reason.as_str())
            .collect()
    }

    /// The pods of the namespace, oldest first, those of one time by name.
    pub(crate) fn pods(&self) -> Vec<Pod> {
        let mut pods: Vec<Pod> = self
            .snapshot()
            .all::<Pod>(Some(NAMESPACE))
            .map(|pod| pod.as_ref().clone())
            .collect();
        pods.sort_by_key(|pod| pod.metadata().creation_timestamp);
        pods
    }

    /// The names of the same pods in the same order.
    pub(crate) fn pod_names(&self) -> Vec<String> {
        let pods = self.pods();
        pods.iter().map(|pod| pod.metadata().name.clone()).collect()
    }

    /// The pods that this object controls, itself or by its ReplicaSets, oldest first.
    pub(crate) fn pods_of(&self, kind: Kind, name: &str) -> Vec<Pod> {
        let snapshot = self.snapshot();
        let owned = |pod: &Pod| is_controlled(&snapshot, pod.metadata(), (kind, name));
        self.pods().into_iter().filter(owned).collect()
    }

    /// A Job that must exist.
    pub(crate) fn job(&self, name: &str) -> Job {
        self.get(name)
    }

    /// A CronJob that must exist.
    pub(crate) fn cron_job(&self, name: &str) -> CronJob {
        self.get(name)
    }

    /// A ReplicaSet that must exist.
    pub(crate) fn replica_set(&self, name: &str) -> ReplicaSet {
        self.get(name)
    }

    /// The Events about one object, in order of their names.
    pub(crate) fn events(&self, kind: Kind, name: &str) -> Vec<Event> {
        let about = |event: &Event| {
            let object = event.involved_object.as_ref();
            object.is_some_and(|object| object.kind == kind.info().kind && object.name == name)
        };
        self.snapshot()
            .all::<Event>(None)
            .filter(|event| about(event))
            .map(|event| event.as_ref().clone())
            .collect()
    }

    /// An object that must exist.
    pub(crate) fn get<R: Resource + Clone>(&self, name: &str) -> R {
        let namespace = if R::KIND.info().namespaced { NAMESPACE } else { "" };
        let snapshot = self.snapshot();
        let found = snapshot
            .find::<R>(namespace, name)
            .unwrap_or_else(|| panic!("no {:?} {name}", R::KIND));
        found.as_ref().clone()
    }
}
