//! Monitors nodes on the leader: notices silent ones, and records their state.
//!
//! [`Sessions`] has the latest heartbeats, [`Liveness`] in core interprets silence, and the node lifecycle in core
//! decides what follows. This file only waits and proposes.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_core::controllers::node_lifecycle;
use bosun_core::liveness::{HeartbeatTimeouts, Liveness, NodeHealth};
use bosun_core::state::Snapshot;
use bosun_host::Host;
use bosun_proto::core_v1::Node;
use bosun_proto::{Kind, Resource};
use futures::StreamExt;
use futures::stream;
use tokio::time::Instant;

use super::execute_plan::execute;
use super::grace_limit::GraceLimit;
use super::join_wave::JoinWave;
use super::node_timeouts::NodeTimeouts;
use super::routine_events::RoutineEvents;
use super::silent_servers::{ServerContact, SilentServers};
use crate::nodes::{Sessions, WorkControl, agent_patience, comeback_time};
use crate::raft::CLOCK_DRIFT_PERCENT;
use crate::replica::Replica;

/// How often the leader checks. Limits how late a silent node is noticed.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How often the pods of lost nodes are checked while the state does not change. Limits how late a pod with a delay is replaced.
const SWEEP_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// A check that is this much late means that this process was suspended, and could not have received heartbeats.
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// Nodes whose state is being written at once. They share writes to disk, so the last of thousands of nodes is not
/// recorded much later than the first.
const NODES_IN_FLIGHT_MAX: usize = 64;

/// Runs until the caller drops it.
pub(super) async fn run(
    replica: &Replica,
    sessions: &Sessions,
    host: &Host,
    routine_events: &RoutineEvents,
    settings: &NodeTimeouts,
) {
    let mut monitor = NodeMonitor::new(replica, sessions, host, routine_events, settings);
    monitor.hold_work_for_overdue_nodes();
    loop {
        let asleep = host.clock.instant();
        tokio::time::sleep(CHECK_INTERVAL).await;
        let overslept = host.clock.instant().duration_since(asleep) > CHECK_INTERVAL + PAUSE_MAX;
        if let Some(contact) = monitor.contact(overslept) {
            monitor.read_heartbeats();
            monitor.notice_silent_servers();
            monitor.hold_work_for_overdue_nodes();
            monitor.write(contact).await;
        }
    }
}

/// What the leader knows about the nodes.
struct NodeMonitor<'a> {
    replica: &'a Replica,
    sessions: &'a Sessions,
    host: &'a Host,
    routine_events: &'a RoutineEvents,
    timeouts: HeartbeatTimeouts,
    start: Instant,
    liveness: Liveness,
    grace_limit: GraceLimit,
    join_wave: JoinWave,
    work_control: WorkControl,
    silent_servers: SilentServers,
    /// Since when a majority has answered without interruption, as of the latest check; `None` if it did not.
    contact: Option<Instant>,
    /// The version up to which the recorded states match the known ones.
    swept: u64,
    swept_at: Duration,
    /// The version up to which every existing node is monitored.
    observed: u64,
}

impl<'a> NodeMonitor<'a> {
    fn new(
        replica: &'a Replica,
        sessions: &'a Sessions,
        host: &'a Host,
        routine_events: &'a RoutineEvents,
        settings: &NodeTimeouts,
    ) -> Self {
        let timeouts = settings.heartbeat_timeouts();
        let snapshot = replica.snapshot();
        let known = snapshot.all::<Node>(None).filter_map(|node| {
            Some((
                node.metadata.as_ref()?.name.clone(),
                node_lifecycle::recorded_health(node),
            ))
        });
        Self {
            liveness: Liveness::new(timeouts, known, Duration::ZERO),
            replica,
            sessions,
            host,
            routine_events,
            timeouts,
            start: host.clock.instant(),
            grace_limit: GraceLimit::new(timeouts),
            join_wave: JoinWave::default(),
            work_control: sessions.right_of_way.control(settings.lease),
            silent_servers: SilentServers::new(timeouts),
            contact: None,
            swept: 0,
            swept_at: Duration::ZERO,
            observed: snapshot.version(),
        }
    }

    fn now(&self) -> Duration {
        self.host.clock.instant().duration_since(self.start)
    }

    /// Since when a majority has answered this leader without interruption. If it does not, the result is `None`, and
    /// the leader decides nothing. After each interruption, and after this process was suspended, all nodes get the
    /// full grace. It begins when the last agent should have joined again.
    fn contact(&mut self, overslept: bool) -> Option<Instant> {
        let since = self.unbroken_since();
        if since.is_some() && (overslept || since != self.contact) {
            let comeback_time = comeback_time(&self.replica.snapshot());
            tracing::info!(overslept, ?comeback_time, "every node gets the full grace");
            self.liveness.restart_timeouts(self.now() + comeback_time);
        }
        self.contact = since;
        since
    }

    fn unbroken_since(&self) -> Option<Instant> {
        Some(self.replica.raft().certain_contact()?.since)
    }

    /// Reads the joins and heartbeats since the last check. While many agents join, all nodes get the full grace again.
    fn read_heartbeats(&mut self) {
        let now = self.now();
        if self.join_wave.add(self.sessions.take_begun(), now) && self.grace_limit.allows_restart(now) {
            self.liveness.restart_timeouts(now);
        }
        let newly_heard = self.sessions.newly_heard();
        // Taken later, so that it has the Node of each agent that has just joined.
        let snapshot = self.replica.snapshot();
        for (node, heard) in newly_heard {
            if snapshot.find::<Node>("", &node).is_none() {
                self.liveness.forget(&node);
            } else if let Some(at) = heard.checked_duration_since(self.start) {
                self.liveness.heartbeat(&node, at);
            }
        }
    }

    /// The agents of a large cluster are patient with their server. So all nodes get the full grace again when one falls silent.
    fn notice_silent_servers(&mut self) {
        let snapshot = self.replica.snapshot();
        if agent_patience(&snapshot).is_zero() {
            return;
        }
        let delay = self.grace_limit.limit_delay(comeback_time(&snapshot));
        let heard_within = |time| {
            let now = self.host.clock.instant();
            self.sessions
                .agents_by_server(now.checked_sub(time).unwrap_or(now))
        };
        let ready = heard_within(self.timeouts.unreachable_after);
        let punctual = heard_within(self.timeouts.overdue_after());
        for member in self.replica.raft().members().servers {
            let [agents, punctual] = [&ready, &punctual].map(|agents| agents.of(member.server_id));
            let contact = ServerContact {
                heard: member.heard,
                agents,
                overdue: agents.saturating_sub(punctual),
            };
            if self.silent_servers.has_fallen_silent(member.server_id, contact)
                && self.grace_limit.allows_restart(self.now())
            {
                tracing::info!(server = %member.server, ?contact, "a server is silent; every node gets the full grace");
                self.liveness.restart_timeouts(self.now() + delay);
            }
        }
    }

    fn hold_work_for_overdue_nodes(&mut self) {
        let now = self.now();
        self.work_control.update(self.liveness.overdue(now), now);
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
        let now = self.now();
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

    /// Records changed states, and updates lost nodes whose pods have changed since.
    async fn write(&mut self, contact: Instant) {
        let snapshot = self.replica.snapshot();
        if self.may_have_changed_nodes(&snapshot) {
            self.liveness.correct_records(|node| {
                !node_lifecycle::is_record_outdated(&snapshot, node, NodeHealth::Reachable, Duration::ZERO)
            });
        }
        let now = self.now();
        let mut due = self.liveness.due(now);
        for (node, standing) in &due {
            tracing::info!(node, ?standing, "the state of a node has changed");
        }
        if snapshot.version() != self.swept || now >= self.swept_at + SWEEP_INTERVAL_MAX {
            self.observe_nodes(&snapshot);
            let again: Vec<_> = self
                .liveness
                .unreachable_or_lost()
                .filter(|(node, _)| !due.iter().any(|(other, _)| other == node))
                .filter(|(node, standing)| {
                    let lost_for = self.lost_for(self.liveness.silence(node, now));
                    node_lifecycle::is_record_outdated(&snapshot, node, *standing, lost_for)
                })
                // Its join has made it ready. To undo that would refuse the join, again and again if the servers are far apart.
                .filter(|(node, _)| !self.sessions.is_joining(node))
                .map(|(node, standing)| (node.to_owned(), standing))
                .collect();
            due.extend(again);
            (self.swept, self.swept_at) = (snapshot.version(), now);
        }
        let monitor = &*self;
        let written: Vec<_> = stream::iter(due)
            .map(|(node, standing)| async move {
                let written = monitor.write_node(&node, standing, contact).await;
                (node, standing, written)
            })
            .buffer_unordered(NODES_IN_FLIGHT_MAX)
            .collect()
            .await;
        for (node, standing, written) in written {
            if written {
                self.liveness.record(&node, standing);
            } else {
                self.swept = 0;
            }
        }
    }

    /// How long a node with this silence has been lost by its own clock, which may be slower than the leader's.
    fn lost_for(&self, silence: Duration) -> Duration {
        silence.saturating_sub(self.timeouts.lost_after) * (100 - CLOCK_DRIFT_PERCENT)
            / (100 + CLOCK_DRIFT_PERCENT)
    }

    /// Records the state of a node. False if it has to be decided again.
    async fn write_node(&self, node: &str, standing: NodeHealth, contact: Instant) -> bool {
        // Other nodes were recorded before this one, and that took time.
        if self.unbroken_since() != Some(contact) {
            return false;
        }
        let lost = standing == NodeHealth::Lost;
        let silence = self.liveness.silence(node, self.now());
        let now = self.host.clock.instant();
        if lost
            && !self
                .sessions
                .give_up(node, silence.max(self.timeouts.lost_after), now)
        {
            return false;
        }
        let snapshot = self.replica.snapshot();
        for plan in node_lifecycle::plans(
            &snapshot,
            node,
            standing,
            self.lost_for(silence),
            self.replica.now(),
        ) {
            let end = execute(
                self.replica,
                self.host,
                self.routine_events,
                node_lifecycle::NAME,
                plan,
            )
            .await;
            if let Err(refused) = end {
                // A lost node stays given up, because the plan may have been applied nevertheless.
                tracing::debug!(node, ?refused, "decided again");
                return false;
            }
        }
        if lost {
            self.sessions.finish_giving_up(node);
        }
        true
    }
}
