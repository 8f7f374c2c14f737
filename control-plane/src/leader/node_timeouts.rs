//! The times in the protocol with agents, and the conditions between them.

use std::time::Duration;

use bosun_core::liveness::HeartbeatTimeouts;

use crate::raft::CLOCK_DRIFT_PERCENT;

/// How long after the end of the lease the agent or the supervisor may take to stop fenced pods. They check several
/// times within this, and the rest is for SIGKILL.
const STOPPED_WITHIN: Duration = Duration::from_secs(1);

/// The times in the protocol with agents.
#[derive(Clone, Copy, Debug)]
pub struct NodeTimeouts {
    /// How often an agent sends a heartbeat.
    pub heartbeat_interval: Duration,
    /// After this long without a heartbeat, a node is not ready, and pods that may run twice are replaced.
    pub not_ready_after: Duration,
    /// How long after sending a heartbeat that was answered an agent may run fenced pods.
    pub lease: Duration,
    /// After this long without a heartbeat, the fenced pods of a node are replaced.
    pub lost_after: Duration,
}

impl Default for NodeTimeouts {
    fn default() -> Self {
        let heartbeat = HeartbeatTimeouts::default();
        Self {
            heartbeat_interval: Duration::from_millis(500),
            not_ready_after: heartbeat.unreachable_after,
            lease: Duration::from_secs(8),
            lost_after: heartbeat.lost_after,
        }
    }
}

impl NodeTimeouts {
    /// How long a node may be silent before each state.
    pub(super) fn heartbeat_timeouts(&self) -> HeartbeatTimeouts {
        HeartbeatTimeouts {
            unreachable_after: self.not_ready_after,
            lost_after: self.lost_after,
        }
    }

    /// Checks the conditions between the times. The error names those that violate one. `contact_timeout` is how long
    /// a leader may rely on an earlier answer of its majority.
    ///
    /// Fencing depends on the last condition, which docs/design/fencing.md derives.
    pub(crate) fn check(&self, contact_timeout: Duration) -> Result<(), String> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_must_leave_room_for_lost_heartbeats_and_for_pods_to_die() {
        let contact = Duration::from_millis(300);
        let good = NodeTimeouts::default();
        assert_eq!(good.check(contact), Ok(()));
        // (0.3 + 8.4 + 1) * 1.01 = 9.797 and (0.3 + 8.6 + 1) * 1.01 = 9.999 against 10 * 0.99 = 9.9.
        let lease = |millis| NodeTimeouts {
            lease: Duration::from_millis(millis),
            ..good
        };
        assert_eq!(lease(8_400).check(contact), Ok(()));
        assert!(
            lease(8_600)
                .check(contact)
                .unwrap_err()
                .contains("a shorter lease")
        );
        assert!(
            good.check(Duration::from_secs(2)).is_err(),
            "elections take longer"
        );
        let hasty = NodeTimeouts {
            not_ready_after: Duration::from_secs(1),
            ..good
        };
        assert!(hasty.check(contact).unwrap_err().contains("two lost ones"));
        let late = NodeTimeouts {
            not_ready_after: Duration::from_secs(11),
            ..good
        };
        assert!(late.check(contact).unwrap_err().contains("give it up later"));
    }
}
