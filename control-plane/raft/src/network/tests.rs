//! Streams of entries to a follower that the test plays. Real HTTP/2, over pipes in memory.

use bosun_host::WallTime;
use bosun_host_testing::Pipes;
use bosun_proto::raft::raft_server::{Raft, RaftServer};
use futures::stream;
use tokio::time::timeout;
use tonic::{Request, Response, Streaming};

use super::*;

const ADDRESS: &str = "follower:1";

type Answer<T> = Result<Response<T>, Status>;

/// Answers the first request of a stream, and is silent from then on, as after a power cut.
struct FallsSilent;

#[tonic::async_trait]
impl Raft for FallsSilent {
    type AppendStream = BoxStream<'static, Result<wire::AppendResponse, Status>>;

    async fn append(&self, request: Request<Streaming<wire::AppendRequest>>) -> Answer<Self::AppendStream> {
        let first = request.into_inner().take(1);
        let answer = first.map(|_| Ok(rpc_messages::append_result_to_wire(&Ok(None))));
        Ok(Response::new(answer.chain(stream::pending()).boxed()))
    }

    async fn vote(&self, _: Request<wire::VoteRequest>) -> Answer<wire::VoteResponse> {
        Err(Status::unimplemented(""))
    }

    async fn pre_vote(&self, _: Request<wire::VoteRequest>) -> Answer<wire::VoteResponse> {
        Err(Status::unimplemented(""))
    }

    async fn install_snapshot(
        &self,
        _: Request<Streaming<wire::SnapshotPart>>,
    ) -> Answer<wire::SnapshotResponse> {
        Err(Status::unimplemented(""))
    }

    async fn transfer_leader(
        &self,
        _: Request<wire::TransferLeaderRequest>,
    ) -> Answer<wire::TransferLeaderResponse> {
        Err(Status::unimplemented(""))
    }

    async fn read_index(&self, _: Request<wire::ReadIndexRequest>) -> Answer<wire::ReadIndexResponse> {
        Err(Status::unimplemented(""))
    }
}

/// The connections of server 1, and the address of server 2.
async fn peers_on(network: Arc<Pipes>) -> (Peers, ServerAddress) {
    let host = Host {
        network,
        ..bosun_host_testing::host(1, WallTime::UNIX_EPOCH).0
    };
    let server = ServerAddress {
        address: ADDRESS.to_owned(),
        ..ServerAddress::default()
    };
    let settings = crate::RaftSettings::new(1, "/log");
    host.disk.create_directory(&settings.directory).unwrap();
    let log = crate::storage::log::Log::open(host.clone(), settings.directory.clone(), settings.log_limits());
    let peers = Peers::new(host, "cluster", LogEvidence::new(log.await.unwrap())).unwrap();
    (peers, server)
}

/// The heartbeats of agents use this connection, and never replace it themselves.
#[tokio::test(start_paused = true)]
async fn pings_replace_their_shared_connection_when_it_stays_silent() {
    let network = Arc::new(Pipes::default());
    let mut incoming = Box::pin(network.serve(ADDRESS));
    let (peers, server) = peers_on(Arc::clone(&network)).await;
    let (mut silent, moment) = (Vec::new(), Duration::from_millis(10));
    for connections in [1, 2] {
        assert!(peers.ping(2, &server).await.is_none());
        let mut client = RaftClient::new(peers.ping_channel(2, &server).unwrap());
        let call = client.read_index(wire::ReadIndexRequest { target: 2 });
        assert!(timeout(moment, call).await.is_err());
        while let Ok(Some(connection)) = timeout(moment, incoming.next()).await {
            silent.push(connection);
        }
        assert_eq!(silent.len(), connections);
    }
}

/// The leader waited for ever for the end of a stream whose only request was answered, and the follower got no entry any more.
#[tokio::test(start_paused = true)]
async fn a_silent_stream_stays_open_only_while_nothing_is_expected_on_it() {
    for (requests, is_last, expected) in [
        (1, false, "answered, open"),
        (1, true, "answered, ended"),
        (2, false, "answered, failed"),
        (2, true, "answered, failed"),
    ] {
        let network = Arc::new(Pipes::default());
        let follower = tonic::transport::Server::builder().add_service(RaftServer::new(FallsSilent));
        tokio::spawn(follower.serve_with_incoming(network.serve(ADDRESS)));
        let (peers, server) = peers_on(network).await;
        let peer = peers.peer(2, &server, ConnectionUse::Entries);
        let request = || AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let more = stream::pending().take(usize::from(!is_last));
        let input = stream::repeat_with(request).take(requests).chain(more);
        let mut answers = peer.append(input, APPEND_TIMEOUT).await.unwrap();
        let mut next = async || match timeout(10 * APPEND_TIMEOUT, answers.next()).await {
            Ok(Some(Ok(_))) => "answered",
            Ok(Some(Err(_))) => "failed",
            Ok(None) => "ended",
            Err(_) => "open",
        };
        assert_eq!([next().await, next().await].join(", "), expected);
        let is_connected = !peers.lock().connections.is_empty();
        assert_eq!(is_connected, expected.ends_with("open"), "{expected}");
    }
}
