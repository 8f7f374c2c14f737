//! Answers heartbeats. The leader records them; any other server passes those of its agents on to the leader, in bundles.
//!
//! An answer extends the lease of an agent. So the leader looks whether it certainly leads when it has the heartbeat, and not before
//! (docs/design/fencing.md).

use std::sync::Arc;
use std::time::Duration;

use bosun_core::state::Snapshot;
use bosun_host::{Clock, Host};
use bosun_proto::Kind;
use bosun_proto::core_v1::Node;
use bosun_proto::node::relayed_heartbeats_server::RelayedHeartbeats;
use bosun_proto::node::{
    HeartbeatBundle, HeartbeatBundleResponse, HeartbeatRequest, HeartbeatResponse, RelayedHeartbeat,
    SessionOrigin,
};
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use http::HeaderValue;
use parking_lot::Mutex;
use tonic::{Request, Response, Status, Streaming};

use super::agent_caller::AgentCaller;
use super::agent_keys::AgentKeys;
use super::agent_timeouts::AgentTimeouts;
use super::heartbeat_relay::{HeartbeatRelay, LeaderAnswer};
use super::lasting_streams::LastingStreams;
use super::rejoining::agent_patience;
use super::service::{BOOT_ID_BYTES_MAX, milliseconds};
use super::sessions::{ReceivedHeartbeat, Sessions};
use super::spreading::{Loads, Moves, ServerLoad, Spreading};
use crate::caller::{Caller, caller_of};
use crate::raft::ServerId;
use crate::registration::unknown_agent;
use crate::replica::Replica;

/// No agent is asked to move to a server that has not answered the leader for this long.
const SERVER_SILENCE_MAX: Duration = Duration::from_millis(500);

/// Answers the heartbeats that come to one server.
pub(crate) struct Heartbeats {
    replica: Replica,
    sessions: Sessions,
    streams: LastingStreams,
    clock: Arc<dyn Clock>,
    times: AgentTimeouts,
    relay: HeartbeatRelay,
    agent_keys: AgentKeys,
    spreading: Mutex<Spreading>,
}

impl Heartbeats {
    pub(crate) fn new(
        replica: &Replica,
        sessions: &Sessions,
        streams: &LastingStreams,
        host: &Host,
        times: AgentTimeouts,
    ) -> Self {
        Self {
            replica: replica.clone(),
            sessions: sessions.clone(),
            streams: streams.clone(),
            clock: Arc::clone(&host.clock),
            times,
            relay: HeartbeatRelay::new(replica.raft().server_id(), replica.leadership(), host),
            agent_keys: AgentKeys::default(),
            spreading: Mutex::default(),
        }
    }

    /// Answers the heartbeats of an agent one after the other, until one is refused.
    pub(super) fn answer_all(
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
        let origin = self.streams.note_heartbeat(&node, &session_id);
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
    pub(super) async fn ask_leader(
        &self,
        agent_caller: &AgentCaller,
        caller: &HeaderValue,
        request: HeartbeatRequest,
        origin: Option<SessionOrigin>,
    ) -> Result<Option<LeaderAnswer>, Status> {
        let leads = self.replica.leadership().borrow().leader;
        if leads {
            // Each time, because the agent's Node may have been deleted.
            self.check_sender(&self.replica.snapshot(), caller, &request)?;
            let server = Some(self.replica.raft().server_id());
            return self.record_one(ReceivedHeartbeat {
                request,
                server,
                origin,
            });
        }
        // The leader looks whether the key still is that of the agent.
        agent_caller.check(&self.replica.snapshot(), &request)?;
        self.relay.send(caller, request, origin).await
    }

    /// Refuses a heartbeat that the agent of another node sends, or somebody who is no agent (any more).
    fn check_sender(
        &self,
        snapshot: &Snapshot,
        caller: &HeaderValue,
        heartbeat: &HeartbeatRequest,
    ) -> Result<(), Status> {
        let caller = Caller::from_header(caller).ok_or_else(unknown_agent)?;
        self.agent_keys
            .agent_caller(snapshot, caller)?
            .check(snapshot, heartbeat)
    }

    /// Records a heartbeat on the leader; `None` if its session is over.
    pub(super) fn record_one(&self, heartbeat: ReceivedHeartbeat) -> Result<Option<LeaderAnswer>, Status> {
        let known_version = heartbeat.request.servers_version;
        let server = heartbeat.server;
        let term = self.certain_term()?;
        if self.record_all(&mut [heartbeat], term) != [true] {
            return Ok(None);
        }
        let (servers_version, servers) = self.servers_since(known_version);
        let snapshot = self.replica.snapshot();
        let response = HeartbeatResponse {
            servers,
            servers_version,
            heartbeat_interval_ms: self.interval_ms(&snapshot),
            patience_ms: milliseconds(agent_patience(&snapshot)),
            term,
            emptier_server: server.map(|server| self.moves(server, 1).to).unwrap_or_default(),
        };
        Ok(Some(LeaderAnswer {
            response,
            state_version: snapshot.version(),
        }))
    }

    /// Returns for each heartbeat whether it is recorded.
    fn record_all(&self, heartbeats: &mut [ReceivedHeartbeat], term: u64) -> Vec<bool> {
        // An agent has to join to get a lease of another duration, or to create its Node again.
        let may_take_over = |node: &str, origin: &SessionOrigin| {
            origin.lease_ms == milliseconds(self.times.lease)
                && origin.boot_id.len() <= BOOT_ID_BYTES_MAX
                && self.replica.snapshot().find::<Node>("", node).is_some()
        };
        self.sessions
            .record_heartbeats(heartbeats, term, self.clock.instant(), may_take_over)
    }

    /// How many of these agents of a server should move to another one.
    fn moves(&self, server: ServerId, agents: usize) -> Moves {
        let mut spreading = self.spreading.lock();
        spreading.take(server, agents, self.clock.instant(), || self.server_loads())
    }

    /// The voters that answer, and their agents. None while the leader is overloaded, because moves can wait.
    fn server_loads(&self) -> Loads {
        if self.replica.is_overloaded() {
            return Loads::default();
        }
        let now = self.clock.instant();
        let agents = self
            .sessions
            .agents_by_server(now.checked_sub(self.times.not_ready_after).unwrap_or(now));
        let members = self.replica.raft().members();
        let answering = members
            .voters()
            .filter(|member| member.heard.is_some_and(|ago| ago < SERVER_SILENCE_MAX));
        let loads = answering.map(|member| ServerLoad {
            id: member.server_id,
            address: member.server.address.clone(),
            agents: agents.of(member.server_id),
        });
        Loads {
            servers: loads.collect(),
            unknown_agents: agents.of_unknown_servers(),
        }
    }

    /// How often each agent sends a heartbeat from now on.
    fn interval_ms(&self, snapshot: &Snapshot) -> i64 {
        milliseconds(self.times.heartbeat_interval(snapshot.count(Kind::Node)))
    }

    /// Records heartbeats that another server passes on.
    fn record_bundle(&self, bundle: HeartbeatBundle) -> Result<HeartbeatBundleResponse, Status> {
        let term = self.certain_term()?;
        let snapshot = self.replica.snapshot();
        let (mut refused, mut places) = (Vec::new(), Vec::new());
        let mut heartbeats = Vec::with_capacity(bundle.heartbeats.len());
        for (
            place,
            RelayedHeartbeat {
                caller,
                heartbeat,
                origin,
            },
        ) in (0..).zip(bundle.heartbeats)
        {
            let request = heartbeat.unwrap_or_default();
            let is_allowed = HeaderValue::try_from(caller)
                .is_ok_and(|caller| self.check_sender(&snapshot, &caller, &request).is_ok());
            if is_allowed {
                let server = Some(bundle.server_id);
                heartbeats.push(ReceivedHeartbeat {
                    request,
                    server,
                    origin,
                });
                places.push(place);
            } else {
                refused.push(place);
            }
        }
        let recorded = places.into_iter().zip(self.record_all(&mut heartbeats, term));
        refused.extend(recorded.filter_map(|(place, is_recorded)| (!is_recorded).then_some(place)));
        let (servers_version, servers) = self.replica.raft().voter_addresses();
        let moves = self.moves(bundle.server_id, heartbeats.len());
        Ok(HeartbeatBundleResponse {
            emptier_server: moves.to,
            moves: moves.count,
            refused,
            servers,
            servers_version,
            heartbeat_interval_ms: self.interval_ms(&snapshot),
            patience_ms: milliseconds(agent_patience(&snapshot)),
            term,
            // Read anew: it has to include everything from before the sessions began.
            state_version: self.replica.snapshot().version(),
        })
    }

    /// The term in which this server leads, if it certainly leads. An agent extends its lease after each answer, and a leader
    /// that may have been replaced must not cause that.
    pub(super) fn certain_term(&self) -> Result<u64, Status> {
        let certain = self.replica.certain_term();
        certain.ok_or_else(|| {
            Status::unavailable("this server does not certainly lead at the moment: try again")
        })
    }

    /// The version of the list of servers, and the list itself if it is not the version that an agent has.
    fn servers_since(&self, known_version: u64) -> (u64, Vec<String>) {
        // Nearly always. The list is not copied, and raft is hardly held up.
        if self.replica.raft().voters_version() == known_version {
            return (known_version, Vec::new());
        }
        self.replica.raft().voter_addresses()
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

pub(super) fn session_over() -> Status {
    Status::failed_precondition("this session has ended: join again")
}

#[cfg(test)]
#[path = "heartbeats_tests.rs"]
mod tests;
