//! The standby connection of an agent in a large cluster.

use std::collections::BTreeSet;

use super::*;

/// An agent with a session at the first server, after it has had time for its standby connection.
async fn settled(patience_ms: i64, leader: u64) -> Shared {
    let script = rig().await;
    {
        let mut script = script.lock().unwrap();
        (script.patience_ms, script.leader) = (patience_ms, leader);
        script.others_forward = true;
    }
    sleep(Duration::from_secs(31)).await;
    script
}

/// Lets the agent's server hang. Returns the server that gets the first heartbeat instead, and to which ones the agent has to connect.
async fn fail_over(script: &Shared, own: u64) -> (u64, Vec<u64>) {
    let sessions = {
        let mut script = script.lock().unwrap();
        script.connected.clear();
        script.detours.clear();
        script.deaf = Some(own);
        script.sessions
    };
    until(script, |script| script.sessions > sessions).await;
    sleep(Duration::from_secs(9)).await;
    assert_eq!(asked(script), STARTED);
    let script = script.lock().unwrap();
    (script.detours[0], script.connected.clone())
}

/// When the leader of 5,000 nodes hung, 1,900 leases expired during the handshakes with the other servers.
#[tokio::test(start_paused = true)]
async fn an_agent_whose_server_hangs_goes_on_with_a_follower_without_a_new_connection() {
    for (leader, follower) in [(2, 3), (3, 2)] {
        let script = settled(2_000, leader).await;
        assert_eq!(fail_over(&script, 1).await, (follower, vec![]));
    }
}

#[tokio::test(start_paused = true)]
async fn the_standby_connection_moves_away_from_a_new_leader() {
    for (leader, next_leader) in [(2, 3), (3, 2)] {
        let script = settled(2_000, leader).await;
        script.lock().unwrap().leader = next_leader;
        sleep(Duration::from_secs(31)).await;
        assert_eq!(fail_over(&script, 1).await, (leader, vec![]));
    }
}

#[tokio::test(start_paused = true)]
async fn an_agent_keeps_one_standby_connection_and_none_in_a_small_cluster() {
    for (patience_ms, connections) in [(0, 1), (2_000, 2)] {
        let script = settled(patience_ms, 1).await;
        sleep(Duration::from_mins(5)).await;
        assert_eq!(script.lock().unwrap().connected.len(), connections);
    }
}

#[tokio::test(start_paused = true)]
async fn another_address_of_its_own_server_is_no_standby_and_is_tried_only_once() {
    let script = rig_at("alias:1").await;
    {
        let mut script = script.lock().unwrap();
        (script.patience_ms, script.leader) = (2_000, 3);
        script.others_forward = true;
    }
    sleep(Duration::from_mins(5)).await;
    assert_eq!(script.lock().unwrap().connected.len(), 3);
    assert_eq!(fail_over(&script, 1).await, (3, vec![]));
}

/// Otherwise a server that hangs just after hundreds of agents have moved to it leaves them without a standby connection.
#[tokio::test(start_paused = true)]
async fn an_agent_that_has_moved_has_a_standby_connection_at_once() {
    for leader in [1, 2] {
        let script = settled(2_000, leader).await;
        script.lock().unwrap().emptier_server = "three:1".to_owned();
        until(&script, |script| script.sessions == 2).await;
        script.lock().unwrap().emptier_server.clear();
        sleep(Duration::from_secs(1)).await;
        let follower = 3 - leader;
        assert_eq!(fail_over(&script, 3).await, (follower, vec![]));
    }
}

/// Otherwise one server would get all agents of a dead leader.
#[tokio::test(start_paused = true)]
async fn the_agents_of_the_leader_are_spread_over_both_followers() {
    let mut standbys = BTreeSet::new();
    for seed in 1..=8 {
        let script = spawn_rig("one:1", seed);
        script.lock().unwrap().patience_ms = 2_000;
        until(&script, |script| script.connected.len() == 2).await;
        standbys.insert(script.lock().unwrap().connected[1]);
    }
    assert_eq!(standbys, BTreeSet::from([2, 3]));
}

/// With 5,000 agents on slow processors, the standby connections of the first ones kept the last ones out for half a minute.
#[tokio::test(start_paused = true)]
async fn busy_servers_get_a_standby_connection_later_but_only_from_an_agent_without_fenced_pods() {
    let (busy, idle) = (Duration::from_millis(150), Duration::from_millis(20));
    for (delay, name, on_node_loss, expected_seconds) in [
        (busy, "kept", "keep", 70..=90),
        (busy, "fenced", "stop", 10..=30),
        (idle, "kept", "keep", 10..=30),
    ] {
        let script = spawn_rig("one:1", 1);
        {
            let mut script = script.lock().unwrap();
            (script.patience_ms, script.delay) = (2_000, delay);
            script.assigned = vec![make(name, on_node_loss)];
        }
        let begun = Instant::now();
        while script.lock().unwrap().connected.len() < 2 && begun.elapsed() < Duration::from_mins(2) {
            sleep(Duration::from_secs(1)).await;
        }
        let seconds = begun.elapsed().as_secs();
        assert!(
            expected_seconds.contains(&seconds),
            "{delay:?}, {on_node_loss}: {seconds} s"
        );
    }
}
