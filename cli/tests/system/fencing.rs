//! Fencing that needs a PID namespace for each container: the supervisor pauses containers, and they end with it.

use rustix::process::Signal;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job, pod, wait_for, waiting_pod};
use crate::needs;
use crate::node::Node;
use crate::program::{spin, text};

#[test]
fn an_outage_that_outlasts_the_lease_costs_no_work() {
    needs::container_namespaces();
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
    cluster.restart_server(times);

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

#[test]
fn a_container_ends_with_its_supervisor() {
    needs::container_namespaces();
    let mut node = Node::start("");
    let mark = text(&node.cluster.place.path("mark"));
    node.cluster.apply(pod("by-itself", &format!(": {mark}; {WAIT}")));
    node.cluster.wait("pod/by-itself", "condition=Ready");
    node.kill_agent();
    node.kill_supervisor();
    spin("a container ends with its supervisor", || !somebody_runs(&mark));
    // The next agent removes the control groups of the container.
    node.start_agent("");
    node.cluster
        .wait_field("pod/by-itself", ".status.phase", "Failed");
}

/// Whether a process runs whose command names this.
fn somebody_runs(command: &str) -> bool {
    let processes = std::fs::read_dir("/proc").expect("/proc").flatten();
    let commands =
        processes.filter_map(|process| std::fs::read_to_string(process.path().join("cmdline")).ok());
    commands.into_iter().any(|line| line.contains(command))
}
