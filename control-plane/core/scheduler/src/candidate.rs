//! A waiting pod with its priority, and its rank within a namespace.

use std::cmp::Reverse;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::priority::Priority;

/// A pod that needs a node.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    /// The position in the batch of the key that stands for the pod: its own or, for example, a node's.
    pub(crate) asked_by: usize,
    pub(crate) pod: &'a Arc<Pod>,
    pub(crate) priority: Priority,
}

impl<'a> Candidate<'a> {
    /// The order within a namespace: by priority, then age, then name.
    pub(crate) fn rank(&self) -> impl Ord + use<'a> {
        let pod: &'a Pod = self.pod;
        let metadata = pod.metadata();
        (
            Reverse(self.priority),
            metadata.creation_timestamp,
            &metadata.namespace,
            &metadata.name,
        )
    }
}

/// Makes candidates of pods with the positions of their keys.
pub(crate) fn with_priorities<'a>(
    snapshot: &'a Snapshot,
    pods: impl Iterator<Item = (usize, &'a Arc<Pod>)>,
) -> impl Iterator<Item = Candidate<'a>> {
    // A priority takes look-ups, and neighbours mostly have the same.
    let mut last = (None, Priority::default());
    pods.map(move |(asked_by, pod)| {
        let spec = pod::spec(pod);
        let given = Some((spec.priority, spec.priority_class_name.is_empty()));
        if last.0 != given {
            last = (given, Priority::of(snapshot, spec));
        }
        Candidate {
            asked_by,
            pod,
            priority: last.1,
        }
    })
}
