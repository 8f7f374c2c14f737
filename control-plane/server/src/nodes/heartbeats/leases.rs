//! Grants leases on the leader: the responses to joins and to heartbeats.
//!
//! The leader checks that it certainly leads when it has the request, and not before (docs/design/fencing.md).

use std::sync::Arc;

use bosun_core::kinds::node::unsupported_release;
use bosun_core::state::Snapshot;
use bosun_host::Clock;
use bosun_proto::core_v1::Node;
use bosun_proto::node::{
    HeartbeatBundle, HeartbeatBundleResponse, HeartbeatRequest, JoinResponse, SessionOrigin,
};
use http::HeaderValue;
use tonic::Status;

use super::lease_record::timeouts_in_force;
use super::raft_view::RaftView;
use super::sessions::{ReceivedHeartbeat, Sessions};
use super::timeouts::{TimeoutSettings, milliseconds};
use crate::caller::Caller;
use crate::nodes::agent_keys::AgentKeys;

/// The longest id of a run of an agent. It goes to the leader with each heartbeat.
pub(crate) const BOOT_ID_BYTES_MAX: usize = 64;

/// The only place where a server grants a lease.
pub struct Leases {
    raft: Arc<dyn RaftView>,
    sessions: Sessions,
    clock: Arc<dyn Clock>,
    settings: TimeoutSettings,
    agent_keys: AgentKeys,
}

impl Leases {
    /// The node monitor of this server must use the same `sessions` and `settings`.
    pub fn new(
        raft: Arc<dyn RaftView>,
        sessions: Sessions,
        clock: Arc<dyn Clock>,
        settings: TimeoutSettings,
    ) -> Self {
        Self {
            raft,
            sessions,
            clock,
            settings,
            agent_keys: AgentKeys::default(),
        }
    }

    /// Begins a session with its first lease. The caller has stored the Node, and adds its uid to the response.
    pub fn begin_session(
        &self,
        node: &str,
        boot_id: &str,
        session_id: String,
    ) -> Result<JoinResponse, Status> {
        let now = self.clock.instant();
        let term = self.certain_term()?;
        let timeouts = timeouts_in_force(&self.settings, &self.raft.snapshot());
        let lease_ms = milliseconds(timeouts.lease);
        let origin = SessionOrigin {
            boot_id: boot_id.to_owned(),
            lease_ms,
            term,
        };
        if !self.sessions.begin(node, &session_id, origin, now) {
            return Err(Status::unavailable(
                "the node has sent no heartbeat for too long, and its pods are being given up: try again",
            ));
        }
        let (servers_version, servers) = self.raft.voter_addresses();
        Ok(JoinResponse {
            node_uid: String::new(),
            session_id,
            heartbeat_interval_ms: milliseconds(timeouts.heartbeat_interval),
            lease_ms,
            servers,
            servers_version,
            term,
        })
    }

    /// Records heartbeats and extends their leases. Fails unless this server certainly leads.
    pub fn record_bundle(&self, bundle: HeartbeatBundle) -> Result<HeartbeatBundleResponse, Status> {
        let term = self.certain_term()?;
        let (snapshot, now) = (self.raft.snapshot(), self.clock.instant());
        let timeouts = timeouts_in_force(&self.settings, &snapshot);
        // An agent has to join to create its Node again.
        // An agent before the minimum release has to join again, and is refused then.
        let may_take_over = |node: &str, origin: &SessionOrigin| {
            let stored = snapshot.find::<Node>("", node);
            origin.boot_id.len() <= BOOT_ID_BYTES_MAX
                && stored.is_some_and(|stored| unsupported_release(stored).is_none())
        };
        let mut refused = Vec::new();
        for (place, relayed) in (0..).zip(bundle.heartbeats) {
            let heartbeat = ReceivedHeartbeat {
                request: relayed.heartbeat.unwrap_or_default(),
                stream: relayed.origin.map(|origin| (bundle.server_id, origin)),
            };
            let is_recorded = self.is_from_its_agent(&snapshot, &relayed.caller, &heartbeat.request)
                && self
                    .sessions
                    .record_heartbeat(heartbeat, term, now, may_take_over);
            if !is_recorded {
                refused.push(place);
            }
        }
        let (servers_version, servers) = self.raft.voter_addresses();
        Ok(HeartbeatBundleResponse {
            refused,
            servers,
            servers_version,
            heartbeat_interval_ms: milliseconds(timeouts.heartbeat_interval),
            lease_ms: milliseconds(timeouts.lease),
            term,
            // Read anew: it has to include everything from before the sessions began.
            state_version: self.raft.snapshot().version(),
        })
    }

    /// False for a heartbeat that the agent of another node sends, or somebody who is no agent (any more).
    fn is_from_its_agent(&self, snapshot: &Snapshot, caller: &str, heartbeat: &HeartbeatRequest) -> bool {
        let caller = HeaderValue::from_str(caller).ok();
        let caller = caller.as_ref().and_then(Caller::from_header);
        let agent = caller.and_then(|caller| self.agent_keys.agent_caller(snapshot, caller).ok());
        agent.is_some_and(|agent| agent.check(snapshot, heartbeat).is_ok())
    }

    /// The term in which this server leads, if it certainly leads. An agent extends its lease after each answer, and a leader
    /// that may have been replaced must not cause that.
    fn certain_term(&self) -> Result<u64, Status> {
        let certain = self.raft.certain_term();
        certain.ok_or_else(|| {
            Status::unavailable("this server does not certainly lead at the moment: try again")
        })
    }
}

#[cfg(test)]
#[path = "leases_tests.rs"]
mod tests;
