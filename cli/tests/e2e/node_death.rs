//! What a node's death would do, and what its pods find when it returns.

use std::fs;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, deployment, pod, pod_spec};
use crate::node::Node;
use crate::program::spin;

#[test]
fn the_preview_names_what_would_not_survive_and_changes_no_exit_code_unasked() {
    let mut cluster = Cluster::not_started();
    cluster.start_as(&format!("{} --nodes 2", cluster.up_line()), "BOSUN_SERVER=");
    cluster.apply(deployment("web", 1, "1"));
    cluster.ok("rollout status deploy/web");
    let pod_of_web = cluster.name("pods");
    let node = cluster.get(&format!("pod/{pod_of_web}"))["spec"]["nodeName"]
        .as_str()
        .unwrap()
        .to_owned();
    let told = cluster.ok(&format!("what-if {node} --exit-code"));
    assert!(told.contains("deployment/web   1      Moves     3s"), "{told}");
    assert!(
        cluster
            .ok("status")
            .contains("survives the loss of any one node (2 of 2 nodes checked)")
    );

    cluster.apply(pod("bare", WAIT));
    cluster.wait("pod/bare", "condition=Ready");
    assert!(cluster.ok("status").contains("(pod/bare NotReplaced)"));
    assert_eq!(cluster.bosun("what-if --exit-code").code, Some(1));
    cluster.ok("what-if --exit-code -n kube-system");
    let report: Value = serde_json::from_str(&cluster.ok("what-if -o json")).unwrap();
    assert_eq!(report["losses"][0]["effects"][0]["survives"], false);
    cluster.bosun("what-if node-9").refused(&["node-9", "not found"]);
    assert_eq!(cluster.names("pods"), ["bare", &pod_of_web]);
}

#[test]
fn init_containers_run_again_after_a_stop_of_the_whole_pod_but_not_after_a_restart_of_the_agent() {
    let mut node = Node::start("");
    let log = node.cluster.place.path("log");
    let mut manifest = pod("p", &format!("echo app >>{}; {WAIT}", log.display()));
    manifest["spec"]["restartPolicy"] = json!("Always");
    manifest["spec"]["initContainers"] =
        pod_spec(&format!("echo init >>{}", log.display()))["containers"].clone();
    manifest["spec"]["initContainers"][0]["name"] = json!("first");
    node.cluster.apply(manifest);
    let expect = |sandboxes: usize| {
        let expected = "init\napp\n".repeat(sandboxes);
        spin(&expected, || {
            fs::read_to_string(&log).is_ok_and(|text| text == expected)
        });
    };
    expect(1);
    node.kill_agent();
    node.start_agent("");
    spin("the new agent has the pod", || {
        node.cluster.bosun("exec p -- true").code == Some(0)
    });
    expect(1);
    node.kill_supervisor();
    expect(2);
    let agent = node.agent.take().unwrap();
    agent.signal(rustix::process::Signal::TERM);
    agent.end();
    node.start_agent("");
    expect(3);
}
