//! Nodes that run short of something.

use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, pod};
use crate::needs;
use crate::program::text;
use crate::small_disk::SmallDisk;

#[test]
fn a_pod_that_fills_the_disk_of_its_node_is_evicted() {
    needs::container_namespaces();
    let cluster = Cluster::of_server_alone();
    let disk = SmallDisk::mount(&cluster.place, 64);
    let agent = format!(
        "agent --network relay --node-name small --runtime process --data-dir {}/agent",
        disk.0
    );
    let agent = cluster.begin(&agent);
    cluster.wait("node/small", "create");
    cluster.wait("node/small", "condition=Ready");
    let wait = format!("trap 'exit 0' TERM; {WAIT}");
    cluster.apply(pod("modest", &wait));
    cluster.wait("pod/modest", "condition=Ready");
    let volume = text(&cluster.place.path("volume"));
    let mut greedy = pod(
        "greedy",
        &format!("dd if=/dev/zero of={volume}/file bs=1M count=60; {wait}"),
    );
    greedy["spec"]["volumes"] = json!([{"name": "v", "emptyDir": {}}]);
    greedy["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "v", "mountPath": volume}]);
    cluster.apply(greedy);
    cluster.wait_field("pod/greedy", ".status.reason", "Evicted");
    let status = &cluster.get("pod/greedy")["status"];
    assert_eq!(status["phase"], "Failed");
    assert_eq!(
        status["message"],
        "The node was low on resource: ephemeral-storage."
    );
    assert_eq!(cluster.get("pod/modest")["status"]["phase"], "Running");
    cluster.wait("node/small", "condition=DiskPressure");
    cluster.ok("delete pod modest greedy");
    agent.signal(rustix::process::Signal::TERM);
    agent.end().succeeded();
}

#[test]
fn a_pod_that_exceeds_a_limit_of_disk_space_is_evicted() {
    needs::container_namespaces();
    let cluster = Cluster::up();
    let volume = text(&cluster.place.path("volume"));
    let script = format!("trap 'exit 0' TERM; dd if=/dev/zero of={volume}/file bs=1M count=2; {WAIT}");
    for (name, of_volume, of_container) in [
        ("modest", "5Mi", "5Mi"),
        ("volume", "1Mi", "5Mi"),
        ("total", "5Mi", "1Mi"),
    ] {
        let mut pod = pod(name, &script);
        pod["spec"]["volumes"] = json!([{"name": "v", "emptyDir": {"sizeLimit": of_volume}}]);
        let container = &mut pod["spec"]["containers"][0];
        container["volumeMounts"] = json!([{"name": "v", "mountPath": volume}]);
        container["resources"] = json!({"limits": {"ephemeral-storage": of_container}});
        cluster.apply(pod);
    }
    for (pod, limit) in [
        ("pod/volume", "sizeLimit of 1Mi"),
        ("pod/total", "ephemeral-storage limit of 1Mi"),
    ] {
        cluster.wait_field(pod, ".status.reason", "Evicted");
        let message = cluster.get(pod)["status"]["message"].to_string();
        assert!(message.contains(limit), "{message}");
    }
    assert_eq!(cluster.get("pod/modest")["status"]["phase"], "Running");
}
