//! Counts the pods that match a term by topology domain: once for a batch, then updated with each pod that the batch
//! assigns.

use std::collections::BTreeMap;

use bosun_core::kinds::pod;
use bosun_core::kinds::pod::terms::PodTerm;
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::core_v1::{Namespace, Node, Pod};

use super::node_info::{self, NodeInfo};

/// A pod with a node, and the node's index.
pub(crate) type Placed<'a> = (&'a Pod, usize);

/// The counts of one term, by the value of its topology label.
#[derive(Clone, Debug)]
pub(crate) struct Domains<'a> {
    pub(crate) term: PodTerm,
    counts: BTreeMap<&'a str, i64>,
}

impl<'a> Domains<'a> {
    pub(crate) fn new(term: PodTerm) -> Self {
        Self {
            term,
            counts: BTreeMap::new(),
        }
    }

    /// The domains of these nodes, with a count of zero each.
    pub(crate) fn of_nodes(term: PodTerm, nodes: impl Iterator<Item = &'a Node>) -> Self {
        let mut domains = Self::new(term);
        for node in nodes {
            domains.add(node, 0);
        }
        domains
    }

    /// Counts `more` pods on a node. A node without the label is in no domain.
    pub(crate) fn add(&mut self, node: &'a Node, more: i64) {
        if let Some(domain) = self.domain_of(node) {
            *self.counts.entry(domain).or_default() += more;
        }
    }

    /// The count in the domain of this node; `None` when it is in no domain.
    pub(crate) fn count_at(&self, node: &Node) -> Option<i64> {
        Some(self.counts.get(self.domain_of(node)?).copied().unwrap_or(0))
    }

    /// Whether any pod is counted in the domain of this node.
    pub(crate) fn has_pods_at(&self, node: &Node) -> bool {
        self.count_at(node).is_some_and(|count| count > 0)
    }

    /// The node's value of the topology label.
    pub(crate) fn domain_of<'n>(&self, node: &'n Node) -> Option<&'n str> {
        node.metadata()
            .labels
            .get(&self.term.topology_key)
            .map(String::as_str)
    }

    /// How many domains there are.
    pub(crate) fn len(&self) -> usize {
        self.counts.len()
    }

    /// The smallest and the largest count of a domain; zeros when there is no domain.
    pub(crate) fn range(&self) -> (i64, i64) {
        let counts = || self.counts.values().copied();
        (counts().min().unwrap_or(0), counts().max().unwrap_or(0))
    }

    /// True when all counts are zero.
    pub(crate) fn are_empty(&self) -> bool {
        self.counts.values().all(|count| *count == 0)
    }
}

/// Whether the pod matches the term: its namespace and its labels.
pub(crate) fn matches(snapshot: &Snapshot, term: &PodTerm, pod: &Pod) -> bool {
    let labels_of = |name: &str| {
        let namespace = snapshot.find::<Namespace>("", name)?;
        Some(&*namespace.metadata().labels)
    };
    term.reaches(&pod.metadata().namespace, labels_of) && term.selects(pod)
}

/// The pods with a node that match `term`: those of the snapshot, and those that the batch has assigned.
pub(crate) fn matching_pods<'a>(
    snapshot: &'a Snapshot,
    node_infos: &[NodeInfo<'a>],
    placed: &[Placed<'a>],
    term: &PodTerm,
) -> Vec<Placed<'a>> {
    let Some(selector) = &term.selector else {
        return Vec::new();
    };
    let namespaces: Vec<&str> = match &term.namespace_selector {
        None => term.namespaces.iter().map(String::as_str).collect(),
        Some(_) => snapshot
            .all::<Namespace>(None)
            .map(|namespace| namespace.metadata())
            .filter(|metadata| term.reaches(&metadata.name, |_| Some(&metadata.labels)))
            .map(|metadata| metadata.name.as_str())
            .collect(),
    };
    let stored = namespaces
        .into_iter()
        .flat_map(|namespace| snapshot.placed_pods(namespace, selector))
        .filter_map(|pod| {
            let node_index = node_info::find(node_infos, &pod::spec(pod).node_name)?;
            Some((pod.as_ref(), node_index))
        });
    let of_batch = placed.iter().filter(|(pod, _)| matches(snapshot, term, pod));
    stored.chain(of_batch.copied()).collect()
}
