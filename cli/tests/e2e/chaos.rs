//! `bosun chaos` and `bosun up --servers`: clusters of processes that users break.

use std::collections::BTreeSet;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::manifests::{WAIT, job, replica_set};
use crate::ordinary_user::start_without_root;
use crate::program::{TestDirectory, spin, text};

/// Asserts that no process, mount or temporary file of this directory is left.
#[track_caller]
fn assert_nothing_is_left(place: &TestDirectory) {
    assert_eq!(place.left_in_tmp(), [""; 0]);
    let directory = text(&place.path(""));
    let names_it =
        |path| std::fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(&directory));
    spin("the end of all processes", || {
        let mut processes = std::fs::read_dir("/proc").expect("processes").flatten();
        !processes.any(|process| {
            ["cmdline", "environ"]
                .iter()
                .any(|file| names_it(process.path().join(file)))
        })
    });
    assert!(!names_it("/proc/self/mounts".into()));
}

#[test]
fn a_job_that_may_not_be_tried_again_gets_a_failing_verdict_without_root() {
    let place = TestDirectory::new();
    let mut fragile = job("fragile", WAIT);
    // One pod for each node, so that every fault hits one.
    fragile["spec"]["parallelism"] = json!(3);
    let file = place.file("all.yaml", format!("{fragile}\n---\n{}", replica_set("web", 3)));
    let (report, page) = (text(&place.path("report.json")), text(&place.path("report.html")));
    let line = format!("chaos {file} --faults kill-node --seed 1 --check true --json {report} --html {page}");
    let output = start_without_root(&place, &line).end();
    assert_eq!(output.code, Some(1), "{output:#?}");
    assert!(
        output.stdout.contains("kill-node") && output.stdout.contains("backoffLimit of 0"),
        "{output:#?}"
    );
    assert!(output.stdout.contains("moved within"), "{output:#?}");
    let report: Value = serde_json::from_slice(&std::fs::read(report).expect("a report")).expect("JSON");
    let findings = report["findings"].as_array().expect("findings").iter();
    let verdict: Value = findings
        .map(|finding| json!([finding["subject"], finding["status"]]))
        .collect();
    let expected = json!([
        ["job/fragile", "broken"],
        ["replicaset/web", "held"],
        ["fencing", "untested"],
        ["check", "held"]
    ]);
    assert_eq!((&report["held"], verdict), (&json!(false), expected));
    assert!(
        std::fs::read_to_string(page)
            .expect("a page")
            .contains("<div class=bad")
    );
    assert_nothing_is_left(&place);
}

#[test]
fn an_untested_subject_fails_a_strict_trial_in_all_three_reports() {
    let place = TestDirectory::new();
    let file = place.file("job.yaml", job("x", "true").to_string());
    let (report, page) = (text(&place.path("report.json")), text(&place.path("report.html")));
    let output = place.bosun(&format!(
        "chaos {file} --strict --faults kill-agent --duration 0s --check true --json {report} --html {page}"
    ));
    assert_eq!(output.code, Some(1), "{output:#?}");
    let report: Value = serde_json::from_slice(&std::fs::read(report).expect("a report")).expect("JSON");
    assert_eq!(
        json!([report["held"], report["status"], report["findings"][2]["status"]]),
        json!([true, "untested", "untested"])
    );
    let page = std::fs::read_to_string(page).expect("a page");
    assert!(page.contains(&file) && page.contains("server/server-3"), "{page}");
    for said in [output.stdout, page] {
        assert!(said.contains("not everything was tested"), "{said}");
    }
}

#[test]
fn trials_share_no_node_address_with_each_other_or_with_bosun_up() {
    let place = TestDirectory::new();
    let mut reporter = job("x", &format!("echo $IP >>{}", text(&place.path("addresses"))));
    reporter["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}]);
    let file = place.file("job.yaml", reporter.to_string());
    let line = format!("chaos {file} --faults kill-agent --duration 0s --seed 1");
    for trial in [place.start(&line), place.start(&line)] {
        trial.end().succeeded();
    }
    let written = std::fs::read_to_string(place.path("addresses")).expect("the Jobs have run");
    assert_eq!(written.lines().collect::<BTreeSet<_>>().len(), 2, "{written}");
    assert!(
        written.lines().all(|address| !address.starts_with("127.0.")),
        "{written}"
    );
}

#[test]
fn an_interrupted_trial_leaves_nothing_behind() {
    let place = TestDirectory::new();
    let file = place.file("job.yaml", job("long", WAIT).to_string());
    let mut trial = place.start(&format!(
        "chaos {file} --faults freeze-node --duration 1h --seed 7"
    ));
    trial.until("stands still");
    trial.signal(Signal::INT);
    let output = trial.end();
    assert_eq!(output.code, Some(130));
    assert!(
        output.stderr.contains("no verdict. --seed 7 repeats"),
        "{output:?}"
    );
    assert_nothing_is_left(&place);
}

#[test]
fn a_killed_trial_leaves_nothing_behind() {
    let place = TestDirectory::new();
    let file = place.file("job.yaml", job("long", WAIT).to_string());
    let mut trial = place.start(&format!(
        "chaos {file} --faults freeze-node --duration 1h --seed 7"
    ));
    trial.until("stands still");
    trial.signal(Signal::KILL);
    // Standard error stays open until the cluster is removed.
    assert_eq!(trial.end().code, None);
    assert_nothing_is_left(&place);
}

#[test]
fn a_trial_that_cannot_begin_is_no_verdict() {
    let place = TestDirectory::new();
    let file = place.file("job.yaml", job("x", "true").to_string());
    let mut from_image = job("x", "true");
    from_image["spec"]["template"]["spec"]["containers"][0]["command"] = json!([]);
    from_image["spec"]["template"]["spec"]["containers"][0]["image"] = json!("app");
    let from_image = place.file("image.yaml", from_image.to_string());
    for (words, expected) in [
        (format!("{from_image} --runtime process"), "without its image"),
        (
            format!("--clean-up {}", text(&place.path("home"))),
            "not the folder of a trial",
        ),
        ("missing.yaml".to_owned(), "missing.yaml"),
        (format!("{file} --faults flood"), "kill-node"),
        (
            format!("{file} --json /missing/report.json"),
            "/missing/report.json",
        ),
    ] {
        let output = place.bosun(&format!("chaos {words}"));
        assert!(
            output.code == Some(2) && output.stderr.contains(expected),
            "{output:#?}"
        );
    }
}

#[test]
fn a_cluster_of_processes_says_how_to_kill_a_server_and_survives_that() {
    let place = TestDirectory::new();
    let mut cluster = place.start("up --servers 3 --nodes 2 --listen 127.0.0.1:0");
    let line = cluster.until("BOSUN_SERVER=");
    let servers = line.trim().rsplit_once('=').expect("addresses").1.to_owned();
    let line = cluster.until("# server-1");
    let pid = line
        .split_whitespace()
        .nth(2)
        .and_then(|pid| Pid::from_raw(pid.parse().ok()?));
    kill_process(pid.expect("kill -9 PID"), Signal::KILL).expect("it runs");
    cluster.until("server-1 is off");
    let file = place.file("job.yaml", job("x", "echo survived").to_string());
    assert!(
        place
            .bosun(&format!("run {file} --server {servers}"))
            .succeeded()
            .contains("| survived")
    );
    cluster.signal(Signal::INT);
    cluster.end().succeeded();
    assert_nothing_is_left(&place);
}
