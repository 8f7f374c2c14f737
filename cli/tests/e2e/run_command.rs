//! Commands without a manifest: `bosun run -- COMMAND` and `bosun create cronjob`.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt as _;

use rustix::process::Signal;
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::job;
use crate::program::{Program, TestDirectory, spin};

#[test]
fn a_command_has_its_output_and_exit_code() {
    let cluster = Cluster::up();
    let script = cluster
        .place
        .file("script", r#"printf '%s\377' "$A $1 $PWD"; exit 7"#);
    let output = cluster.bosun(&format!("run -e A=$$$ -w /usr -- sh {script} $(A)"));
    assert_eq!(
        (&*output.stdout, &*output.stderr, output.code),
        ("$$$ $(A) /usr\u{fffd}", "", Some(7))
    );
    assert!(
        cluster
            .bosun("run -- seq 120000")
            .stderr
            .contains("may be missing")
    );
    let output = cluster.bosun("run -- no-such-program");
    assert!(
        output.stderr.contains("was not found") && output.code != Some(0),
        "{output:?}"
    );
    cluster
        .bosun("run --node nowhere -- true")
        .refused(&["no node \"nowhere\""]);
    cluster
        .bosun("run --array 2 examples/job.yaml")
        .refused(&["-- COMMAND"]);

    cluster.ok("create cronjob yearly --schedule @yearly -- echo $$");
    cluster.ok("create job now --from=cronjob/yearly");
    cluster.wait("job/now", "condition=Complete");
    assert_eq!(cluster.ok("logs job/now"), "$$\n");
}

#[test]
fn an_array_goes_on_after_a_failure() {
    let place = TestDirectory::new();
    let script = place.file(
        "script",
        "echo part $JOB_COMPLETION_INDEX; exit $((2 - JOB_COMPLETION_INDEX))",
    );
    let output = place.bosun(&format!(
        "run --runtime process --array 3 --parallel 1 -- sh {script}"
    ));
    let mut lines: Vec<_> = output.stdout.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["0 | part 0", "1 | part 1", "2 | part 2"]);
    assert_eq!(output.code, Some(2));
    output.refused(&["index 0: exit code 2", "index 1: exit code 1"]);
    assert_eq!(place.left_in_tmp(), [""; 0]);
}

#[test]
fn each_selected_node_runs_the_command_or_is_named() {
    let cluster = Cluster::up();
    let node = cluster.name("nodes");
    cluster.apply(
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "off", "labels": {"a": "b"}}}),
    );
    let expected = format!("{node} | here\n");
    assert_eq!(cluster.ok("run --each-node -l a!=b -- echo here"), expected);
    let output = cluster.bosun("run --each-node -- echo here");
    assert_eq!(output.stdout, expected);
    output.refused(&["node off", "not ready"]);
    cluster.ok(&format!("cordon {node}"));
    cluster.bosun("run --each-node -- true").refused(&["cordoned"]);
    cluster
        .bosun("run --each-node -l a=c -- true")
        .refused(&["no node"]);
}

#[test]
fn a_command_says_why_it_waits_and_is_cancelled_by_an_interrupt() {
    let cluster = Cluster::up();
    cluster.apply(json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": {"memory": "1Gi"}}}));
    for (resources, why) in [
        ("cpu=9999,memory=1Mi", "cpu"),
        ("memory=2Gi", "quota"),
        ("cpu=1m", "must specify"),
    ] {
        let mut run = cluster.begin(&format!("run --resources {resources} -- true"));
        assert!(run.until("waits").contains(why));
        run.signal(Signal::INT);
        assert_eq!(run.end().code, Some(130));
        cluster.wait("jobs --all", "delete");
    }
}

#[test]
fn a_manifest_of_any_name_is_no_command() {
    let place = TestDirectory::new();
    let manifest = job("hello", "echo manifest").to_string();
    for (name, content) in [
        ("true", manifest.clone()),
        ("marked", format!("#!/usr/bin/env -S bosun run --\n{manifest}")),
        ("script", "#!/bin/sh\necho command".to_owned()),
        ("echo", "notes".to_owned()),
    ] {
        set_permissions(place.file(name, content), Permissions::from_mode(0o755)).unwrap();
    }
    for (words, expected) in [
        ("true", " | manifest\n"),
        ("./marked", " | manifest\n"),
        ("/dev/stdin", " | manifest\n"),
        ("./script true", "command\n"),
        ("echo command", "command\n"),
    ] {
        let mut command = place.command(
            env!("CARGO_BIN_EXE_bosun"),
            &format!("run --runtime process -- {words}"),
        );
        command.current_dir(place.path(""));
        let output = Program::start(command, words, &manifest).end().succeeded();
        assert!(output.contains(expected), "{words}: {output}");
    }
}

#[test]
fn the_pod_of_a_command_is_admitted_to_a_restricted_namespace() {
    let cluster = Cluster::of_server_alone();
    for level in ["baseline", "restricted"] {
        cluster.ok(&format!(
            "label namespace default --overwrite pod-security.kubernetes.io/enforce={level}"
        ));
        cluster.bosun("run -- true").refused(&["add --image"]);
    }
    let _run = cluster.begin("run --image busybox -- true");
    spin("the pod", || cluster.names("pods").len() == 1);
}
