//! The Deployment controller: replaces pods within a budget when their template changes.
//!
//! Each template that the Deployment has had is a *revision* with a ReplicaSet of its own. This controller only creates
//! and removes ReplicaSets and says how many pods each shall have; the ReplicaSet controller creates and deletes the
//! pods. A key is a Deployment, or a ReplicaSet without a controller that one may adopt. One transaction changes the
//! ReplicaSets and the status of the Deployment.

mod adoption;
mod awaited;
mod conditions;
mod ports;
mod revision;
mod rollout;
mod scaling;
mod status;
mod update;

use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot};
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use super::ownership::{controller_key, may_be_new_orphan};
use crate::controller::Controller;

/// The Deployment controller.
#[derive(Debug)]
pub struct DeploymentController;

impl Controller for DeploymentController {
    fn name(&self) -> &'static str {
        "deployment-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let deployments = snapshot.list(Kind::Deployment, None).map(Object::key);
        let orphans = snapshot
            .all::<ReplicaSet>(None)
            .filter(|set| adoption::adopter(snapshot, set).is_some());
        deployments.chain(orphans.map(|set| set.key())).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let (old, new) = (change.old.as_ref(), change.new.as_ref());
        match change.object() {
            Object::Deployment(_) => vec![change.key.clone()],
            Object::ReplicaSet(_) => {
                let (old, new) = (
                    old.and_then(ReplicaSet::from_object),
                    new.and_then(ReplicaSet::from_object),
                );
                let sets = old.into_iter().chain(new);
                let mut keys: Vec<Key> = sets.filter_map(|set| owner(set)).collect();
                keys.dedup();
                let orphan = new.filter(|set| {
                    may_be_new_orphan(old.map(|old| old.metadata()), set.metadata())
                        && adoption::adopter(snapshot, set).is_some()
                });
                keys.extend(orphan.map(|set| set.key()));
                keys
            }
            // Nothing else about a pod matters here that the status of its ReplicaSet does not tell.
            Object::Pod(_) => {
                let [before, attempt] = [old, new].map(|pod| ports::last_attempt(Pod::from_object(pod?)?));
                if attempt.is_none() || attempt == before {
                    return Vec::new();
                }
                let set = snapshot.controller::<ReplicaSet>(change.object().metadata());
                set.and_then(|set| owner(set)).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        if let Some(deployment) = snapshot.find_key::<Deployment>(key) {
            rollout::reconcile(snapshot, deployment, now)
        } else if let Some(set) = snapshot.find_key::<ReplicaSet>(key) {
            adoption::adopt_orphan(snapshot, set)
        } else {
            Plan::default()
        }
    }
}

/// The Deployment that controls a ReplicaSet.
fn owner(set: &ReplicaSet) -> Option<Key> {
    controller_key(Kind::Deployment, set.metadata())
}
