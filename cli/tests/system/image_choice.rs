//! Which pods get their image on a node with the runtime `mixed`, and what users see of a pull.

use bosun_images_testing::{Layer, Registry, Reply, TestImage};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::job;
use crate::needs;
use crate::program::{Program, TestDirectory, spin};

/// A registry whose image `app` has a program that no node has.
fn registry() -> Registry {
    needs::root();
    let registry = Registry::start();
    let program = Layer::new().file("bin/only-in-image", 0o755, b"#!/bin/sh\necho from the image\n");
    registry.push("library/app:latest", &TestImage::busybox().layer(program));
    registry
}

#[test]
fn a_missing_program_comes_from_the_image_whose_pull_shows_progress() {
    let (registry, place) = (registry(), TestDirectory::new());
    let mut manifest = job("j", "");
    manifest["spec"]["template"]["spec"]["containers"] =
        json!([{"name": "main", "image": "app", "command": ["only-in-image"]}]);
    let mut cluster = Cluster::not_started();
    cluster.start_with(&format!("--runtime mixed --registry-mirror {}", registry.url()));
    registry.hold_layers();
    let mut run = place.start(&format!(
        "run --server {} {}",
        cluster.address(),
        place.file("job.json", manifest.to_string())
    ));
    run.until("pulling image \"app\": ");
    assert!(cluster.ok("describe pods").contains("Progress:"));
    registry.release_layers();
    assert!(run.end().succeeded().contains("from the image"));
    assert!(cluster.ok("describe pods").contains("from its image"));
}

fn job_of(name: &str, container: &Value) -> Value {
    let mut manifest = job(name, "");
    manifest["spec"]["template"]["spec"]["containers"] = json!([container]);
    manifest
}

/// Runs a Job to its end, and returns its output.
fn output_of(cluster: &Cluster, name: &str, container: &Value) -> String {
    cluster.apply(job_of(name, container));
    cluster.wait(&format!("job/{name}"), "condition=Complete");
    cluster.ok(&format!("logs job/{name}")).trim().to_owned()
}

#[test]
fn args_go_to_the_entrypoint_if_the_image_has_one() {
    let registry = registry();
    registry.push(
        "library/tool:latest",
        &TestImage::busybox().entrypoint(&["echo", "got"]),
    );
    registry.push("library/cleared:latest", &TestImage::busybox().entrypoint(&[""]));
    let mut cluster = Cluster::not_started();
    cluster.start_with(&format!("--runtime mixed --registry-mirror {}", registry.url()));
    let container = |image| json!({"name": "main", "image": image, "args": ["echo", "a"]});
    for (image, output, reason) in [
        ("tool", "got echo a", "NoCommand"),
        ("cleared", "a", "HostCommand"),
        ("unknown", "a", "ImageUnavailable"),
    ] {
        assert_eq!(output_of(&cluster, image, &container(image)), output);
        assert!(
            cluster
                .ok(&format!("get pods -l job-name={image} -o json"))
                .contains(reason)
        );
    }

    // The node's copies count, although the policy is Always.
    registry.intercept(|_, _| Reply::new(404, ""));
    assert_eq!(output_of(&cluster, "stored", &container("cleared")), "a");
    cluster.apply(job_of("withdrawn", &container("tool")));
    let mut failures = cluster.begin("get events --watch --field-selector reason=Failed");
    failures.until("IfNotPresent");

    registry.intercept(|_, _| Reply::new(429, "").header("Retry-After", "3600"));
    cluster.apply(job_of("limited", &container("other")));
    failures.until("bosun-host");
}

#[test]
fn a_loaded_image_is_used_although_the_node_has_the_program() {
    needs::root();
    let place = TestDirectory::new();
    let cluster = Cluster::of_runtime("mixed");
    let archive = place.file(
        "app.tar",
        TestImage::busybox()
            .env("PLACE=image")
            .docker_archive("app:latest"),
    );
    let container = json!({"name": "main", "image": "app", "command": ["sh", "-c", "echo ${PLACE:-host}"]});
    cluster.ok("create namespace other");
    for (namespace, expected) in [("other", "host"), ("default", "image")] {
        cluster.ok(&format!("image load -n {namespace} {archive}"));
        assert_eq!(output_of(&cluster, expected, &container), expected);
    }
}

#[test]
fn a_node_that_cannot_run_images_leaves_their_pods_to_others() {
    needs::root();
    let cluster = Cluster::of_server_alone();
    let start = format!(
        "mkdir -p {data}/containers; mount -t tmpfs -o ro none {data}/containers
         BOSUN_SERVER={server} exec {program} agent --runtime mixed --network off --registry-mirror none --data-dir {data}",
        data = cluster.place.path("agent").display(),
        server = cluster.address(),
        program = env!("CARGO_BIN_EXE_bosun"),
    );
    let line = format!("--mount sh -e {}", cluster.place.file("start", start));
    let _agent = Program::start(cluster.place.command("unshare", &line), &line, "");
    let of_host = json!({"name": "main", "command": ["echo", "a"]});
    assert_eq!(output_of(&cluster, "host", &of_host), "a");
    cluster.apply(job_of("image", &json!({"name": "main", "image": "app"})));
    spin("the scheduler's reason", || {
        cluster.ok("get pods -o json").contains("couldn't run images")
    });
}
