//! An agent that has its session with a server that does not lead.

use bosun_proto::api::LogsRequest;
use bosun_proto::api::objects_client::ObjectsClient;
use bosun_proto::core_v1::{
    Container, ContainerState, ContainerStateRunning, ContainerStatus, Node, Pod, PodSpec, PodStatus,
};
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{
    HeartbeatRequest, JoinRequest, JoinResponse, LastingSessionRequest, ReportRequest, SessionEvent,
    SessionOrigin,
};
use bosun_proto::{Object, Resource};
use bosun_raft::server_channel;
use futures::stream;
use serde_json::json;
use tonic::transport::Channel;
use tonic::{Code, Streaming};

use super::*;

const NODE: &str = "n1";

struct Agent {
    channel: Channel,
    joined: JoinResponse,
    events: Streaming<SessionEvent>,
}

fn named(namespace: &str, name: &str) -> ObjectMeta {
    ObjectMeta {
        namespace: namespace.into(),
        name: name.into(),
        uid: name.into(),
        ..ObjectMeta::default()
    }
}

impl Agent {
    /// Joins, and reads the full set.
    async fn join(world: &World, server: &str, boot_id: &str) -> Result<Self, Code> {
        let channel = server_channel::open(&world.network.at("10.0.0.99:1"), &address(server)).unwrap();
        let mut client = NodeAgentsClient::new(channel.clone());
        let room = json!({"pods": "1"});
        let status = json!({"capacity": room, "allocatable": room});
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": NODE}, "status": status});
        let Ok((Object::Node(node), _)) = Object::from_json(node) else {
            panic!("no Node");
        };
        let join = JoinRequest {
            node: Some(Node::clone(&node)),
            boot_id: boot_id.into(),
            proof: None,
        };
        let joined = client
            .join(join)
            .await
            .map_err(|status| status.code())?
            .into_inner();
        let request = LastingSessionRequest {
            knows_network: false,
            node_name: NODE.into(),
            session_id: joined.session_id.clone(),
            origin: Some(SessionOrigin {
                boot_id: boot_id.into(),
                lease_ms: joined.lease_ms,
                term: joined.term,
            }),
        };
        let events = client.lasting_session(request).await.unwrap().into_inner();
        let mut agent = Self {
            channel,
            joined,
            events,
        };
        assert!(matches!(agent.next_event().await, Some(Event::FullSet(_))));
        Ok(agent)
    }

    async fn next_event(&mut self) -> Option<Event> {
        timeout(TEST_TIMEOUT, self.events.message())
            .await
            .unwrap()
            .unwrap()?
            .event
    }

    /// The term of the leader that accepts a heartbeat.
    async fn heartbeat(&self) -> Result<u64, Code> {
        self.heartbeat_through(self.channel.clone(), None).await
    }

    async fn heartbeat_through(&self, channel: Channel, origin: Option<SessionOrigin>) -> Result<u64, Code> {
        let heartbeat = HeartbeatRequest {
            node_name: NODE.into(),
            session_id: self.joined.session_id.clone(),
            origin,
            ..HeartbeatRequest::default()
        };
        let mut client = NodeAgentsClient::new(channel);
        let answers = client.heartbeats(stream::iter([heartbeat])).await;
        let answer = async { answers?.into_inner().message().await }.await;
        Ok(answer.map_err(|status| status.code())?.unwrap().term)
    }

    async fn report(&self, state_version: u64) -> Result<(), Code> {
        let report = ReportRequest {
            node_name: NODE.into(),
            session_id: self.joined.session_id.clone(),
            lasting_since_term: self.joined.term,
            state_version,
            ..ReportRequest::default()
        };
        let answer = NodeAgentsClient::new(self.channel.clone()).report(report).await;
        answer.map(drop).map_err(|status| status.code())
    }
}

async fn three_with_leader() -> World {
    let mut world = World::of_three().await;
    world.write().await;
    world.until_equal().await;
    world
}

async fn stop_leader(world: &mut World) {
    world.stop(&world.leader().unwrap()).await;
    world.write().await;
    world.until_equal().await;
}

async fn create_running_pod(world: &World) {
    let status = ContainerStatus {
        name: "main".into(),
        state: Some(ContainerState {
            running: Some(ContainerStateRunning::default()),
            ..ContainerState::default()
        }),
        ..ContainerStatus::default()
    };
    let spec = PodSpec {
        node_name: NODE.into(),
        containers: vec![Container {
            name: "main".into(),
            ..Container::default()
        }]
        .into(),
        ..PodSpec::default()
    };
    // While all nodes are silent, a leader gives up only the pods that their node has killed.
    let mut metadata = named("written-1", "p");
    metadata
        .annotations
        .insert("bosun.dev/on-node-loss".into(), "stop".into());
    let pod = Pod {
        metadata: Some(metadata),
        spec: Some(spec.into()),
        status: Some(PodStatus {
            phase: "Running".into(),
            container_statuses: vec![status],
            ..PodStatus::default()
        }),
    };
    let replica = &world.running[&world.leader().unwrap()].replica;
    let outcome = replica.propose(vec![Write::Create(pod.into())]).await.unwrap();
    assert!(matches!(outcome, Outcome::Applied(_)), "{outcome:?}");
}

/// While thousands of agents connected, the followers got no connection to the leader, and their nodes became NotReady.
#[tokio::test(start_paused = true)]
async fn a_follower_needs_no_new_connection_for_its_first_heartbeat() {
    let world = three_with_leader().await;
    // Servers that have just started connect to each other for other reasons.
    sleep(Duration::from_secs(70)).await;
    let leader = world.leader().unwrap();
    let agent = Agent::join(&world, &leader, "a").await.unwrap();
    let follower = world.running.keys().find(|name| **name != leader).unwrap();
    let channel = server_channel::open(&world.network.at("10.0.0.99:1"), &address(follower)).unwrap();
    let before = world.network.dialled(&address(&leader));
    assert_eq!(
        agent.heartbeat_through(channel, None).await,
        Ok(agent.joined.term)
    );
    assert_eq!(world.network.dialled(&address(&leader)), before);
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_outlasts_a_short_gap_in_the_contact_of_the_leader_but_not_a_long_one() {
    for (gap_ms, is_answered) in [(50, true), (1_000, false)] {
        let world = three_with_leader().await;
        let leader = world.leader().unwrap();
        let agent = Agent::join(&world, &leader, "a").await.unwrap();
        for follower in world.running.keys().filter(|name| **name != leader) {
            world.network.cut_off(&address(follower));
        }
        while world.running[&leader].replica.certain_term().is_some() {
            sleep(Duration::from_millis(1)).await;
        }
        let (answer, ()) = tokio::join!(agent.heartbeat(), async {
            sleep(Duration::from_millis(gap_ms)).await;
            world.network.heal();
        });
        assert_eq!(answer.is_ok(), is_answered, "{gap_ms} ms: {answer:?}");
    }
}

/// Thousands of agents joined the next leader at once, and some leases expired before they were through.
#[tokio::test(start_paused = true)]
async fn the_next_leader_takes_the_session_over_whether_or_not_it_has_the_stream() {
    for place in 0..2 {
        let mut world = three_with_leader().await;
        let leader = world.leader().unwrap();
        let follower = world.running.keys().filter(|name| **name != leader).nth(place);
        let mut agent = Agent::join(&world, follower.unwrap(), "a").await.unwrap();
        assert_eq!(agent.heartbeat().await, Ok(agent.joined.term));
        stop_leader(&mut world).await;

        let late_heartbeat = async {
            sleep(Duration::from_secs(1)).await;
            agent.heartbeat().await
        };
        let (reported, term) = tokio::join!(agent.report(0), late_heartbeat);
        assert_eq!(reported, Ok(()), "it has waited for the heartbeat");
        assert!(term.unwrap() > agent.joined.term);

        create_running_pod(&world).await;
        assert!(matches!(agent.next_event().await, Some(Event::Assignments(_))));
        let logs = LogsRequest {
            namespace: "written-1".into(),
            pod: "p".into(),
            ..LogsRequest::default()
        };
        let mut objects = ObjectsClient::new(agent.channel.clone());
        let (_unanswered, request) = tokio::join!(objects.logs(logs), agent.next_event());
        assert!(matches!(request, Some(Event::OpenLogs(_))));
    }
}

/// Otherwise the agents of a leader that hangs need a join for their next lease, and thousands of joins take longer than that lasts.
#[tokio::test(start_paused = true)]
async fn the_next_leader_takes_over_a_session_whose_server_is_gone_if_the_agent_names_its_origin() {
    for place in 0..2 {
        let mut world = three_with_leader().await;
        let agent = Agent::join(&world, &world.leader().unwrap(), "a").await.unwrap();
        stop_leader(&mut world).await;
        let other = address(world.running.keys().nth(place).unwrap());
        let channel = server_channel::open(&world.network.at("10.0.0.99:1"), &other).unwrap();
        let origin = |boot_id: &str, lease_ms| {
            Some(SessionOrigin {
                boot_id: boot_id.into(),
                lease_ms,
                term: agent.joined.term,
            })
        };
        let lease_ms = agent.joined.lease_ms;
        for refused in [None, origin(&"a".repeat(65), lease_ms)] {
            let answer = agent.heartbeat_through(channel.clone(), refused).await;
            assert_eq!(answer, Err(Code::FailedPrecondition));
        }
        let term = agent.heartbeat_through(channel, origin("a", lease_ms)).await;
        assert!(term.unwrap() > agent.joined.term);
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_agent_of_the_node_is_refused_until_the_stream_of_the_first_ends() {
    let world = three_with_leader().await;
    for server in world.running.keys() {
        let first = Agent::join(&world, server, "a").await.unwrap();
        let second = Agent::join(&world, "b", "b").await;
        assert_eq!(second.err(), Some(Code::AlreadyExists), "{server}");
        drop(first);
        sleep(LOOK).await;
        drop(Agent::join(&world, "b", "b").await.unwrap());
        sleep(LOOK).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_agent_is_also_refused_if_the_server_of_the_first_does_not_say_whether_that_is_connected() {
    let world = three_with_leader().await;
    let follower = world.follower();
    let _first = Agent::join(&world, &follower, "a").await.unwrap();
    world.network.deafen(&address(&follower));
    let second = Agent::join(&world, &world.leader().unwrap(), "b").await;
    assert_eq!(second.err(), Some(Code::AlreadyExists));
}

/// A follower may apply a binding before the leader does. The leader must not answer that it does not know the pod.
#[tokio::test(start_paused = true)]
async fn a_report_waits_until_the_leader_has_the_state_that_the_agent_has_got() {
    let world = three_with_leader().await;
    let agent = Agent::join(&world, &world.follower(), "a").await.unwrap();
    sleep(Duration::from_millis(500)).await;
    let next = world.running[&world.leader().unwrap()]
        .replica
        .snapshot()
        .version()
        + 1;
    assert_eq!(agent.report(next + 1_000).await, Err(Code::Unavailable));
    let (reported, ()) = tokio::join!(agent.report(next), create_running_pod(&world));
    assert_eq!(reported, Ok(()));
}

/// A node that is cut off does not learn that leases have become shorter.
#[tokio::test(start_paused = true)]
async fn the_next_leader_waits_for_the_long_lease_of_a_cluster_that_was_larger() {
    let mut world = three_with_leader().await;
    let replica = world.running[&world.leader().unwrap()].replica.clone();
    let others = (0..1_001).map(|number| Node {
        metadata: Some(named("", &format!("other-{number}"))),
        ..Node::default()
    });
    let created = others.map(|node| Write::Create(node.into()));
    replica.propose(created.collect()).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    let agent = Agent::join(&world, &world.follower(), "a").await.unwrap();
    assert_eq!(agent.joined.lease_ms, 14_000);
    create_running_pod(&world).await;
    let snapshot = replica.snapshot();
    let others = snapshot
        .all::<Node>(None)
        .filter(|node| node.metadata().name != NODE);
    let deleted = others.map(|node| Write::delete(&node.clone().into()));
    replica.propose(deleted.collect()).await.unwrap();
    drop((snapshot, replica));

    let stopped_at = tokio::time::Instant::now();
    stop_leader(&mut world).await;
    let replica = world.running[&world.leader().unwrap()].replica.clone();
    let status = || {
        replica
            .snapshot()
            .find::<Pod>("written-1", "p")
            .unwrap()
            .status
            .clone()
            .unwrap()
    };
    while status().phase == "Running" && stopped_at.elapsed() < TEST_TIMEOUT {
        sleep(LOOK).await;
    }
    let waited = stopped_at.elapsed().as_secs();
    assert!((16..19).contains(&waited), "{waited} s: {:?}", status());
    let agent = Agent::join(&world, &world.follower(), "a").await.unwrap();
    assert_eq!(agent.joined.lease_ms, 8_000);
}

#[tokio::test(start_paused = true)]
async fn no_leader_takes_over_the_session_of_an_agent_before_the_minimum_release() {
    let mut world = three_with_leader().await;
    let mut agent = Agent::join(&world, &world.follower(), "a").await.unwrap();
    let replica = world.running[&world.leader().unwrap()].replica.clone();
    let stored = replica.snapshot().find::<Node>("", NODE).unwrap().clone();
    let mut old = Node::clone(&stored);
    let info = old
        .status
        .get_or_insert_default()
        .node_info
        .get_or_insert_default();
    info.kubelet_version = "v1.37.0-bosun.0.0.1".into();
    replica
        .propose(vec![Write::replace(&stored.into(), old)])
        .await
        .unwrap();
    drop(replica);
    stop_leader(&mut world).await;
    assert_eq!(agent.heartbeat().await, Err(Code::FailedPrecondition));
    assert!(agent.next_event().await.is_none());
}
