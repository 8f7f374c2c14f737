//! Sessions that a later leader takes over.

use super::*;

/// Lets the leader be away for this long. Returns when the next one has answered heartbeats for some time.
async fn change_leader(script: &Shared, outage: Duration) {
    script.lock().unwrap().leads = false;
    sleep(outage).await;
    script.lock().unwrap().term += 1;
    script.lock().unwrap().leads = true;
    sleep(Duration::from_secs(20)).await;
}

#[tokio::test(start_paused = true)]
async fn a_change_of_leader_costs_neither_a_join_nor_a_pod() {
    let script = rig().await;
    for _ in 0..2 {
        change_leader(&script, Duration::from_secs(1)).await;
    }
    assert_eq!(asked(&script), STARTED);
    assert_eq!(script.lock().unwrap().sessions, 1);
}

/// The earlier leader may have given the node up meanwhile.
#[tokio::test(start_paused = true)]
async fn an_answer_in_a_session_that_was_taken_over_does_not_revive_a_lease() {
    let script = rig().await;
    let next_heartbeat = async |delay_ms, term| {
        let heard = script.lock().unwrap().heard;
        script.lock().unwrap().delay = Duration::from_millis(delay_ms);
        script.lock().unwrap().term = term;
        until(&script, |script| script.heard > heard).await;
    };
    // The second answer comes after the end of the lease, but before its call times out.
    next_heartbeat(900, 1).await;
    next_heartbeat(7_500, 2).await;
    let lease_end = script.lock().unwrap().until;
    until(&script, |script| script.until != lease_end).await;
    assert_eq!(
        script.lock().unwrap().sessions,
        2,
        "only a join gives a new lease"
    );
}

#[tokio::test(start_paused = true)]
async fn an_agent_gets_its_pods_from_another_server_while_its_own_is_far_behind() {
    let script = rig().await;
    {
        let mut script = script.lock().unwrap();
        (script.behind, script.others_forward, script.sessions) = (Some(1), true, 7);
        script.assigned.push(make("new", "keep"));
    }
    until(&script, |script| script.told.contains_key("new")).await;
    sleep(Duration::from_mins(10)).await;
    let script = script.lock().unwrap();
    assert!(script.sessions == 9 && script.heard_through != 1);
}
