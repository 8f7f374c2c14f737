//! The required anti-affinity of pods that have a node, which keeps new pods away from it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::kinds::pod::terms::{self, PodTerm};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod};
use imbl::OrdMap;

use super::domains::{self, Domains};
use super::node_info::{self, NodeInfo};

/// The number of pods with a term, by node name.
type PodsByNode = OrdMap<Arc<str>, usize>;

/// The anti-affinity terms of pods that have a node, including those that the batch has assigned.
pub(crate) struct AntiAffinity<'a> {
    snapshot: &'a Snapshot,
    stored: Vec<(&'a Arc<PodTerm>, &'a PodsByNode)>,
    /// The same counted by topology domain, for the terms that were needed so far; by the number of the term.
    counted: BTreeMap<usize, Domains<'a>>,
    /// Terms that only pods of the batch have.
    new: Vec<Domains<'a>>,
}

impl<'a> AntiAffinity<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        Self {
            snapshot,
            stored: snapshot.terms_of_placed_pods().collect(),
            counted: BTreeMap::new(),
            new: Vec::new(),
        }
    }

    /// The numbers of the terms that match `pod`, and so keep it away from some nodes.
    pub(crate) fn against(&mut self, node_infos: &[NodeInfo<'a>], pod: &Pod) -> Vec<usize> {
        let mut against = Vec::new();
        for (number, (term, nodes)) in self.stored.iter().enumerate() {
            if domains::matches(self.snapshot, term, pod) {
                against.push(number);
                self.counted
                    .entry(number)
                    .or_insert_with(|| count(node_infos, term, nodes));
            }
        }
        let new = self.new.iter().enumerate();
        let against_new = new.filter(|(_, domains)| domains::matches(self.snapshot, &domains.term, pod));
        against.extend(against_new.map(|(number, _)| self.stored.len() + number));
        against
    }

    /// Whether one of these terms forbids the node. With each term comes the number of pods to leave out of its
    /// count.
    pub(crate) fn forbid(&self, terms: &BTreeMap<usize, i64>, node: &Node) -> bool {
        terms.iter().any(|(number, left)| {
            let domains = self.domains(*number);
            let near = domains.and_then(|domains| domains.count_at(node));
            near.is_some_and(|count| count > *left)
        })
    }

    /// The nodes on which pods of the snapshot have the term with this number.
    pub(crate) fn nodes_with(&self, number: usize) -> impl Iterator<Item = &str> {
        let stored = self.stored.get(number).into_iter();
        stored.flat_map(|(_, nodes)| nodes.keys()).map(|node| &**node)
    }

    /// The counts of a term that [`Self::against`] has returned.
    pub(crate) fn domains(&self, number: usize) -> Option<&Domains<'a>> {
        let of_batch = || self.new.get(number.checked_sub(self.stored.len())?);
        self.counted.get(&number).or_else(of_batch)
    }

    /// The number of a term that pods with a node have.
    pub(crate) fn number_of(&self, term: &PodTerm) -> Option<usize> {
        let stored = self.stored.iter().position(|(stored, _)| ***stored == *term);
        let of_batch = || self.new.iter().position(|known| known.term == *term);
        stored.or_else(|| Some(self.stored.len() + of_batch()?))
    }

    /// Gives the terms of a waiting pod their numbers, so that the pods which they match get groups of their own.
    pub(crate) fn register(&mut self, pod: &Pod) {
        for term in terms::required_anti_affinity(pod::spec(pod)) {
            let term = PodTerm::of_affinity(term, pod);
            if self.number_of(&term).is_none() {
                self.new.push(Domains::new(term));
            }
        }
    }

    /// Notes that the batch has assigned `pod` to a node, with the terms it may have. A `more` of -1 takes that back.
    pub(crate) fn note(&mut self, node_infos: &[NodeInfo<'a>], pod: &Pod, node: &'a Node, more: i64) {
        for term in terms::required_anti_affinity(pod::spec(pod)) {
            let term = PodTerm::of_affinity(term, pod);
            if let Some(number) = self.stored.iter().position(|(stored, _)| ***stored == term) {
                let (term, nodes) = self.stored[number];
                let domains = self
                    .counted
                    .entry(number)
                    .or_insert_with(|| count(node_infos, term, nodes));
                domains.add(node, more);
            } else if let Some(known) = self.new.iter_mut().find(|known| known.term == term) {
                known.add(node, more);
            } else {
                let mut domains = Domains::new(term);
                domains.add(node, more);
                self.new.push(domains);
            }
        }
    }
}

fn count<'a>(node_infos: &[NodeInfo<'a>], term: &PodTerm, nodes: &PodsByNode) -> Domains<'a> {
    let mut domains = Domains::new(term.clone());
    for (node, pods) in nodes {
        if let Some(node_index) = node_info::find(node_infos, node) {
            domains.add(
                node_infos[node_index].node,
                i64::try_from(*pods).unwrap_or(i64::MAX),
            );
        }
    }
    domains
}
