//! Which pods belong to a StatefulSet: those that it controls, whose labels match, and that have one of its names.

use std::sync::Arc;

use bosun_core::kinds::stateful_set::identity;
use bosun_core::kinds::{controller_reference, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::apps_v1::StatefulSet;
use bosun_proto::core_v1::Pod;
use bosun_proto::node_loss::is_fenced;
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Kind, Object, Resource};

use crate::ownership;

/// The plan that adopts matching pods without a controller, releases pods that no longer match, and gives each pod the
/// labels of its name. Empty if all of that is done.
pub(super) fn plan(snapshot: &Snapshot, set: &Arc<StatefulSet>, selector: &LabelSelector) -> Plan {
    let metadata = set.metadata();
    let name = &metadata.name;
    let ordinal = |pod: &Pod| {
        let ordinal = identity::ordinal_of(name, &pod.metadata().name);
        ordinal.filter(|_| selector.matches(&pod.metadata().labels))
    };
    let controlled = snapshot.controlled_by::<Pod>(&metadata.uid);
    let changed = controlled.filter_map(|pod| match ordinal(pod) {
        None => Some(ownership::release_of(pod, set)),
        Some(ordinal) if identity::has_labels(&pod.metadata().labels, name, ordinal) => None,
        Some(ordinal) => {
            let labelled = labelled(pod, name, ordinal);
            Some(Write::replace(&Object::from(pod.clone()), labelled))
        }
    });
    let adopted = snapshot
        .uncontrolled_pods_named(&metadata.namespace, &format!("{name}-"))
        // A pod that may run twice would do so as a pod of the StatefulSet, too.
        .filter(|pod| !pod::is_terminating(pod) && is_fenced(pod))
        .filter_map(|pod| {
            let mut adopted = labelled(pod, name, ordinal(pod)?);
            let owner = controller_reference(Kind::StatefulSet, metadata);
            ownership::adopt(adopted.metadata_mut(), owner);
            Some(Write::replace(&Object::from(pod.clone()), adopted))
        });
    ownership::plan_changes(snapshot, set, changed.chain(adopted))
}

fn labelled(pod: &Pod, set: &str, ordinal: u32) -> Pod {
    let mut labelled = pod.clone();
    identity::add_labels(&mut labelled.metadata_mut().labels, set, ordinal);
    labelled
}
