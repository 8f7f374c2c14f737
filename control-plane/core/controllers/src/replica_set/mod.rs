//! Keeps the requested number of pods. What this module says of ReplicaSets also holds for ReplicationControllers.
//!
//! A key is a ReplicaSet, or a pod without a controller that one may adopt. One transaction changes the pods and the
//! status that counts them, so the status is exact. It fails if the ReplicaSet has changed, so no pod is created
//! twice.

mod adoption;
mod owner;
pub mod ranking;
pub mod replicas;
mod status;

use std::marker::PhantomData;

use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::core_v1::{Pod, ReplicationController};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Resource};
use bosun_scheduler::quota_line;

pub use owner::ReplicaOwner;

use super::ownership::{controller_key, may_be_new_orphan};
use crate::controller::Controller;

/// The controller of ReplicaSets.
pub const REPLICA_SETS: ReplicaController<ReplicaSet> = ReplicaController(PhantomData);
/// The controller of ReplicationControllers.
pub const REPLICATION_CONTROLLERS: ReplicaController<ReplicationController> = ReplicaController(PhantomData);

/// Keeps the pods of the owners of one kind.
#[derive(Debug)]
pub struct ReplicaController<O>(PhantomData<fn() -> O>);

impl<O: ReplicaOwner> Controller for ReplicaController<O> {
    fn name(&self) -> &'static str {
        O::CONTROLLER
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let sets = snapshot.all::<O>(None).map(|set| set.key());
        let orphans = snapshot
            .all::<Pod>(None)
            .filter(|pod| adoption::adopter::<O>(snapshot, pod).is_some());
        sets.chain(orphans.map(|pod| pod.key())).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        if snapshot.count(O::KIND) == 0 && change.key.kind != O::KIND {
            return Vec::new();
        }
        let mut keys = quota_line::woken_by(change, snapshot, O::KIND);
        if change.key.kind == O::KIND {
            keys.push(change.key.clone());
        }
        let old = change.old.as_ref().and_then(Pod::from_object);
        let new = change.new.as_ref().and_then(Pod::from_object);
        let pods = old.into_iter().chain(new);
        keys.extend(pods.filter_map(|pod| controller_key(O::KIND, pod.metadata())));
        keys.dedup();
        if let Some(pod) = new
            && may_be_new_orphan(old.map(|old| old.metadata()), pod.metadata())
            && adoption::adopter::<O>(snapshot, pod).is_some()
        {
            keys.push(pod.key());
        }
        keys
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        if let Some(set) = snapshot.find_key::<O>(key) {
            replicas::reconcile(snapshot, set, now)
        } else if let Some(pod) = snapshot.find_key::<Pod>(key) {
            adoption::adopt_orphan::<O>(snapshot, pod)
        } else {
            Plan::default()
        }
    }
}
