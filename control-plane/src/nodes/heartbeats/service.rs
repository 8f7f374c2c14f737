//! Answers heartbeats. The leader records them; any other server passes those of its agents on to the leader, in bundles.
//!
//! An answer extends the lease of an agent. So the leader looks whether it certainly leads when it has the heartbeat, and not before
//! (docs/design/fencing.md).

use std::sync::Arc;

use bosun_core::state::Snapshot;
use bosun_host::{Clock, Host};
use bosun_proto::core_v1::Node;
use bosun_proto::node::relayed_heartbeats_server::RelayedHeartbeats;
use bosun_proto::node::{
    HeartbeatBundle, HeartbeatBundleResponse, HeartbeatRequest, HeartbeatResponse, RelayedHeartbeat,
    SessionOrigin,
};
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use http::HeaderValue;
use tonic::{Request, Response, Status, Streaming};

use super::lease_record::timeouts_in_force;
use super::relay::{HeartbeatRelay, LeaderAnswer, leader_answer};
use super::sessions::{ReceivedHeartbeat, Sessions};
use super::timeouts::{TimeoutSettings, milliseconds};
use crate::caller::{Caller, caller_of};
use crate::nodes::agent_caller::AgentCaller;
use crate::nodes::agent_keys::AgentKeys;
use crate::nodes::session_streams::SessionStreams;
use crate::replica::Replica;

/// The longest id of a run of an agent. It goes to the leader with each heartbeat.
pub(crate) const BOOT_ID_BYTES_MAX: usize = 64;

/// Answers the heartbeats that come to one server.
pub(crate) struct Heartbeats {
    replica: Replica,
    sessions: Sessions,
    streams: SessionStreams,
    clock: Arc<dyn Clock>,
    settings: TimeoutSettings,
    relay: HeartbeatRelay,
    agent_keys: AgentKeys,
}

impl Heartbeats {
    pub(crate) fn new(
        replica: &Replica,
        sessions: &Sessions,
        streams: &SessionStreams,
        host: &Host,
        settings: TimeoutSettings,
    ) -> Self {
        Self {
            replica: replica.clone(),
            sessions: sessions.clone(),
            streams: streams.clone(),
            clock: Arc::clone(&host.clock),
            settings,
            relay: HeartbeatRelay::new(replica.raft().server_id(), replica.leadership(), host),
            agent_keys: AgentKeys::default(),
        }
    }

    /// Answers the heartbeats of an agent one after the other, until one is refused.
    pub(crate) fn answer_all(
        self: &Arc<Self>,
        request: Request<Streaming<HeartbeatRequest>>,
    ) -> Result<BoxStream<'static, Result<HeartbeatResponse, Status>>, Status> {
        let caller = caller_of(&request)?;
        let sender = (AgentCaller::of_caller(caller)?, caller.to_header());
        let state = (Arc::clone(self), sender, request.into_inner());
        let answers = stream::unfold(Some(state), |state| async move {
            let (this, sender, mut heartbeats) = state?;
            let answer = match heartbeats.message().await {
                Ok(Some(heartbeat)) => this.answer(&sender.0, &sender.1, heartbeat).await,
                Ok(None) => return None,
                Err(status) => Err(status),
            };
            let rest = answer.is_ok().then_some((this, sender, heartbeats));
            Some((answer, rest))
        });
        Ok(answers.boxed())
    }

    /// `agent_caller` is who has opened the stream, and `caller` the same as in the header of forwarded requests.
    async fn answer(
        &self,
        agent_caller: &AgentCaller,
        caller: &HeaderValue,
        heartbeat: HeartbeatRequest,
    ) -> Result<HeartbeatResponse, Status> {
        let (node, session_id) = (heartbeat.node_name.clone(), heartbeat.session_id.clone());
        let origin = self.streams.origin(&node, &session_id);
        let Some(answer) = self.ask_leader(agent_caller, caller, heartbeat, origin).await? else {
            self.streams.end(&node, &session_id);
            return Err(session_over());
        };
        let own = self.replica.snapshot().version();
        self.streams
            .compare_versions(own, answer.state_version, self.clock.instant());
        Ok(answer.response)
    }

    /// Has the leader record a heartbeat; `None` if its session is over. With `origin`, it also learns that the stream is on this server.
    pub(crate) async fn ask_leader(
        &self,
        agent_caller: &AgentCaller,
        caller: &HeaderValue,
        request: HeartbeatRequest,
        origin: Option<SessionOrigin>,
    ) -> Result<Option<LeaderAnswer>, Status> {
        // The leader also checks whether the key still is that of the agent.
        agent_caller.check(&self.replica.snapshot(), &request)?;
        let known_version = request.servers_version;
        let relayed = RelayedHeartbeat {
            caller: caller.to_str().unwrap_or_default().to_owned(),
            heartbeat: Some(request),
            origin,
        };
        let leads = self.replica.leadership().borrow().leader;
        if !leads {
            return self.relay.send(relayed).await;
        }
        let recorded = self.record_bundle(HeartbeatBundle {
            heartbeats: vec![relayed],
            server_id: self.replica.raft().server_id(),
        })?;
        Ok(leader_answer(&recorded, 0, known_version))
    }

    /// Records heartbeats on the leader.
    fn record_bundle(&self, bundle: HeartbeatBundle) -> Result<HeartbeatBundleResponse, Status> {
        let term = self.certain_term()?;
        let (snapshot, now) = (self.replica.snapshot(), self.clock.instant());
        let timeouts = timeouts_in_force(&self.settings, &snapshot);
        // An agent has to join to create its Node again.
        let may_take_over = |node: &str, origin: &SessionOrigin| {
            origin.boot_id.len() <= BOOT_ID_BYTES_MAX && snapshot.find::<Node>("", node).is_some()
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
                    .record_heartbeat(heartbeat, (term, timeouts.lease), now, may_take_over);
            if !is_recorded {
                refused.push(place);
            }
        }
        let (servers_version, servers) = self.replica.raft().voter_addresses();
        Ok(HeartbeatBundleResponse {
            refused,
            servers,
            servers_version,
            heartbeat_interval_ms: milliseconds(timeouts.heartbeat_interval),
            lease_ms: milliseconds(timeouts.lease),
            term,
            // Read anew: it has to include everything from before the sessions began.
            state_version: self.replica.snapshot().version(),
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
    pub(crate) fn certain_term(&self) -> Result<u64, Status> {
        let certain = self.replica.certain_term();
        certain.ok_or_else(|| {
            Status::unavailable("this server does not certainly lead at the moment: try again")
        })
    }
}

#[tonic::async_trait]
impl RelayedHeartbeats for Heartbeats {
    async fn record(
        &self,
        request: Request<HeartbeatBundle>,
    ) -> Result<Response<HeartbeatBundleResponse>, Status> {
        self.record_bundle(request.into_inner()).map(Response::new)
    }
}

pub(crate) fn session_over() -> Status {
    Status::failed_precondition("this session has ended: join again")
}

#[cfg(test)]
#[path = "service_tests.rs"]
mod tests;
