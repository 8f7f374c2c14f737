//! Containers after the end of their agent, and of their supervisor.

use std::path::Path;
use std::time::Duration;

use bosun_host::Host;
use bosun_runtime::Runtime;
use bosun_runtime::supervisor::Lifetime;
use tokio::sync::mpsc;

use super::{exit_code, make};
use crate::whole_agent::Rig;
use crate::whole_agent::pods::open;

/// A script that continues once a file exists.
fn after(file: &Path, rest: &str) -> String {
    format!("while [ ! -e {} ]; do sleep 0.01; done; {rest}", file.display())
}

#[tokio::test]
async fn containers_survive_the_agent_and_the_next_one_gets_missed_events() {
    let mut rig = Rig::new().await;
    let (first, second) = (
        rig.directory.path().join("first"),
        rig.directory.path().join("second"),
    );
    let mut restarting = make("restarting", "exec sleep 30");
    restarting.spec.as_mut().unwrap().restart_policy = "Always".to_owned();
    let pods = vec![
        make("meanwhile", &after(&first, "echo unseen; exit 7")),
        make(
            "busy",
            &format!("echo here; {}", after(&second, "echo there; exit 4")),
        ),
        restarting,
        make("deleted", "echo $$; exec sleep 30"),
    ];
    rig.full_set(pods.clone(), &[]).await;
    rig.until("busy", "Running").await;
    while rig.logs(open("busy")).await != "here\n" {}
    while rig.logs(open("deleted")).await.is_empty() {}
    // The agent dies without stopping properly.
    rig.agent.take().unwrap().abort();
    std::fs::write(&first, "").unwrap();
    let journal = rig.directory.path().join("containers.journal");
    while !std::fs::read_to_string(&journal).unwrap().contains("\"code\":7") {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    rig.start_agent("node-1");
    rig.session().await;
    // One of the pods was deleted in the meantime.
    rig.full_set(pods[..3].to_vec(), &[]).await;
    let mut seen = std::collections::BTreeMap::new();
    while seen.len() < 3 {
        for pod in rig.report().await.pods {
            let status = pod.status.unwrap();
            if matches!(
                (pod.uid.as_str(), status.phase.as_str()),
                ("meanwhile", "Failed") | ("restarting" | "busy", "Running")
            ) {
                seen.insert(pod.uid, status);
            }
        }
    }
    assert_eq!(exit_code(&seen["meanwhile"]), 7);
    for pod in ["busy", "restarting"] {
        assert_eq!(seen[pod].container_statuses[0].restart_count, 0, "{pod} went on");
    }
    assert_eq!(rig.logs(open("meanwhile")).await, "unseen\n");
    while rig.directory.path().join("logs/deleted").exists() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    std::fs::write(&second, "").unwrap();
    assert_eq!(exit_code(&rig.until("busy", "Failed").await), 4);
    assert_eq!(rig.logs(open("busy")).await, "here\nthere\n");
    rig.stop_agent().await;
}

#[tokio::test]
async fn output_of_pods_that_the_agent_stops_without_a_server_waits_for_the_next_one() {
    let mut rig = Rig::new().await;
    rig.full_set(vec![make("a", "echo here; exec sleep 30")], &[])
        .await;
    rig.until("a", "Running").await;
    while rig.logs(open("a")).await.is_empty() {}
    rig.server_stop.cancel();
    rig.stop_agent().await;
    let waiting = std::fs::read_dir(rig.directory.path().join("undelivered")).unwrap();
    assert_eq!(waiting.count(), 1);

    // The next agent also learns that the container has not failed by itself.
    let mut inventory = rig
        .supervisor
        .runtime(Lifetime::TheirOwn)
        .recover(mpsc::channel(1).0)
        .await
        .unwrap()
        .inventory;
    crate::agent::stopping::mark_stopped(&*Host::system().disk, rig.directory.path(), &mut inventory);
    let [(_, bosun_runtime::RunState::Ended(ended))] = &inventory.containers[..] else {
        panic!("{inventory:?}");
    };
    assert_eq!(ended.reason, bosun_runtime::NODE_SHUTDOWN);
}

#[tokio::test]
async fn containers_lost_with_their_supervisor_are_reported_and_restarted() {
    let mut rig = Rig::new().await;
    let mut restarting = make("restarting", "exec sleep 30");
    restarting.spec.as_mut().unwrap().restart_policy = "Always".to_owned();
    rig.full_set(vec![make("busy", "echo here; exec sleep 30"), restarting], &[])
        .await;
    rig.until("restarting", "Running").await;
    while rig.logs(open("busy")).await != "here\n" {}
    rig.supervisor.kill();
    let mut seen = std::collections::BTreeMap::new();
    while seen.len() < 2 {
        for pod in rig.report().await.pods {
            let status = pod.status.unwrap();
            let restarts = status.container_statuses[0].restart_count;
            if matches!(
                (pod.uid.as_str(), status.phase.as_str(), restarts),
                ("busy", "Failed", 0) | ("restarting", "Running", 1)
            ) {
                seen.insert(pod.uid, status);
            }
        }
    }
    let lost = seen["busy"].container_statuses[0].state.clone().unwrap();
    let lost = lost.terminated.unwrap();
    assert_eq!(
        (lost.exit_code, lost.reason.as_str()),
        (137, "ContainerStatusUnknown")
    );
    let restarted = &seen["restarting"].container_statuses[0];
    let last = restarted.last_state.clone().unwrap().terminated.clone().unwrap();
    assert_eq!(last.exit_code, 137);
    assert_eq!(rig.logs(open("busy")).await, "here\n");
    rig.stop_agent().await;
}
