//! When an agent leaves a server that is late with heartbeats, and what becomes of its lease.

use super::*;

/// Servers that stood still for 2 s lost the sessions of all 5,000 agents, and then all leases expired in the queue for joining.
#[tokio::test(start_paused = true)]
async fn an_agent_keeps_its_session_if_no_server_does_better() {
    let is_silent = |script: &mut Script| script.delay = Duration::from_secs(3);
    let refuses = |script: &mut Script| script.leads = false;
    for fault in [is_silent as fn(&mut Script), refuses] {
        let script = rig().await;
        script.lock().unwrap().others_forward = true;
        fault(&mut script.lock().unwrap());
        sleep(Duration::from_secs(3)).await;
        {
            let mut script = script.lock().unwrap();
            assert!(script.connected.len() > 1, "it has tried another server");
            (script.delay, script.leads) = (Duration::ZERO, true);
        }
        sleep(Duration::from_mins(1)).await;
        assert_eq!(script.lock().unwrap().sessions, 1);
        assert_eq!(asked(&script), STARTED);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_is_heard_and_keeps_its_lease_while_it_changes_to_a_better_server() {
    let script = rig().await;
    let heard = script.lock().unwrap().heard;
    {
        let mut script = script.lock().unwrap();
        (script.others_forward, script.deaf) = (true, Some(1));
        // Longer than a lease.
        script.join_delay = Duration::from_secs(9);
    }
    until(&script, |script| script.heard_through != 1).await;
    let (silence, better) = (heard.elapsed(), script.lock().unwrap().heard_through);
    assert!(silence < Duration::from_millis(1_600), "{silence:?}");
    sleep(Duration::from_mins(1)).await;
    assert_eq!(asked(&script), STARTED);
    let script = script.lock().unwrap();
    assert_eq!(script.sessions, 2);
    let handshakes = script.connected.iter().filter(|server| **server == better);
    assert_eq!(
        (script.heard_through, handshakes.count()),
        (better, 1),
        "it joins over the connection that it has tried"
    );
}

/// Otherwise the node would be Ready for ever, and get pods that never start.
#[tokio::test(start_paused = true)]
async fn an_agent_that_cannot_join_does_not_keep_its_old_session_for_ever() {
    let script = rig().await;
    let begun = Instant::now();
    {
        let mut script = script.lock().unwrap();
        (script.others_forward, script.deaf) = (true, Some(1));
        script.join_delay = Duration::from_hours(1);
    }
    until(&script, |script| script.asked.len() > 2).await;
    let killed_after = begun.elapsed().as_secs();
    assert!((20..45).contains(&killed_after), "{killed_after} s");
}

/// After the death of a leader, the leases of half of 5,000 nodes expired in the queue for joining.
#[tokio::test(start_paused = true)]
async fn an_agent_keeps_its_lease_while_a_new_leader_has_no_time_for_its_stream() {
    let script = rig().await;
    {
        let mut script = script.lock().unwrap();
        // Longer than a lease.
        script.stream_delay = Duration::from_secs(10);
        script.sessions = 7;
    }
    sleep(Duration::from_mins(1)).await;
    assert_eq!(script.lock().unwrap().sessions, 8);
    assert_eq!(asked(&script), STARTED);
}

/// Each new connection costs a busy server a TLS handshake.
#[tokio::test(start_paused = true)]
async fn an_agent_connects_to_each_server_once_however_long_all_are_late() {
    let script = rig().await;
    script.lock().unwrap().others_forward = true;
    script.lock().unwrap().delay = Duration::from_secs(3);
    sleep(Duration::from_mins(1)).await;
    assert_eq!(asked(&script), STARTED);
    let script = script.lock().unwrap();
    assert!(script.connected.len() <= 4, "{:?}", script.connected);
}

#[tokio::test(start_paused = true)]
async fn an_agent_goes_by_the_latest_lease_that_the_leader_names() {
    for (lease_ms, expected_ms) in [(22_000, 22_000), (5_000, 5_000)] {
        let script = rig().await;
        script.lock().unwrap().lease_ms = lease_ms;
        sleep(Duration::from_mins(1)).await;
        let script = script.lock().unwrap();
        let lease = script.until.unwrap() - script.heard;
        assert!(lease.as_millis().abs_diff(expected_ms) < 10, "{lease:?}");
    }
}

/// A join through the server that hangs would cost the agent many seconds without new pods.
#[tokio::test(start_paused = true)]
async fn an_agent_that_is_refused_after_leaving_a_silent_server_does_not_go_back_to_it() {
    for behind in [2, 3] {
        for seed in 1..=4 {
            let script = spawn_rig_with(seed);
            until(&script, |script| script.told.len() == 2).await;
            {
                let mut script = script.lock().unwrap();
                (script.others_forward, script.deaf, script.behind) = (true, Some(1), Some(behind));
            }
            sleep(Duration::from_secs(20)).await;
            let script = script.lock().unwrap();
            assert!(!script.connected[1..].contains(&1), "{:?}", script.connected);
            assert!(script.sessions <= 3, "{}", script.sessions);
        }
    }
}
