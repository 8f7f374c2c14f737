//! Which ReplicaSets belong to a Deployment: those that it controls and whose labels match its selector. ReplicaSets
//! without a controller belong to the oldest Deployment that matches.

use std::sync::Arc;

use bosun_core::kinds::{self, deployment};
use bosun_core::plan::Plan;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::selector::LabelSelector;

use crate::ownership;

fn selector(deployment: &Deployment) -> Option<LabelSelector> {
    ownership::selector(deployment::spec(deployment).selector.as_ref())
}

/// Whether the labels of a ReplicaSet match.
pub(super) fn matches(deployment: &Deployment, set: &ReplicaSet) -> bool {
    selector(deployment).is_some_and(|selector| selector.matches(&set.metadata().labels))
}

/// The Deployment that has to adopt this ReplicaSet. `None` when the ReplicaSet has a controller or is being deleted.
pub(super) fn adopter<'a>(snapshot: &'a Snapshot, set: &ReplicaSet) -> Option<&'a Arc<Deployment>> {
    let metadata = set.metadata();
    if kinds::controller_of(metadata).is_some() || metadata.deletion_timestamp.is_some() {
        return None;
    }
    ownership::adopter(snapshot, metadata, selector)
}

/// The plan that adopts a ReplicaSet.
pub(super) fn adopt_orphan(snapshot: &Snapshot, set: &Arc<ReplicaSet>) -> Plan {
    let Some(deployment) = adopter(snapshot, set) else {
        return Plan::default();
    };
    ownership::plan_adoption(snapshot, set, deployment)
}
