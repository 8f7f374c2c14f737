//! Nodes that run short of something.

use std::path::Path;
use std::process::Command;

use bosun_images_testing::TestImage;
use rustix::process::Signal;
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, pod};
use crate::needs;
use crate::program::{Program, spin, text};
use crate::small_disk::SmallDisk;

/// A node with 64 MiB and 3,000 inodes. Its pod `modest` uses 1 MiB.
struct SmallNode {
    agent: Option<Program>,
    disk: SmallDisk,
    cluster: Cluster,
}

impl SmallNode {
    fn start() -> Self {
        let cluster = Cluster::of_server_alone();
        let disk = SmallDisk::mount(&cluster.place, 64);
        needs::success(
            Command::new("mount").args(["-o", "remount,nr_inodes=3000", &disk.0]),
            "permission to remount a tmpfs",
        );
        let agent = cluster.begin(&format!(
            "agent --network relay --node-name small --runtime builtin --registry-mirror none --data-dir {}/agent",
            disk.0
        ));
        cluster.wait("node/small", "create");
        cluster.wait("node/small", "condition=Ready");
        let archive = TestImage::busybox().docker_archive("busybox:latest");
        cluster.ok(&format!(
            "image load {}",
            cluster.place.file("image.tar", archive)
        ));
        let node = Self {
            agent: Some(agent),
            disk,
            cluster,
        };
        node.run("modest", "dd if=/dev/zero of=/volume/file bs=1M count=1");
        node.cluster.wait("pod/modest", "condition=Ready");
        node
    }

    /// Creates a pod with an emptyDir, which stays after the script.
    fn run(&self, name: &str, script: &str) {
        let mut pod = pod(name, &format!("trap 'exit 0' TERM; {script}; {WAIT}"));
        pod["metadata"]["annotations"] = json!({"bosun.dev/on-node-loss": "wait"});
        pod["spec"]["containers"][0]["image"] = json!("busybox");
        pod["spec"]["volumes"] = json!([{"name": "v", "emptyDir": {}}]);
        pod["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "v", "mountPath": "/volume"}]);
        self.cluster.apply(pod);
    }

    fn wait_until_shown(&self, what: &str, part: &str) {
        spin(part, || self.cluster.get(what).to_string().contains(part));
    }

    fn check_that_only_greedy_is_evicted(&self, resource: &str) {
        let message = format!("The node was low on resource: {resource}.");
        self.cluster.wait_field("pod/greedy", ".status.phase", "Failed");
        let status = &self.cluster.get("pod/greedy")["status"];
        assert_eq!(status["reason"], "Evicted");
        assert_eq!(status["message"], message);
        self.wait_until_shown("events", &format!("{message} Pod default/greedy uses "));
        self.cluster.wait("node/small", "condition=DiskPressure");
        assert_eq!(self.cluster.get("pod/modest")["status"]["phase"], "Running");
    }
}

impl Drop for SmallNode {
    fn drop(&mut self) {
        if let Some(mut agent) = self.agent.take() {
            agent.renew_deadline();
            agent.signal(Signal::TERM);
            agent.end();
        }
    }
}

#[test]
fn a_pod_that_fills_the_disk_with_its_own_files_is_evicted() {
    let node = SmallNode::start();
    node.run("greedy", "dd if=/dev/zero of=/file bs=1M count=64");
    node.check_that_only_greedy_is_evicted("ephemeral-storage");
}

#[test]
fn a_pod_that_uses_up_the_inodes_is_evicted() {
    let node = SmallNode::start();
    node.run("greedy", "touch $(seq 3000) 2>/dev/null");
    node.check_that_only_greedy_is_evicted("inodes");
}

#[test]
fn no_pod_is_evicted_for_files_outside_bosun() {
    let node = SmallNode::start();
    node.disk.fill_bytes();
    node.wait_until_shown("node/small", "evicting a pod would not help");
    assert_eq!(node.cluster.get("pod/modest")["status"]["phase"], "Running");
}

#[test]
fn an_eviction_frees_the_disk_while_no_server_answers() {
    let mut node = SmallNode::start();
    node.run("greedy", "true");
    node.cluster.wait("pod/greedy", "condition=Ready");
    let greedy = node.cluster.get("pod/greedy");
    let uid = greedy["metadata"]["uid"].as_str().unwrap();
    let file = Path::new(&node.disk.0).join(format!("agent/volumes/{uid}/v/file"));
    node.cluster.kill_9();
    let error = std::fs::write(&file, vec![0; 64 << 20]).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
    spin("the emptyDir is removed", || !file.exists());
    node.cluster.restart_server("");
    node.check_that_only_greedy_is_evicted("ephemeral-storage");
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

#[test]
fn a_filling_disk_empties_the_bin_as_far_as_needed_before_it_evicts() {
    let node = SmallNode::start();
    for name in ["older", "newer"] {
        let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "20Mi"}}});
        node.cluster.apply(json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}));
        let mut writer = pod(name, "dd if=/dev/zero of=/volume/file bs=1M count=15");
        writer["spec"]["restartPolicy"] = json!("Never");
        writer["spec"]["containers"][0]["image"] = json!("busybox");
        writer["spec"]["volumes"] = json!([{"name": "v", "persistentVolumeClaim": {"claimName": name}}]);
        writer["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "v", "mountPath": "/volume"}]);
        node.cluster.apply(writer);
        node.cluster
            .wait_field(&format!("pod/{name}"), ".status.phase", "Succeeded");
        node.cluster.ok(&format!("delete pod/{name} pvc/{name}"));
    }
    node.run("greedy", "dd if=/dev/zero of=/volume/file bs=1M count=64");
    node.wait_until_shown("events -A", "erases the deleted claim default/older");
    spin("the shortage ends", || {
        !node.cluster.ok("volume bin").contains("older")
    });
    node.cluster.ok("volume undelete newer");
    assert_eq!(node.cluster.get("pod/greedy")["status"]["phase"], "Running");
}
