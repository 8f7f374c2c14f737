//! The only server is away, or restarts: what becomes of the pods of its node.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job, pod, wait_for};
use crate::program::{spin, text};
use crate::supervisor::can_separate_processes;

/// Starts the server again where agents look for it.
fn restart_server(cluster: &mut Cluster, times: &str) {
    let (address, data) = (cluster.address().to_owned(), text(&cluster.place.path("server")));
    cluster.start_as(
        &format!("server --listen {address} --data-dir {data} {times}"),
        "listening on ",
    );
}

fn waiting_pod() -> Value {
    let mut waits = pod("waits", WAIT);
    waits["metadata"]["annotations"] = json!({"bosun.dev/on-node-loss": "wait"});
    waits
}

#[test]
fn an_outage_that_outlasts_the_lease_costs_no_work() {
    if !can_separate_processes() {
        eprintln!("SKIPPED  pausing: this machine allows no PID namespaces");
        return;
    }
    let times = "--lease 2s";
    let mut cluster = Cluster::of_server_with(times);
    let agent = cluster.start_agent();
    let go = cluster.place.path("go");
    cluster.apply(job("long", &format!("echo begun; {}; echo done", wait_for(&go))));
    cluster.apply(waiting_pod());
    let long = cluster.wait_pod_of("long");
    cluster.wait_line(&long, "begun");
    cluster.wait("pod/waits", "condition=Ready");

    cluster.kill_9();
    // The agent notices the expiry a moment before the supervisor has paused anything.
    let log = cluster.place.path("agent/supervisor.log");
    spin("the pause", || {
        std::fs::read_to_string(&log).is_ok_and(|log| log.contains("paused because"))
    });
    std::fs::write(&go, "").expect("a file");
    restart_server(&mut cluster, times);

    cluster.wait("job/long", "condition=Complete");
    assert_eq!(cluster.ok("logs job/long"), "begun\ndone\n");
    assert!(
        cluster
            .ok(&format!("describe pod {long}"))
            .contains("was paused for")
    );
    let waits = &cluster.get("pod/waits")["status"]["containerStatuses"][0];
    assert!(
        waits["state"]["running"].is_object() && waits["restartCount"] == 0,
        "{waits}"
    );
    agent.signal(Signal::TERM);
    agent.end().succeeded();
}

/// A second agent took the node over before the first had found the restarted server, and ran its pods a second time.
#[test]
fn an_agent_with_another_data_directory_waits_until_the_first_can_run_no_fenced_pod() {
    let times = "--lease 3s --lost-after 4500ms";
    let mut cluster = Cluster::of_server_with(times);
    let first = cluster.start_agent();
    cluster.apply(waiting_pod());
    cluster.wait("pod/waits", "condition=Ready");
    cluster.bosun("declare-off n").refused(&["sends heartbeats"]);
    first.signal(Signal::STOP);
    cluster.kill_9();
    restart_server(&mut cluster, times);

    let copy = text(&cluster.place.path("copy"));
    let mut second = cluster.begin(&format!(
        "agent --network relay --node-name n --runtime process --data-dir {copy}"
    ));
    second.until("had another data directory");
    cluster.wait("node/n", "condition=Ready=Unknown");
    assert_eq!(cluster.get("pod/waits")["status"]["phase"], "Running");
    cluster.ok("declare-off n");
    cluster.wait("node/n", "condition=Ready");
    assert_eq!(cluster.get("pod/waits")["status"]["reason"], "NodeLost");

    for (agent, signals) in [
        (second, [Signal::TERM].as_slice()),
        (first, &[Signal::TERM, Signal::CONT]),
    ] {
        for signal in signals {
            agent.signal(*signal);
        }
        // The first one may also end because its node is taken.
        drop(agent.end());
    }
}
