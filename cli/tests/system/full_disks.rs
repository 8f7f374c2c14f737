//! A server whose disk is full says so, and loses no acknowledged write.

use rustix::process::Signal;
use serde_json::json;

use crate::cluster::address_in;
use crate::manifests::pod;
use crate::program::TestDirectory;
use crate::small_disk::SmallDisk;

#[test]
fn a_disk_that_is_full_from_the_start_is_told() {
    let place = TestDirectory::new();
    let disk = SmallDisk::mount(&place, 4);
    let line = format!("up --listen 127.0.0.1:0 --data-dir {}/data", disk.0);
    place
        .bosun(&line)
        .refused(&["no space left", &disk.0, "free some space"]);
    disk.grow(64);
    let mut server = place.start(&line);
    server.until("is running at ");
    server.signal(Signal::TERM);
    server.end().succeeded();
}

#[test]
fn a_disk_that_becomes_full_is_told_and_loses_nothing_that_was_acknowledged() {
    let place = TestDirectory::new();
    let disk = SmallDisk::mount(&place, 24);
    let line = format!("up --listen 127.0.0.1:0 --data-dir {}/data", disk.0);
    let mut server = place.start(&line);
    let address = address_in(&server.until("is running at "));
    let mut acknowledged = Vec::new();
    let refusal = loop {
        assert!(acknowledged.len() < 100, "the disk does not fill");
        let name = format!("big-{}", acknowledged.len());
        let mut manifest = pod(&name, &format!(": {}", "x".repeat(1_000_000)));
        // It never runs, so that only this test fills the disk.
        manifest["spec"]["nodeSelector"] = json!({"no": "where"});
        let create = place.start_with("create -f -", Some(&address), &manifest.to_string());
        let output = create.end();
        if output.code != Some(0) {
            break output;
        }
        acknowledged.push(name);
    };
    refusal.failed();
    assert!(acknowledged.len() > 3, "{acknowledged:?}");
    server
        .end()
        .refused(&["no space left", &disk.0, "free some space"]);

    disk.grow(128);
    let mut server = place.start(&line);
    let address = address_in(&server.until("is running at "));
    let names = place
        .start_with("get pods -o name", Some(&address), "")
        .end()
        .succeeded();
    for name in &acknowledged {
        let line = format!("pod/{name}");
        assert!(
            names.lines().any(|other| other == line),
            "{name} is lost: {names}"
        );
    }
    server.signal(Signal::TERM);
    server.end().succeeded();
}
