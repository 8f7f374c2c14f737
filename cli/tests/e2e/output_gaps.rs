//! A reader that gets only a part of the output learns that.

use std::process::Stdio;

use crate::cluster::Cluster;
use crate::manifests::job;
use crate::program::{finish, spin, text};

#[test]
fn a_run_fails_if_its_reader_falls_too_far_behind() {
    let cluster = Cluster::up();
    let mark = cluster.place.path("written");
    // More than a node keeps, with the open files of a reader and all that is on its way.
    let script = format!("yes $(seq 1000) | head -c 70000000; mkdir {}", text(&mark));
    let manifest = cluster.place.file("job.json", job("long", &script).to_string());
    let command = format!("-- sh {}", cluster.place.file("script", &script));
    for (work, verdict) in [
        (manifest, "the output above is incomplete"),
        (command, "has succeeded, but"),
    ] {
        let line = format!("run --server {} {work}", cluster.address());
        let mut run = cluster.place.command(env!("CARGO_BIN_EXE_bosun"), &line);
        run.stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let unread = run.spawn().expect("it starts");
        spin("all is written", || std::fs::remove_dir(&mark).is_ok());
        let output = finish(unread, Vec::new());
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains("incomplete: the node keeps only"), "{stderr}");
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(stderr.contains(verdict), "{stderr}");
    }
}

#[test]
fn the_last_lines_of_a_deleted_pod_come_with_a_warning() {
    let mut cluster = Cluster::up();
    cluster.apply(job("long", "seq 5000"));
    cluster.wait("job/long", "condition=Complete");
    let pod = cluster.name("pods");
    assert_eq!(cluster.ok("logs job/long --all").lines().count(), 5000);
    cluster.ok("delete job long --cascade=foreground");
    for what in [pod.as_str(), "job/long --all", "job/long --grep 5000"] {
        spin("only the last lines are left", || {
            let output = cluster.bosun(&format!("logs {what}"));
            assert!(!output.stdout.contains("missing"), "{output:?}");
            output.stderr.contains("the output is incomplete") && output.stdout.ends_with("5000\n")
        });
    }
    let end = cluster.bosun(&format!("logs {pod} --tail=1"));
    assert!(!end.stderr.contains("incomplete"), "{end:?}");
    cluster.stop().succeeded();
}
