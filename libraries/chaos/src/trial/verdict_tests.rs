//! The verdict on made-up histories, above all on those that a working Bosun never has.

use bosun_client::{Change, ChangeKind};
use bosun_local_cluster::Awakening;
use bosun_proto::{Object, Time};
use serde_json::{Value, json};

use super::history::History;
use super::report::{Report, Status};
use super::verdict::findings;

const END: &str = "2027-01-01T00:03:30Z";

fn history() -> History {
    let mut history = History::new(0.0, Box::new(|_| {}));
    history.begin_fault("kill-node", String::new());
    history
}

/// A second later, the API shows this object. Its name is its uid.
fn show(history: &mut History, kind: &str, name: &str, owner: Option<(&str, &str)>, mut rest: Value) {
    let group = match kind {
        "Pod" | "Service" => "v1",
        "EndpointSlice" => "discovery.k8s.io/v1",
        "Job" | "CronJob" => "batch/v1",
        _ => "apps/v1",
    };
    (rest["apiVersion"], rest["kind"]) = (group.into(), kind.into());
    let metadata = &mut rest["metadata"];
    (metadata["name"], metadata["uid"]) = (name.into(), name.into());
    metadata["creationTimestamp"] = "2027-01-01T00:00:30Z".into();
    if let Some((kind, uid)) = owner {
        metadata["ownerReferences"] =
            json!([{"apiVersion": "batch/v1", "kind": kind, "name": uid, "uid": uid, "controller": true}]);
    }
    history.set_clock(history.now + 1.0);
    history.note(Change {
        kind: ChangeKind::Modified,
        object: Object::from_json(rest).unwrap().0,
    });
}

fn pod(history: &mut History, name: &str, owner: (&str, &str), phase: &str) {
    let status = json!({"phase": phase, "conditions": [{"type": "Ready", "status": "True"}]});
    show(
        history,
        "Pod",
        name,
        Some(owner),
        json!({"spec": {"nodeName": "n"}, "status": status}),
    );
}

/// A second later, the processes of these pods run.
fn run(history: &mut History, pods: &str) {
    history.set_clock(history.now + 1.0);
    history.sample(
        pods.split_whitespace()
            .map(|uid| (uid.to_owned(), "n".to_owned()))
            .collect(),
    );
}

fn check(history: &History, awakenings: &[Awakening], subject: &str, status: Status, text: &str) {
    let all = findings(history, &[], awakenings, END.parse::<Time>().unwrap());
    let found = all.iter().find(|finding| finding.subject == subject);
    assert!(
        found.is_some_and(|found| found.status == status && found.text.contains(text)),
        "{all:#?}"
    );
}

fn complete(succeeded: i32) -> Value {
    json!({"spec": {"completions": 1}, "status": {"succeeded": succeeded, "conditions": [{"type": "Complete", "status": "True"}]}})
}

#[test]
fn a_lost_pod_that_runs_beside_its_replacement_breaks_fencing() {
    let mut history = history();
    pod(&mut history, "a", ("Job", "j"), "Running");
    pod(&mut history, "b", ("Job", "j"), "Running");
    pod(&mut history, "a", ("Job", "j"), "Failed");
    pod(&mut history, "c", ("Job", "j"), "Running");
    for pods in ["a b", "a b", "a b c", "b c"] {
        run(&mut history, pods);
    }
    check(&history, &[], "fencing", Status::Held, "none of 3");
    run(&mut history, "a b c");
    run(&mut history, "a b c");
    check(
        &history,
        &[],
        "fencing",
        Status::Broken,
        "pod/a still ran on n at 10.0 s, beside its replacement pod/c",
    );
    let waking = Awakening {
        node: "n".into(),
        seconds: 9.5..10.5,
    };
    check(&history, &[waking], "fencing", Status::Held, "");
}

#[test]
fn a_job_needs_exactly_its_count() {
    let mut history = history();
    show(
        &mut history,
        "Job",
        "j",
        None,
        json!({"spec": {"completions": 1}}),
    );
    check(&history, &[], "job/j", Status::Broken, "not finished");
    pod(&mut history, "a", ("Job", "j"), "Succeeded");
    show(&mut history, "Job", "j", None, complete(1));
    check(
        &history,
        &[],
        "job/j",
        Status::Held,
        "complete with 1 of 1, during 1 of 1 faults",
    );
    pod(&mut history, "b", ("Job", "j"), "Succeeded");
    check(
        &history,
        &[],
        "job/j",
        Status::Broken,
        "2 succeeded pods instead of 1",
    );
}

#[test]
fn a_cron_job_needs_one_job_for_each_due_time() {
    for (minutes, status, text) in [
        ("123", Status::Held, "3 of 3 due times ran, each once"),
        ("1234", Status::Held, "3 of 3"),
        (
            "13",
            Status::Broken,
            "1 missed, the first at 2027-01-01T00:02:00Z",
        ),
        ("1223", Status::Broken, "2 Jobs for 2027-01-01T00:02:00Z"),
    ] {
        let mut history = history();
        show(
            &mut history,
            "CronJob",
            "c",
            None,
            json!({"spec": {"schedule": "* * * * *"}}),
        );
        for (number, minute) in minutes.char_indices() {
            let mut job = complete(1);
            job["metadata"]["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"] =
                format!("2027-01-01T00:0{minute}:00Z").into();
            show(
                &mut history,
                "Job",
                &format!("j{number}"),
                Some(("CronJob", "c")),
                job,
            );
        }
        check(&history, &[], "cronjob/c", status, text);
    }
}

#[test]
fn a_workload_is_below_its_replicas_as_soon_as_a_process_is_gone() {
    let mut history = history();
    show(
        &mut history,
        "Deployment",
        "<d>",
        None,
        json!({"spec": {"replicas": 1}}),
    );
    show(
        &mut history,
        "ReplicaSet",
        "r",
        Some(("Deployment", "<d>")),
        json!({"spec": {"replicas": 1}}),
    );
    pod(&mut history, "a", ("ReplicaSet", "r"), "Running");
    check(&history, &[], "deployment/<d>", Status::Broken, "never had");
    for pods in ["a", "", "", "a", ""] {
        run(&mut history, pods);
    }
    check(
        &history,
        &[],
        "deployment/<d>",
        Status::Broken,
        "still at the end",
    );
    run(&mut history, "a");
    check(
        &history,
        &[],
        "deployment/<d>",
        Status::Held,
        "for 3.0 s in all, 2.0 s at most",
    );
    let page = Report::new(1, &history, Vec::new()).html();
    assert!(
        page.contains("deployment/&lt;d>") && !page.contains("<d>"),
        "{page}"
    );
}

#[test]
fn a_workload_that_has_crashed_has_to_stay_whole_for_a_while() {
    let mut history = history();
    show(
        &mut history,
        "ReplicaSet",
        "r",
        None,
        json!({"spec": {"replicas": 1}}),
    );
    let crashed = json!({"name": "c", "lastState": {"terminated": {"reason": "Error", "exitCode": 1}}});
    let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}], "containerStatuses": [crashed]});
    show(
        &mut history,
        "Pod",
        "a",
        Some(("ReplicaSet", "r")),
        json!({"status": status}),
    );
    run(&mut history, "a");
    check(
        &history,
        &[],
        "replicaset/r",
        Status::Broken,
        "not stable at the end; container c has exited with code 1",
    );
    for _ in 0..30 {
        run(&mut history, "a");
    }
    check(&history, &[], "replicaset/r", Status::Held, "exited with code 1");
}

#[test]
fn a_service_is_judged_by_its_time_without_a_running_backend() {
    let history = &mut history();
    show(
        history,
        "Service",
        "s",
        None,
        json!({"spec": {"selector": {"a": "b"}}}),
    );
    show(
        history,
        "Pod",
        "p",
        None,
        json!({"metadata": {"labels": {"a": "b"}}}),
    );
    run(history, "p");
    check(history, &[], "service/s", Status::Broken, "never had");
    let labels = json!({"kubernetes.io/service-name": "s"});
    let slice = json!({"metadata": {"labels": labels}, "endpoints": [{"targetRef": {"uid": "p"}}]});
    show(history, "EndpointSlice", "e", Some(("Service", "s")), slice);
    run(history, "p");
    check(history, &[], "service/s", Status::Held, "never without");
    run(history, "");
    check(history, &[], "service/s", Status::Broken, "at the end");
    run(history, "p");
    check(history, &[], "service/s", Status::Held, "for 1.0 s in all");
}
