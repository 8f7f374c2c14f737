//! A leader whose majority answers late or not at all for a moment, as on a busy machine, and that nobody replaces.

use bosun_host::Network;
use bosun_proto::core_v1::Node;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::{HeartbeatRequest, JoinRequest, LastingSessionRequest, SessionOrigin};
use bosun_raft::server_channel;

use super::*;

/// All agents joined again at once, which kept the leader so busy that the next gap followed.
#[tokio::test(start_paused = true)]
async fn a_gap_in_the_leaders_contact_with_its_majority_ends_no_session() {
    let mut world = World::of_three().await;
    world.write().await;
    let leader = world.leader().unwrap();
    let term = world.leadership(&leader).term;
    let network: Arc<dyn Network> = world.network.at("10.0.0.99:1");
    let mut agent = NodeAgentsClient::new(server_channel::open(&network, &address(&leader)).unwrap());
    let node = Node {
        metadata: Some(ObjectMeta {
            name: "n1".into(),
            ..ObjectMeta::default()
        }),
        ..Node::default()
    };
    let join = JoinRequest {
        node: Some(node),
        ..JoinRequest::default()
    };
    let joined = agent.join(join).await.unwrap().into_inner();
    let session_id = joined.session_id;
    let request = LastingSessionRequest {
        knows_network: false,
        node_name: "n1".into(),
        session_id: session_id.clone(),
        origin: Some(SessionOrigin {
            term,
            lease_ms: joined.lease_ms,
            ..SessionOrigin::default()
        }),
    };
    let mut events = agent.lasting_session(request).await.unwrap().into_inner();
    events.message().await.unwrap().expect("the full set");

    world.network.deafen(&address(&leader));
    world
        .until("a gap", |world| !world.leadership(&leader).leader)
        .await;
    world.network.heal();
    world
        .until("contact", |world| world.leadership(&leader).leader)
        .await;
    assert_eq!(world.leadership(&leader).term, term, "nobody was elected");
    let heartbeat = HeartbeatRequest {
        node_name: "n1".into(),
        session_id,
        ..HeartbeatRequest::default()
    };
    let answers = agent
        .heartbeats(futures::stream::iter([heartbeat]))
        .await
        .unwrap();
    answers.into_inner().message().await.expect("the session goes on");
    let ended = timeout(LOOK, events.message()).await;
    assert!(ended.is_err(), "the stream goes on: {ended:?}");
}

/// The answer to a heartbeat counted as lost after 37 ms, although the lead is certain for 250 ms after sending one. So a
/// leader with late answers had no contact with anybody.
#[tokio::test(start_paused = true)]
async fn a_leader_stays_in_contact_with_a_majority_that_answers_late() {
    let mut world = World::new();
    world.network.set_delay(Duration::from_millis(30));
    let starts = ["a", "b", "c"].map(|name| world.begin(name, "a b c"));
    world.form(starts).await;
    world.until("a leader", |world| world.leader().is_some()).await;
    sleep(Duration::from_secs(2)).await;
    let leader = world.leader().expect("it still leads");
    let since = world.leadership(&leader).since;
    sleep(Duration::from_secs(10)).await;
    assert_eq!(world.leadership(&leader).since, since, "there was no gap");
}
