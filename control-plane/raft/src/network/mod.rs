//! Calls to the other servers, as the raft library asks for them.
//!
//! Every call is bounded in time, unless entries or a snapshot still move. A connection is given up when a call on it fails, or when it was silent for too long
//! ([`PeerSilence`]), so that nothing waits for one that a partition has cut. Heartbeats and snapshots have connections of their own.

pub(crate) mod cluster_id;
mod flow_control;
pub(crate) mod log_check;
pub(crate) mod log_evidence;
mod own_calls;
mod peer_silence;
pub(crate) mod rpc_messages;
pub(crate) mod service;

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use bosun_host::{Host, Traffic};
use bosun_proto::raft as wire;
use bosun_proto::raft::raft_client::RaftClient;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;

use self::cluster_id::SendClusterId;
use self::flow_control::{FollowerProgress, one_at_a_time};
use self::log_evidence::LogEvidence;
pub(crate) use self::own_calls::PeerAnswer;
use self::peer_silence::PeerSilence;
use super::election::leadership::Leader;
use super::error::StartError;
use super::messages::vote_from_wire;
use super::storage::log::RECORD_BYTES_MAX;
use super::storage::snapshots::SnapshotFile;
use super::types::{LibrarySnapshot, LogId, ServerAddress, ServerId, Types, Vote};
use crate::server_channel;

/// How long a follower may leave entries unanswered, while no bytes move, before the connection to it is given up. Longer than a slow disk
/// needs; whether the follower is alive is judged by heartbeats, not by this.
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the leader may take to name the index for a consistent read. It needs answers from a majority first.
const READ_INDEX_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Entries go many to a message, as long as they are small; the largest one that the log takes must fit behind them.
pub(crate) const MESSAGE_BYTES_MAX: usize = RECORD_BYTES_MAX + (16 << 20);

type AppendResults<'s> = BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>;

/// What a connection is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ConnectionUse {
    Entries,
    Heartbeat,
    Snapshot,
    Reads,
}

/// The connections of this server to the others.
#[derive(Clone)]
pub(crate) struct Peers {
    host: Host,
    cluster: SendClusterId,
    evidence: LogEvidence,
    shared: Arc<Mutex<PeerState>>,
}

#[derive(Default)]
struct PeerState {
    connections: BTreeMap<(ServerId, ConnectionUse), PeerConnection>,
    /// The addresses of the other servers. The library passes an address only when it creates a peer, and keeps that
    /// peer when the server moves.
    addresses: BTreeMap<ServerId, String>,
    progress: FollowerProgress,
}

type PeerClient = RaftClient<InterceptedService<Channel, SendClusterId>>;

struct PeerConnection {
    address: String,
    silence: PeerSilence,
    traffic: Traffic,
    channel: Channel,
}

impl Peers {
    pub(crate) fn new(host: Host, cluster_id: &str, evidence: LogEvidence) -> Result<Self, StartError> {
        let cluster = cluster_id.parse().map_err(|_| StartError::Settings {
            reason: format!("the cluster id {cluster_id:?} cannot be sent"),
        })?;
        Ok(Self {
            host,
            cluster: SendClusterId(cluster),
            evidence,
            shared: Arc::default(),
        })
    }

    /// Sets the addresses of the cluster's servers. Closes connections to removed servers and to old addresses.
    pub(crate) fn set_addresses(&self, addresses: BTreeMap<ServerId, String>) {
        let mut shared = self.lock();
        shared
            .connections
            .retain(|(server_id, _), connection| addresses.get(server_id) == Some(&connection.address));
        shared.addresses = addresses;
        shared.progress = FollowerProgress::default();
    }

    pub(crate) fn learn_address(&self, server_id: ServerId, address: &str) {
        self.lock().addresses.insert(server_id, address.to_owned());
    }

    fn lock(&self) -> MutexGuard<'_, PeerState> {
        self.shared.lock()
    }

    fn peer(&self, target: ServerId, server: &ServerAddress, connection_use: ConnectionUse) -> RaftPeer {
        RaftPeer {
            peers: self.clone(),
            target,
            address: server.address.clone(),
            connection_use,
        }
    }
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = RaftPeer;

    async fn new_client(&mut self, target: ServerId, server: &ServerAddress) -> RaftPeer {
        self.peer(target, server, ConnectionUse::Entries)
    }

    async fn new_heartbeat_client(&mut self, target: ServerId, server: &ServerAddress) -> RaftPeer {
        self.peer(target, server, ConnectionUse::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: ServerId, server: &ServerAddress) -> RaftPeer {
        self.peer(target, server, ConnectionUse::Snapshot)
    }
}

/// How far the requests of one stream have come.
#[derive(Default)]
struct SentRequests {
    count: AtomicU64,
    /// No further one will follow.
    have_ended: AtomicBool,
}

/// The answers of one stream.
struct Answers {
    messages: tonic::Streaming<wire::AppendResponse>,
    received: u64,
    /// Lets the next request be made after a pause.
    turn: mpsc::Sender<Duration>,
    /// The pause that follows from the latest answer; `None` unless that was a success.
    pause: Option<Duration>,
}

/// One other server, over one connection.
pub(crate) struct RaftPeer {
    peers: Peers,
    target: ServerId,
    address: String,
    connection_use: ConnectionUse,
}

impl RaftPeer {
    fn client(&self) -> Result<PeerClient, Unreachable<Types>> {
        Ok(
            RaftClient::with_interceptor(self.channel()?, self.peers.cluster.clone())
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .max_encoding_message_size(MESSAGE_BYTES_MAX),
        )
    }

    /// The connection; a new one if the last one was given up or the server has moved. Connects with the first call.
    fn channel(&self) -> Result<Channel, Unreachable<Types>> {
        let mut shared = self.peers.lock();
        let address = shared
            .addresses
            .get(&self.target)
            .unwrap_or(&self.address)
            .clone();
        let key = (self.target, self.connection_use);
        if let Some(connection) = shared
            .connections
            .get(&key)
            .filter(|connection| connection.address == address)
        {
            return Ok(connection.channel.clone());
        }
        let (traffic, urgent) = (
            Traffic::default(),
            server_channel::urgent(&self.peers.host.network),
        );
        let network = match self.connection_use {
            ConnectionUse::Entries | ConnectionUse::Snapshot => traffic.count(&urgent),
            ConnectionUse::Heartbeat | ConnectionUse::Reads => urgent,
        };
        let channel = server_channel::open(&network, &address).map_err(|error| Unreachable::new(&error))?;
        let connection = PeerConnection {
            address,
            silence: PeerSilence::connecting(Instant::now()),
            traffic,
            channel: channel.clone(),
        };
        shared.connections.insert(key, connection);
        Ok(channel)
    }

    /// The bytes that have moved on the connection.
    fn traffic(&self) -> Traffic {
        let shared = self.peers.lock();
        let connection = shared.connections.get(&(self.target, self.connection_use));
        connection
            .map(|connection| connection.traffic.clone())
            .unwrap_or_default()
    }

    /// Waits for `call` until it has stood still for `timeout`; gives the connection up when it fails.
    async fn bounded<T>(
        &self,
        timeout: Duration,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Unreachable<Types>> {
        match self.traffic().timeout(timeout, call).await.ok() {
            Some(Ok(answer)) => {
                self.has_answered();
                Ok(answer)
            }
            Some(Err(status)) => {
                self.peers.give_up(self.target, self.connection_use);
                Err(unreachable_for(&status))
            }
            None => Err(self.silent(timeout)),
        }
    }

    fn has_answered(&self) {
        let mut shared = self.peers.lock();
        if let Some(connection) = shared.connections.get_mut(&(self.target, self.connection_use)) {
            connection.silence.end();
        }
    }

    /// No answer has come in time. Gives up the connection if that has lasted for too long.
    fn silent(&self, timeout: Duration) -> Unreachable<Types> {
        let key = (self.target, self.connection_use);
        let mut shared = self.peers.lock();
        if let Some(connection) = shared.connections.get_mut(&key)
            && connection.silence.continues(Instant::now(), timeout)
        {
            shared.connections.remove(&key);
        }
        Unreachable::from_string(format!("no answer from {} within {timeout:?}", self.address))
    }

    async fn append<S>(&self, mut input: S, timeout: Duration) -> Result<AppendResults<'_>, RPCError<Types>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let Some(first) = input.next().await else {
            // This has to be an error. The library takes a stream without one for proof that the payload was sent. It
            // would then send the previous payload once more, whatever has become of those entries since.
            return Err(RPCError::Unreachable(Unreachable::from_string(
                "there is nothing to send",
            )));
        };
        let sent = Arc::<SentRequests>::default();
        let (target, counted, ended) = (self.target, Arc::clone(&sent), Arc::clone(&sent));
        let end = futures::stream::poll_fn(move |_| {
            ended.have_ended.store(true, Ordering::Relaxed);
            Poll::Ready(None)
        });
        // When the library drops the answers, it has given up the requests, too. But the connection would continue to
        // read them, and take what the library's next attempt has to send.
        let given_up = CancellationToken::new();
        let guard = given_up.clone().drop_guard();
        let (turn, turns) = mpsc::channel(1);
        let further = match self.connection_use {
            ConnectionUse::Entries => one_at_a_time(input, turns).left_stream(),
            // A heartbeat is the only request of its stream, and the library waits for the end of that.
            ConnectionUse::Heartbeat | ConnectionUse::Snapshot | ConnectionUse::Reads => input.right_stream(),
        };
        let evidence = self.peers.evidence.clone();
        let requests = futures::stream::iter([first])
            .chain(further)
            .chain(end)
            .take_until(given_up.cancelled_owned())
            .map(move |request| {
                counted.count.fetch_add(1, Ordering::Relaxed);
                evidence.append_to_wire(target, request)
            });
        let mut client = self.client()?;
        let messages = self.bounded(timeout, client.append(requests)).await?;
        let state = Some(Answers {
            messages: messages.into_inner(),
            received: 0,
            turn,
            pause: None,
        });
        Ok(futures::stream::unfold(state, move |state| {
            let _held = &guard;
            self.next_answer(state, Arc::clone(&sent), timeout)
        })
        .boxed())
    }

    /// The pause before the next request, after the follower has said that it has the log up to this entry.
    fn pause_after(&self, matched: Option<LogId>) -> Duration {
        let Some(matched) = matched.filter(|_| self.connection_use == ConnectionUse::Entries) else {
            return Duration::ZERO;
        };
        let mut shared = self.peers.lock();
        let servers = shared.addresses.len();
        shared.progress.note(self.target, matched.index, servers)
    }

    /// The next answer on a stream of them. Silence is a fault only while a request is unanswered, or the last one was sent.
    async fn next_answer(
        &self,
        state: Option<Answers>,
        sent: Arc<SentRequests>,
        timeout: Duration,
    ) -> Option<(Result<AppendResult<Types>, RPCError<Types>>, Option<Answers>)> {
        let mut answers = state?;
        // The library asks for this answer, so it has taken in the one before.
        if let Some(pause) = answers.pause.take() {
            // It fails if the requests have ended.
            answers.turn.try_send(pause).ok();
        }
        let received = answers.received;
        let failure = loop {
            match self.traffic().timeout(timeout, answers.messages.message()).await {
                Ok(Ok(Some(answer))) => {
                    self.has_answered();
                    match rpc_messages::append_result_from_wire(answer) {
                        Ok(result) => {
                            answers.received += 1;
                            self.peers.evidence.note(self.target, &result);
                            answers.pause = result.as_ref().ok().map(|matched| self.pause_after(*matched));
                            return Some((Ok(result), Some(answers)));
                        }
                        Err(error) => break Unreachable::new(&error),
                    }
                }
                // A server that stops just ends the stream; unless that is told, the leader keeps its log for it.
                Ok(Ok(None)) if sent.count.load(Ordering::Relaxed) > received => {
                    break Unreachable::from_string(format!("{} ended the stream early", self.address));
                }
                Ok(Ok(None)) => return None,
                Ok(Err(status)) => break unreachable_for(&status),
                Err(_) if sent.count.load(Ordering::Relaxed) > received => {
                    return Some((Err(RPCError::Unreachable(self.silent(timeout))), None));
                }
                // All is answered, but the end of the stream is missing. The library sends nothing more before that.
                Err(_) if sent.have_ended.load(Ordering::Relaxed) => {
                    drop(self.silent(timeout));
                    return None;
                }
                Err(_) => {}
            }
        };
        self.peers.give_up(self.target, self.connection_use);
        Some((Err(RPCError::Unreachable(failure)), None))
    }
}

/// The error for the library, which shows the message only.
fn unreachable_for(status: &Status) -> Unreachable<Types> {
    Unreachable::from_string(server_channel::error_text(status))
}

impl Peers {
    /// Asks the leader how far the log must be applied for a current read; the error says why it did not answer.
    pub(crate) async fn read_index(&self, leader: &Leader) -> Result<u64, String> {
        let peer = self.peer(leader.server_id, &leader.server, ConnectionUse::Reads);
        // Its own text begins with words of the library.
        let told = |unreachable: Unreachable<Types>| {
            let reason = std::error::Error::source(&unreachable).map(ToString::to_string);
            reason.unwrap_or_default()
        };
        let mut client = peer.client().map_err(told)?;
        let request = wire::ReadIndexRequest {
            target: leader.server_id,
        };
        let answer = peer.bounded(READ_INDEX_TIMEOUT, client.read_index(request)).await;
        Ok(answer.map_err(told)?.into_inner().index)
    }

    fn give_up(&self, target: ServerId, connection_use: ConnectionUse) {
        self.lock().connections.remove(&(target, connection_use));
    }
}

impl RaftNetworkV2<Types> for RaftPeer {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let mut results = self
            .append(futures::stream::iter([request]), option.soft_ttl())
            .await?;
        let silent = || RPCError::Network(NetworkError::from_string("the stream ended without an answer"));
        results.next().await.unwrap_or_else(|| Err(silent()))
    }

    fn stream_append<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'_, Result<AppendResults<'_>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let timeout = match self.connection_use {
            ConnectionUse::Heartbeat => option.soft_ttl(),
            ConnectionUse::Entries | ConnectionUse::Snapshot | ConnectionUse::Reads => APPEND_TIMEOUT,
        };
        Box::pin(self.append(input, timeout))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        // The pre-vote has opened this connection.
        self.connection_use = ConnectionUse::Heartbeat;
        let mut client = self.client()?;
        let call = client.vote(rpc_messages::vote_to_wire(self.target, &request));
        let answer = self.bounded(option.soft_ttl(), call).await?.into_inner();
        Ok(rpc_messages::vote_response_from_wire(answer).map_err(|error| NetworkError::new(&error))?)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: LibrarySnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let changes = self.peers.evidence.leader_changes();
        let parts = rpc_messages::snapshot_parts(&self.peers.host, self.target, &vote, snapshot, &changes)
            .map_err(|error| NetworkError::new(&error))?;
        let mut client = self.client()?;
        let answer = tokio::select! {
            answer = self.bounded(option.soft_ttl(), client.install_snapshot(parts)) => answer?.into_inner(),
            closed = cancel => return Err(StreamingError::Closed(closed)),
        };
        let vote = answer
            .vote
            .ok_or_else(|| NetworkError::from_string("an answer without vote"))?;
        Ok(SnapshotResponse::new(vote_from_wire(&vote)))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let mut client = self.client()?;
        let call = client.transfer_leader(rpc_messages::transfer_to_wire(self.target, &request));
        let answer = self.bounded(option.soft_ttl(), call).await?.into_inner();
        Ok(rpc_messages::transfer_response_from_wire(answer).map_err(|error| NetworkError::new(&error))?)
    }
}

#[cfg(test)]
mod tests;
