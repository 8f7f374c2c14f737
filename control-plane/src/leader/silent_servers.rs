//! Notices when a server falls silent, or stops passing on the heartbeats of its agents. Pure.
//!
//! These agents are silent, too, until they have found another server.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_core::liveness::HeartbeatTimeouts;

use crate::nodes::OVERDUE_MIN;
use crate::raft::ServerId;

/// The servers that have answered this leader, and were not found silent since.
#[derive(Debug)]
pub(super) struct SilentServers {
    silence_max: Duration,
    answering: BTreeSet<ServerId>,
}

/// What the leader has heard of one server.
#[derive(Clone, Copy, Debug)]
pub(super) struct ServerContact {
    /// How long ago it has answered a call of raft, if ever. Raft has its own threads, so it may answer while all else stands still.
    pub(super) heard: Option<Duration>,
    /// How many agents of Ready nodes are connected to it.
    pub(super) agents: usize,
    /// How many of these are overdue.
    pub(super) overdue: usize,
}

impl SilentServers {
    pub(super) fn new(timeouts: HeartbeatTimeouts) -> Self {
        Self {
            // The last heartbeat through the server came up to another third earlier.
            silence_max: timeouts.unreachable_after / 3,
            answering: BTreeSet::new(),
        }
    }

    /// True once for each silence, so that a dead server does not protect dead nodes.
    pub(super) fn has_fallen_silent(&mut self, server: ServerId, contact: ServerContact) -> bool {
        let answers_raft = contact.heard.is_some_and(|ago| ago < self.silence_max);
        let passes_heartbeats = contact.overdue < OVERDUE_MIN || 2 * contact.overdue <= contact.agents;
        if answers_raft && passes_heartbeats {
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
        for (server, heard_ms, agents, overdue, expected) in [
            // The leader before this one.
            (1, None, 0, 0, false),
            (2, Some(999), 200, 0, false),
            (2, Some(1_000), 200, 0, true),
            (2, Some(1_100), 200, 200, false),
            (2, Some(0), 200, 100, false),
            (1, None, 0, 0, false),
            (2, Some(0), 200, 101, true),
            (2, Some(0), 200, 200, false),
            (2, Some(0), 49, 49, false),
            (2, Some(0), 50, 50, true),
        ] {
            let contact = ServerContact {
                heard: heard_ms.map(Duration::from_millis),
                agents,
                overdue,
            };
            assert_eq!(
                servers.has_fallen_silent(server, contact),
                expected,
                "{server}: {contact:?}"
            );
        }
    }
}
