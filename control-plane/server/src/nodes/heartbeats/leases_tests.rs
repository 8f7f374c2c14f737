//! A server that is alone in its cluster, and so leads, gets a bundle.

use bosun_core::state::Write;
use bosun_host::{KeyDigest, WallTime};
use bosun_proto::node::RelayedHeartbeat;
use bosun_proto::{Key, Kind};

use super::*;
use crate::replica::test_replica::{leading, let_in, write};

const SESSION: &str = "s";

fn relayed(caller: &str, node: &str, session_id: &str) -> RelayedHeartbeat {
    RelayedHeartbeat {
        caller: caller.to_owned(),
        heartbeat: Some(HeartbeatRequest {
            node_name: node.to_owned(),
            session_id: session_id.to_owned(),
            ..HeartbeatRequest::default()
        }),
        origin: None,
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_agent_of_a_node_sends_its_heartbeats() {
    let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let replica = leading(&host).await;
    let sessions = Sessions::default();
    let times = TimeoutSettings::default();
    let leases = Leases::new(
        Arc::new(replica.clone()),
        sessions.clone(),
        Arc::clone(&host.clock),
        times,
    );
    let keys = [1, 2, 3].map(|byte| KeyDigest([byte; 32]));
    let callers = keys.map(|key| format!("key/{key}"));
    let [first, second, unknown] = callers.each_ref().map(String::as_str);
    let term = replica.certain_term().unwrap();
    for (node, key) in ["n1", "n2"].into_iter().zip(keys) {
        let_in::<Node>(&replica, node, key).await;
        let origin = SessionOrigin {
            term,
            ..SessionOrigin::default()
        };
        assert!(sessions.begin(node, SESSION, origin, host.clock.instant()));
    }
    let record = |rows: &[(&str, &str, &str)]| {
        let relayed = rows
            .iter()
            .map(|(caller, node, session_id)| relayed(caller, node, session_id));
        let bundle = HeartbeatBundle {
            heartbeats: relayed.collect(),
            server_id: 2,
        };
        leases.record_bundle(bundle).unwrap().refused
    };
    let refused = record(&[
        (first, "n1", SESSION),
        (second, "n1", SESSION),
        (unknown, "n1", SESSION),
        (second, "n2", SESSION),
        (second, "n2", "older"),
        // Without keys, nothing tells agents from other clients.
        ("anybody", "n2", SESSION),
        // Only a later version knows such callers.
        ("robot/x", "n2", SESSION),
    ]);
    assert_eq!(refused, [1, 2, 4, 6]);

    let snapshot = replica.snapshot();
    let node = snapshot.get(&Key::new(Kind::Node, "", "n1")).unwrap();
    write(&replica, vec![Write::delete(node)]).await;
    let refused = record(&[(second, "n2", SESSION), (first, "n1", SESSION)]);
    assert_eq!(refused, [1], "its access has ended, though the session has not");
}
