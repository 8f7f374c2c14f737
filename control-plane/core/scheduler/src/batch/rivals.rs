//! Required anti-affinity in reservations. Two pods are rivals if a term of either matches the other. A reservation waits for the end of
//! the rivals in its topology domains, and keeps new rivals out.

use bosun_core::kinds::pod;
use bosun_core::kinds::pod::terms::{self, PodTerm};
use bosun_proto::core_v1::Pod;

use super::Batch;
use super::nomination::Nomination;
use crate::domains::{self, Domains, Placed};
use crate::group::{Exclusion, PodsByDomain};
use crate::node_info;

/// A term that keeps the pods of a group apart from other pods, with the counts of these pods.
#[derive(Clone, Copy)]
struct Rivalry<'a, 'b> {
    counts: &'b Domains<'a>,
    side: Side,
}

/// Which pods have the term.
#[derive(Clone, Copy)]
enum Side {
    Group,
    /// With the number of the term.
    Others(usize),
}

impl<'a> Batch<'a> {
    /// Whether the pod is a rival of the group's pods.
    pub(super) fn is_rival(&self, group: usize, pod: &Pod) -> bool {
        self.rivalries(group).any(|rivalry| self.concerns(rivalry, pod))
    }

    /// The rivals that keep the group off the node: those in the snapshot, and those of `placed`. A pod may come several times.
    pub(super) fn rivals(
        &self,
        group: usize,
        node_index: usize,
        placed: &[Placed<'a>],
    ) -> impl Iterator<Item = &'a Pod> {
        let node = self.node_infos[node_index].node;
        let cached = self.rivalries(group).zip(&self.groups[group].rivals);
        let present = cached.filter(move |(rivalry, _)| rivalry.counts.has_pods_at(node));
        let stored = present.filter_map(move |(rivalry, cache)| {
            let by_domain = cache.get_or_init(|| self.stored_rivals(rivalry));
            by_domain.get(rivalry.counts.domain_of(node)?)
        });
        stored
            .flatten()
            .copied()
            .chain(self.rivals_among(group, node_index, placed))
    }

    /// The pods of `placed` that keep the group off the node.
    pub(super) fn rivals_among(
        &self,
        group: usize,
        node_index: usize,
        placed: &[Placed<'a>],
    ) -> Vec<&'a Pod> {
        let node = self.node_infos[node_index].node;
        let mut rivals = Vec::new();
        for rivalry in self
            .rivalries(group)
            .filter(|rivalry| rivalry.counts.has_pods_at(node))
        {
            let domain = rivalry.counts.domain_of(node);
            let near = placed
                .iter()
                .filter(|(_, other)| rivalry.counts.domain_of(self.node_infos[*other].node) == domain);
            rivals.extend(
                near.map(|(pod, _)| *pod)
                    .filter(|pod| self.concerns(rivalry, pod)),
            );
        }
        rivals
    }

    /// The domains that a nomination closes to the group. The first pod of a gang stands for the others.
    pub(super) fn exclusions(&self, group: usize, nomination: &Nomination<'a>) -> Vec<Exclusion<'a>> {
        let first = nomination.assignments[0];
        let holding = self.rivalries(group).filter(|rivalry| {
            self.concerns(*rivalry, first.pod)
                && self.node_infos[first.node_index]
                    .is_reserved_against(first.pod, &self.groups[group].requirements)
        });
        let exclusions = holding.map(|rivalry| {
            let mut domains = Domains::new(rivalry.counts.term.clone());
            for assignment in &nomination.assignments {
                domains.add(self.node_infos[assignment.node_index].node, 1);
            }
            Exclusion {
                domains,
                window: nomination.window,
            }
        });
        exclusions.collect()
    }

    fn rivalries(&self, group: usize) -> impl Iterator<Item = Rivalry<'a, '_>> {
        let group = &self.groups[group];
        let own = group
            .topology_counts
            .iter()
            .flat_map(|counts| &counts.anti_affinity);
        let of_others = group.requirements.kept_away_by.iter().filter_map(|number| {
            Some(Rivalry {
                counts: self.anti_affinity.domains(*number)?,
                side: Side::Others(*number),
            })
        });
        own.map(|counts| Rivalry {
            counts,
            side: Side::Group,
        })
        .chain(of_others)
    }

    fn concerns(&self, rivalry: Rivalry<'_, '_>, pod: &Pod) -> bool {
        match rivalry.side {
            Side::Group => domains::matches(self.snapshot, &rivalry.counts.term, pod),
            Side::Others(_) => terms::required_anti_affinity(pod::spec(pod))
                .iter()
                .any(|term| PodTerm::of_affinity(term, pod) == rivalry.counts.term),
        }
    }

    fn stored_rivals(&self, rivalry: Rivalry<'a, '_>) -> PodsByDomain<'a> {
        let rivals: Vec<Placed<'a>> = match rivalry.side {
            Side::Group => domains::matching_pods(self.snapshot, &self.node_infos, &[], &rivalry.counts.term),
            Side::Others(number) => self
                .anti_affinity
                .nodes_with(number)
                .filter_map(|node| node_info::find(&self.node_infos, node))
                .flat_map(|node_index| {
                    let running = self.node_infos[node_index].running_pods().iter();
                    running.map(move |held| (&**held.pod, node_index))
                })
                .filter(|(pod, _)| self.concerns(rivalry, pod))
                .collect(),
        };
        let mut by_domain = PodsByDomain::new();
        for (pod, node_index) in rivals {
            if let Some(domain) = rivalry.counts.domain_of(self.node_infos[node_index].node) {
                by_domain.entry(domain).or_default().push(pod);
            }
        }
        by_domain
    }
}
