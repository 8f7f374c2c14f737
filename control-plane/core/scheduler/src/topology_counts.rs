//! Counts, by topology domain, the pods that a group's affinity and spread rules refer to, and keeps the counts up to
//! date during a batch.

use bosun_core::kinds::pod;
use bosun_core::kinds::pod::terms::PodTerm;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod};

use super::domains::{self, Domains, Placed};
use super::filters;
use super::node_info::NodeInfo;
use super::pod_requirements::PodRequirements;
use super::topology_rules::{SpreadRule, TopologyRules};

/// What the filters and scores for pod affinity and topology spread read.
#[derive(Clone)]
pub(crate) struct TopologyCounts<'a> {
    pub(crate) may_be_first: bool,
    /// For each affinity term, the pods that match all of them.
    pub(crate) affinity_terms: Vec<Domains<'a>>,
    pub(crate) anti_affinity: Vec<Domains<'a>>,
    pub(crate) preferred: Vec<(i64, Domains<'a>)>,
    pub(crate) spread: Vec<Spread<'a>>,
}

/// The pods that a topology spread constraint counts, on the nodes that it counts.
#[derive(Clone)]
pub(crate) struct Spread<'a> {
    pub(crate) rule: SpreadRule,
    pub(crate) domains: Domains<'a>,
    /// By node index: whether the node counts.
    counts: Vec<bool>,
    /// The smallest and the largest count.
    pub(crate) range: (i64, i64),
}

impl<'a> TopologyCounts<'a> {
    pub(crate) fn new(
        snapshot: &'a Snapshot,
        node_infos: &[NodeInfo<'a>],
        placed: &[Placed<'a>],
        requirements: &PodRequirements<'a>,
        topology_rules: &TopologyRules,
    ) -> Self {
        let meant = |term: &PodTerm| domains::matching_pods(snapshot, node_infos, placed, term);
        let count = |term: &PodTerm| {
            let mut domains = Domains::new(term.clone());
            for (_, node_index) in meant(term) {
                domains.add(node_infos[node_index].node, 1);
            }
            domains
        };
        let company: Vec<Placed<'a>> = match topology_rules.affinity_terms.split_first() {
            None => Vec::new(),
            Some((first, others)) => {
                let mut company = meant(first);
                company.retain(|(pod, _)| others.iter().all(|term| domains::matches(snapshot, term, pod)));
                company
            }
        };
        let affinity_terms = topology_rules.affinity_terms.iter().map(|term| {
            let mut domains = Domains::new(term.clone());
            for (_, node_index) in &company {
                domains.add(node_infos[*node_index].node, 1);
            }
            domains
        });
        let spread = topology_rules.spread.iter().map(|rule| {
            let counts = countable(node_infos, requirements, &topology_rules.spread, rule);
            Spread::new(rule, node_infos, counts, &meant(&rule.term))
        });
        Self {
            may_be_first: topology_rules.may_be_first,
            affinity_terms: affinity_terms.collect(),
            anti_affinity: topology_rules.anti_affinity.iter().map(count).collect(),
            preferred: topology_rules
                .preferred
                .iter()
                .map(|(weight, term)| (*weight, count(term)))
                .collect(),
            spread: spread.collect(),
        }
    }

    /// Whether any of the rules refers to `pod`.
    pub(crate) fn matches_any(&self, snapshot: &Snapshot, pod: &Pod) -> bool {
        let preferred = self.preferred.iter().map(|(_, domains)| domains);
        let spread = self.spread.iter().map(|spread| &spread.domains);
        let mut all = self
            .affinity_terms
            .iter()
            .chain(&self.anti_affinity)
            .chain(preferred)
            .chain(spread);
        all.any(|domains| domains::matches(snapshot, &domains.term, pod))
    }

    /// Adds `more` pods like `pod` on a node.
    pub(crate) fn count(
        &mut self,
        snapshot: &Snapshot,
        pod: &Pod,
        (number, node): (usize, &'a Node),
        more: i64,
    ) {
        let means = |domains: &Domains<'_>| domains::matches(snapshot, &domains.term, pod);
        if !self.affinity_terms.is_empty() && self.affinity_terms.iter().all(means) {
            for domains in &mut self.affinity_terms {
                domains.add(node, more);
            }
        }
        let anti_affinity = self.anti_affinity.iter_mut();
        let preferred = self.preferred.iter_mut().map(|(_, domains)| domains);
        for domains in anti_affinity.chain(preferred) {
            if means(domains) {
                domains.add(node, more);
            }
        }
        for spread in &mut self.spread {
            if spread.counts[number] && !pod::is_terminating(pod) && means(&spread.domains) {
                spread.domains.add(node, more);
                spread.range = spread.domains.range();
            }
        }
    }
}

impl<'a> Spread<'a> {
    fn new(rule: &SpreadRule, node_infos: &[NodeInfo<'a>], counts: Vec<bool>, pods: &[Placed<'a>]) -> Self {
        let nodes = node_infos
            .iter()
            .zip(&counts)
            .filter(|(_, counts)| **counts)
            .map(|(node_info, _)| node_info.node);
        let mut domains = Domains::of_nodes(rule.term.clone(), nodes);
        for (pod, node_index) in pods {
            // Pods that are being deleted do not count. Source: Kubernetes' topology spread.
            if counts[*node_index] && !pod::is_terminating(pod) {
                domains.add(node_infos[*node_index].node, 1);
            }
        }
        Self {
            rule: rule.clone(),
            range: domains.range(),
            domains,
            counts,
        }
    }
}

/// By node index: whether the node counts for `rule`. It must have the topology labels of all equally strict
/// constraints, and match the pod's node affinity and tolerations as far as the constraint's policies ask for that.
fn countable(
    node_infos: &[NodeInfo<'_>],
    requirements: &PodRequirements<'_>,
    rules: &[SpreadRule],
    rule: &SpreadRule,
) -> Vec<bool> {
    let counts = |node_info: &NodeInfo<'_>| {
        let labels = node_info.node.metadata.as_ref().map(|metadata| &metadata.labels);
        let mut alike = rules.iter().filter(|other| other.is_required == rule.is_required);
        alike.all(|other| labels.is_some_and(|labels| labels.contains_key(&other.term.topology_key)))
            && (!rule.honors_affinity || filters::matches_node_affinity(requirements, node_info.node))
            && (!rule.honors_taints || filters::is_untainted(requirements, node_info.node))
    };
    node_infos.iter().map(counts).collect()
}
