//! Notices when another server falls silent. Pure.
//!
//! Its agents are silent, too, until they have found another one.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_core::liveness::HeartbeatTimeouts;

use crate::raft::NodeId;

/// The servers that have answered this leader, and were not found silent since.
#[derive(Debug)]
pub(super) struct SilentServers {
    silence_max: Duration,
    answering: BTreeSet<NodeId>,
}

impl SilentServers {
    pub(super) fn new(timeouts: HeartbeatTimeouts) -> Self {
        Self {
            // The last heartbeat through the server came up to another third earlier.
            silence_max: timeouts.unreachable_after / 3,
            answering: BTreeSet::new(),
        }
    }

    /// Notes how long ago a server has answered, if ever. True once for each silence, so that a dead server does not protect dead nodes.
    pub(super) fn has_fallen_silent(&mut self, server: NodeId, heard: Option<Duration>) -> bool {
        if heard.is_some_and(|ago| ago < self.silence_max) {
            self.answering.insert(server);
            return false;
        }
        self.answering.remove(&server)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_silence_of_a_server_that_has_answered_counts_once() {
        let mut servers = SilentServers::new(HeartbeatTimeouts::default());
        for (server, heard_ms, expected) in [
            // The leader before this one.
            (1, None, false),
            (2, Some(999), false),
            (2, Some(1_000), true),
            (2, Some(1_100), false),
            (2, Some(0), false),
            (1, None, false),
            (2, Some(5_000), true),
        ] {
            let has_fallen = servers.has_fallen_silent(server, heard_ms.map(Duration::from_millis));
            assert_eq!(has_fallen, expected, "server {server}, {heard_ms:?}");
        }
    }
}
