//! What happens to the session and to fenced pods if no server answers.

use super::*;

/// After a change of leader, thousands of agents connected to other servers at once, each with a TLS handshake.
#[tokio::test(start_paused = true)]
async fn an_agent_whose_session_has_ended_joins_again_over_the_same_connection() {
    let script = rig().await;
    let connected = script.lock().unwrap().connected.clone();
    // A new leader does not know the session. The agent learns it from the answer to its next heartbeat.
    script.lock().unwrap().sessions = 7;
    until(&script, |script| script.sessions == 8).await;
    let heard = script.lock().unwrap().heard;
    until(&script, |script| script.heard > heard).await;
    assert_eq!(script.lock().unwrap().connected, connected);
}

/// A node is not ready after five intervals or more. By then its agent must have been heard through another server.
#[tokio::test(start_paused = true)]
async fn an_agent_that_sends_fewer_heartbeats_still_tries_another_server_in_time() {
    let is_silent = |script: &mut Script| script.delay = Duration::from_hours(1);
    let refuses = |script: &mut Script| script.leads = false;
    for fault in [is_silent as fn(&mut Script), refuses] {
        let script = rig().await;
        script.lock().unwrap().interval_ms = 1_000;
        sleep(Duration::from_secs(5)).await;
        let earlier = script.lock().unwrap().heard;
        until(&script, |script| script.heard > earlier).await;
        let heard = script.lock().unwrap().heard;
        assert_eq!((heard - earlier).as_secs(), 1);
        let connections = script.lock().unwrap().connected.len();
        fault(&mut script.lock().unwrap());
        until(&script, |script| script.connected.len() > connections).await;
        assert!(heard.elapsed().as_millis() < 2_100, "{:?}", heard.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn without_an_answer_fenced_pods_are_killed_in_time_and_others_keep_running() {
    let script = rig().await;
    sleep(Duration::from_mins(5)).await;
    assert_eq!(asked(&script), STARTED);
    script.lock().unwrap().leads = false;
    let heard = script.lock().unwrap().heard;
    until(&script, |script| script.asked.len() > 2).await;
    let (killed, what) = script.lock().unwrap().asked[2].clone();
    assert_eq!(what, "kill fenced");
    let after = killed - heard;
    assert!(
        after > Duration::from_millis(7_990) && after < Duration::from_millis(8_010),
        "{after:?}"
    );
    let told_runtime = script.lock().unwrap().until.unwrap();
    assert!(told_runtime <= killed && killed - told_runtime < Duration::from_millis(10));
    sleep(Duration::from_mins(1)).await;
    // The connection is back. The pod was not replaced yet, but it has ended.
    script.lock().unwrap().leads = true;
    until(&script, |script| script.told["fenced"].0 == "Failed").await;
    let told = script.lock().unwrap().told.clone();
    assert_eq!(told["fenced"].1, "NodeLost");
    assert_eq!(told["kept"].0, "Running");
    sleep(Duration::from_mins(1)).await;
    assert_eq!(asked(&script).len(), 3, "nothing was started again");
}

#[tokio::test(start_paused = true)]
async fn a_pod_assigned_during_a_disconnection_starts_after_it() {
    let script = rig().await;
    script.lock().unwrap().leads = false;
    until(&script, |script| script.asked.len() > 2).await;
    {
        let mut script = script.lock().unwrap();
        // The control plane has replaced both, and has sent another one.
        script.assigned = vec![make("fenced-2", "stop")];
        script.sessions += 1;
        script.leads = true;
    }
    until(&script, |script| script.asked.len() > 4).await;
    let mut after = asked(&script).split_off(3);
    after.sort();
    assert_eq!(
        after,
        ["start fenced-2", "term kept"],
        "what is surplus is stopped"
    );
}

#[tokio::test(start_paused = true)]
async fn without_a_leader_a_majority_can_extend_the_lease() {
    let script = rig().await;
    {
        let mut script = script.lock().unwrap();
        script.leads = false;
        script.no_leader = BTreeMap::from([(1, None), (2, Some(7)), (3, Some(7))]);
    }
    sleep(Duration::from_mins(10)).await;
    assert_eq!(
        asked(&script),
        STARTED,
        "an outage of the control plane costs no pod"
    );
    // Two servers with different voters are not a majority of either set.
    script.lock().unwrap().no_leader.insert(3, Some(8));
    let begun = Instant::now();
    until(&script, |script| script.asked.len() > 2).await;
    assert_eq!(asked(&script)[2], "kill fenced");
    let after = begun.elapsed();
    assert!(
        after > Duration::from_millis(5_900) && after < Duration::from_millis(8_100),
        "{after:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn fenced_pods_are_killed_soon_after_a_suspension_that_has_outlasted_the_lease() {
    let script = rig().await;
    {
        let mut script = script.lock().unwrap();
        (script.leads, script.suspended) = (false, Duration::from_secs(9));
    }
    let woken = Instant::now();
    until(&script, |script| script.asked.len() > 2).await;
    assert_eq!(asked(&script)[2], "kill fenced");
    assert!(
        woken.elapsed() < Duration::from_millis(260),
        "{:?}",
        woken.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn a_single_server_cannot_extend_the_lease() {
    let script = rig().await;
    let heard = {
        let mut script = script.lock().unwrap();
        script.leads = false;
        script.no_leader.insert(2, Some(7));
        script.heard
    };
    until(&script, |script| script.asked.len() > 2).await;
    assert!(script.lock().unwrap().asked[2].0 - heard < Duration::from_millis(8_010));
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_extends_the_lease_from_the_heartbeat_that_it_belongs_to() {
    let script = rig().await;
    script.lock().unwrap().delay = Duration::from_millis(900);
    sleep(Duration::from_mins(1)).await;
    let heard = {
        let mut script = script.lock().unwrap();
        script.leads = false;
        script.heard
    };
    until(&script, |script| script.asked.len() > 2).await;
    let after = script.lock().unwrap().asked[2].0 - heard;
    assert!(
        after > Duration::from_millis(7_990) && after < Duration::from_millis(8_010),
        "{after:?}"
    );
}
