//! Which pods belong to a ReplicaSet: those that it controls and whose labels match. Pods without a controller belong to
//! the oldest ReplicaSet that matches.

use std::sync::Arc;

use bosun_core::kinds::{self, pod};
use bosun_core::plan::Plan;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::selector::LabelSelector;

use super::ReplicaOwner;
use crate::ownership;

/// True when the labels of the pod match.
pub(super) fn matches(selector: Option<&LabelSelector>, pod: &Pod) -> bool {
    selector.is_some_and(|selector| selector.matches(&pod.metadata().labels))
}

/// The ReplicaSet that has to adopt this pod. `None` when the pod has a controller, is being deleted or has finished.
pub(super) fn adopter<'a, O: ReplicaOwner>(snapshot: &'a Snapshot, pod: &Pod) -> Option<&'a Arc<O>> {
    if !is_orphan(pod) {
        return None;
    }
    ownership::adopter(snapshot, pod.metadata(), O::selector)
}

/// The plan that adopts a pod.
pub(super) fn adopt_orphan<O: ReplicaOwner>(snapshot: &Snapshot, pod: &Arc<Pod>) -> Plan {
    let Some(set) = adopter::<O>(snapshot, pod) else {
        return Plan::default();
    };
    ownership::plan_adoption(snapshot, pod, set)
}

/// The pods that this ReplicaSet has to adopt.
pub(super) fn orphans<'a, O: ReplicaOwner>(snapshot: &'a Snapshot, set: &O) -> Vec<&'a Arc<Pod>> {
    let candidates = snapshot.uncontrolled_pods(&set.metadata().namespace);
    let (key, selector) = (set.key(), set.selector());
    candidates
        .filter(|pod| {
            matches(selector.as_ref(), pod)
                && adopter::<O>(snapshot, pod).is_some_and(|adopter| adopter.key() == key)
        })
        .collect()
}

fn is_orphan(pod: &Pod) -> bool {
    pod::is_active(pod) && kinds::controller_of(pod.metadata()).is_none()
}
