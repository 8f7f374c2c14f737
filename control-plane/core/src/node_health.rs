//! Whether a node sends heartbeats. The leader finds that out, and `bosun_controllers::node_lifecycle` decides what follows.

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
