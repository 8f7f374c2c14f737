//! Which nodes are alive, as the leader sees it: when it last got a heartbeat from each, on its own monotonic clock.
//!
//! Pure and never stored. It reports which nodes changed their health; [`bosun_controllers::node_lifecycle`] decides
//! what is written then.

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_core::node_health::NodeHealth;
use tokio::time::Instant;

use super::timeouts::NodeTimeouts;

/// A leader whose process has stood still for this long may have missed heartbeats.
const STALL_MAX: Duration = Duration::from_millis(500);

/// The last heartbeat of each node, and the health that its Node object shows.
#[derive(Clone, Debug, Default)]
pub(super) struct Liveness {
    nodes: BTreeMap<String, Watched>,
    /// Since when the majority had answered without a gap, at the latest grace period.
    contact_since: Option<Instant>,
    timeouts: NodeTimeouts,
}

#[derive(Clone, Copy, Debug)]
struct Watched {
    /// The latest of: the last heartbeat, the beginning of a grace period, and the moment when the node was added.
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
    /// The rule for grace: the timeouts of all nodes begin again if the leader may have missed heartbeats. That is so if it is new, if
    /// its contact with the majority had a gap, or if its process has just stalled. Returns whether a grace period begins.
    pub(super) fn note_contact(
        &mut self,
        unbroken_since: Instant,
        stalled_for: Duration,
        now: Instant,
    ) -> bool {
        let had_gap = self.contact_since.replace(unbroken_since) != Some(unbroken_since);
        let begins_grace = had_gap || stalled_for > STALL_MAX;
        if begins_grace {
            self.begin_grace(now);
        }
        begins_grace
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
        let changed = self.nodes.iter().filter_map(|(node, watched)| {
            let health = watched.health(&self.timeouts, now);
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
mod tests {
    use NodeHealth::{Lost, Reachable, Unreachable};

    use super::*;

    fn seconds(seconds: u64) -> Instant {
        static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
        *START + Duration::from_secs(seconds)
    }

    fn leader(nodes: &[(&str, NodeHealth)]) -> Liveness {
        let mut liveness = Liveness::default();
        for (node, health) in nodes {
            liveness.watch(node, *health, seconds(90));
        }
        liveness.set_timeouts(NodeTimeouts::SMALL, seconds(90));
        assert!(liveness.note_contact(seconds(99), Duration::ZERO, seconds(100)));
        liveness
    }

    /// What is due, recorded at once.
    fn turn(liveness: &mut Liveness, at: u64) -> Vec<(String, NodeHealth)> {
        let due = liveness.due(seconds(at));
        for (node, health) in &due {
            liveness.record(node, *health);
        }
        due
    }

    fn one(node: &str, health: NodeHealth) -> Vec<(String, NodeHealth)> {
        vec![(node.into(), health)]
    }

    #[test]
    fn a_node_that_no_agent_brought_is_watched_as_well() {
        let mut liveness = leader(&[]);
        liveness.watch("a", Reachable, seconds(100));
        liveness.watch("a", Reachable, seconds(102));
        assert_eq!(turn(&mut liveness, 102), []);
        assert_eq!(turn(&mut liveness, 103), one("a", Unreachable));
    }

    #[test]
    fn a_node_falls_silent_is_lost_and_comes_back() {
        let mut liveness = leader(&[("a", Reachable)]);
        liveness.heartbeat("a", seconds(101));
        assert_eq!(turn(&mut liveness, 103), []);
        assert_eq!(turn(&mut liveness, 104), one("a", Unreachable));
        assert_eq!(turn(&mut liveness, 110), []);
        assert_eq!(turn(&mut liveness, 111), one("a", Lost));
        liveness.heartbeat("a", seconds(200));
        assert_eq!(turn(&mut liveness, 200), one("a", Reachable));
        assert_eq!(turn(&mut liveness, 201), []);
    }

    #[test]
    fn a_new_leader_gives_full_grace_and_takes_silence_for_neither_good_nor_bad_news() {
        let mut liveness = leader(&[("good", Reachable), ("gone", Lost), ("quiet", Unreachable)]);
        assert_eq!(turn(&mut liveness, 102), []);
        assert_eq!(turn(&mut liveness, 103), one("good", Unreachable));
        let both = vec![("good".to_owned(), Lost), ("quiet".to_owned(), Lost)];
        assert_eq!(turn(&mut liveness, 110), both);
    }

    #[test]
    fn a_decision_that_takes_effect_late_is_made_good_once_the_node_is_heard() {
        let mut liveness = leader(&[("heard", Reachable), ("quiet", Reachable)]);
        liveness.heartbeat("heard", seconds(101));
        assert_eq!(turn(&mut liveness, 101), []);
        liveness.correct_records(|_| false);
        assert_eq!(turn(&mut liveness, 101), one("heard", Reachable));
        liveness.correct_records(|_| true);
        assert_eq!(turn(&mut liveness, 102), []);
    }

    #[test]
    fn grace_begins_again_and_a_node_that_is_down_does_not_look_alive_by_it() {
        let mut liveness = leader(&[("a", Reachable), ("b", Unreachable)]);
        liveness.heartbeat("a", seconds(101));
        liveness.heartbeat("b", seconds(101));
        assert_eq!(turn(&mut liveness, 101), one("b", Reachable));
        assert_eq!(turn(&mut liveness, 105).len(), 2);
        liveness.heartbeat("a", seconds(106));
        assert_eq!(turn(&mut liveness, 106), one("a", Reachable));
        assert!(!liveness.note_contact(seconds(99), STALL_MAX, seconds(106)));
        assert!(liveness.note_contact(seconds(99), 2 * STALL_MAX, seconds(106)));
        assert!(liveness.note_contact(seconds(107), Duration::ZERO, seconds(107)));
        // Its session outlives a gap in the leader's contact, and still has its last heartbeat.
        liveness.heartbeat("b", seconds(101));
        assert_eq!(turn(&mut liveness, 109), []);
        assert_eq!(turn(&mut liveness, 110), one("a", Unreachable));
        assert_eq!(
            turn(&mut liveness, 117),
            vec![("a".to_owned(), Lost), ("b".to_owned(), Lost)]
        );
    }

    /// A pod with a delay is replaced by the silence of its node, and is paused by the lease that the node has got last.
    #[test]
    fn other_timeouts_neither_revive_a_silent_node_nor_count_its_earlier_silence() {
        let mut liveness = leader(&[("a", Reachable)]);
        liveness.heartbeat("a", seconds(101));
        assert_eq!(turn(&mut liveness, 104), one("a", Unreachable));
        liveness.set_timeouts(crate::TimeoutSettings::default().longest(), seconds(105));
        assert_eq!(turn(&mut liveness, 105), []);
        assert_eq!(turn(&mut liveness, 130), one("a", Lost));
        liveness.set_timeouts(NodeTimeouts::SMALL, seconds(131));
        assert_eq!(turn(&mut liveness, 132), []);
        assert_eq!(liveness.silence("a", seconds(132)).as_secs(), 1);
    }

    #[test]
    fn thousands_of_nodes_are_noticed_as_fast_as_one() {
        let names: Vec<String> = (0..5_000).map(|number| format!("node-{number:04}")).collect();
        let known: Vec<_> = names.iter().map(|name| (name.as_str(), Reachable)).collect();
        let mut liveness = leader(&known);
        for name in &names {
            liveness.heartbeat(name, seconds(101));
        }
        liveness.heartbeat("node-0007", seconds(103));
        assert_eq!(turn(&mut liveness, 103), []);
        let silent = turn(&mut liveness, 104);
        assert_eq!(
            silent.len(),
            4_999,
            "all that fell silent at one time, at one time"
        );
        assert_eq!(turn(&mut liveness, 106), one("node-0007", Unreachable));
        assert_eq!(turn(&mut liveness, 111).len(), 4_999);
        let lost = liveness
            .unreachable_or_lost()
            .filter(|(_, health)| *health == Lost);
        assert_eq!(
            (lost.count(), liveness.unreachable_or_lost().count()),
            (4_999, 5_000)
        );
    }

    #[test]
    fn what_is_not_settled_is_due_again_and_a_forgotten_node_never() {
        let mut liveness = leader(&[("a", Reachable)]);
        assert_eq!(liveness.due(seconds(103)), one("a", Unreachable));
        assert_eq!(liveness.due(seconds(104)), one("a", Unreachable));
        liveness.forget("a");
        assert_eq!(liveness.due(seconds(200)), []);
    }
}
