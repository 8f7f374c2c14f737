//! What the agent does with pods that are paused or wait, while servers are away and when they are back.

use bosun_proto::core_v1::NodeLossPolicy;

use super::*;

fn recorded(uid: &str, action: &str) -> Pod {
    let mut pod = make(uid, action);
    pod.status.get_or_insert_default().on_node_loss = Some(NodeLossPolicy {
        action: action.to_owned(),
        ..NodeLossPolicy::default()
    });
    pod
}

/// An agent with a `pause` pod and a `wait` pod, ten minutes into an outage. The runtime has paused the first.
async fn outage() -> Shared {
    let script = spawn_rig();
    script.lock().unwrap().assigned = vec![recorded("fenced", "pause"), recorded("waits", "wait")];
    until(&script, |script| script.told.len() == 2).await;
    script.lock().unwrap().leads = false;
    until(&script, |script| script.until < Some(Instant::now())).await;
    let id = ContainerId {
        pod_uid: "fenced".into(),
        container: "main".into(),
        run: 0,
    };
    let (started_at, at) = (WallTime::UNIX_EPOCH, WallTime::UNIX_EPOCH);
    let events = script.lock().unwrap().events.clone().unwrap();
    events
        .try_send(RuntimeEvent::Paused { id, started_at, at })
        .unwrap();
    sleep(Duration::from_mins(10)).await;
    assert_eq!(asked(&script), ["start fenced", "start waits"]);
    script
}

/// What the runtime is asked within a minute after this change.
async fn after(script: &Shared, change: impl FnOnce(&mut Script)) -> Vec<String> {
    let before = asked(script).len();
    change(&mut script.lock().unwrap());
    sleep(Duration::from_mins(1)).await;
    asked(script).split_off(before)
}

#[tokio::test(start_paused = true)]
async fn a_paused_pod_goes_on_only_after_the_full_set_of_the_session_that_gave_the_lease() {
    let script = outage().await;
    {
        let mut script = script.lock().unwrap();
        (script.leads, script.stream_delay) = (true, Duration::from_secs(5));
        script.sessions += 1;
    }
    until(&script, |script| script.until > Some(Instant::now())).await;
    let leased = Instant::now();
    assert_eq!(after(&script, |_| {}).await, ["resume fenced"]);
    assert!(script.lock().unwrap().asked[2].0 - leased > Duration::from_secs(4));
}

#[tokio::test(start_paused = true)]
async fn a_paused_pod_that_the_full_set_lacks_is_killed() {
    let script = outage().await;
    let replace = |script: &mut Script| {
        script.assigned.remove(0);
        script.leads = true;
        script.sessions += 1;
    };
    assert_eq!(after(&script, replace).await, ["kill fenced"]);
}

#[tokio::test(start_paused = true)]
async fn one_server_without_a_leader_is_enough_to_learn_of_a_replacement() {
    let script = outage().await;
    let replace = |script: &mut Script| script.replaced = vec!["fenced".to_owned()];
    assert_eq!(after(&script, replace).await, ["kill fenced"]);
}

#[tokio::test(start_paused = true)]
async fn after_a_restore_paused_pods_are_killed_and_fenced_ones_wait_for_all_nodes() {
    let script = outage().await;
    let restore = |script: &mut Script| {
        script.assigned.extend([
            recorded("fenced-new", "pause"),
            recorded("waits-new", "wait"),
            make("kept", "keep"),
        ]);
        (script.leads, script.is_restored) = (true, true);
        script.sessions += 1;
    };
    assert_eq!(after(&script, restore).await, ["kill fenced", "start kept"]);
    assert!(script.lock().unwrap().has_stopped_surplus);
    let all_confirm = |script: &mut Script| {
        script.assigned.remove(0);
        script.is_restored = false;
        script.sessions += 1;
    };
    assert_eq!(
        after(&script, all_confirm).await,
        ["start fenced-new", "start waits-new"]
    );
}
