//! Answers heartbeats. The leader records them; any other server passes those of its agents on to the leader, in bundles.

use std::sync::Arc;

use bosun_host::{Clock, Host};
use bosun_proto::node::relayed_heartbeats_server::RelayedHeartbeats;
use bosun_proto::node::{
    HeartbeatBundle, HeartbeatBundleResponse, HeartbeatRequest, HeartbeatResponse, RelayedHeartbeat,
    SessionOrigin,
};
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use http::HeaderValue;
use tonic::{Request, Response, Status, Streaming};

use super::leases::Leases;
use super::relay::{ChannelTo, HeartbeatRelay, LeaderAnswer, leader_answer};
use super::sessions::Sessions;
use super::timeouts::TimeoutSettings;
use crate::caller::caller_of;
use crate::nodes::agent_caller::AgentCaller;
use crate::nodes::session_streams::SessionStreams;
use crate::replica::Replica;

/// Answers the heartbeats that come to one server.
pub(crate) struct Heartbeats {
    replica: Replica,
    pub(crate) leases: Leases,
    streams: SessionStreams,
    clock: Arc<dyn Clock>,
    relay: HeartbeatRelay,
}

impl Heartbeats {
    pub(crate) fn new(
        replica: &Replica,
        sessions: &Sessions,
        streams: &SessionStreams,
        host: &Host,
        settings: TimeoutSettings,
    ) -> Self {
        let connected = replica.clone();
        let channel_to: ChannelTo = Arc::new(move |leader| connected.raft().channel_to(leader));
        Self {
            replica: replica.clone(),
            leases: Leases::new(
                Arc::new(replica.clone()),
                sessions.clone(),
                Arc::clone(&host.clock),
                settings,
            ),
            streams: streams.clone(),
            clock: Arc::clone(&host.clock),
            relay: HeartbeatRelay::new(replica.raft().server_id(), replica.leadership(), channel_to, host),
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
        self.replica.raft().wait_out_gap().await;
        let leads = self.replica.leadership().borrow().elected;
        if !leads {
            return self.relay.send(relayed).await;
        }
        let recorded = self.leases.record_bundle(HeartbeatBundle {
            heartbeats: vec![relayed],
            server_id: self.replica.raft().server_id(),
        })?;
        Ok(leader_answer(&recorded, 0, known_version))
    }
}

#[tonic::async_trait]
impl RelayedHeartbeats for Heartbeats {
    async fn record(
        &self,
        request: Request<HeartbeatBundle>,
    ) -> Result<Response<HeartbeatBundleResponse>, Status> {
        self.replica.raft().wait_out_gap().await;
        self.leases.record_bundle(request.into_inner()).map(Response::new)
    }
}

pub(crate) fn session_over() -> Status {
    Status::failed_precondition("this session has ended: join again")
}
