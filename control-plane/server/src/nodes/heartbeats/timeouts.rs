//! The times in the protocol with agents: how they grow with the cluster, and the conditions between them. Pure.

use std::time::Duration;

use bosun_raft::{CLOCK_DRIFT_PERCENT, RaftSettings};

/// How long after the end of the lease the agent or the supervisor may take to stop fenced pods. They check several
/// times within this, and the rest is for SIGKILL.
const STOPPED_WITHIN: Duration = Duration::from_secs(1);

/// The default times from so many nodes on. When a server fails, all its agents connect to the others at once. The more agents it had,
/// the longer that takes.
const DEFAULTS: [(usize, NodeTimeouts); 3] = [
    (0, NodeTimeouts::from_millis(500, 3_000, 8_000, 10_000)),
    (1_001, NodeTimeouts::from_millis(1_000, 6_000, 14_000, 16_000)),
    (2_501, NodeTimeouts::from_millis(2_000, 10_000, 22_000, 25_000)),
];

/// The times in the protocol with agents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeTimeouts<T = Duration> {
    /// How often an agent sends a heartbeat.
    pub heartbeat_interval: T,
    /// After this long without a heartbeat, a node is not ready, and pods that may run twice are replaced.
    pub not_ready_after: T,
    /// How long after sending a heartbeat that was answered an agent may run fenced pods.
    pub lease: T,
    /// After this long without a heartbeat, the fenced pods of a node are replaced.
    pub lost_after: T,
}

/// The times that an operator has set. The others follow from the number of nodes.
pub type TimeoutSettings = NodeTimeouts<Option<Duration>>;

impl TimeoutSettings {
    /// The times for so many nodes: the longest defaults for that size that go with the settings.
    pub fn for_nodes(&self, nodes: usize) -> NodeTimeouts {
        let grown = DEFAULTS.iter().rev().filter(|(from, _)| *from <= nodes);
        let mut grown = grown.map(|(_, defaults)| self.or(defaults));
        grown
            .find(|timeouts| timeouts.check().is_ok())
            .unwrap_or_else(|| self.or(&NodeTimeouts::SMALL))
    }

    /// The times of the largest cluster, for a server that cannot know how many nodes have leases.
    pub fn longest(&self) -> NodeTimeouts {
        self.for_nodes(usize::MAX)
    }

    fn or(&self, defaults: &NodeTimeouts) -> NodeTimeouts {
        // Messages and the lease record have whole milliseconds.
        let or = |set: Option<Duration>, default| {
            set.map_or(default, |set| {
                Duration::from_millis(milliseconds(set).unsigned_abs())
            })
        };
        let (not_ready_after, lease) = (
            or(self.not_ready_after, defaults.not_ready_after),
            or(self.lease, defaults.lease),
        );
        // An agent needs some intervals to find a server that answers.
        let interval_max = (not_ready_after / 5)
            .min(lease / 8)
            .max(NodeTimeouts::SMALL.heartbeat_interval);
        NodeTimeouts {
            heartbeat_interval: or(
                self.heartbeat_interval,
                defaults.heartbeat_interval.min(interval_max),
            ),
            not_ready_after,
            lease,
            lost_after: or(self.lost_after, defaults.lost_after),
        }
    }
}

impl NodeTimeouts {
    /// The defaults for up to 1,000 nodes.
    pub const SMALL: Self = DEFAULTS[0].1;

    const fn from_millis(heartbeat_interval: u64, not_ready_after: u64, lease: u64, lost_after: u64) -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(heartbeat_interval),
            not_ready_after: Duration::from_millis(not_ready_after),
            lease: Duration::from_millis(lease),
            lost_after: Duration::from_millis(lost_after),
        }
    }

    /// Checks the conditions between the times. The error names those that violate one.
    ///
    /// Fencing depends on the last condition, which docs/design/fencing.md derives.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.not_ready_after < self.heartbeat_interval * 3 {
            return Err(format!(
                "a node is not ready after {:?} of silence, but heartbeats come every {:?}: leave room for two lost ones",
                self.not_ready_after, self.heartbeat_interval
            ));
        }
        if self.lost_after < self.not_ready_after {
            return Err(format!(
                "a node is given up after {:?} of silence, but not ready only after {:?}: give it up later",
                self.lost_after, self.not_ready_after
            ));
        }
        // How long a leader may rely on an earlier answer of its majority.
        let contact_timeout = RaftSettings::new(0, "").election_timeout_max;
        let stopped_after = contact_timeout + self.lease + STOPPED_WITHIN;
        if stopped_after * (100 + CLOCK_DRIFT_PERCENT) > self.lost_after * (100 - CLOCK_DRIFT_PERCENT) {
            return Err(format!(
                "fenced pods may run for {:?} without an answer (lease), counted from up to {contact_timeout:?} after another \
                 leader was elected, and take up to {STOPPED_WITHIN:?} to die, while clocks run apart by up to \
                 {CLOCK_DRIFT_PERCENT} % each; so they cannot be replaced after {:?} already: a shorter lease, or replace later",
                self.lease, self.lost_after
            ));
        }
        Ok(())
    }
}

/// A time as messages have it.
pub(super) fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_must_leave_room_for_lost_heartbeats_and_for_pods_to_die() {
        for (_, defaults) in DEFAULTS {
            assert_eq!(defaults.check(), Ok(()));
        }
        let check =
            |not_ready_after, lease| NodeTimeouts::from_millis(500, not_ready_after, lease, 10_000).check();
        // (0.25 + 8.5 + 1) * 1.01 = 9.85 and (0.25 + 8.6 + 1) * 1.01 = 9.95 against 10 * 0.99 = 9.9.
        assert_eq!(check(3_000, 8_500), Ok(()));
        for (not_ready_after, lease, advice) in [
            (3_000, 8_600, "a shorter lease"),
            (1_000, 8_000, "two lost ones"),
            (11_000, 8_000, "give it up later"),
        ] {
            assert!(check(not_ready_after, lease).unwrap_err().contains(advice));
        }
    }

    #[test]
    fn the_times_grow_with_the_cluster_as_far_as_the_settings_allow() {
        let seconds = |nodes, not_ready_after: Option<u64>, lost_after: Option<u64>| {
            let settings = TimeoutSettings {
                not_ready_after: not_ready_after.map(Duration::from_secs),
                lost_after: lost_after.map(Duration::from_secs),
                ..TimeoutSettings::default()
            };
            let times = settings.for_nodes(nodes);
            [times.not_ready_after, times.lease, times.lost_after].map(|time| time.as_secs())
        };
        assert_eq!(seconds(1_000, None, None), [3, 8, 10]);
        assert_eq!(seconds(1_001, None, None), [6, 14, 16]);
        assert_eq!(seconds(5_000, None, None), [10, 22, 25]);
        assert_eq!(seconds(5_000, Some(7), None), [7, 22, 25]);
        assert_eq!(seconds(5_000, None, Some(20)), [6, 14, 20]);
        assert_eq!(seconds(5_000, None, Some(10)), [3, 8, 10]);
    }

    #[test]
    fn the_interval_grows_only_as_far_as_the_lease_allows() {
        for (lease, interval_ms) in [(22, 2_000), (8, 1_000), (2, 500)] {
            let settings = TimeoutSettings {
                lease: Some(Duration::from_secs(lease)),
                ..TimeoutSettings::default()
            };
            assert_eq!(settings.longest().heartbeat_interval.as_millis(), interval_ms);
        }
    }
}
