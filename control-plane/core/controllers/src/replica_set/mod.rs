//! The ReplicaSet controller: keeps the requested number of pods.
//!
//! A key is a ReplicaSet, or a pod without a controller that one may adopt. One transaction changes the pods and the
//! status that counts them, so the status is exact. It fails if the ReplicaSet has changed, so no pod is created
//! twice.

mod adoption;
mod ranking;
pub mod replicas;
mod status;

use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Resource};
use bosun_scheduler::quota_line;

use super::ownership::{controller_key, may_be_new_orphan};
use crate::controller::Controller;

/// The source of its Events.
const NAME: &str = "replicaset-controller";

/// The ReplicaSet controller.
#[derive(Debug)]
pub struct ReplicaSetController;

impl Controller for ReplicaSetController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let sets = snapshot.all::<ReplicaSet>(None).map(|set| set.key());
        let orphans = snapshot
            .all::<Pod>(None)
            .filter(|pod| adoption::adopter(snapshot, pod).is_some());
        sets.chain(orphans.map(|pod| pod.key())).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let mut keys = quota_line::woken_by(change, snapshot, Kind::ReplicaSet);
        if change.key.kind == Kind::ReplicaSet {
            keys.push(change.key.clone());
        }
        let old = change.old.as_ref().and_then(Pod::from_object);
        let new = change.new.as_ref().and_then(Pod::from_object);
        let pods = old.into_iter().chain(new);
        keys.extend(pods.filter_map(|pod| controller_key(Kind::ReplicaSet, pod.metadata())));
        keys.dedup();
        if let Some(pod) = new
            && may_be_new_orphan(old.map(|old| old.metadata()), pod.metadata())
            && adoption::adopter(snapshot, pod).is_some()
        {
            keys.push(pod.key());
        }
        keys
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        if let Some(set) = snapshot.find_key::<ReplicaSet>(key) {
            replicas::reconcile(snapshot, set, now)
        } else if let Some(pod) = snapshot.find_key::<Pod>(key) {
            adoption::adopt_orphan(snapshot, pod)
        } else {
            Plan::default()
        }
    }
}
