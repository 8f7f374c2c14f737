//! The verdict on workloads and Services.

use super::*;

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
