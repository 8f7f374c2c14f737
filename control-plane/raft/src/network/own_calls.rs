//! Calls to the other servers that the library does not make: pre-votes, pings, and heartbeats that overlap.

use std::time::Duration;

use bosun_proto::Time;
use chrono::DateTime;
use futures::future::join_all;
use futures::stream;
use openraft::ServerState;
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use tokio::time::timeout;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;

use super::{ConnectionUse, Peers, RaftPeer, rpc_messages};
use crate::headers::SYNC_MS;
use crate::role_watch::RoleWatch;
use crate::types::{ServerAddress, ServerId, Types, Vote};

/// How long a pre-vote may take. It waits for no disk, but may need a new connection.
const PRE_VOTE_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two pings on a connection for entries.
const PING_INTERVAL: Duration = Duration::from_secs(1);

/// The answer to a pre-vote, and what its headers say about the server.
pub(crate) struct PeerAnswer {
    pub(crate) response: VoteResponse<Types>,
    /// What the clock of the server showed, in whole seconds. Servers of all releases send that.
    pub(crate) date: Option<Time>,
    /// How long an fsync takes there.
    pub(crate) sync_time: Duration,
}

impl Peers {
    /// Asks a server whether it would grant a vote; `None` if it does not answer. It opens the connection that the heartbeats of the winner
    /// need.
    pub(crate) async fn pre_vote(
        &self,
        target: ServerId,
        server: &ServerAddress,
        request: &VoteRequest<Types>,
    ) -> Option<PeerAnswer> {
        let peer = self.peer(target, server, ConnectionUse::Heartbeat);
        peer.ask_for_pre_vote(request).await
    }

    /// Asks a server for nothing but the headers of its answer.
    pub(crate) async fn ping(&self, target: ServerId, server: &ServerAddress) -> Option<PeerAnswer> {
        self.peer(target, server, ConnectionUse::Heartbeat).ping().await
    }

    /// Keeps a follower's connections for entries open, until the library stops.
    ///
    /// A new leader grants no lease before it has committed an entry. The old leader's agents all connect just then, so a handshake
    /// would wait behind theirs. A leader sends no such pings, because they would wait behind its entries.
    pub(crate) async fn keep_connected(self, mut role: RoleWatch) {
        loop {
            let report = role.borrow_and_update();
            if report.state == ServerState::Follower {
                let membership = report.membership_config.membership();
                let others = membership.voter_ids().filter(|voter| *voter != report.id);
                let peers: Vec<_> = others
                    .filter_map(|voter| {
                        Some(self.peer(voter, membership.get_node(&voter)?, ConnectionUse::Entries))
                    })
                    .collect();
                join_all(peers.iter().map(RaftPeer::ping)).await;
            }
            if let Ok(Err(_)) = timeout(PING_INTERVAL, role.changed()).await {
                return;
            }
        }
    }

    /// Whether this server has the connections to another one that it would need as the leader.
    #[cfg(test)]
    pub(crate) fn is_connected_to(&self, target: ServerId) -> bool {
        let connections = &self.lock().connections;
        let entries = connections.get(&(target, ConnectionUse::Entries));
        entries.is_some_and(|entries| entries.traffic.received() > 0)
            && connections.contains_key(&(target, ConnectionUse::Heartbeat))
    }

    /// The connection that [`Self::ping`] uses; `None` if the address is malformed.
    pub(crate) fn ping_channel(&self, target: ServerId, server: &ServerAddress) -> Option<Channel> {
        self.peer(target, server, ConnectionUse::Heartbeat).channel().ok()
    }

    /// Sends a heartbeat that names no entry, and returns whether the follower has accepted it. It never gives up the connection, because
    /// many of these calls are on their way at once: the late ones would end the next connection.
    pub(crate) async fn probe(&self, target: ServerId, server: &ServerAddress, vote: Vote) -> bool {
        let request = AppendEntriesRequest {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let request = rpc_messages::append_to_wire(target, request);
        let answer = async {
            let mut client = self
                .peer(target, server, ConnectionUse::Heartbeat)
                .client()
                .ok()?;
            let mut answers = client.append(stream::iter([request])).await.ok()?.into_inner();
            let answer = answers.message().await.ok()??;
            // A stream that is dropped before its end is reset.
            drop(answers.message().await);
            rpc_messages::append_result_from_wire(answer).ok()
        };
        matches!(answer.await, Some(Ok(_)))
    }
}

impl RaftPeer {
    async fn ask_for_pre_vote(&self, request: &VoteRequest<Types>) -> Option<PeerAnswer> {
        let mut client = self.client().ok()?;
        let call = client.pre_vote(rpc_messages::vote_to_wire(self.target, request));
        let (headers, message, _) = self.bounded(PRE_VOTE_TIMEOUT, call).await.ok()?.into_parts();
        let date = header(&headers, "date").and_then(|date| DateTime::parse_from_rfc2822(date).ok());
        let sync_ms = header(&headers, SYNC_MS).and_then(|millis| millis.parse().ok());
        Some(PeerAnswer {
            response: rpc_messages::vote_response_from_wire(message).ok()?,
            date: date.map(|date| date.to_utc().into()),
            sync_time: Duration::from_millis(sync_ms.unwrap_or(0)),
        })
    }

    /// A pre-vote for a term that is long over.
    async fn ping(&self) -> Option<PeerAnswer> {
        self.ask_for_pre_vote(&VoteRequest::new(Vote::new(0, 0), None))
            .await
    }
}

fn header<'a>(headers: &'a MetadataMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
