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
            assert!(script.connected.contains(&2), "it has tried another server");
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
    until(&script, |script| !script.detours.is_empty()).await;
    let silence = heard.elapsed();
    assert!(silence < Duration::from_millis(1_600), "{silence:?}");
    sleep(Duration::from_mins(1)).await;
    assert_eq!(asked(&script), STARTED);
    let script = script.lock().unwrap();
    assert_eq!(script.sessions, 2);
    assert_eq!(
        script.connected,
        [1, 2],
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

#[tokio::test(start_paused = true)]
async fn an_agent_moves_to_an_emptier_server_only_if_it_knows_that_and_gets_through_there() {
    for (server, forwards, sessions, connected) in [
        ("three:1", true, 2, vec![1, 3]),
        ("three:1", false, 1, vec![1, 3]),
        ("unknown:1", true, 1, vec![1]),
    ] {
        let script = rig().await;
        script.lock().unwrap().others_forward = forwards;
        script.lock().unwrap().emptier_server = server.to_owned();
        sleep(Duration::from_mins(1)).await;
        assert_eq!(asked(&script), STARTED);
        let script = script.lock().unwrap();
        assert_eq!(
            (script.sessions, &script.connected),
            (sessions, &connected),
            "{server}"
        );
    }
}

/// While the agents of a dead server came back, those of the other two made new connections as well, and 3,500 leases expired.
#[tokio::test(start_paused = true)]
async fn an_agent_of_a_large_cluster_connects_to_others_later_but_long_before_its_lease_ends() {
    let is_silent = |script: &mut Script| script.delay = Duration::from_hours(1);
    let refuses = |script: &mut Script| script.leads = false;
    for (fault, after_ms) in [(is_silent as fn(&mut Script), 4_000), (refuses, 4_500)] {
        let script = rig().await;
        script.lock().unwrap().interval_ms = 1_000;
        // More than any agent accepts.
        script.lock().unwrap().patience_ms = 60_000;
        // The test has to end within 10 s, because the agent may then open its standby connection.
        sleep(Duration::from_secs(2)).await;
        let earlier = script.lock().unwrap().heard;
        until(&script, |script| script.heard > earlier).await;
        let heard = script.lock().unwrap().heard;
        fault(&mut script.lock().unwrap());
        until(&script, |script| script.connected.len() > 1).await;
        let waited = heard.elapsed().as_millis();
        assert!((after_ms..after_ms + 100).contains(&waited), "{waited}");
    }
}

/// After the death of a server, its agents begin their sessions while the other servers are late.
#[tokio::test(start_paused = true)]
async fn an_agent_is_patient_before_the_first_answer_in_its_next_session() {
    let script = rig().await;
    script.lock().unwrap().patience_ms = 2_000;
    sleep(Duration::from_secs(5)).await;
    script.lock().unwrap().sessions = 7;
    script.lock().unwrap().delay = Duration::from_hours(1);
    until(&script, |script| script.sessions == 8).await;
    let joined = Instant::now();
    until(&script, |script| script.connected.len() > 1).await;
    let waited = joined.elapsed().as_millis();
    assert!((3_400..3_600).contains(&waited), "{waited}");
}

/// When 5,000 agents started, the earliest ones joined a cluster that was still small, and their first heartbeat took 2 s.
#[tokio::test(start_paused = true)]
async fn an_agent_whose_first_session_opens_slowly_waits_longer_but_only_for_the_first_heartbeat() {
    let waited_for_silent_server = async |script: &Shared, since: Instant| {
        script.lock().unwrap().others_forward = true;
        until(script, |script| !script.detours.is_empty()).await;
        since.elapsed().as_millis() / 100 * 100
    };
    for (opening_ms, expected_ms) in [(0, 1_500), (200, 2_100), (1_000, 3_500)] {
        let script = spawn_rig("one:1", 1);
        script.lock().unwrap().stream_delay = Duration::from_millis(opening_ms);
        script.lock().unwrap().deaf = Some(1);
        let opened = Instant::now() + Duration::from_millis(opening_ms);
        assert_eq!(waited_for_silent_server(&script, opened).await, expected_ms);
    }
    let script = spawn_rig("one:1", 1);
    script.lock().unwrap().stream_delay = Duration::from_secs(1);
    let begun = Instant::now();
    until(&script, |script| script.heard > begun).await;
    script.lock().unwrap().deaf = Some(1);
    let heard = script.lock().unwrap().heard;
    assert_eq!(waited_for_silent_server(&script, heard).await, 1_500);
}

/// When the servers were late, each of 5,000 agents opened four connections. That kept them late until the leases had expired.
#[tokio::test(start_paused = true)]
async fn an_agent_connects_to_all_servers_only_if_one_knows_no_leader() {
    for (no_leader, connected) in [(None, vec![1, 2]), (Some(7), vec![1, 2, 3])] {
        let script = rig().await;
        script.lock().unwrap().patience_ms = 2_000;
        sleep(Duration::from_secs(2)).await;
        {
            let mut script = script.lock().unwrap();
            (script.others_forward, script.delay) = (true, Duration::from_hours(1));
            script.no_leader.insert(1, no_leader);
        }
        sleep(Duration::from_millis(5_500)).await;
        assert_eq!(script.lock().unwrap().connected, connected);
    }
}
