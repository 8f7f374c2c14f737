//! Pretended devices: what docs/use/devices.md says of them.

use serde_json::{Value, json};

use crate::manifests::{WAIT, pod};
use crate::node::Node;

const OPTION: &str = "--resource example.com/dongle=red,green";

/// A pod that prints its device, from its environment and from a reference. Its own value for the variable must not count.
fn user(name: &str) -> Value {
    let variable = "BOSUN_DEVICES_EXAMPLE_COM_DONGLE";
    let mut pod = pod(name, &format!("echo has ${variable} $({variable}); {WAIT}"));
    let container = &mut pod["spec"]["containers"][0];
    container["resources"] = json!({"limits": {"example.com/dongle": "1"}});
    container["env"] = json!([{"name": variable, "value": "blue"}]);
    pod
}

#[test]
fn a_device_stays_taken_when_the_agent_is_killed() {
    let mut node = Node::start(OPTION);
    for (name, line) in [("a", "has red red"), ("b", "has green green")] {
        node.cluster.apply(user(name));
        assert_eq!(node.cluster.wait_line(name, "has ").trim(), line);
    }
    // An agent that had forgotten the devices would now count red as that of b.
    node.cluster.ok("delete pod a");
    node.kill_agent();
    node.start_agent(OPTION);
    node.cluster.wait_line("b", "has ");
    node.cluster.apply(user("c"));
    assert_eq!(node.cluster.wait_line("c", "has ").trim(), "has red red");
}

#[test]
fn the_example_runs() {
    let node = Node::start(OPTION);
    let output = node.cluster.ok(&format!(
        "run --server {} examples/devices.yaml",
        node.cluster.address()
    ));
    assert!(
        output.contains("has red") && output.contains("has green"),
        "{output}"
    );
}
