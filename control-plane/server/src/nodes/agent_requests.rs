//! Brings the leader's requests to an agent, through whichever server has the stream of its session.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Host, Network};
use bosun_proto::node::relayed_requests_client::RelayedRequestsClient;
use bosun_proto::node::relayed_requests_server::RelayedRequests;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{RelayedRequest, RelayedRequestResponse, SessionEvent};
use bosun_raft::ServerId;
use bosun_raft::server_channel;
use parking_lot::Mutex;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::heartbeats::Sessions;
use super::session_streams::{REQUEST_WAIT_MAX, SessionStreams};
use crate::replica::Replica;

/// How long another server may take to answer, apart from waiting for the agent.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Sends requests to agents. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AgentRequests {
    replica: Replica,
    sessions: Sessions,
    streams: SessionStreams,
    network: Arc<dyn Network>,
    /// To other servers, by their addresses.
    channels: Arc<Mutex<BTreeMap<String, Channel>>>,
}

impl AgentRequests {
    pub(crate) fn new(replica: &Replica, sessions: &Sessions, streams: &SessionStreams, host: &Host) -> Self {
        Self {
            replica: replica.clone(),
            sessions: sessions.clone(),
            streams: streams.clone(),
            network: Arc::clone(&host.network),
            channels: Arc::default(),
        }
    }

    /// Sends a request to a node's agent. False if the agent is not connected, or has too many requests for too long.
    pub(crate) async fn send_to(&self, node: &str, request: Event) -> bool {
        let answer = self
            .offer(node, Some(request), ANSWER_MAX + REQUEST_WAIT_MAX)
            .await;
        answer.unwrap_or(false)
    }

    /// False only if the stream of the node's session has certainly ended.
    pub(super) async fn may_be_connected(&self, node: &str) -> bool {
        self.offer(node, None, ANSWER_MAX).await.unwrap_or(true)
    }

    /// Whether the stream is open and takes the request; `None` if its server does not say.
    async fn offer(&self, node: &str, request: Option<Event>, answer_max: Duration) -> Option<bool> {
        let Some((session_id, server)) = self.sessions.stream_of(node) else {
            return Some(false);
        };
        if server == self.replica.raft().server_id() {
            return Some(self.offer_here(node, &session_id, request).await);
        }
        let relayed = RelayedRequest {
            node_name: node.to_owned(),
            session_id,
            request: Some(SessionEvent {
                event: request,
                ..SessionEvent::default()
            }),
        };
        Box::pin(self.offer_through(server, relayed, answer_max)).await
    }

    async fn offer_here(&self, node: &str, session_id: &str, request: Option<Event>) -> bool {
        match self.streams.queue(node, session_id) {
            Some(queue) => queue.offer(request).await,
            None => false,
        }
    }

    async fn offer_through(
        &self,
        server: ServerId,
        relayed: RelayedRequest,
        answer_max: Duration,
    ) -> Option<bool> {
        let (address, channel) = self.channel_to(server)?;
        match timeout(answer_max, RelayedRequestsClient::new(channel).send(relayed)).await {
            Ok(Ok(answer)) => Some(answer.get_ref().is_connected),
            failure => {
                tracing::debug!(
                    address,
                    ?failure,
                    "the server of an agent takes no request for it"
                );
                // The connection may be half open.
                self.channels.lock().remove(&address);
                None
            }
        }
    }

    /// The address of a server, and a channel to it; `None` if it was removed.
    fn channel_to(&self, server: ServerId) -> Option<(String, Channel)> {
        let members = self.replica.raft().members().servers;
        let mut channels = self.channels.lock();
        channels.retain(|address, _| members.iter().any(|member| member.server.address == *address));
        let member = members.into_iter().find(|member| member.server_id == server)?;
        let address = member.server.address;
        let channel = match channels.get(&address) {
            Some(channel) => channel.clone(),
            None => server_channel::open(&self.network, &address).ok()?,
        };
        channels.insert(address.clone(), channel.clone());
        Some((address, channel))
    }
}

#[tonic::async_trait]
impl RelayedRequests for AgentRequests {
    async fn send(
        &self,
        request: Request<RelayedRequest>,
    ) -> Result<Response<RelayedRequestResponse>, Status> {
        let RelayedRequest {
            node_name,
            session_id,
            request,
        } = request.into_inner();
        let request = request.and_then(|request| request.event);
        let is_connected = self.offer_here(&node_name, &session_id, request).await;
        Ok(Response::new(RelayedRequestResponse { is_connected }))
    }
}
