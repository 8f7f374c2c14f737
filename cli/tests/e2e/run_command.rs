//! Commands without a manifest: `bosun run -- COMMAND` and `bosun create cronjob`.

use std::fs::{File, Permissions, set_permissions};
use std::io::{Read as _, Seek as _};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Stdio};

use rustix::process::Signal;
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job};
use crate::program::{Program, TestDirectory, finish, spin, text};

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

    cluster.ok("create cronjob yearly --schedule @yearly --concurrency-policy Forbid -- echo $$");
    assert_eq!(
        cluster.get("cronjob/yearly")["spec"]["concurrencyPolicy"],
        "Forbid"
    );
    cluster.ok("create job now --from=cronjob/yearly");
    cluster.wait("job/now", "condition=Complete");
    assert_eq!(cluster.ok("logs job/now"), "$$\n");

    cluster.ok("create job detached -e A=$$ -- printenv A");
    cluster.wait("job/detached", "condition=Complete");
    assert_eq!(cluster.ok("logs job/detached"), "$$\n");
    for what in ["job lost", "cronjob lost --schedule @yearly"] {
        let output = cluster.bosun(&format!("create {what} --node nowhere -- true"));
        assert!(output.stderr.contains("no node \"nowhere\""), "{output:?}");
        output.succeeded();
    }
    let placed = cluster.bosun(&format!(
        "create job placed --node {} -- true",
        cluster.name("nodes")
    ));
    assert_eq!((&*placed.stderr, placed.code), ("", Some(0)));
    cluster.bosun("create job empty").refused(&["COMMAND"]);
    for extra in ["-- true", "--image busybox", "--retries 1"] {
        cluster
            .bosun(&format!("create job both --from=cronjob/yearly {extra}"))
            .refused(&["cannot be used with"]);
    }
}

#[test]
fn the_logs_of_a_job_are_those_of_a_failed_pod_only_if_the_job_has_failed() {
    let cluster = Cluster::up();
    let mut array = job(
        "array",
        "echo part $JOB_COMPLETION_INDEX; [ $JOB_COMPLETION_INDEX != 1 ]",
    );
    array["spec"]["completionMode"] = json!("Indexed");
    array["spec"]["completions"] = json!(8);
    array["spec"]["backoffLimit"] = json!(8);
    array["spec"]["backoffLimitPerIndex"] = json!(0);
    let mark = text(&cluster.place.path("tried"));
    let mut retried = job(
        "retried",
        &format!("mkdir {mark} 2>/dev/null && exit 1; echo again"),
    );
    retried["spec"]["backoffLimit"] = json!(1);
    for (job, condition, output) in [(array, "Failed", "part 1\n"), (retried, "Complete", "again\n")] {
        let name = format!("job/{}", job["metadata"]["name"].as_str().unwrap());
        cluster.apply(job);
        cluster.wait(&name, &format!("condition={condition}"));
        assert_eq!(cluster.ok(&format!("logs {name}")), output);
        cluster.ok(&format!("delete {name} --cascade=foreground"));
        spin("the retained output", || {
            let logs = cluster.bosun(&format!("logs {name}"));
            logs.stdout == output && logs.stderr.contains("exit code 1") == (condition == "Failed")
        });
    }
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
fn a_failed_array_can_be_retried_after_a_weekend() {
    let cluster = Cluster::up();
    cluster.bosun("run --array 2 -- false").failed();
    let job = format!("job/{}", cluster.name("jobs"));
    assert_eq!(
        cluster.get(&job)["spec"]["ttlSecondsAfterFinished"],
        3 * 24 * 60 * 60
    );
    cluster.ok(&format!("delete {job}"));
    cluster
        .bosun(&format!("retry {job}"))
        .refused(&["is deleted", "run its command"]);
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
fn a_run_says_which_volume_its_pod_waits_for() {
    let cluster = Cluster::up();
    let mut waits = job("waits", "true");
    let pod = &mut waits["spec"]["template"]["spec"];
    pod["volumes"] = json!([{"name": "settings", "configMap": {"name": "absent"}}]);
    pod["containers"][0]["volumeMounts"] = json!([{"name": "settings", "mountPath": "/mnt"}]);
    let manifest = cluster.place.file("job.json", waits.to_string());
    let mut run = cluster.begin(&format!("run --server {} {manifest}", cluster.address()));
    run.until("absent");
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

fn start_run(cluster: &Cluster, words: &str, input: Stdio) -> Child {
    let line = format!("run --server {} {words}", cluster.address());
    let mut command = cluster.place.command(env!("CARGO_BIN_EXE_bosun"), &line);
    command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("bosun starts")
}

#[test]
fn input_passes_unchanged_or_stays_unread_with_a_warning() {
    let cluster = Cluster::up();
    let script = cluster
        .place
        .file("script", "printf remark >&2; exec 3<&0; cat <&3 & exit 7");
    // More than a log keeps, with a period that no buffer has.
    let data = (0..251).collect::<Vec<u8>>().repeat(100_000);
    let run = |words: &str| finish(start_run(&cluster, words, Stdio::piped()), data.clone());
    let output = run(&format!("-i -- sh {script}"));
    assert_eq!(
        (&*String::from_utf8_lossy(&output.stderr), output.status.code()),
        ("remark", Some(7))
    );
    assert!(output.stdout.eq(&data));
    let output = run("-i -- head -c 2");
    assert_eq!((output.stdout, output.status.code()), (vec![0, 1], Some(0)));
    assert_eq!(cluster.bosun("run -i -- no-such-program").code, Some(127));
    cluster.bosun("run -i --retries 1 -- cat").refused(&["--retries"]);

    let mut file = File::open(script).unwrap();
    let output = finish(
        start_run(&cluster, "-- cat", file.try_clone().unwrap().into()),
        Vec::new(),
    );
    assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains("add -i"));
    assert_eq!(file.stream_position().unwrap(), 0);
}

#[test]
fn a_command_never_sees_the_end_of_input_that_was_cut() {
    let mut cluster = Cluster::up();
    let mark = cluster.place.path("committed");
    let script = cluster
        .place
        .file("script", format!("echo; read line; : >{}", mark.display()));
    for victim in ["client", "node"] {
        let mut run = start_run(&cluster, &format!("-i -- sh {script}"), Stdio::piped());
        let _open = run.stdin.take();
        run.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        if victim == "client" {
            run.kill().unwrap();
        } else {
            cluster.kill_9();
            cluster.start();
        }
        assert!(!finish(run, Vec::new()).status.success());
        cluster.wait("jobs --all", "condition=Failed");
        assert!(!mark.exists(), "{victim}");
    }
}

#[test]
fn an_interrupted_command_is_followed_to_its_end() {
    let cluster = Cluster::up();
    let script = cluster.place.file(
        "script",
        format!("trap 'echo saved; exit 7' TERM; echo begun; {WAIT}"),
    );
    for option in ["", "-i"] {
        let mut run = cluster.begin(&format!("run {option} -- sh {script}"));
        run.until("begun");
        run.signal(Signal::TERM);
        let output = run.end();
        assert_eq!((&*output.stdout, output.code), ("begun\nsaved\n", Some(130)));
    }
}
