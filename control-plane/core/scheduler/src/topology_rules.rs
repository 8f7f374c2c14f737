//! The rules of a pod about where other pods are.

use bosun_core::kinds::pod;
use bosun_core::kinds::pod::terms::{self, PodTerm};
use bosun_proto::Resource;
use bosun_proto::core_v1::{Pod, TopologySpreadConstraint};

/// Pod affinity, anti-affinity and topology spread constraints of one pod.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TopologyRules {
    /// Required affinity: a pod that matches all of these terms must be in the domain already.
    pub(crate) affinity_terms: Vec<PodTerm>,
    /// The pod matches its own affinity terms. The first such pod may go to any domain.
    pub(crate) may_be_first: bool,
    /// Required anti-affinity: no pod that matches one of these terms may be in the domain.
    pub(crate) anti_affinity: Vec<PodTerm>,
    /// Preferred affinity and anti-affinity: the weight, positive or negative, of each matching pod in the domain.
    pub(crate) preferred: Vec<(i64, PodTerm)>,
    /// Topology spread constraints.
    pub(crate) spread: Vec<SpreadRule>,
}

/// One topology spread constraint.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SpreadRule {
    /// Which pods are counted.
    pub(crate) term: PodTerm,
    /// Whether the pod itself is one of them: 1 or 0.
    pub(crate) itself: i64,
    /// The largest allowed difference to the domain with the fewest pods.
    pub(crate) skew_max: i64,
    /// With fewer domains than this, the lowest count is taken as zero.
    pub(crate) domains_min: usize,
    /// True for DoNotSchedule; otherwise the constraint is a preference.
    pub(crate) is_required: bool,
    /// Nodes that the pod's node affinity and selector rule out do not count.
    pub(crate) honors_affinity: bool,
    /// Nodes whose taints the pod does not tolerate do not count.
    pub(crate) honors_taints: bool,
}

impl TopologyRules {
    /// `None` for nearly all pods: those without such rules.
    pub(crate) fn of(pod: &Pod) -> Option<Self> {
        let spec = pod::spec(pod);
        if !terms::depends_on_other_pods(spec) {
            return None;
        }
        let affinity = spec.affinity.as_deref();
        let with = affinity.and_then(|affinity| affinity.pod_affinity.as_ref());
        let without = affinity.and_then(|affinity| affinity.pod_anti_affinity.as_ref());
        let meant = |term: &_| PodTerm::of_affinity(term, pod);
        let affinity_terms: Vec<PodTerm> = with
            .map_or(&[][..], |it| {
                &it.required_during_scheduling_ignored_during_execution
            })
            .iter()
            .map(meant)
            .collect();
        let welcome = with.map_or(&[][..], |it| {
            &it.preferred_during_scheduling_ignored_during_execution
        });
        let unwelcome = without.map_or(&[][..], |it| {
            &it.preferred_during_scheduling_ignored_during_execution
        });
        let weighted = welcome
            .iter()
            .map(|it| (1, it))
            .chain(unwelcome.iter().map(|it| (-1, it)));
        let preferred = weighted.filter_map(|(sign, weighted)| {
            let term = weighted.pod_affinity_term.as_ref()?;
            Some((sign * i64::from(weighted.weight), meant(term)))
        });
        Some(Self {
            may_be_first: affinity_terms.iter().all(|term| matches_itself(term, pod)),
            affinity_terms,
            anti_affinity: terms::required_anti_affinity(spec).iter().map(meant).collect(),
            preferred: preferred.collect(),
            spread: spec
                .topology_spread_constraints
                .iter()
                .map(|constraint| SpreadRule::of(constraint, pod))
                .collect(),
        })
    }
}

impl SpreadRule {
    fn of(constraint: &TopologySpreadConstraint, pod: &Pod) -> Self {
        let term = PodTerm::of_spread(constraint, pod);
        let least = constraint.min_domains.unwrap_or(1);
        Self {
            itself: i64::from(term.selects(pod)),
            term,
            skew_max: i64::from(constraint.max_skew),
            domains_min: usize::try_from(least).unwrap_or(1),
            is_required: constraint.when_unsatisfiable == "DoNotSchedule",
            // The defaults differ. Source: Kubernetes' node inclusion policies.
            honors_affinity: constraint.node_affinity_policy.as_deref() != Some("Ignore"),
            honors_taints: constraint.node_taints_policy.as_deref() == Some("Honor"),
        }
    }
}

/// Compares the pod's own namespace by name only. A term that matches it through a namespace selector is rare, and
/// then another pod has to be scheduled first.
fn matches_itself(term: &PodTerm, pod: &Pod) -> bool {
    term.reaches(&pod.metadata().namespace, |_| None) && term.selects(pod)
}
