//! The verdict on made-up histories, above all on those that a working Bosun never has.

use bosun_client::{Change, ChangeKind};
use bosun_local_cluster::{Awakening, Connection};
use bosun_proto::{Object, Time};
use serde_json::{Value, json};

use super::choices::Choice;
use super::history::History;
use super::report::{Report, Status};
use super::verdict::{findings, starting};
use super::{aim, connections};
use crate::faults::Fault;

const END: &str = "2027-01-01T00:03:30Z";

pub(super) fn history() -> History {
    History::new(0.0, Box::new(|_| {}))
}

/// Begins a fault of the node `n`, or of the leader. By the wall clock, it lasts for the whole trial.
pub(super) fn strike(history: &mut History, fault: Fault) {
    history.begin_fault(Choice::of(fault), "n", Vec::new(), String::new());
    history.faults.last_mut().unwrap().wall.1 = END.parse().unwrap();
}

/// A second later, the API shows this object. Its name is its uid.
pub(super) fn show(
    history: &mut History,
    kind: &str,
    name: &str,
    owner: Option<(&str, &str)>,
    mut rest: Value,
) {
    let group = match kind {
        "Pod" | "Service" => "v1",
        "EndpointSlice" => "discovery.k8s.io/v1",
        "Job" | "CronJob" => "batch/v1",
        _ => "apps/v1",
    };
    (rest["apiVersion"], rest["kind"]) = (group.into(), kind.into());
    let metadata = &mut rest["metadata"];
    (metadata["name"], metadata["uid"]) = (name.into(), name.into());
    if metadata["creationTimestamp"].is_null() {
        metadata["creationTimestamp"] = "2027-01-01T00:00:30Z".into();
    }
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

/// A second later, the processes of these pods run. Those with a `-` in front are paused.
pub(super) fn run(history: &mut History, pods: &str) {
    history.set_clock(history.now + 1.0);
    history.sample(
        pods.split_whitespace()
            .map(|uid| match uid.strip_prefix('-') {
                Some(paused) => (paused.to_owned(), Vec::new()),
                None => (uid.to_owned(), vec![1]),
            })
            .collect(),
    );
}

pub(super) fn check(history: &History, awakenings: &[Awakening], subject: &str, status: Status, text: &str) {
    let all = findings(history, &[], awakenings, END.parse::<Time>().unwrap());
    let found = all.iter().find(|finding| finding.subject == subject);
    assert!(
        found.is_some_and(|found| found.status == status && found.text.contains(text)),
        "{all:#?}"
    );
}

pub(super) fn complete(succeeded: i32) -> Value {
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
    check(&history, &[], "fencing", Status::Untested, "freeze-agent");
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
    check(&history, &[waking], "fencing", Status::Untested, "");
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
    pod(&mut history, "a", ("Job", "j"), "Running");
    run(&mut history, "a");
    strike(&mut history, Fault::PauseNode);
    pod(&mut history, "a", ("Job", "j"), "Succeeded");
    show(&mut history, "Job", "j", None, complete(1));
    check(
        &history,
        &[],
        "job/j",
        Status::Held,
        "complete with 1 of 1; pods lost: 0, failed: 0; hit by 1 of 1 fault",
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
        strike(&mut history, Fault::KillLeader);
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
    check(&history, &[], "deployment/<d>", Status::Broken, "never ready");
    run(&mut history, "a");
    strike(&mut history, Fault::KillNode);
    for pods in ["", "", "a", ""] {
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
    let page = Report::new(1, &history, &[], Vec::new()).html();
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
        json!({"spec": {"nodeName": "n"}, "status": status}),
    );
    run(&mut history, "a");
    strike(&mut history, Fault::KillNode);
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

/// A second later, the backends answer in turn: `+` accepts, and `-` refuses.
fn connect(history: &mut History, answers: &str) {
    run(history, "p q");
    let results = answers.chars().map(|answer| match answer {
        '+' => Connection::Accepted,
        _ => Connection::Failed("refused".into()),
    });
    let round: Vec<_> = connections::targets(history).into_iter().zip(results).collect();
    connections::note(history, &round);
}

#[test]
fn a_service_is_judged_by_connections_to_its_ready_backends() {
    for (protocol, cluster_ip, rounds, status, text) in [
        (
            "TCP",
            "",
            "-- ++ ++",
            Status::Held,
            "0 of 4 connections failed, no outage",
        ),
        (
            "TCP",
            "",
            "++ -- -- +- -- ++",
            Status::Held,
            "7 of 12 connections failed, longest outage 2.0 s",
        ),
        ("TCP", "", "++ --", Status::Broken, "at the end"),
        (
            "TCP",
            "",
            "++ +-",
            Status::Broken,
            "at the end: port 81 of pod/q: refused",
        ),
        ("TCP", "", "--", Status::Broken, "compare its targetPort"),
        ("TCP", "None", "+-", Status::Held, "no outage"),
        ("TCP", "None", "--", Status::Untested, "never accepted"),
        ("UDP", "", "++", Status::Untested, "only to TCP"),
    ] {
        let history = &mut history();
        let ports = json!([{"port": 80, "targetPort": 81, "protocol": protocol}]);
        show(
            history,
            "Service",
            "s",
            None,
            json!({"spec": {"selector": {"a": "b"}, "clusterIP": cluster_ip, "ports": ports}}),
        );
        let endpoints = ["p", "q"].map(|name| {
            show(
                history,
                "Pod",
                name,
                None,
                json!({"metadata": {"labels": {"a": "b"}}, "spec": {"nodeName": "n"}}),
            );
            json!({"targetRef": {"uid": name}, "addresses": ["127.0.1.1"]})
        });
        connect(history, "");
        check(history, &[], "service/s", Status::Broken, "never had");
        let slice =
            json!({"metadata": {"labels": {"kubernetes.io/service-name": "s"}}, "endpoints": endpoints});
        show(history, "EndpointSlice", "e", Some(("Service", "s")), slice);
        for answers in rounds.split(' ') {
            connect(history, answers);
        }
        strike(history, Fault::KillNode);
        check(history, &[], "service/s", status, text);
    }
}

/// Shows a ReplicaSet, and its one ready pod, whose name has a 1 behind.
fn one_replica(history: &mut History, name: &str, node: &str) {
    let template = json!({"spec": {"volumes": [{"name": "v", "hostPath": {"path": "/data"}}]}});
    show(
        history,
        "ReplicaSet",
        name,
        None,
        json!({"spec": {"replicas": 1, "template": template}}),
    );
    let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
    show(
        history,
        "Pod",
        &format!("{name}1"),
        Some(("ReplicaSet", name)),
        json!({"spec": {"nodeName": node}, "status": status}),
    );
}

#[test]
fn only_a_workload_that_was_hit_holds_and_the_next_fault_goes_for_the_others() {
    let (history, nodes) = (&mut history(), ["m", "n", "idle"].map(str::to_owned));
    for (name, node) in [("a", "n"), ("b", "n"), ("c", "m")] {
        one_replica(history, name, node);
    }
    run(history, "a1 b1 c1");
    let next = |history: &History, fault| aim::next_nodes(history, Choice::of(fault), &nodes);
    for harmless in [Fault::KillLeader, Fault::KillAgent, Fault::LongOutage] {
        strike(history, harmless);
    }
    check(history, &[], "replicaset/a", Status::Untested, "no fault hit it");
    assert_eq!(next(history, Fault::KillNode), [1]);
    strike(history, Fault::KillNode);
    check(history, &[], "replicaset/a", Status::Held, "hit by 1 of 4 faults");
    check(
        history,
        &[],
        "replicaset/c",
        Status::Untested,
        "share the hostPath /data",
    );
    assert_eq!(next(history, Fault::KillNode), [0]);
    assert_eq!(next(history, Fault::CutOffNode), [1]);
}

#[test]
fn a_fault_before_a_workload_is_ready_does_not_test_it() {
    let history = &mut history();
    one_replica(history, "a", "n");
    show(
        history,
        "Pod",
        "a1",
        Some(("ReplicaSet", "a")),
        json!({"spec": {"nodeName": "n"}}),
    );
    run(history, "a1");
    assert_eq!(starting(history).count(), 1);
    strike(history, Fault::KillNode);
    one_replica(history, "a", "n");
    run(history, "a1");
    check(history, &[], "replicaset/a", Status::Untested, "always ready");
}

#[test]
fn fencing_holds_only_if_a_lost_pod_could_have_run_beside_its_replacement() {
    for (fault, action, at_replacement, subject, status, text) in [
        (
            Fault::CutOffNode,
            "pause",
            "-a1 a2",
            "fencing",
            Status::Held,
            "1 fenced pod ",
        ),
        (Fault::PauseAgent, "stop", "a2", "fencing", Status::Held, ""),
        (Fault::CutOffNode, "pause", "a2", "fencing", Status::Untested, ""),
        (Fault::CutOffNode, "pause", "-a1", "fencing", Status::Untested, ""),
        (
            Fault::PauseNode,
            "pause",
            "-a1 a2",
            "fencing",
            Status::Untested,
            "",
        ),
        (Fault::KillNode, "stop", "a2", "fencing", Status::Untested, ""),
        (Fault::CutOffNode, "stop", "a1 a2", "fencing", Status::Broken, ""),
        (
            Fault::CutOffNode,
            "keep",
            "a1 a2",
            "replicaset/a",
            Status::Held,
            "pod/a2 for 1.0 s, which the pod annotation bosun.dev/on-node-loss: stop",
        ),
    ] {
        let history = &mut history();
        one_replica(history, "a", "n");
        run(history, "a1");
        strike(history, fault);
        for _ in 0..8 {
            run(history, "a1");
        }
        let lost = json!({"spec": {"nodeName": "n"}, "status": {"phase": "Failed", "onNodeLoss": {"action": action}}});
        show(history, "Pod", "a1", Some(("ReplicaSet", "a")), lost);
        pod(history, "a2", ("ReplicaSet", "a"), "Running");
        for _ in 0..3 {
            run(history, at_replacement);
        }
        check(history, &[], subject, status, text);
    }
}

#[test]
fn the_settings_of_one_step_explain_the_missing_runs_of_another() {
    for (setting, value, status, text) in [
        ("concurrencyPolicy", json!("Allow"), Status::Broken, "2 missed"),
        ("concurrencyPolicy", json!("Forbid"), Status::Held, "2 skipped"),
        ("suspend", json!(true), Status::Untested, "never due"),
    ] {
        let history = &mut history();
        show(
            history,
            "CronJob",
            "a",
            None,
            json!({"spec": {"schedule": "* * * * *", setting: value}}),
        );
        let template = json!({"metadata": {"annotations": {"bosun.dev/after": "a"}}});
        show(
            history,
            "CronJob",
            "b",
            None,
            json!({"spec": {"schedule": "* * * * *", "jobTemplate": template}}),
        );
        let mut job = complete(1);
        job["metadata"]["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"] =
            "2027-01-01T00:01:00Z".into();
        job["status"]["conditions"][0]["lastTransitionTime"] = END.into();
        show(history, "Job", "j", Some(("CronJob", "b")), job.clone());
        strike(history, Fault::KillLeader);
        check(history, &[], "cronjob/b", status, text);
        if status == Status::Held {
            job["status"]["conditions"][0] =
                json!({"type": "Failed", "status": "True", "reason": "Skipped", "lastTransitionTime": END});
            show(history, "Job", "j", Some(("CronJob", "b")), job);
            check(
                history,
                &[],
                "cronjob/b",
                Status::Untested,
                "skipped or suspended",
            );
        }
    }
}

#[test]
fn a_fault_of_the_leader_is_aimed_at_the_due_time_of_the_first_step() {
    let history = &mut history();
    show(
        history,
        "CronJob",
        "first",
        None,
        json!({"spec": {"schedule": "@every 20s"}}),
    );
    let spec = json!({"schedule": "@every 20s", "jobTemplate": {"metadata": {"annotations": {"bosun.dev/after": "first"}}}});
    show(
        history,
        "CronJob",
        "after",
        None,
        json!({"metadata": {"creationTimestamp": "2027-01-01T00:00:35Z"}, "spec": spec}),
    );
    let (choices, since) = (
        [Choice::of(Fault::KillLeader)],
        "2027-01-01T00:00:40Z".parse::<Time>().unwrap(),
    );
    history.wall = since;
    assert!(aim::expects_chance(history, &choices, since));
    for second in 0..20 {
        history.wall = since.plus_seconds(second);
        assert_eq!(aim::chance(history, &choices, &[]).is_some(), second == 8);
    }
}

#[test]
fn a_job_whose_pod_ended_just_before_the_fault_is_untested() {
    let history = &mut history();
    show(history, "Job", "j", None, json!({}));
    pod(history, "a", ("Job", "j"), "Running");
    run(history, "a");
    strike(history, Fault::KillNode);
    run(history, "");
    history.end_fault();
    pod(history, "a", ("Job", "j"), "Succeeded");
    show(history, "Job", "j", None, complete(1));
    check(history, &[], "job/j", Status::Untested, "no fault hit it");
}
