//! More on one node than it is made for: it stays in touch with its server, and whatever else runs there is not disturbed.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{job, pod, replica_set, seeing_processes, wait_for};
use crate::node::{Node, SAY_PROCESS};
use crate::program::spin;

/// Since when the node is ready without a break.
fn ready_since(node: &Node) -> Value {
    let status = &node.cluster.get("node/node-1")["status"];
    let conditions = status["conditions"].as_array().expect("conditions");
    let ready = conditions.iter().find(|condition| condition["type"] == "Ready");
    let ready = ready.expect("it has joined");
    assert_eq!(ready["status"], "True", "{ready}");
    ready["lastTransitionTime"].clone()
}

#[test]
fn a_thousand_pods_run_on_one_node_and_outlive_its_agent() {
    const PODS: u32 = 1_000;
    // A debug build on a busy machine may need more than the usual 3 s to restart with so many containers.
    let cluster = Cluster::of_server_with("--not-ready-after 10s");
    let mut node = Node::start_in(cluster, "--max-pods 1100");
    let mut many = replica_set("many", PODS);
    many["spec"]["template"]["spec"]["containers"][0]["command"] = json!(["sleep", "1000"]);
    node.cluster.apply(many);
    spin("the node joins", || !node.cluster.names("nodes").is_empty());
    node.cluster.wait("node/node-1", "condition=Ready");
    let since = ready_since(&node);
    node.cluster
        .wait_field("rs/many", ".status.readyReplicas", &PODS.to_string());
    node.kill_agent();
    node.start_agent("--max-pods 1100");
    node.cluster.apply(job("through", "true"));
    node.cluster.wait("job/through", "condition=Complete");
    assert_eq!(node.cluster.get("rs/many")["status"]["readyReplicas"], PODS);
    let pods = node.cluster.get("pods -l app=many");
    let pods = pods["items"].as_array().expect("a list");
    assert_eq!(pods.len(), PODS as usize);
    for pod in pods {
        assert_eq!(pod["status"]["containerStatuses"][0]["restartCount"], 0);
    }
    assert_eq!(ready_since(&node), since);
    node.cluster.ok("delete rs many --cascade=foreground");
    assert!(node.cluster.names("pods -l app=many").is_empty());
}

#[test]
fn a_pod_that_writes_without_a_pause_disturbs_nobody() {
    /// More than is kept of it, many times over.
    const WRITTEN: u64 = 500_000_000;
    let node = Node::start("");
    let cluster = &node.cluster;
    let go = cluster.place.path("go");
    let script = format!(
        "{SAY_PROCESS}; {}; exec yes 0123456789012345678901234567890123456789",
        wait_for(&go)
    );
    cluster.apply(seeing_processes(pod("loud", &script)));
    let io = format!("/proc/{}/io", node.process_of("loud"));
    let since = ready_since(&node);
    std::fs::write(&go, "").expect("a file");
    spin("much was written", || {
        let io = std::fs::read_to_string(&io).expect("it runs");
        let written = io.lines().find_map(|line| line.strip_prefix("wchar: "));
        written.is_some_and(|bytes| bytes.parse::<u64>().expect("a number") > WRITTEN)
    });
    cluster.apply(job("through", "true"));
    cluster.wait("job/through", "condition=Complete");
    let tail = cluster.ok("logs loud --tail=2");
    assert_eq!(tail.lines().count(), 2, "{tail}");
    let kept: u64 = std::fs::read_dir(cluster.place.path("agent/logs"))
        .expect("output")
        .flat_map(|pod| std::fs::read_dir(pod.expect("a pod").path()).expect("its output"))
        .map(|file| file.and_then(|file| file.metadata()).map_or(0, |data| data.len()))
        .sum();
    assert!(kept < 30_000_000, "{kept} bytes are kept");
    assert_eq!(ready_since(&node), since);
    cluster.ok("delete pod loud");
}
