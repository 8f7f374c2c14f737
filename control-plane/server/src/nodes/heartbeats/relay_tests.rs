//! A server passes heartbeats on to leaders that the test plays. Real HTTP/2, over pipes in memory.

use std::sync::atomic::{AtomicUsize, Ordering};

use bosun_host::WallTime;
use bosun_host_testing::Pipes;
use bosun_proto::node::relayed_heartbeats_server::{RelayedHeartbeats, RelayedHeartbeatsServer};
use bosun_proto::node::{ContainerUsage, HeartbeatRequest, NodeUsage};
use futures::StreamExt;
use futures::future::join_all;
use tokio::time::Instant;
use tonic::{Code, Request, Response};

use super::*;
use crate::leader_channel::LeaderChannel;
use crate::test_leadership::{led_by, server};

/// The version of the list of servers that leaders have.
const SERVERS_VERSION: u64 = 7;

#[derive(Clone, Copy)]
enum Behaviour {
    Answers,
    IsSilent,
}

/// A leader for which the session of the node `lost` is over.
#[derive(Clone)]
struct TestLeader {
    behaviour: Behaviour,
    /// The nodes in each bundle.
    bundles: Arc<Mutex<Vec<Vec<String>>>>,
    connections: Arc<AtomicUsize>,
}

#[tonic::async_trait]
impl RelayedHeartbeats for TestLeader {
    async fn record(
        &self,
        request: Request<HeartbeatBundle>,
    ) -> Result<Response<HeartbeatBundleResponse>, Status> {
        let heartbeats = request.into_inner().heartbeats.into_iter();
        let nodes: Vec<String> = heartbeats
            .map(|relayed| relayed.heartbeat.unwrap().node_name)
            .collect();
        let lost = (0..).zip(&nodes).filter(|(_, node)| *node == "lost");
        let refused = lost.map(|(place, _)| place).collect();
        self.bundles.lock().push(nodes);
        match self.behaviour {
            Behaviour::Answers => Ok(Response::new(HeartbeatBundleResponse {
                refused,
                servers: vec!["s2:1".to_owned()],
                servers_version: SERVERS_VERSION,
                heartbeat_interval_ms: 1_000,
                term: 4,
                state_version: 9,
                lease_ms: 14_000,
            })),
            Behaviour::IsSilent => std::future::pending().await,
        }
    }
}

/// Starts a server that behaves like this when it leads.
fn lead(network: &Pipes, server_id: u64, behaviour: Behaviour) -> TestLeader {
    let leader = TestLeader {
        behaviour,
        bundles: Arc::default(),
        connections: Arc::default(),
    };
    let connections = Arc::clone(&leader.connections);
    let incoming = network.serve(&server(server_id).server.address);
    let incoming = incoming.inspect(move |_| {
        connections.fetch_add(1, Ordering::Relaxed);
    });
    let serving = tonic::transport::Server::builder()
        .add_service(RelayedHeartbeatsServer::new(leader.clone()))
        .serve_with_incoming(incoming);
    tokio::spawn(serving);
    leader
}

/// Server 1, which thinks that this one leads.
fn relay(network: &Arc<Pipes>, leader: Option<u64>) -> (watch::Sender<Leadership>, HeartbeatRelay) {
    let (lead, leadership) = watch::channel(led_by(1, leader));
    let host = Host {
        network: network.clone(),
        ..bosun_host_testing::host(1, WallTime::UNIX_EPOCH).0
    };
    let channel = LeaderChannel::new(Arc::clone(&host.network));
    let channel_to: ChannelTo = Arc::new(move |leader| channel.shared(&leader.server.address).ok());
    (lead, HeartbeatRelay::new(1, leadership, channel_to, &host))
}

fn heartbeat(node: &str) -> HeartbeatRequest {
    HeartbeatRequest {
        node_name: node.to_owned(),
        servers_version: SERVERS_VERSION,
        ..HeartbeatRequest::default()
    }
}

fn relayed(heartbeat: HeartbeatRequest) -> RelayedHeartbeat {
    RelayedHeartbeat {
        heartbeat: Some(heartbeat),
        ..RelayedHeartbeat::default()
    }
}

/// Whether the leader records a heartbeat.
async fn send(relay: &HeartbeatRelay, heartbeat: HeartbeatRequest) -> Result<bool, Code> {
    let answer = relay.send(relayed(heartbeat)).await;
    answer
        .map(|response| response.is_some())
        .map_err(|status| status.code())
}

#[tokio::test(start_paused = true)]
async fn heartbeats_of_a_moment_share_a_bundle_and_each_gets_its_own_answer() {
    let network = Arc::new(Pipes::default());
    let leader = lead(&network, 2, Behaviour::Answers);
    let (_lead, relay) = relay(&network, Some(2));
    let sent = ["a", "lost", "b"].map(|node| send(&relay, heartbeat(node)));
    assert_eq!(join_all(sent).await, [Ok(true), Ok(false), Ok(true)]);
    for (servers_version, servers) in [(SERVERS_VERSION, 0), (1, 1)] {
        let heartbeat = HeartbeatRequest {
            servers_version,
            ..heartbeat("a")
        };
        let LeaderAnswer {
            response,
            state_version,
        } = relay.send(relayed(heartbeat)).await.unwrap().unwrap();
        assert_eq!((response.term, state_version), (4, 9));
        assert_eq!(
            (response.servers.len(), response.servers_version),
            (servers, SERVERS_VERSION)
        );
        assert_eq!(
            (response.heartbeat_interval_ms, response.lease_ms),
            (1_000, 14_000)
        );
    }
    let bundles = leader.bundles.lock().clone();
    assert_eq!(bundles, [vec!["a", "lost", "b"], vec!["a"], vec!["a"]]);
}

#[tokio::test(start_paused = true)]
async fn a_full_bundle_waits_no_longer() {
    let network = Arc::new(Pipes::default());
    lead(&network, 2, Behaviour::Answers);
    let (_lead, relay) = relay(&network, Some(2));
    let usage = NodeUsage {
        containers: vec![ContainerUsage {
            container: "x".repeat(BUNDLE_BYTES_MAX),
            ..ContainerUsage::default()
        }],
        ..NodeUsage::default()
    };
    let large = HeartbeatRequest {
        usage: Some(usage),
        ..heartbeat("a")
    };
    let start = Instant::now();
    assert_eq!(send(&relay, large).await, Ok(true));
    assert!(start.elapsed() < BUNDLE_PAUSE);
    assert_eq!(send(&relay, heartbeat("a")).await, Ok(true));
}

#[tokio::test(start_paused = true)]
async fn heartbeats_under_way_fail_with_their_leader_and_the_next_ones_go_to_the_new_one() {
    let network = Arc::new(Pipes::default());
    let old = lead(&network, 2, Behaviour::IsSilent);
    let new = lead(&network, 3, Behaviour::Answers);
    let (leadership, relay) = relay(&network, Some(2));
    let start = Instant::now();
    let (answer, ()) = tokio::join!(send(&relay, heartbeat("a")), async {
        while old.bundles.lock().is_empty() {
            sleep(Duration::from_millis(1)).await;
        }
        leadership.send_replace(led_by(1, Some(3)));
    });
    assert_eq!(answer, Err(Code::Unavailable));
    assert!(start.elapsed() < ANSWER_MAX);
    assert!(new.bundles.lock().is_empty(), "nothing is sent twice");
    assert_eq!(send(&relay, heartbeat("a")).await, Ok(true));
}

#[tokio::test(start_paused = true)]
async fn without_an_answer_of_the_leader_agents_get_none() {
    let network = Arc::new(Pipes::default());
    lead(&network, 2, Behaviour::IsSilent);
    // Nobody listens at the address of server 4. Server 1 is this one, which leads since a moment ago.
    for leader in [Some(2), Some(4), Some(1), None] {
        let (_lead, relay) = relay(&network, leader);
        let start = Instant::now();
        assert_eq!(
            send(&relay, heartbeat("a")).await,
            Err(Code::Unavailable),
            "{leader:?}"
        );
        assert!(start.elapsed() < ANSWER_MAX * 2);
    }
}

/// With more calls or connections, a busy leader would be even busier.
#[tokio::test(start_paused = true)]
async fn a_leader_that_does_not_answer_gets_one_bundle_at_a_time() {
    let network = Arc::new(Pipes::default());
    let leader = lead(&network, 2, Behaviour::IsSilent);
    let (_lead, relay) = relay(&network, Some(2));
    let sent = (0..50).map(|number| {
        let relay = &relay;
        async move {
            sleep(BUNDLE_PAUSE * 2 * number).await;
            send(relay, heartbeat("a")).await
        }
    });
    let answers = join_all(sent).await;
    assert!(answers.iter().all(|answer| *answer == Err(Code::Unavailable)));
    let bundles = leader.bundles.lock().clone();
    assert_eq!((bundles.len(), bundles.concat().len()), (3, 50));
    assert_eq!(leader.connections.load(Ordering::Relaxed), 1);
}
