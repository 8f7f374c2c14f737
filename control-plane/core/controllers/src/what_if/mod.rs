//! What would happen if nodes died. `trial` lets the real controllers and the scheduler work on a copy of the state, `workloads` and
//! `dependents` read the result, and this file puts the answer together. Nothing here knows a rule of placement.

mod dependents;
mod outcome;
mod trial;
mod workloads;

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_core::kinds::node;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Node;
use bosun_proto::node_loss::waits_for_its_node;
use bosun_proto::previews_v1::{NodeLoss, NodeLossEffect, NodeLossReport};
use bosun_proto::{Key, Kind, Resource, Time};

use self::dependents::CronJobPods;
pub use self::outcome::Outcome;
use self::trial::{Order, Trial};
use crate::controller::as_field;

/// The most effects that the answer lists for named nodes.
const EFFECTS_MAX: usize = 1_000;
/// The same for each single node, when all are checked.
const EFFECTS_OF_EACH_MAX: usize = 20;

/// A question about the loss of nodes, with what the state does not know.
pub struct WhatIf<'a> {
    /// The state before the loss.
    pub snapshot: &'a Snapshot,
    /// When the nodes die.
    pub now: Time,
    /// How long after its death a node is unreachable.
    pub not_ready_after: Duration,
    /// How long after its death a node is lost.
    pub lost_after: Duration,
    /// The servers that vote.
    pub voters: &'a [Voter],
    /// Whether the answer may name objects of this kind and namespace.
    pub shows: &'a dyn Fn(Kind, &str) -> bool,
    /// False once the time for the answer is up.
    pub has_time: &'a dyn Fn() -> bool,
}

/// A server that votes.
#[derive(Clone, Debug)]
pub struct Voter {
    /// Its name.
    pub name: String,
    /// The address of its machine, without a port. Empty for loopback, which says nothing about the machine.
    pub host: String,
    /// The leader knows that it does not answer.
    pub is_silent: bool,
}

impl Voter {
    fn shares_machine_with(&self, found: &Node) -> bool {
        found.metadata().name == self.name
            || node::status(found)
                .addresses
                .iter()
                .any(|own| own.address == self.host)
    }
}

impl WhatIf<'_> {
    /// What happens if these nodes die together.
    pub fn these_die(&self, names: &[String]) -> Result<NodeLossReport, Refusal> {
        let dead: BTreeSet<&str> = names.iter().map(String::as_str).collect();
        if let Some(missing) = dead
            .iter()
            .find(|name| self.snapshot.find::<Node>("", name).is_none())
        {
            return Err(Refusal::NotFound(Key::new(Kind::Node, "", missing)));
        }
        let loss = self.loss(&dead, &CronJobPods::of(self)).ok_or_else(|| {
            Refusal::BadRequest(
                "the preview takes too long; ask for fewer nodes, or when fewer pods wait".to_owned(),
            )
        })?;
        let count = Some(as_field(dead.len()));
        Ok(NodeLossReport {
            losses: vec![cut(loss, EFFECTS_MAX)],
            checked_nodes: count,
            total_nodes: count,
        })
    }

    /// What would not survive the death of each single node.
    pub fn each_dies(&self) -> NodeLossReport {
        let mut nodes: Vec<_> = self
            .snapshot
            .all::<Node>(None)
            .filter(|found| node::is_ready(found))
            .collect();
        // If the time does not suffice for all, it goes to those whose loss is most likely to hurt.
        nodes.sort_by_cached_key(|found| {
            let has_server = self.voters.iter().any(|voter| voter.shares_machine_with(found));
            let has_data = self
                .snapshot
                .pods_on(&found.metadata().name)
                .any(|own| waits_for_its_node(own));
            (!has_server, !has_data)
        });
        let cron_jobs = CronJobPods::of(self);
        let checked = nodes
            .iter()
            .map_while(|found| self.loss(&[found.metadata().name.as_str()].into(), &cron_jobs));
        let mut report = NodeLossReport {
            losses: Vec::new(),
            checked_nodes: Some(0),
            total_nodes: Some(as_field(nodes.len())),
        };
        for mut loss in checked {
            *report.checked_nodes.get_or_insert(0) += 1;
            loss.effects.retain(|effect| effect.survives == Some(false));
            if !loss.effects.is_empty() {
                report.losses.push(cut(loss, EFFECTS_OF_EACH_MAX));
            }
        }
        report.losses.sort_by(|one, other| one.nodes.cmp(&other.nodes));
        report
    }

    /// `None` if the time is up.
    fn loss(&self, dead: &BTreeSet<&str>, cron_jobs: &CronJobPods) -> Option<NodeLoss> {
        let mut loss = NodeLoss {
            nodes: dead.iter().map(ToString::to_string).collect(),
            ..NodeLoss::default()
        };
        let dies = |voter: &&Voter| {
            self.machine_of(voter)
                .is_some_and(|found| dead.contains(&*found.metadata().name))
        };
        let is_down = |voter: &&Voter| {
            voter.is_silent || self.machine_of(voter).is_some_and(|found| !node::is_ready(found))
        };
        let has_server = self.voters.iter().any(|voter| dies(&voter));
        let left = self
            .voters
            .iter()
            .filter(|voter| !dies(voter) && !is_down(voter))
            .count();
        if has_server && 2 * left <= self.voters.len() {
            let message = format!(
                "{left} of {} servers are left, which is no majority: no pod is replaced, no Job starts, and running Jobs pause",
                self.voters.len()
            );
            loss.effects.push(NodeLossEffect {
                kind: "Cluster".to_owned(),
                ..Outcome::MajorityLost.effect(message)
            });
            return Some(loss);
        }
        let trial = Trial::run(self, dead, Order::Together)?;
        let mut unlucky = BTreeSet::new();
        for order in [Order::Forwards, Order::Backwards]
            .into_iter()
            .filter(|_| trial.workloads.len() > 1)
        {
            let mut other = Trial::run(self, dead, order)?.workloads;
            other.retain(|_, workload| workload.whole_after.is_none());
            unlucky.extend(other.into_keys());
        }
        loss.effects = workloads::effects(self, &trial, &unlucky);
        loss.effects.extend(dependents::services(self, &trial));
        loss.effects.extend(cron_jobs.effects(&trial));
        loss.effects.sort_by_key(|effect| effect.survives);
        let assumptions = [
            (
                loss.effects.iter().any(|effect| effect.seconds.is_some()),
                "Each new pod becomes ready. Pulling its image and starting its programs take extra time.",
            ),
            (
                !trial.victims.is_empty(),
                "Each preempted pod takes its whole grace period to stop.",
            ),
            (
                trial.has_detached,
                "The CSI drivers detach the volumes. That takes extra time.",
            ),
            (
                has_server,
                "The server that dies does not lead. If it does, the election and a grace period take some seconds more.",
            ),
        ];
        loss.assumptions = assumptions
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| text.to_owned())
            .collect();
        Some(loss)
    }

    fn machine_of(&self, voter: &Voter) -> Option<&Node> {
        self.snapshot
            .all::<Node>(None)
            .map(AsRef::as_ref)
            .find(|found| voter.shares_machine_with(found))
    }
}

fn cut(mut loss: NodeLoss, effects_max: usize) -> NodeLoss {
    loss.omitted_effects = as_field(loss.effects.len().saturating_sub(effects_max));
    loss.effects.truncate(effects_max);
    loss
}
