//! Monitors nodes on the leader: notices silent ones, and writes their health to the state.
//!
//! [`Sessions`] has the latest heartbeats, [`Liveness`] interprets silence, and the node lifecycle in core decides what follows. This
//! file only waits and proposes.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_controllers::node_lifecycle;
use bosun_core::node_health::{NodeFinding, NodeHealth};
use bosun_core::plan::Plan;
use bosun_core::state::Snapshot;
use bosun_host::Clock;
use bosun_proto::core_v1::Node;
use bosun_proto::{Kind, Resource};
use bosun_raft::CLOCK_DRIFT_PERCENT;
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tokio::time::Instant;

use super::lease_record::{LeaseRecord, wanted_timeouts};
use super::liveness::{GraceCause, Liveness};
use super::raft_view::RaftView;
use super::sessions::Sessions;
use super::timeouts::{NodeTimeouts, TimeoutSettings};

/// The pause between two checks of the nodes. Limits how late a silent node is noticed.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How often the pods of lost nodes are checked while the state does not change. Limits how late a pod with a delay is replaced.
const SWEEP_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// Nodes whose health is being written at once. They share writes to disk, so the last of thousands of nodes is not
/// recorded much later than the first.
const NODES_IN_FLIGHT_MAX: usize = 64;

/// A busy leader may check this much later, and has still heard the heartbeats in between.
const LATENESS_MAX: Duration = Duration::from_millis(500);

/// How many silent nodes get an Event when a grace period begins.
const DELAY_EVENTS_MAX: usize = 64;

/// Proposes a plan, and returns whether it was applied.
type Execute<'a> = &'a (dyn Fn(Plan) -> BoxFuture<'a, bool> + Sync);

/// What the leader knows about the nodes.
pub struct NodeMonitor<'a> {
    raft: &'a dyn RaftView,
    sessions: &'a Sessions,
    clock: &'a dyn Clock,
    execute: Execute<'a>,
    liveness: Liveness,
    /// From when on the leader misses heartbeats until its next check: because its majority does not answer, or its process has stalled.
    deaf_since: Instant,
    /// The latest record that this leader has seen. It still counts if somebody deletes the object.
    record: LeaseRecord,
    /// When the record last changed, or a grace period began.
    record_since: Instant,
    /// The version up to which the recorded health matches the known one.
    swept: u64,
    swept_at: Instant,
    /// The version up to which every existing node is monitored.
    observed: u64,
}

impl<'a> NodeMonitor<'a> {
    /// The monitor for one term of a leader.
    pub fn new(
        raft: &'a dyn RaftView,
        sessions: &'a Sessions,
        clock: &'a dyn Clock,
        execute: Execute<'a>,
    ) -> Self {
        let (snapshot, now) = (raft.snapshot(), clock.instant());
        let mut liveness = Liveness::default();
        for node in snapshot.all::<Node>(None) {
            liveness.watch(&node.metadata().name, node_lifecycle::recorded_health(node), now);
        }
        let mut record = LeaseRecord::DEFAULT;
        if snapshot.count(Kind::Node) == 0 {
            // No agent has a lease yet.
            record.lost_after = Duration::ZERO;
        }
        Self {
            raft,
            sessions,
            clock,
            execute,
            liveness,
            deaf_since: now,
            record,
            record_since: now,
            swept: 0,
            swept_at: now,
            observed: snapshot.version(),
        }
    }

    /// Runs until the caller drops it.
    pub(crate) async fn run(mut self, settings: &TimeoutSettings) {
        loop {
            self.check(settings).await;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Checks all nodes once. The next check is due [`CHECK_INTERVAL`] after the end of this one.
    pub async fn check(&mut self, settings: &TimeoutSettings) {
        // A leader that its majority does not answer decides nothing.
        if let Some(contact) = self.unbroken_since() {
            self.note_contact(contact).await;
            let timeouts = self.update_record(settings).await;
            self.liveness.set_timeouts(timeouts, self.clock.instant());
            self.read_heartbeats();
            self.write_health(&timeouts, contact).await;
            self.deaf_since = self.clock.instant() + CHECK_INTERVAL + LATENESS_MAX;
        } else {
            self.deaf_since = self.deaf_since.min(self.clock.instant());
        }
    }

    /// Since when a majority has answered this leader without a gap; `None` if it does not answer.
    fn unbroken_since(&self) -> Option<Instant> {
        Some(self.raft.certain_contact()?.since)
    }

    async fn note_contact(&mut self, unbroken_since: Instant) {
        let now = self.clock.instant();
        let missed = now.saturating_duration_since(self.deaf_since);
        let overdue: Vec<String> = self
            .liveness
            .overdue(self.deaf_since.min(now))
            .take(DELAY_EVENTS_MAX)
            .map(str::to_owned)
            .collect();
        let Some(cause) = self.liveness.note_contact(unbroken_since, missed, now) else {
            return;
        };
        self.count_grace_period(cause);
        self.record_since = now;
        let mut plan = Plan::default();
        for node in overdue {
            node_lifecycle::note_delay(&mut plan, &self.raft.snapshot(), &node, cause.text());
        }
        if !plan.is_empty() {
            (self.execute)(plan).await;
        }
    }

    fn count_grace_period(&self, cause: GraceCause) {
        tracing::info!(because = cause.text(), "every node gets a grace period");
        self.sessions.count_grace_period();
    }

    /// Brings the lease record up to date, and returns the times by which silence is judged.
    async fn update_record(&mut self, settings: &TimeoutSettings) -> NodeTimeouts {
        let (snapshot, now) = (self.raft.snapshot(), self.clock.instant());
        let (wanted, stored) = (wanted_timeouts(settings, &snapshot), LeaseRecord::read(&snapshot));
        if let Some(changed) = stored.filter(|stored| *stored != self.record) {
            (self.record, self.record_since) = (changed, now);
        }
        let next = self.record.next(&wanted, now - self.record_since);
        if next == stored.unwrap_or(LeaseRecord::DEFAULT) {
            self.record = next;
        } else {
            let plan = Plan {
                writes: vec![next.write(&snapshot)],
                ..Plan::default()
            };
            drop(snapshot);
            if (self.execute)(plan).await {
                tracing::info!(?next.lease, ?next.lost_after, "the timeouts of nodes have changed");
            }
        }
        NodeTimeouts {
            lost_after: next.lost_after,
            ..wanted
        }
    }

    /// Reads the joins and heartbeats since the last check.
    fn read_heartbeats(&mut self) {
        let newly_heard = self.sessions.newly_heard();
        // Taken later, so that it has the Node of each agent that has just joined.
        let (snapshot, now) = (self.raft.snapshot(), self.clock.instant());
        let any_heard_at = newly_heard.iter().map(|(_, at)| *at).max();
        if let Some(cause) = self
            .liveness
            .note_any_heard(any_heard_at.max(self.sessions.successor_heard_at()), now)
        {
            self.count_grace_period(cause);
        }
        for (node, heard_at) in newly_heard {
            match snapshot.find::<Node>("", &node) {
                Some(stored) => {
                    self.liveness
                        .note_lease(&node, node_lifecycle::recorded_health(stored), now);
                    self.liveness.heartbeat(&node, heard_at);
                }
                None => self.liveness.forget(&node),
            }
        }
    }

    /// Observes nodes that were created or deleted by others than their agents, for example by a client.
    fn observe_nodes(&mut self, snapshot: &Snapshot) {
        let names: BTreeSet<&str> = match snapshot.history().since(self.observed) {
            Ok(changes) => {
                let nodes = changes.filter(|change| change.key.kind == Kind::Node);
                nodes.map(|change| &*change.key.name).collect()
            }
            Err(_too_old) => {
                let nodes = snapshot.all::<Node>(None);
                nodes.map(|node| node.metadata().name.as_str()).collect()
            }
        };
        self.observed = snapshot.version();
        let now = self.clock.instant();
        for name in names {
            match snapshot.find::<Node>("", name) {
                Some(node) => self
                    .liveness
                    .watch(name, node_lifecycle::recorded_health(node), now),
                None => self.liveness.forget(name),
            }
        }
    }

    /// False if no Node has changed since the last sweep. Then there is no need to read thousands of them.
    fn may_have_changed_nodes(&self, snapshot: &Snapshot) -> bool {
        match snapshot.history().since(self.swept) {
            Ok(mut changes) => changes.any(|change| change.key.kind == Kind::Node),
            Err(_too_old) => true,
        }
    }

    /// Writes the health of nodes where it has changed, and updates lost nodes whose pods have changed since.
    async fn write_health(&mut self, timeouts: &NodeTimeouts, contact: Instant) {
        let snapshot = self.raft.snapshot();
        if self.may_have_changed_nodes(&snapshot) {
            self.liveness.correct_records(|node| {
                !node_lifecycle::is_record_outdated(&snapshot, node, NodeHealth::Reachable.into())
            });
        }
        let now = self.clock.instant();
        let mut due = self.liveness.due(now);
        for (node, health) in &due {
            tracing::info!(node, ?health, "the state of a node has changed");
        }
        if self.liveness.are_all_silent() && !due.is_empty() {
            tracing::error!(
                "no node sends heartbeats, so no pod is given up; check the network of the servers"
            );
        }
        if snapshot.version() != self.swept || now >= self.swept_at + SWEEP_INTERVAL_MAX {
            self.observe_nodes(&snapshot);
            let again: Vec<_> = self
                .liveness
                .unreachable_or_lost()
                .filter(|(node, _)| !due.iter().any(|(other, _)| other == node))
                .filter(|(node, health)| {
                    let finding = self.finding(*health, self.liveness.silence(node, now), timeouts);
                    node_lifecycle::is_record_outdated(&snapshot, node, finding)
                })
                // Its join has made it ready. To undo that would refuse the join, again and again if the servers are far apart.
                .filter(|(node, _)| !self.sessions.is_joining(node))
                .map(|(node, health)| (node.to_owned(), health))
                .collect();
            due.extend(again);
            (self.swept, self.swept_at) = (snapshot.version(), now);
        }
        let monitor = &*self;
        let written: Vec<_> = stream::iter(due)
            .map(|(node, health)| async move {
                // Other nodes were written before this one, and that took time.
                let is_certain = monitor.unbroken_since() == Some(contact);
                let is_written = is_certain && monitor.write_node(&node, health, timeouts).await;
                (node, health, is_written)
            })
            .buffer_unordered(NODES_IN_FLIGHT_MAX)
            .collect()
            .await;
        for (node, health, is_written) in written {
            if is_written {
                self.liveness.record(&node, health);
            } else {
                self.swept = 0;
            }
        }
    }

    /// Writes the health of a node. False if it has to be decided again.
    async fn write_node(&self, node: &str, health: NodeHealth, timeouts: &NodeTimeouts) -> bool {
        let now = self.clock.instant();
        let (is_lost, silence) = (health == NodeHealth::Lost, self.liveness.silence(node, now));
        if is_lost && !self.sessions.give_up(node, silence.max(timeouts.lost_after), now) {
            return false;
        }
        let (snapshot, finding) = (self.raft.snapshot(), self.finding(health, silence, timeouts));
        for plan in node_lifecycle::plans(&snapshot, node, finding, self.raft.now()) {
            if !(self.execute)(plan).await {
                // A lost node stays given up, because the plan may have been applied nevertheless.
                return false;
            }
        }
        if is_lost {
            self.sessions.finish_giving_up(node);
        }
        true
    }

    fn finding(&self, health: NodeHealth, silence: Duration, timeouts: &NodeTimeouts) -> NodeFinding {
        let lost_for = silence.saturating_sub(timeouts.lost_after);
        NodeFinding {
            health,
            // The node's clock may be slower than the leader's.
            lost_for: lost_for * (100 - CLOCK_DRIFT_PERCENT) / (100 + CLOCK_DRIFT_PERCENT),
            are_all_silent: self.liveness.are_all_silent(),
        }
    }
}
