//! Which nodes are alive, as the leader sees it: when it last got a heartbeat from each, on its own monotonic clock.
//!
//! Pure and never stored. It reports which nodes changed their health; [`bosun_controllers::node_lifecycle`] decides
//! what is written then.

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_core::node_health::NodeHealth;
use tokio::time::Instant;

use super::timeouts::NodeTimeouts;

/// How long an agent may need to find a server after a long cut: its attempts take up to 9 s by then, and two of five servers may be dead.
const RECONNECTING_MAX: Duration = Duration::from_secs(30);

/// The last heartbeat of each node, and the health that its Node object shows.
#[derive(Clone, Debug, Default)]
pub(super) struct Liveness {
    nodes: BTreeMap<String, Watched>,
    /// Since when the majority had answered without a gap, at the latest grace period.
    contact_since: Option<Instant>,
    timeouts: NodeTimeouts,
    /// When any agent was last heard, moved like [`Watched::since`].
    any_heard_at: Option<Instant>,
    /// Since when no agent has been heard, once that has lasted too long to be chance.
    all_silent_since: Option<Instant>,
    /// Until when agents may still be looking for a server, after all were silent.
    reconnecting_until: Option<Instant>,
    /// The time that has not counted as silence since a cause was last returned.
    excused: Duration,
}

/// Why all nodes get more time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GraceCause {
    NewLeader,
    BrokenContact,
    Stall,
    AllSilent,
}

impl GraceCause {
    /// Completes "because".
    pub(super) fn text(self) -> &'static str {
        match self {
            Self::NewLeader => "a new leader was elected",
            Self::BrokenContact => "the leader had lost contact with the other servers",
            Self::Stall => "the leader is overloaded, or the links between the servers lose packets",
            Self::AllSilent => "the servers had heard no node at all",
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Watched {
    /// The latest of: the last heartbeat, the beginning of a grace period, and the moment when the node was added. Moved forward by the
    /// time since then in which the leader could not hear.
    since: Instant,
    /// False while there was no heartbeat in this grace period: the node is not called ready before there is one.
    heard: bool,
    recorded: NodeHealth,
}

impl Watched {
    fn health(&self, timeouts: &NodeTimeouts, now: Instant) -> NodeHealth {
        let silence = now.saturating_duration_since(self.since);
        if silence >= timeouts.lost_after {
            NodeHealth::Lost
        } else if silence >= timeouts.not_ready_after {
            self.recorded.max(NodeHealth::Unreachable)
        } else if self.heard {
            NodeHealth::Reachable
        } else {
            self.recorded
        }
    }
}

impl Liveness {
    /// Notes the leader's contact with its majority, and for how long the leader has just been unable to check the nodes. If its contact
    /// was broken, agents may have extended their leases without it, so a grace period begins. Returns the cause of a grace period.
    pub(super) fn note_contact(
        &mut self,
        unbroken_since: Instant,
        missed: Duration,
        now: Instant,
    ) -> Option<GraceCause> {
        self.any_heard_at = Some(self.any_heard_at.map_or(now, |at| now.min(at + missed)));
        let cause = match self.contact_since.replace(unbroken_since) {
            Some(since) if since == unbroken_since => {
                return self.excuse(missed, now).then_some(GraceCause::Stall);
            }
            Some(_) => GraceCause::BrokenContact,
            None => GraceCause::NewLeader,
        };
        self.begin_grace(now);
        Some(cause)
    }

    /// Notes when any agent was last heard, if one was since the last call. Returns the cause of a grace period.
    pub(super) fn note_any_heard(&mut self, at: Option<Instant>, now: Instant) -> Option<GraceCause> {
        self.any_heard_at = self.any_heard_at.max(at);
        // Nodes that are cut off at the same moment were last heard up to an interval apart, a third of the timeout at most. So this
        // notices their silence before the first of them is unreachable.
        if let Some(at) = self
            .any_heard_at
            .filter(|at| *at + self.timeouts.not_ready_after / 2 <= now)
        {
            self.all_silent_since.get_or_insert(at);
            return None;
        }
        let since = self.all_silent_since.take()?;
        // The pods of a node that was lost meanwhile are still there.
        for watched in self.nodes.values_mut() {
            watched.recorded = watched.recorded.min(NodeHealth::Unreachable);
        }
        self.reconnecting_until = Some(now + RECONNECTING_MAX.min(now - since));
        self.excuse(now - since, now).then_some(GraceCause::AllSilent)
    }

    /// Whether the leader hears no agent at all.
    pub(super) fn are_all_silent(&self) -> bool {
        self.all_silent_since.is_some()
    }

    /// The rule for grace: time in which the leader could not hear does not count as silence. After a long time, agents also have to
    /// connect again, so the timeouts begin anew. Returns true whenever such a long time has added up.
    fn excuse(&mut self, missed: Duration, now: Instant) -> bool {
        if missed >= self.timeouts.not_ready_after {
            self.begin_grace(now);
        } else if !missed.is_zero() {
            for watched in self.nodes.values_mut() {
                watched.since = now.min(watched.since + missed);
                watched.heard &= watched.recorded == NodeHealth::Reachable;
            }
        }
        self.excused += missed;
        let has_added_up = self.excused >= self.timeouts.not_ready_after;
        if has_added_up {
            self.excused = Duration::ZERO;
        }
        has_added_up
    }

    /// The nodes that are not lost, but seemed dead at this time.
    pub(super) fn overdue(&self, at: Instant) -> impl Iterator<Item = &str> {
        let overdue = self
            .nodes
            .iter()
            .filter(move |(_, watched)| match watched.recorded {
                // A new leader has not listened yet.
                NodeHealth::Reachable if self.contact_since.is_none() => false,
                NodeHealth::Reachable => watched.since + self.timeouts.not_ready_after / 2 <= at,
                NodeHealth::Unreachable => true,
                NodeHealth::Lost => false,
            });
        overdue
            .filter(|_| !self.are_all_silent())
            .map(|(node, _)| node.as_str())
    }

    /// Sets the times by which silence is judged. They count from now, because a node that is silent goes by the earlier ones.
    pub(super) fn set_timeouts(&mut self, timeouts: NodeTimeouts, now: Instant) {
        if std::mem::replace(&mut self.timeouts, timeouts) != timeouts {
            self.begin_grace(now);
        }
    }

    fn begin_grace(&mut self, now: Instant) {
        for watched in self.nodes.values_mut() {
            (watched.since, watched.heard) = (now, false);
        }
    }

    /// Notes a heartbeat of a watched node that arrived at `at`. One from before the grace period says nothing: the node may have died
    /// since, or have extended its lease without a leader.
    pub(super) fn heartbeat(&mut self, node: &str, at: Instant) {
        if let Some(watched) = self.nodes.get_mut(node).filter(|watched| watched.since <= at) {
            (watched.since, watched.heard) = (at, true);
        }
    }

    /// Adds a node with the health that its Node object shows, and full timeouts. Does nothing for a known node.
    pub(super) fn watch(&mut self, node: &str, recorded: NodeHealth, now: Instant) {
        if !self.nodes.contains_key(node) {
            let watched = Watched {
                since: now,
                heard: false,
                recorded,
            };
            self.nodes.insert(node.to_owned(), watched);
        }
    }

    /// Notes that a node has got a lease, and the health that its Node object shows: a join makes the node ready.
    ///
    /// A lease from before the grace period counts, too. Otherwise a node that was lost before its join would be given up again within
    /// the grace period.
    pub(super) fn note_lease(&mut self, node: &str, shown: NodeHealth, now: Instant) {
        match self.nodes.get_mut(node) {
            Some(watched) => watched.recorded = watched.recorded.min(shown),
            None => self.watch(node, shown, now),
        }
    }

    /// Removes a node whose object was deleted.
    pub(super) fn forget(&mut self, node: &str) {
        self.nodes.remove(node);
    }

    /// The nodes whose health differs from what their Node objects show, with that health.
    pub(super) fn due(&self, now: Instant) -> Vec<(String, NodeHealth)> {
        let is_reconnecting = self.reconnecting_until.is_some_and(|until| now < until);
        let changed = self.nodes.iter().filter_map(|(node, watched)| {
            let mut health = watched.health(&self.timeouts, now);
            if is_reconnecting && !watched.heard {
                health = health.min(watched.recorded.max(NodeHealth::Unreachable));
            }
            (health != watched.recorded).then(|| (node.clone(), health))
        });
        changed.collect()
    }

    /// For how long the node has not been heard, since the beginning of the latest grace period.
    pub(super) fn silence(&self, node: &str, now: Instant) -> Duration {
        let watched = self.nodes.get(node);
        watched.map_or(Duration::ZERO, |watched| {
            now.saturating_duration_since(watched.since)
        })
    }

    /// The nodes whose objects show them as unreachable or lost.
    pub(super) fn unreachable_or_lost(&self) -> impl Iterator<Item = (&str, NodeHealth)> {
        let nodes = self
            .nodes
            .iter()
            .map(|(node, watched)| (node.as_str(), watched.recorded));
        nodes.filter(|(_, recorded)| *recorded != NodeHealth::Reachable)
    }

    /// Corrects what is recorded here of nodes whose objects do not show them as reachable any more: a write of the
    /// previous leader may be applied only now. A node that does send heartbeats is due again.
    pub(super) fn correct_records(&mut self, is_written_as_heard: impl Fn(&str) -> bool) {
        for (node, watched) in &mut self.nodes {
            if watched.recorded == NodeHealth::Reachable && !is_written_as_heard(node) {
                watched.recorded = NodeHealth::Unreachable;
            }
        }
    }

    /// Notes that the Node object now shows this health. Until then, [`Self::due`] returns the node again.
    pub(super) fn record(&mut self, node: &str, health: NodeHealth) {
        if let Some(watched) = self.nodes.get_mut(node) {
            watched.recorded = health;
        }
    }
}

#[cfg(test)]
#[path = "liveness_tests.rs"]
mod tests;
