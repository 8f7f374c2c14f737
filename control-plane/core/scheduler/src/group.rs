//! Pods with equal requirements, and what a batch computes once for all of them.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;

use bosun_core::kinds::named_node;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod};

use super::domains::{Domains, Placed};
use super::filters::{self, Objection};
use super::node_info::{self, NodeInfo};
use super::pod_end::PodEnd;
use super::pod_requirements::PodRequirements;
use super::reservation::Window;
use super::scores;
use super::topology_counts::TopologyCounts;

/// Pods with equal requirements.
pub(crate) struct Group<'a> {
    pub(crate) requirements: PodRequirements<'a>,
    /// The nodes that can only be ruled out by a lack of room or by other pods, in the order of their indexes.
    pub(crate) fits: Vec<Fit>,
    /// Why the other nodes are not suitable, and how many for each reason.
    pub(crate) objections: BTreeMap<Objection, usize>,
    /// The counts for the affinity and spread rules, if the pods have any.
    pub(crate) topology_counts: Option<TopologyCounts<'a>>,
    /// Why no node is suitable, and how many pods the batch had assigned when this was found.
    pub(crate) unschedulable: Option<(String, usize)>,
    /// Preemption would help on no node.
    pub(crate) preemption_is_futile: bool,
    /// The last gang of such pods that has found no room.
    pub(crate) gang_miss: Option<GangMiss>,
    /// How many pods and gangs were noted for a reservation, by namespace and number of pods.
    pub(crate) blocked: BTreeMap<(&'a str, usize), usize>,
    /// So many such pods, or more, do not fit at once beside the pods that never end.
    pub(crate) hopeless_from: usize,
    /// The rivals in the snapshot, for each of its own anti-affinity terms and then each of `kept_away_by`. Read only for reservations.
    pub(crate) rivals: Vec<OnceCell<PodsByDomain<'a>>>,
    /// Where reservations of rivals keep the pods away.
    pub(crate) exclusions: Vec<Exclusion<'a>>,
}

/// Pods by the value of a topology label of their nodes.
pub(crate) type PodsByDomain<'a> = BTreeMap<&'a str, Vec<&'a Pod>>;

/// The topology domains that a reservation closes to a group by anti-affinity.
pub(crate) struct Exclusion<'a> {
    pub(crate) domains: Domains<'a>,
    pub(crate) window: Window,
}

/// Why there is no room for so many pods at once or more, if they end at this time or later.
pub(crate) struct GangMiss {
    pub(crate) pods: usize,
    pub(crate) end: PodEnd,
    pub(crate) lack: String,
}

/// A node that may be suitable.
pub(crate) struct Fit {
    pub(crate) node_index: usize,
    /// The part of its score that cannot change while the batch runs.
    pub(crate) lasting_score: i64,
    /// The last result of [`Fit::room`], and the node's change count at that time.
    found: Cell<Option<(u32, Option<i64>)>>,
}

impl Fit {
    /// The part of the score that depends on the node's load; `None` when it has no room. Computed again only after a
    /// change of the node: a batch compares a hundred nodes for each pod, and changes one.
    pub(crate) fn room(&self, requirements: &PodRequirements<'_>, node_info: &NodeInfo<'_>) -> Option<i64> {
        if let Some((changes, room)) = self.found.get()
            && changes == node_info.changes
        {
            return room;
        }
        let room = filters::has_room(requirements, node_info).then(|| scores::load(requirements, node_info));
        self.found.set(Some((node_info.changes, room)));
        room
    }
}

impl<'a> Group<'a> {
    pub(crate) fn new(
        snapshot: &'a Snapshot,
        node_infos: &[NodeInfo<'a>],
        placed: &[Placed<'a>],
        requirements: PodRequirements<'a>,
    ) -> Self {
        let possible = possible_nodes(node_infos, &requirements);
        let mut fits = Vec::with_capacity(possible.len());
        let mut objections: BTreeMap<Objection, usize> = BTreeMap::new();
        if possible.len() < node_infos.len() {
            objections.insert(filters::NOT_SELECTED, node_infos.len() - possible.len());
        }
        let fits_open_nodes = requirements.fit_open_nodes();
        // The same for all of them, because it depends on labels and taints.
        let mut score_of_open = None;
        for node_index in possible {
            let node_info = &node_infos[node_index];
            let lasting_score = if fits_open_nodes && node_info.is_open {
                *score_of_open.get_or_insert_with(|| scores::lasting(&requirements, node_info))
            } else if let Some(reason) = filters::explain_lasting(&requirements, node_info.node) {
                *objections.entry(reason).or_default() += 1;
                continue;
            } else {
                scores::lasting(&requirements, node_info)
            };
            fits.push(Fit {
                node_index,
                lasting_score,
                found: Cell::new(None),
            });
        }
        let topology_counts = requirements.topology_rules.as_ref().map(|topology_rules| {
            TopologyCounts::new(snapshot, node_infos, placed, &requirements, topology_rules)
        });
        let own_terms = topology_counts
            .as_ref()
            .map_or(0, |counts| counts.anti_affinity.len());
        Self {
            rivals: vec![OnceCell::new(); own_terms + requirements.kept_away_by.len()],
            exclusions: Vec::new(),
            requirements,
            fits,
            objections,
            topology_counts,
            unschedulable: None,
            preemption_is_futile: false,
            gang_miss: None,
            blocked: BTreeMap::new(),
            hopeless_from: usize::MAX,
        }
    }

    /// Whether the node is among `fits`.
    pub(crate) fn may_use(&self, node_index: usize) -> bool {
        self.fits
            .binary_search_by_key(&node_index, |fit| fit.node_index)
            .is_ok()
    }

    /// The windows of the reservations that close the node to the group.
    pub(crate) fn exclusions_at(&self, node: &Node) -> impl Iterator<Item = Window> {
        let here = self
            .exclusions
            .iter()
            .filter(move |exclusion| exclusion.domains.has_pods_at(node));
        here.map(|exclusion| exclusion.window)
    }

    /// Whether any reservation closes the node to the group.
    pub(crate) fn is_excluded_from(&self, node: &Node) -> bool {
        self.exclusions_at(node).next().is_some()
    }

    /// Forgets that single pods have found no room, because the batch has released some.
    pub(crate) fn forget_findings(&mut self) {
        self.unschedulable = None;
        self.preemption_is_futile = false;
    }

    /// Whether other pods can rule a node out, by this group's affinity and spread rules or by their anti-affinity.
    pub(crate) fn depends_on_others(&self) -> bool {
        self.topology_counts.is_some() || !self.requirements.kept_away_by.is_empty()
    }

    /// Whether it is known that no node is suitable, after the batch has assigned this many pods. Room only shrinks
    /// during a batch, so the finding stays true. With affinity or spread rules, each assigned pod may make a node
    /// suitable.
    pub(crate) fn is_known_unschedulable(&self, placed: usize) -> bool {
        let found = self.unschedulable.as_ref();
        found.is_some_and(|(_, placed_then)| self.topology_counts.is_none() || *placed_then == placed)
    }
}

/// All nodes, or the one that the affinity names. A DaemonSet has such a pod for each node, each with requirements of its
/// own, so comparing all nodes for each would take long in a large cluster.
fn possible_nodes(node_infos: &[NodeInfo<'_>], requirements: &PodRequirements<'_>) -> Vec<usize> {
    match requirements.node_affinity.and_then(named_node::of_affinity) {
        None => (0..node_infos.len()).collect(),
        Some(name) => node_info::find(node_infos, name).into_iter().collect(),
    }
}
