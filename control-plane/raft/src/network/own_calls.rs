//! Calls to the other servers that the library does not make: pre-votes, and heartbeats that overlap.

use std::time::Duration;

use bosun_proto::Time;
use chrono::DateTime;
use futures::stream;
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;

use super::{ConnectionUse, Peers, rpc_messages};
use crate::headers::SYNC_MS;
use crate::types::{ServerAddress, ServerId, Types, Vote};

/// How long a pre-vote may take. It waits for no disk, but may need a new connection.
const PRE_VOTE_TIMEOUT: Duration = Duration::from_secs(1);

/// The answer to a pre-vote, and what its headers say about the server.
pub(crate) struct PeerAnswer {
    pub(crate) response: VoteResponse<Types>,
    /// What the clock of the server showed, in whole seconds. Servers of all releases send that.
    pub(crate) date: Option<Time>,
    /// How long an fsync takes there; zero for a server of an older release.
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
        let mut client = peer.client().ok()?;
        let call = client.pre_vote(rpc_messages::vote_to_wire(target, request));
        let (headers, message, _) = peer.bounded(PRE_VOTE_TIMEOUT, call).await.ok()?.into_parts();
        let date = header(&headers, "date").and_then(|date| DateTime::parse_from_rfc2822(date).ok());
        let sync_ms = header(&headers, SYNC_MS).and_then(|millis| millis.parse().ok());
        Some(PeerAnswer {
            response: rpc_messages::vote_response_from_wire(message).ok()?,
            date: date.map(|date| date.to_utc().into()),
            sync_time: Duration::from_millis(sync_ms.unwrap_or(0)),
        })
    }

    /// Asks a server for nothing but the headers of its answer, by a pre-vote for a term that is long over.
    pub(crate) async fn ping(&self, target: ServerId, server: &ServerAddress) -> Option<PeerAnswer> {
        let request = VoteRequest::new(Vote::new(0, 0), None);
        self.pre_vote(target, server, &request).await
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

fn header<'a>(headers: &'a MetadataMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
