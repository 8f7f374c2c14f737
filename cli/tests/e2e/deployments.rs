//! Deployments: new pods replace old ones step by step, and the version before comes back.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::deployment;

const STATUS: &str = "rollout status deploy/web --timeout=60s";

fn version(cluster: &Cluster) -> Value {
    let deployment = cluster.get("deploy web");
    deployment["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"].clone()
}

#[test]
fn a_new_version_is_rolled_out_and_taken_back() {
    let cluster = Cluster::up();
    cluster.apply(deployment("web", 2, "one"));
    assert!(cluster.ok(STATUS).contains("deployment.apps/web rolled out"));
    let old = cluster.names("pods -l app=web");
    cluster.apply(deployment("web", 2, "two"));
    cluster.ok(STATUS);
    for pod in &old {
        cluster.wait(&format!("pod/{pod}"), "delete");
    }
    assert_eq!(cluster.names("pods -l app=web").len(), 2);
    assert_eq!(cluster.ok("rollout history deploy/web").lines().count(), 3);
    let first = cluster.ok("rollout history deploy/web --revision=1");
    assert!(first.contains("value: one"), "{first}");

    let undone = cluster.ok("rollout undo deploy/web");
    assert!(undone.contains("revision 1"), "{undone}");
    cluster.ok(STATUS);
    assert_eq!(version(&cluster), "one");
    cluster
        .bosun("rollout undo deploy/web --to-revision=9")
        .refused(&["no revision 9", "2, 3"]);
}

#[test]
fn a_pause_holds_changes_back() {
    let cluster = Cluster::up();
    cluster.apply(deployment("web", 1, "one"));
    cluster.ok(STATUS);
    cluster.ok("rollout pause deploy/web");
    cluster
        .bosun("rollout restart deploy/web")
        .refused(&["bosun rollout resume"]);
    cluster.apply(deployment("web", 1, "two"));
    cluster.wait_field("deploy/web", ".status.observedGeneration", "3");
    let waiting = cluster.ok("rollout status deploy/web --watch=false");
    assert!(waiting.contains("it is paused"), "{waiting}");
    assert_eq!(cluster.names("rs -l app=web").len(), 1);
    cluster.ok("rollout resume deploy/web");
    cluster.ok(STATUS);
    cluster.ok("rollout restart deploy/web");
    cluster.ok(STATUS);
    assert_eq!(cluster.names("rs -l app=web").len(), 3);
    let described = cluster.ok("describe deploy web");
    assert!(described.contains("Replicasets:"), "{described}");
}

/// The pods are processes of this machine, so two of them cannot have the same port.
#[test]
fn a_pod_with_a_port_makes_room_for_its_successor() {
    let cluster = Cluster::up();
    let with_port = |version: &str| {
        let mut manifest = deployment("web", 1, version);
        manifest["spec"]["template"]["spec"]["containers"][0]["ports"] = json!([{"containerPort": 8123}]);
        manifest
    };
    cluster.apply(with_port("one"));
    cluster.ok(STATUS);
    cluster.apply(with_port("two"));
    cluster.ok(STATUS);
    assert_eq!(version(&cluster), "two");
}

#[test]
fn apply_gives_what_the_manifest_says_after_an_undo_and_keeps_what_a_patch_has_set() {
    let cluster = Cluster::of_server_alone();
    let with = |container: serde_json::Value| {
        let mut manifest = deployment("web", 0, "one");
        manifest["spec"]["template"]["spec"]["containers"] = serde_json::json!([container]);
        cluster.apply(manifest);
        cluster.ok(STATUS);
        cluster.get("deploy/web")["spec"]["template"]["spec"]["containers"].take()
    };
    let plain = serde_json::json!({"name": "new", "command": ["true"]});
    with(serde_json::json!({"name": "old", "command": ["true"]}));
    let before = with(plain.clone());
    cluster.ok("rollout undo deploy/web");
    assert_eq!(with(plain.clone()), before);

    with(serde_json::json!({"name": "new", "command": ["true"], "securityContext": {"runAsUser": 5}}));
    let path = "/spec/template/spec/containers/0/securityContext/runAsNonRoot";
    cluster.ok(&format!(
        r#"patch deploy/web --type json -p [{{"op":"add","path":"{path}","value":true}}]"#
    ));
    assert_eq!(
        with(plain)[0]["securityContext"],
        serde_json::json!({"runAsNonRoot": true})
    );

    // Kubernetes takes a nodeSelector as one value, which belongs to the last writer that changed it.
    let mut manifest = deployment("web", 0, "one");
    manifest["spec"]["template"]["spec"]["nodeSelector"] = serde_json::json!({"a": "b"});
    cluster.apply(manifest);
    cluster.ok(r#"patch deploy/web -p {"spec":{"template":{"spec":{"nodeSelector":{"c":"d"}}}}}"#);
    cluster.apply(deployment("web", 0, "one"));
    let selector = cluster.get("deploy/web")["spec"]["template"]["spec"]["nodeSelector"].take();
    assert_eq!(selector, serde_json::json!({"a": "b", "c": "d"}));
}
