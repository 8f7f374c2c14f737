//! Whether other pods would still rule a node out if some of its pods were deleted. Preemption uses it to find out
//! which deletions help.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bosun_core::kinds::pod;
use bosun_core::kinds::pod::terms::{self, PodTerm};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod};

use super::anti_affinity::AntiAffinity;
use super::group::Group;
use super::topology_counts::TopologyCounts;
use super::topology_filters;

/// The other pods that matter to a new pod on one node, without those that were removed from the preview.
pub(crate) struct PreemptionPreview<'a, 'b> {
    snapshot: &'a Snapshot,
    node_index: usize,
    node: &'a Node,
    /// The counts for the new pod's affinity and spread rules. Copied when a pod that they count is removed.
    topology_counts: Option<Cow<'b, TopologyCounts<'a>>>,
    anti_affinity: &'b AntiAffinity<'a>,
    /// The anti-affinity terms of others that match the new pod, and how many of the removed pods have each.
    kept_away_by: BTreeMap<usize, i64>,
}

impl<'a, 'b> PreemptionPreview<'a, 'b> {
    /// Starts with all pods present.
    pub(crate) fn new(
        snapshot: &'a Snapshot,
        anti_affinity: &'b AntiAffinity<'a>,
        group: &'b Group<'a>,
        (node_index, node): (usize, &'a Node),
    ) -> Self {
        let terms = &group.requirements.kept_away_by;
        Self {
            snapshot,
            node_index,
            node,
            topology_counts: group.topology_counts.as_ref().map(Cow::Borrowed),
            anti_affinity,
            kept_away_by: terms.iter().map(|number| (*number, 0)).collect(),
        }
    }

    /// Removes a pod of the node from the preview.
    pub(crate) fn remove(&mut self, pod: &Pod) {
        self.count(pod, -1);
    }

    /// Puts a removed pod back.
    pub(crate) fn restore(&mut self, pod: &Pod) {
        self.count(pod, 1);
    }

    fn count(&mut self, pod: &Pod, more: i64) {
        if let Some(topology_counts) = &mut self.topology_counts
            && topology_counts.matches_any(self.snapshot, pod)
        {
            topology_counts
                .to_mut()
                .count(self.snapshot, pod, (self.node_index, self.node), more);
        }
        if self.kept_away_by.is_empty() {
            return;
        }
        for term in terms::required_anti_affinity(pod::spec(pod)) {
            let number = self.anti_affinity.number_of(&PodTerm::of_affinity(term, pod));
            if let Some(left) = number.and_then(|number| self.kept_away_by.get_mut(&number)) {
                *left -= more;
            }
        }
    }

    /// Whether the remaining pods rule the node out.
    pub(crate) fn forbid(&self) -> bool {
        let topology_counts = self.topology_counts.as_deref();
        topology_counts
            .is_some_and(|topology_counts| topology_filters::explain(topology_counts, self.node).is_some())
            || self.anti_affinity.forbid(&self.kept_away_by, self.node)
    }
}
