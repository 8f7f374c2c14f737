//! The times that agents get from the server.

use std::time::Duration;

/// How many heartbeats the leader gets in a second, from all agents together. With more nodes, each agent sends fewer, as long as
/// a silent node is still noticed in time.
const HEARTBEATS_PER_SECOND: u32 = 4_000;
/// The leader must miss this many heartbeats before it calls a node not ready.
const HEARTBEATS_MISSED_MIN: u32 = 3;
/// An agent must send this many heartbeats during one lease, so that a late answer does not stop its fenced pods.
const HEARTBEATS_PER_LEASE_MIN: u32 = 8;

/// The times that agents get from the server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AgentTimeouts {
    /// How often an agent of a small cluster sends a heartbeat.
    pub(crate) heartbeat_interval: Duration,
    /// How long after sending a heartbeat that was answered an agent may run fenced pods.
    pub(crate) lease: Duration,
    /// After this long without a heartbeat, a node is not ready.
    pub(crate) not_ready_after: Duration,
}

impl AgentTimeouts {
    /// How often each agent sends a heartbeat if there are so many nodes.
    pub(crate) fn heartbeat_interval(&self, nodes: usize) -> Duration {
        let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
        let spread = Duration::from_secs(1) * nodes / HEARTBEATS_PER_SECOND;
        let longest = self.not_ready_after / HEARTBEATS_MISSED_MIN;
        let longest = longest.min(self.lease / HEARTBEATS_PER_LEASE_MIN);
        spread.min(longest).max(self.heartbeat_interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_of_large_clusters_send_fewer_heartbeats_but_three_before_their_node_is_not_ready() {
        let interval = |nodes, configured, not_ready_after| {
            let timeouts = AgentTimeouts {
                heartbeat_interval: Duration::from_millis(configured),
                lease: Duration::from_secs(8),
                not_ready_after: Duration::from_millis(not_ready_after),
            };
            timeouts.heartbeat_interval(nodes).as_millis()
        };
        assert_eq!(
            [0, 1, 2_000, 3_000, 5_000, usize::MAX].map(|nodes| interval(nodes, 500, 3_000)),
            [500, 500, 500, 750, 1_000, 1_000]
        );
        assert_eq!(interval(5_000, 2_000, 6_000), 2_000, "as the user wants it");
        assert_eq!(interval(usize::MAX, 500, 9_000), 1_000, "eight in one lease");
    }
}
