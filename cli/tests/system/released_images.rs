//! Pods start from the images that a released version has stored. `images.tar.gz` has a node's image store and loaded archives.

use serde_json::json;

use crate::needs;
use crate::node::Node;
use crate::program::text;
use crate::support::released::{open, unpack};

/// The only layer of `greeter:1`.
const LAYER: &str = "agent/images/v1-root/layers/lB2vJsaUP7s7fbik6JGQtw";

#[test]
fn the_image_that_18576c7f_has_loaded_runs_from_its_store() {
    check("18576c7f");
}

#[test]
fn the_image_that_1460f9f1_has_loaded_runs_from_its_store() {
    check("1460f9f1");
}

#[test]
fn the_image_that_2ffef0c4_has_loaded_runs_from_its_store() {
    check("2ffef0c4");
}

fn check(release: &str) {
    needs::root();
    let cluster = open(release);
    unpack(&cluster, &format!("{release}/images.tar.gz"));
    // An agent that ignores the store unpacks the archive again, and so lacks this link.
    let layer = cluster.place.path(LAYER);
    std::fs::hard_link(layer.join("greeter"), layer.join("only-in-store")).unwrap();

    // The node has a new name, because the volumes of the release's node are in the machine's /var/lib/bosun.
    let data = text(&cluster.place.path("agent"));
    let line = format!("agent --network relay --runtime builtin --node-name new --data-dir {data}");
    let node = Node {
        agent: Some(cluster.begin(&line)),
        cluster,
    };
    for (name, command) in [("plain", json!([])), ("stored", json!(["/only-in-store"]))] {
        node.cluster.apply(json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
            "spec": {
                "nodeSelector": {"kubernetes.io/hostname": "new"},
                "restartPolicy": "Never",
                "terminationGracePeriodSeconds": 0,
                "containers": [{"name": "main", "image": "greeter:1", "command": command}],
            },
        }));
        node.cluster.wait(&format!("pod/{name}"), "condition=Ready");
        node.cluster.wait_line(name, "from a loaded image");
    }
}
