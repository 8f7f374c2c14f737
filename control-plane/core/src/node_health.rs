//! Whether a node sends heartbeats. The leader finds that out, and `bosun_controllers::node_lifecycle` decides what follows.

use std::time::Duration;

/// What the leader has found out about a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeFinding {
    /// Whether it sends heartbeats.
    pub health: NodeHealth,
    /// How long it has certainly been lost, even by the slowest clock. Decides about delays and pause limits.
    pub lost_for: Duration,
    /// The leader hears no node at all, so the fault is probably that of the servers.
    pub are_all_silent: bool,
}

impl From<NodeHealth> for NodeFinding {
    /// A health that has just changed, while other nodes are heard.
    fn from(health: NodeHealth) -> Self {
        Self {
            health,
            lost_for: Duration::ZERO,
            are_all_silent: false,
        }
    }
}

/// Whether a node sends heartbeats. It gets worse in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeHealth {
    /// Its agent sends heartbeats.
    Reachable,
    /// No heartbeat for `--not-ready-after`.
    Unreachable,
    /// No heartbeat for `--lost-after`.
    Lost,
}
