//! One batch: finds the best node for each pod, taking into account the pods that the batch has assigned already.

mod backfill;
pub(crate) mod decisions;
mod gangs;
mod handover;
mod holders;
mod nomination;
mod outlook;
pub(crate) mod placeholders;
pub(crate) mod prefetch;
mod preview;
mod provisioning;
mod reservations;
mod rivals;
mod trial;

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::admission::node_loss_policy;
use bosun_core::kinds::job::gang;
use bosun_core::kinds::{self, pod};
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes::{TakenStorage, ephemeral};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;
use decisions::Decision;
use gangs::GangState;
use reservations::Reservations;
use trial::Assignment;

use super::anti_affinity::AntiAffinity;
use super::budgets::Budgets;
use super::chunks::Chunk;
use super::domains::Placed;
use super::filters::{self, Objection};
use super::group::{Fit, Group};
use super::node_info::{self, NodeInfo};
use super::pod_requirements::PodRequirements;
use super::preemption::{self, Victims};
use super::preemption_preview::PreemptionPreview;
use super::siblings::Owners;
use super::standing::{Standing, Standings};
use super::topology_filters;
use super::{pod_plans, preassigned, priority, scores};

/// The best of this many suitable nodes is taken. The search starts at a different node for each pod. So a pod costs
/// no more in a cluster of thousands of nodes; in smaller clusters all nodes are compared.
const CANDIDATES_MAX: usize = 100;

/// The state of a batch.
pub(crate) struct Batch<'a> {
    snapshot: &'a Snapshot,
    now: Time,
    node_infos: Vec<NodeInfo<'a>>,
    standings: Standings<'a>,
    groups: Vec<Group<'a>>,
    /// The numbers of the groups, by their requests of CPU and memory and their standing.
    groups_by_size: BTreeMap<(i128, i128, Standing), Vec<usize>>,
    /// The pod that was tried last, and its group.
    latest: Option<(&'a Pod, usize)>,
    /// The chunk that the pod before belongs to.
    chunk: Option<Chunk<'a>>,
    owners: Owners<'a>,
    /// The pods that the batch has assigned, in this order.
    placed: Vec<Placed<'a>>,
    anti_affinity: AntiAffinity<'a>,
    /// The volumes on each node, with those of these pods.
    taken_storage: TakenStorage,
    /// By the uid of the Job.
    gangs: BTreeMap<&'a str, GangState>,
    reservations: Reservations<'a>,
    /// The plans that write or note something.
    pub(crate) decisions: Vec<Decision<'a>>,
    /// How many of them only say why a pod waits.
    explanations: usize,
    /// When to handle keys again, by their position.
    pub(crate) requeue_at: BTreeMap<usize, Time>,
}

impl<'a> Batch<'a> {
    /// A batch for questions that do not depend on the order of the queue.
    pub(crate) fn new(snapshot: &'a Snapshot, now: Time) -> Self {
        Self::with_standings(snapshot, Standings::default(), now)
    }

    pub(crate) fn with_standings(snapshot: &'a Snapshot, standings: Standings<'a>, now: Time) -> Self {
        Self {
            snapshot,
            now,
            node_infos: node_info::all(snapshot, &standings),
            standings,
            groups: Vec::new(),
            groups_by_size: BTreeMap::new(),
            latest: None,
            chunk: None,
            owners: Owners::default(),
            placed: Vec::new(),
            anti_affinity: AntiAffinity::new(snapshot),
            taken_storage: TakenStorage::default(),
            gangs: BTreeMap::new(),
            reservations: Reservations::default(),
            explanations: 0,
            decisions: Vec::new(),
            requeue_at: BTreeMap::new(),
        }
    }

    /// Accepts a pod that was created with a node name there, lets it wait, or fails it.
    pub(crate) fn admit(&mut self, asked_by: usize, pod: &'a Arc<Pod>) {
        // Garbage collection handles pods whose node does not exist.
        if let Some(node_index) = node_info::find(&self.node_infos, &pod::spec(pod).node_name) {
            let node_info = &mut self.node_infos[node_index];
            match preassigned::admit(self.snapshot, node_info, &mut self.taken_storage, pod, self.now) {
                Ok(plan) => self.record(asked_by, pod, plan),
                Err(why) => self.leave_waiting(asked_by, &[pod], &why),
            }
        }
    }

    /// Finds the best node for a pod, or for each pod of its gang, or says why there is none. Returns how many pods get a node.
    pub(crate) fn place(&mut self, asked_by: usize, pod: &'a Arc<Pod>) -> usize {
        let before = self.placed.len();
        let gang = gang::job_uid(pod).map(|job| {
            let state = self
                .gangs
                .get(job)
                .copied()
                .unwrap_or_else(|| self.place_gang(asked_by, job));
            self.gangs.insert(job, state);
            state
        });
        match gang {
            None | Some(GangState::Running) => self.place_alone(asked_by, pod),
            Some(GangState::Starting) => self.requeue(asked_by, self.now),
            Some(GangState::Waiting) => {}
        }
        (before..self.placed.len()).for_each(|number| self.note_start(self.placed[number]));
        self.placed.len() - before
    }

    /// Whether a host process has one of the pod's containerPorts on a node that the pod could have otherwise.
    pub(crate) fn lacks_process_port(&mut self, pod: &'a Pod) -> bool {
        let group = self.group_of(pod);
        let Group {
            requirements, fits, ..
        } = &self.groups[group];
        let mut taken = fits
            .iter()
            .filter_map(|fit| filters::taken_port(requirements, &self.node_infos[fit.node_index]));
        requirements.volumes.problem().is_none() && taken.any(|port| port.is_of_process())
    }

    fn place_alone(&mut self, asked_by: usize, pod: &'a Arc<Pod>) {
        let nominated = self.release(pod);
        let group = self.group_of(pod);
        while let Some(node_index) = self.node_now(group, pod) {
            if let Some(blocked) = self.take_overtaken(group, node_index) {
                self.reserve_against(&blocked, pod);
                continue;
            }
            let assignment = Assignment {
                pod,
                group,
                node_index,
            };
            self.assign(assignment);
            if self.await_provisioners(asked_by, &[assignment]) {
                return;
            }
            let mut plan = self.bind(assignment);
            plan.writes.extend(self.volumes_on(group, pod, node_index));
            return self.record_binding(asked_by, assignment, plan);
        }
        self.wait(asked_by, group, pod, nominated);
    }

    /// A node on which the pod can start now.
    fn node_now(&mut self, group: usize, pod: &'a Pod) -> Option<usize> {
        if self.groups[group].is_known_unschedulable(self.placed.len()) {
            return self.gap_for(group, pod);
        }
        self.node_for(group, pod).or_else(|| self.gap_for(group, pod))
    }

    fn bind(&self, assignment: Assignment<'a>) -> Plan {
        let Assignment {
            pod,
            group,
            node_index,
        } = assignment;
        let (volumes, chosen) = (
            &self.groups[group].requirements.volumes,
            &self.node_infos[node_index],
        );
        let on_node_loss = node_loss_policy::choose(self.snapshot, pod, volumes, chosen.node);
        pod_plans::bind(self.snapshot, pod, chosen.name(), Some(on_node_loss))
    }

    /// The writes by which the pod's claims get their volumes on this node.
    fn volumes_on(&mut self, group: usize, pod: &Pod, node_index: usize) -> Vec<Write> {
        let volumes = &self.groups[group].requirements.volumes;
        if volumes.is_empty() {
            return Vec::new();
        }
        let node_info = &self.node_infos[node_index];
        let new_bytes = volumes.new_bytes(node_info.node);
        if new_bytes > 0 {
            self.taken_storage.add(self.snapshot, node_info.name(), new_bytes);
        }
        volumes.writes(pod, node_info.node, self.now)
    }

    /// The owner whose pods are to be spread over the nodes; `None` with a single node.
    fn spread_by(&self, pod: &'a Pod) -> Option<&'a str> {
        let owner = kinds::controller_of(pod.metadata()).filter(|_| self.node_infos.len() > 1)?;
        Some(&owner.uid)
    }

    fn group_of(&mut self, pod: &'a Pod) -> usize {
        self.group_with(pod, self.standings.of(pod))
    }

    fn group_with(&mut self, pod: &'a Pod, standing: Standing) -> usize {
        let kept_away_by = self.anti_affinity.against(&self.node_infos, pod);
        // Pods that were created together share their spec in memory, so most belong to the group of the pod before
        // them.
        if let Some((before, group)) = self.latest
            && shares_spec(before, pod)
            && self.groups[group].requirements.standing == standing
            && self.groups[group].requirements.topology_rules.is_none()
            && self.groups[group].requirements.kept_away_by == kept_away_by
        {
            return group;
        }
        let mut requirements = PodRequirements::of(self.snapshot, pod, kept_away_by, &self.taken_storage);
        if standing != Standing::ORDINARY {
            // The standing must not take the pod past a higher priority of its own namespace.
            requirements.preempts_in = Some(&pod.metadata().namespace);
            requirements.standing = standing;
        }
        let size = (requirements.requests.cpu, requirements.requests.memory, standing);
        let alike = self.groups_by_size.entry(size).or_default();
        let known = alike
            .iter()
            .copied()
            .find(|group| self.groups[*group].requirements == requirements);
        let group = known.unwrap_or_else(|| {
            alike.push(self.groups.len());
            let group = Group::new(self.snapshot, &self.node_infos, &self.placed, requirements);
            self.groups.push(group);
            self.groups.len() - 1
        });
        if known.is_none() {
            self.exclude_new_group(group);
        }
        self.latest = Some((pod, group));
        group
    }

    /// The node of the pod before, if both belong to a chunk; otherwise the best one.
    fn node_for(&mut self, number: usize, pod: &'a Pod) -> Option<usize> {
        if let Some(chunk) = &mut self.chunk
            && let Some(node_index) = chunk.take(pod, (number, &self.groups[number]), &self.node_infos)
        {
            return Some(node_index);
        }
        let best = self.best_node(number, pod)?;
        let best = self.prefetched_node(number, pod, best).unwrap_or(best);
        let group = &self.groups[number];
        let fit = group.fits.partition_point(|fit| fit.node_index < best);
        self.chunk = Chunk::begin(self.snapshot, pod, (number, group), fit, self.placed.len());
        Some(best)
    }

    /// The node with the best score. A hash decides between equal scores, so that equal nodes get pods in turn.
    fn best_node(&mut self, group: usize, pod: &'a Pod) -> Option<usize> {
        let owner = self.spread_by(pod);
        let siblings = owner.map(|owner| &*self.owners.of(self.snapshot, &self.node_infos, owner));
        let group = &self.groups[group];
        let hash = hash(&pod.metadata().uid);
        let (before, after) = group.fits.split_at(start(group, hash));
        // False for nearly all pods, and checked for a hundred nodes per pod.
        let depends_on_others = group.depends_on_others();
        // With affinity or spread rules, perhaps only one node is suitable, so all are searched.
        let mut candidates_left = if group.topology_counts.is_some() {
            usize::MAX
        } else {
            CANDIDATES_MAX
        };
        let mut best = None;
        // Two loops, as a chain of iterators takes half as many instructions again.
        'search: for fits in [after, before] {
            for fit in fits {
                if candidates_left == 0 {
                    break 'search;
                }
                let node_info = &self.node_infos[fit.node_index];
                let Some(load) = fit.room(&group.requirements, node_info) else {
                    continue;
                };
                if depends_on_others && explain_topology(&self.anti_affinity, group, node_info).is_some() {
                    continue;
                }
                candidates_left -= 1;
                let siblings = siblings.map_or((0, 0), |siblings| siblings.at(fit.node_index));
                let near = group.topology_counts.as_ref();
                let score = fit.lasting_score
                    + load
                    + scores::spread(siblings)
                    + near.map_or(0, |topology_counts| scores::topology(topology_counts, node_info));
                best = best.max(Some((score, mix(hash, fit.node_index), fit.node_index)));
            }
        }
        best.map(|(_, _, node_index)| node_index)
    }

    /// Nominates the pod to the node where the least important pods are preempted for it, or says why it waits.
    fn wait(&mut self, asked_by: usize, group: usize, pod: &'a Arc<Pod>, nominated: Option<usize>) {
        let again_at = preemption::next_preemption_at(pod, self.now);
        let for_claims = self.victims_of_handover(group, nominated, again_at.is_none());
        let found = for_claims.or_else(|| self.victims(group, pod, nominated, again_at.is_none()));
        if let Some((node_index, victims)) = found {
            let message = self.why_not(group);
            let plan = self.preempt(pod, node_index, &victims.pods, &message);
            return self.record(asked_by, pod, plan);
        }
        if let Some(at) = again_at {
            self.requeue(asked_by, at);
        }
        let message = self.why_not(group);
        self.reserve_or_wait(asked_by, &[pod], group, &message);
    }

    fn preempt(
        &mut self,
        pod: &'a Arc<Pod>,
        node_index: usize,
        victims: &[&Arc<Pod>],
        message: &str,
    ) -> Plan {
        self.node_infos[node_index].reserve(pod, self.standings.of(pod).reserving());
        self.node_infos[node_index].toggle_ending(victims);
        let node = self.node_infos[node_index].name();
        let mut plan = pod_plans::unschedulable(pod, message, node, !victims.is_empty(), self.now);
        pod_plans::preempt(&mut plan, pod, node, victims, self.now);
        plan
    }

    /// The node where the fewest and least important pods would be preempted, and these pods. If the pod may not
    /// preempt any, only nodes count where pods that are terminating already leave enough room.
    fn victims(
        &mut self,
        group: usize,
        pod: &Pod,
        nominated: Option<usize>,
        may_end_others: bool,
    ) -> Option<(usize, Victims<'a>)> {
        let group = &mut self.groups[group];
        let lowest = priority::lowest_priority(self.snapshot)?;
        if group.preemption_is_futile
            || !group.requirements.may_preempt
            || lowest >= group.requirements.priority
            || (lowest.cluster == group.requirements.priority.cluster
                && group.requirements.preempts_in.is_none())
        {
            return None;
        }
        let budgets = Budgets::of(self.snapshot);
        let on = |fit: &Fit| {
            let node_info = &self.node_infos[fit.node_index];
            if group.is_excluded_from(node_info.node) {
                return None;
            }
            let others = PreemptionPreview::new(
                self.snapshot,
                &self.anti_affinity,
                group,
                (fit.node_index, node_info.node),
            );
            let victims = Victims::on(node_info, &group.requirements, &budgets, others)?;
            Some((fit.node_index, victims))
        };
        // A pod that waits on a node for others to terminate stays nominated there.
        let waits_there = group.fits.iter().find(|fit| Some(fit.node_index) == nominated);
        if let Some(found) = waits_there.and_then(on)
            && found.1.pods.is_empty()
        {
            return Some(found);
        }
        let start = start(group, hash(&pod.metadata().uid));
        let (before, after) = group.fits.split_at(start);
        let mut helped = after.iter().chain(before).filter_map(on).take(CANDIDATES_MAX);
        if !may_end_others {
            return helped.find(|(_, victims)| victims.pods.is_empty());
        }
        let best = helped.reduce(|best, next| {
            if next.1.cost_less_than(&best.1) {
                next
            } else {
                best
            }
        });
        group.preemption_is_futile = best.is_none();
        best
    }

    fn why_not(&mut self, group: usize) -> String {
        let placed = self.placed.len();
        if !self.groups[group].is_known_unschedulable(placed) {
            let message = self.explain(&self.groups[group]);
            self.groups[group].unschedulable = Some((message, placed));
        }
        let said = self.groups[group].unschedulable.as_ref();
        said.map(|(message, _)| message.clone()).unwrap_or_default()
    }

    fn explain(&self, group: &Group<'_>) -> String {
        let (nodes, volumes) = (self.node_infos.len(), &group.requirements.volumes);
        if let Some(problem) = volumes.problem() {
            return format!("0/{nodes} nodes are available: {problem}.");
        }
        let mut reasons = group.objections.clone();
        for fit in &group.fits {
            let node_info = &self.node_infos[fit.node_index];
            let mut objections = filters::explain_room(&group.requirements, node_info);
            if objections.is_empty() {
                objections.extend(explain_topology(&self.anti_affinity, group, node_info));
            }
            for reason in objections {
                *reasons.entry(reason).or_default() += 1;
            }
        }
        let message = pod_plans::message(nodes, &reasons);
        match volumes.awaited_node(self.snapshot) {
            Some(awaited) => format!("{message} {awaited}"),
            None => message,
        }
    }
}

fn shares_spec(one: &Pod, other: &Pod) -> bool {
    let specs = one.spec.as_ref().zip(other.spec.as_ref());
    specs.is_some_and(|(one, other)| one.is_same(other))
        // Requirements also follow from the namespace.
        && one.metadata().namespace == other.metadata().namespace
        // Each pod has its own claims for such volumes.
        && !ephemeral::is_in(one)
}

/// Why other pods rule the node out, by their presence or by their reservations.
fn explain_topology(
    anti_affinity: &AntiAffinity<'_>,
    group: &Group<'_>,
    node_info: &NodeInfo<'_>,
) -> Option<Objection> {
    explain_neighbours(anti_affinity, group, node_info).or_else(|| {
        let is_excluded = group.is_excluded_from(node_info.node);
        is_excluded
            .then_some("node(s) were reserved for a pod that anti-affinity keeps apart from this one".into())
    })
}

/// Why pods with a node rule the node out: by this pod's affinity and spread rules, or by their anti-affinity.
fn explain_neighbours(
    anti_affinity: &AntiAffinity<'_>,
    group: &Group<'_>,
    node_info: &NodeInfo<'_>,
) -> Option<Objection> {
    let topology_counts = group.topology_counts.as_ref();
    topology_counts
        .and_then(|topology_counts| topology_filters::explain(topology_counts, node_info.node))
        .or_else(|| {
            let terms = group.requirements.kept_away_by.iter().map(|number| (*number, 0));
            let is_forbidden = anti_affinity.forbid(&terms.collect(), node_info.node);
            is_forbidden.then_some("node(s) didn't satisfy existing pods anti-affinity rules".into())
        })
}

/// Where in the list of a group's nodes the search starts.
fn start(group: &Group<'_>, hash: u64) -> usize {
    usize::try_from(hash % group.fits.len().max(1) as u64).unwrap_or(0)
}

/// A hash that is the same on every machine and in every version (FNV-1a).
fn hash(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// A different number for each node, in a different order for each pod.
fn mix(hash: u64, node_index: usize) -> u64 {
    let bits = (hash ^ node_index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    bits ^ (bits >> 32)
}
