//! Which pods get their image on a node with the runtime `mixed`, and what users see of a pull.

use bosun_images_testing::{Layer, Registry, TestImage};
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::job;
use crate::needs;
use crate::program::TestDirectory;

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
    cluster.start_with(&format!("--registry-mirror {}", registry.url()));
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
