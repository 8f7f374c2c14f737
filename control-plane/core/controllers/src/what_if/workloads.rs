//! What has become of each workload in a trial, and why.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_core::admission::review::{self, Operation, Request};
use bosun_core::kinds::{age, controller_of, job, persistent_volume_claim, pod};
use bosun_core::problems::{self, replicas};
use bosun_core::state::Snapshot;
use bosun_core::volumes::{ClaimFacts, provisioning};
use bosun_proto::apps_v1::Deployment;
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};
use bosun_proto::previews_v1::NodeLossEffect;
use bosun_proto::volumes::claims_of;
use bosun_proto::{Key, Kind, Object, Resource};
use bosun_scheduler::SuitableNodes;

use super::trial::Trial;
use super::{Outcome, WhatIf};
use crate::controller::as_field;

/// A message names at most this many nodes or workloads.
const NAMED_MAX: usize = 3;

/// A workload that has lost pods.
pub(super) struct Workload {
    /// How many pods it needs on living nodes to be as well as before.
    needed: usize,
    /// Its pods that were on the dead nodes, or were ended on others.
    pub(super) lost: Vec<Arc<Pod>>,
    /// How many seconds after the death it has had enough pods again; `None` while it lacks some.
    pub(super) whole_after: Option<i32>,
    /// A replacement has found no node at first, or no place in a quota.
    has_waited: bool,
}

/// The Deployment, Job or set of the pod. A pod without any of them stands for itself.
pub(super) fn workload_of(snapshot: &Snapshot, found: &Pod) -> Key {
    let owner = controller_of(found.metadata()).and_then(|owner| snapshot.by_uid(&owner.uid));
    match owner {
        Some(set @ Object::ReplicaSet(_)) => snapshot
            .controller::<Deployment>(set.metadata())
            .map_or_else(|| set.key(), |deployment| deployment.key()),
        Some(
            owner @ (Object::Job(_)
            | Object::StatefulSet(_)
            | Object::ReplicationController(_)
            | Object::DaemonSet(_)),
        ) => owner.key(),
        Some(_) | None => found.key(),
    }
}

impl Workload {
    pub(super) fn before(snapshot: &Snapshot, key: &Key) -> Self {
        let needed = snapshot.get(key).map_or(0, |object| {
            let has_node = |found: &&Arc<Pod>| {
                pod::is_active(found) && !pod::spec(found).node_name.is_empty() && !pod::is_node_silent(found)
            };
            let placed = replicas::pods(snapshot, object).filter(has_node).count().max(1);
            match object {
                Object::Job(_) | Object::Pod(_) => placed,
                // A rollout may have surplus pods.
                _ => placed.min(replicas::wanted(object)),
            }
        });
        Self {
            needed,
            lost: Vec::new(),
            whole_after: None,
            has_waited: false,
        }
    }

    pub(super) fn take_stock(&mut self, trial: &Trial<'_>, snapshot: &Snapshot, key: &Key, seconds: i32) {
        let pods = || {
            snapshot
                .get(key)
                .into_iter()
                .flat_map(|object| replicas::pods(snapshot, object))
        };
        let is_whole = pods()
            .filter(|found| trial.is_placed(found))
            .take(self.needed)
            .count()
            == self.needed;
        let is_not_given_up =
            |found: &Arc<Pod>| pod::is_active(found) && trial.dead.contains(&*pod::spec(found).node_name);
        self.has_waited |=
            !is_whole && (pods().any(|found| pod::needs_node(found)) || !pods().any(is_not_given_up));
        self.whole_after = is_whole.then(|| self.whole_after.unwrap_or(seconds));
    }
}

/// The effects on all workloads that the answer may name. The `unlucky` ones have lacked pods in trials with another order.
pub(super) fn effects(
    question: &WhatIf<'_>,
    trial: &Trial<'_>,
    unlucky: &BTreeSet<Key>,
) -> Vec<NodeLossEffect> {
    let reading = Reading {
        question,
        trial,
        after: trial.snapshot(),
    };
    let shown = trial
        .workloads
        .iter()
        .filter(|(key, _)| (question.shows)(key.kind, &key.namespace));
    // Which of the waiting pods gets what others leave depends on details, such as the names of new pods.
    let is_short = trial
        .workloads
        .values()
        .any(|workload| workload.whole_after.is_none());
    let shares_shortage =
        |key: &Key, workload: &Workload| is_short && workload.has_waited && !trial.victims.contains_key(key);
    let effect = |(key, workload): (&Key, &Workload)| {
        let mut effect = match workload.whole_after {
            Some(_) if unlucky.contains(key) || shares_shortage(key, workload) => Outcome::Competes
                .effect_on(
                    key,
                    "it runs again only if no other replacement takes its place first",
                ),
            Some(_) => reading.moved(key),
            None => reading.stuck(key, workload),
        };
        if trial.victims.values().any(|victims| victims.contains(key)) {
            effect.message = format!("it is preempted; {}", effect.message);
        }
        let before = workload
            .lost
            .iter()
            .filter(|lost| before_loss(question, lost).is_some());
        NodeLossEffect {
            pods: as_field(before.count()),
            seconds: workload
                .whole_after
                .filter(|_| effect.outcome != Outcome::FitsNowhere.word()),
            ..effect
        }
    };
    shown.map(effect).filter(|effect| effect.pods > 0).collect()
}

struct Reading<'a> {
    question: &'a WhatIf<'a>,
    trial: &'a Trial<'a>,
    after: Snapshot,
}

impl Reading<'_> {
    fn pods(&self, key: &Key) -> impl Iterator<Item = &Arc<Pod>> {
        self.after
            .get(key)
            .into_iter()
            .flat_map(|object| replicas::pods(&self.after, object))
    }

    fn moved(&self, key: &Key) -> NodeLossEffect {
        let was_placed = |found: &Pod| {
            before_loss(self.question, found).is_some_and(|earlier| self.trial.is_placed(earlier))
        };
        let new = self
            .pods(key)
            .filter(|found| self.trial.is_placed(found) && !was_placed(found));
        let new: Vec<&Arc<Pod>> = new.collect();
        let mut needed = new
            .first()
            .into_iter()
            .flat_map(|found| pod::settings_needed_by(found));
        if let Some(missing) = needed.find(|setting| self.after.get(setting).is_none()) {
            let message = format!("its new pods cannot start, because {missing} does not exist");
            return Outcome::FitsNowhere.effect_on(key, message);
        }
        let nodes: BTreeSet<&String> = new.iter().map(|found| &pod::spec(found).node_name).collect();
        let mut message = match nodes.len() {
            0 => "it has enough pods on other nodes".to_owned(),
            count => format!(
                "it runs again, for example on {}",
                listing(nodes.into_iter().cloned(), count)
            ),
        };
        if let Some(path) = new.first().and_then(|found| written_host_path(found)) {
            message = format!("{message}, without the files in its hostPath {path}");
        }
        let mut outcome = Outcome::Moves;
        if let Some(victims) = self.trial.victims.get(key) {
            let shown = victims
                .iter()
                .filter(|victim| (self.question.shows)(victim.kind, &victim.namespace));
            message = format!(
                "{message}, and preempts {}",
                listing(shown.map(ToString::to_string), victims.len())
            );
            outcome = Outcome::Preempts;
        }
        let new_pod = Key::new(Kind::Pod, &key.namespace, "");
        let request = Request::named(
            Operation::Create,
            &new_pod,
            Kind::Pod.api_version(),
            Kind::Pod.info().plural,
        );
        if review::concerns(&self.after, &request) {
            message += ", if the admission webhooks and policies allow its new pods";
            outcome = Outcome::MayMove;
        }
        outcome.effect_on(key, message)
    }

    fn stuck(&self, key: &Key, workload: &Workload) -> NodeLossEffect {
        let active = || self.pods(key).filter(|found| pod::is_active(found));
        let unplaced: Vec<_> = active().filter(|found| !self.trial.is_placed(found)).collect();
        if let Some(effect) = self.without_data(key, &unplaced) {
            return effect;
        }
        let object = self.after.get(key);
        let problem = || {
            object
                .and_then(|object| problems::of(&self.after, object, self.trial.now))
                .map(|found| found.message)
        };
        let (outcome, message) = if let Some(owner) = workload
            .lost
            .first()
            .and_then(|lost| controller_of(lost.metadata()))
            .filter(|_| key.kind == Kind::Pod)
        {
            (
                Outcome::Unknown,
                format!(
                    "the operator of {} {} decides whether it is replaced",
                    owner.kind, owner.name
                ),
            )
        } else if key.kind == Kind::Pod {
            (
                Outcome::NotReplaced,
                "it has no controller that would replace it".to_owned(),
            )
        } else if self.trial.are_all_silent() {
            (Outcome::FitsNowhere, "no other node is left".to_owned())
        } else if let Some(stays) = unplaced
            .iter()
            .find(|found| self.trial.dead.contains(&*pod::spec(found).node_name))
        {
            let name = &pod::spec(stays).node_name;
            let message = if pod::awaits_node_admission(stays) {
                format!("its spec.nodeName is {name}, so it runs on no other node")
            } else {
                format!(
                    "its pod is not replaced before `bosun declare-off {name}`, because it might still run"
                )
            };
            (Outcome::WaitsForNode, message)
        } else if let Some(waiting) = unplaced.iter().find(|found| pod::needs_node(found)) {
            self.without_node(waiting)
        } else if let Some(Object::Job(found)) = object.filter(|_| self.has_given_up(key)) {
            let why = job::condition(job::status(found), "Failed").map(|failed| failed.message.clone());
            (
                Outcome::Fails,
                why.unwrap_or_else(|| "it does not repeat the lost pod".to_owned()),
            )
        } else {
            let why = problem().unwrap_or_else(|| "its controller creates no replacement".to_owned());
            (Outcome::FitsNowhere, why)
        };
        outcome.effect_on(key, message)
    }

    /// Whether the workload wants no more pods than it has.
    fn has_given_up(&self, key: &Key) -> bool {
        let shortfall = self
            .after
            .get(key)
            .and_then(|object| self.after.shortfall(&object.metadata().uid));
        shortfall.is_none_or(|shortfall| shortfall.missing == 0)
    }

    fn without_node(&self, waiting: &Pod) -> (Outcome, String) {
        let said = pod::condition(waiting, "PodScheduled").map_or("", |said| &said.message);
        let awaits_provisioner = pod::claims_named_by(waiting).iter().any(|key| {
            let claim = self.after.find_key::<PersistentVolumeClaim>(key);
            claim.is_some_and(|claim| {
                !persistent_volume_claim::is_bound(claim)
                    && claim
                        .metadata()
                        .annotations
                        .contains_key(provisioning::SELECTED_NODE)
            })
        });
        if awaits_provisioner {
            (Outcome::Unknown, said.to_owned())
        } else if SuitableNodes::new(&self.after).exist_for(waiting) {
            (
                Outcome::FitsNowhere,
                format!("it waits until other pods end or the node returns: {said}"),
            )
        } else {
            (Outcome::FitsNowhere, said.to_owned())
        }
    }

    /// The effect if one of these pods has a claim whose data is on a dead node.
    fn without_data(&self, key: &Key, pods: &[&Arc<Pod>]) -> Option<NodeLossEffect> {
        let claims = pods
            .iter()
            .flat_map(|found| claims_of(found))
            .filter(|claim| !claim.is_ephemeral);
        let names: BTreeSet<_> = claims.map(|claim| claim.name).collect();
        if names.is_empty() {
            return None;
        }
        let facts = ClaimFacts::all(&self.after, Some(&key.namespace), &BTreeMap::new());
        let is_lost = |facts: &ClaimFacts| {
            names.contains(facts.name.as_str())
                && facts
                    .node
                    .as_deref()
                    .is_some_and(|node| self.trial.dead.contains(node))
        };
        let oldest = facts
            .into_iter()
            .filter(is_lost)
            .min_by_key(|facts| facts.last_backup_time)?;
        let place = format!("the data of claim {} is only on {}", oldest.name, oldest.node?);
        if !(self.question.shows)(Kind::PersistentVolumeClaim, &key.namespace) {
            return Some(Outcome::WaitsForData.effect_on(key, place));
        }
        let backup = match oldest.last_backup_time {
            Some(_) => format!(
                "its last backup is {} old",
                age::since(oldest.last_backup_time, self.question.now)
            ),
            None => "it has no backup".to_owned(),
        };
        Some(NodeLossEffect {
            last_backup_time: oldest.last_backup_time,
            ..Outcome::WaitsForData.effect_on(key, format!("{place}, and {backup}"))
        })
    }
}

/// A directory of the node to which the pod may write.
fn written_host_path(found: &Pod) -> Option<&str> {
    let spec = pod::spec(found);
    spec.volumes.iter().find_map(|volume| {
        let host_path = volume.volume_source.as_ref()?.host_path.as_ref()?;
        bosun_core::volumes::holders::writes_to(spec, volume).then_some(host_path.path.as_str())
    })
}

/// The pod as it was before the loss; `None` if the trial has created it.
fn before_loss<'a>(question: &WhatIf<'a>, found: &Pod) -> Option<&'a Arc<Pod>> {
    let earlier = question.snapshot.find_key::<Pod>(&found.key());
    earlier.filter(|earlier| earlier.metadata().uid == found.metadata().uid)
}

/// The first names, and the number of the others among `total`.
fn listing(names: impl Iterator<Item = String>, total: usize) -> String {
    let names: Vec<String> = names.take(NAMED_MAX).collect();
    match (names.is_empty(), total - names.len()) {
        (true, _) => "other workloads".to_owned(),
        (false, 0) => names.join(", "),
        (false, more) => format!("{} and {more} more", names.join(", ")),
    }
}
