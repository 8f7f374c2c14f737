//! The only server is away, or restarts: what becomes of the pods of its node.

use rustix::process::Signal;

use crate::cluster::Cluster;
use crate::manifests::waiting_pod;
use crate::program::text;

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
    cluster.restart_server(times);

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
