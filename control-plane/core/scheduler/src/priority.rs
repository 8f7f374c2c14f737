//! How important a pod is to the scheduler. Admission has set `spec.priority`; this module decides against which pods it counts.

use bosun_core::admission::priority::{is_scoped_to_namespaces, without_class};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::PodSpec;

/// Higher is more important. The order of the whole value holds only among pods of one namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Priority {
    /// Counts against all pods.
    pub(crate) cluster: i32,
    /// Counts against pods of the same namespace with an equal `cluster`.
    pub(crate) local: i32,
}

impl Priority {
    pub(crate) fn of(snapshot: &Snapshot, spec: &PodSpec) -> Self {
        let value = spec.priority.unwrap_or(0);
        if spec.priority_class_name.is_empty() {
            Self::without_class(snapshot, value)
        } else {
            Self::cluster_wide(value)
        }
    }

    /// The priority of a pod whose PriorityClass has this value.
    pub(crate) fn cluster_wide(cluster: i32) -> Self {
        Self { cluster, local: 0 }
    }

    /// The priority of a pod with this `spec.priority` and no PriorityClass.
    pub(crate) fn without_class(snapshot: &Snapshot, value: i32) -> Self {
        without_class(snapshot).map_or(Self::cluster_wide(value), |cluster| Self {
            cluster,
            local: value,
        })
    }

    /// Whether `local` may let the pod preempt others. False for nearly all pods.
    pub(crate) fn may_preempt_locally(self, snapshot: &Snapshot, namespace: &str) -> bool {
        self.local > 0 || (snapshot.has_negative_priority(namespace) && is_scoped_to_namespaces(snapshot))
    }
}

/// The lowest priority of a pod that has a node and has not finished.
pub(crate) fn lowest_priority(snapshot: &Snapshot) -> Option<Priority> {
    let with_class = snapshot.lowest_priority_with_class().map(Priority::cluster_wide);
    let without_class = snapshot
        .lowest_priority_without_class()
        .map(|value| Priority::without_class(snapshot, value));
    with_class.into_iter().chain(without_class).min()
}
