//! Which nodes are alive, as the leader sees it: when it last got a heartbeat from each, on its own monotonic clock.
//!
//! Pure and never stored. It reports which nodes changed their health; [`crate::controllers::node_lifecycle`] decides
//! what is written then. Times are durations since an arbitrary start, the same for all calls.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long a node may send no heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatTimeouts {
    /// After this, the node is not ready, and pods that may run twice for a while are replaced.
    pub unreachable_after: Duration,
    /// After this, pods that must never run twice are replaced as well: their agent has stopped them by now.
    pub lost_after: Duration,
}

impl Default for HeartbeatTimeouts {
    fn default() -> Self {
        Self {
            unreachable_after: Duration::from_secs(3),
            lost_after: Duration::from_secs(10),
        }
    }
}

impl HeartbeatTimeouts {
    /// After this, a node still counts as reachable, but its heartbeat is overdue.
    pub fn overdue_after(&self) -> Duration {
        self.unreachable_after / 2
    }
}

/// Whether a node sends heartbeats. It gets worse in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeHealth {
    /// Its agent sends heartbeats.
    Reachable,
    /// No heartbeat for [`HeartbeatTimeouts::unreachable_after`].
    Unreachable,
    /// No heartbeat for [`HeartbeatTimeouts::lost_after`].
    Lost,
}

/// The last heartbeat of each node, and the health that its Node object shows.
#[derive(Clone, Debug)]
pub struct Liveness {
    timeouts: HeartbeatTimeouts,
    nodes: BTreeMap<String, Watched>,
}

#[derive(Clone, Copy, Debug)]
struct Watched {
    /// The last heartbeat, or when the timeouts were restarted.
    since: Duration,
    /// The last heartbeat, if there was one.
    last_heartbeat: Option<Duration>,
    /// False while there was no heartbeat since the restart: the node is not called ready before there is one.
    heard: bool,
    recorded: NodeHealth,
}

impl Watched {
    fn health(&self, timeouts: &HeartbeatTimeouts, at: Duration) -> NodeHealth {
        let silence = at.saturating_sub(self.since);
        if silence >= timeouts.lost_after {
            NodeHealth::Lost
        } else if silence >= timeouts.unreachable_after {
            self.recorded.max(NodeHealth::Unreachable)
        } else if self.heard {
            NodeHealth::Reachable
        } else {
            self.recorded
        }
    }
}

impl Liveness {
    /// What a new leader starts with: each node with the health that its Node object shows, and full timeouts from
    /// `at`.
    pub fn new(
        timeouts: HeartbeatTimeouts,
        nodes: impl IntoIterator<Item = (String, NodeHealth)>,
        at: Duration,
    ) -> Self {
        let watched = |recorded| Watched {
            since: at,
            last_heartbeat: None,
            heard: false,
            recorded,
        };
        Self {
            timeouts,
            nodes: nodes
                .into_iter()
                .map(|(node, recorded)| (node, watched(recorded)))
                .collect(),
        }
    }

    /// Notes the last heartbeat of a node. Does nothing if it is known already: the timeouts may have been restarted since,
    /// and the node may have died before that.
    pub fn heartbeat(&mut self, node: &str, at: Duration) {
        let Some(watched) = self.nodes.get_mut(node) else {
            let watched = Watched {
                since: at,
                last_heartbeat: Some(at),
                heard: true,
                recorded: NodeHealth::Unreachable,
            };
            self.nodes.insert(node.to_owned(), watched);
            return;
        };
        if watched.last_heartbeat.is_none_or(|last| last < at) {
            watched.since = watched.since.max(at);
            watched.last_heartbeat = Some(at);
            watched.heard = true;
        }
    }

    /// Adds a node with the health that its Node object shows, and full timeouts. Does nothing for a known node.
    pub fn watch(&mut self, node: &str, recorded: NodeHealth, at: Duration) {
        self.nodes.entry(node.to_owned()).or_insert(Watched {
            since: at,
            last_heartbeat: None,
            heard: false,
            recorded,
        });
    }

    /// Removes a node whose object was deleted.
    pub fn forget(&mut self, node: &str) {
        self.nodes.remove(node);
    }

    /// Restarts the timeouts of all nodes: the leader was cut off or busy with joins, and may have missed their heartbeats.
    pub fn restart_timeouts(&mut self, at: Duration) {
        for watched in self.nodes.values_mut() {
            watched.since = watched.since.max(at);
            watched.heard = false;
        }
    }

    /// The nodes whose health at `at` differs from what their Node objects show, with that health.
    pub fn due(&self, at: Duration) -> Vec<(String, NodeHealth)> {
        let nodes = self
            .nodes
            .iter()
            .map(|(node, watched)| (node, watched.recorded, watched.health(&self.timeouts, at)));
        nodes
            .filter(|(_, recorded, health)| recorded != health)
            .map(|(node, _, health)| (node.clone(), health))
            .collect()
    }

    /// How many nodes still count as reachable, although they have been silent for half of the time that this allows, or were never
    /// heard by this leader.
    pub fn overdue(&self, at: Duration) -> usize {
        let silence_max = self.timeouts.overdue_after();
        let reachable = self
            .nodes
            .values()
            .filter(|watched| watched.recorded == NodeHealth::Reachable);
        reachable
            .filter(|watched| watched.last_heartbeat.is_none_or(|last| last + silence_max < at))
            .count()
    }

    /// For how long the node has not been heard, since the timeouts were last restarted.
    pub fn silence(&self, node: &str, at: Duration) -> Duration {
        self.nodes
            .get(node)
            .map_or(Duration::ZERO, |watched| at.saturating_sub(watched.since))
    }

    /// The nodes whose objects show them as unreachable or lost.
    pub fn unreachable_or_lost(&self) -> impl Iterator<Item = (&str, NodeHealth)> {
        let nodes = self
            .nodes
            .iter()
            .map(|(node, watched)| (node.as_str(), watched.recorded));
        nodes.filter(|(_, recorded)| *recorded != NodeHealth::Reachable)
    }

    /// Corrects what is recorded here of nodes whose objects do not show them as reachable any more: a write of the
    /// previous leader may be applied only now. A node that does send heartbeats is due again.
    pub fn correct_records(&mut self, is_written_as_heard: impl Fn(&str) -> bool) {
        for (node, watched) in &mut self.nodes {
            if watched.recorded == NodeHealth::Reachable && !is_written_as_heard(node) {
                watched.recorded = NodeHealth::Unreachable;
            }
        }
    }

    /// Notes that the Node object now shows this health. Until then, [`Self::due`] returns the node again.
    pub fn record(&mut self, node: &str, health: NodeHealth) {
        if let Some(watched) = self.nodes.get_mut(node) {
            watched.recorded = health;
        }
    }
}

#[cfg(test)]
mod tests {
    use NodeHealth::{Lost, Reachable, Unreachable};

    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn leader(nodes: &[(&str, NodeHealth)]) -> Liveness {
        let nodes = nodes.iter().map(|(node, health)| ((*node).to_owned(), *health));
        Liveness::new(HeartbeatTimeouts::default(), nodes, seconds(100))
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
    fn a_node_is_overdue_until_it_is_heard_or_unreachable() {
        let mut liveness = leader(&[("a", Reachable), ("b", Reachable), ("c", Lost)]);
        assert_eq!(liveness.overdue(seconds(100)), 2);
        liveness.heartbeat("a", seconds(101));
        assert_eq!([102, 103].map(|at| liveness.overdue(seconds(at))), [1, 2]);
        assert_eq!(turn(&mut liveness, 103), one("b", Unreachable));
        assert_eq!(liveness.overdue(seconds(103)), 1);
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
        let mut liveness = leader(&[("a", Reachable)]);
        liveness.heartbeat("a", seconds(101));
        liveness.heartbeat("b", seconds(101));
        assert_eq!(turn(&mut liveness, 101), one("b", Reachable));
        assert_eq!(turn(&mut liveness, 105).len(), 2);
        liveness.heartbeat("a", seconds(106));
        assert_eq!(turn(&mut liveness, 106), one("a", Reachable));
        liveness.restart_timeouts(seconds(107));
        // Its session outlives a gap in the leader's contact, and still has its last heartbeat.
        liveness.heartbeat("b", seconds(101));
        assert_eq!(turn(&mut liveness, 109), []);
        assert_eq!(turn(&mut liveness, 110), one("a", Unreachable));
        assert_eq!(
            turn(&mut liveness, 117),
            vec![("a".to_owned(), Lost), ("b".to_owned(), Lost)]
        );
    }

    #[test]
    fn thousands_of_nodes_are_noticed_as_fast_as_one() {
        let names: Vec<String> = (0..5_000).map(|number| format!("node-{number:04}")).collect();
        let known = names.iter().map(|name| (name.clone(), Reachable));
        let mut liveness = Liveness::new(HeartbeatTimeouts::default(), known, seconds(100));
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
