//! When a dead node may return, and the verdict on its workloads, in made-up histories.

use std::time::Duration;

use serde_json::{Value, json};

use super::history::History;
use super::report::Status;
use super::verdict_tests::{check, complete, history, run, show, strike};
use super::{moves, verdict};
use crate::faults::Fault;

const SETTLE: Duration = Duration::from_secs(20);

fn ready_on(node: &str) -> Value {
    json!({"spec": {"nodeName": node, "restartPolicy": "Always", "containers": [{"name": "c"}]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
}

fn unschedulable() -> Value {
    json!({"spec": {"schedulerName": "default-scheduler", "containers": [{"name": "c", "resources": {"requests": {"cpu": "1"}}}]},
        "status": {"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "message": "no room"}]}})
}

/// Shows a pod of the workload `w`.
fn pod(history: &mut History, name: &str, rest: Value) {
    let kind = history.objects["w"].object.kind().info().kind;
    show(history, "Pod", name, Some((kind, "w")), rest);
}

/// The workload `w`, whose pod `old` runs on the node `n`.
fn workload(kind: &str, spec: Value, old: Value) -> History {
    let mut history = history();
    show(&mut history, kind, "w", None, json!({"spec": spec}));
    pod(&mut history, "old", old);
    run(&mut history, "old");
    history
}

fn replica_set() -> History {
    workload("ReplicaSet", json!({"replicas": 1}), ready_on("n"))
}

/// The node dies. Two seconds later, the servers have replaced `old` by `new`.
fn replace(history: &mut History, new: Value) {
    strike(history, Fault::KillNode);
    let ended =
        json!({"name": "c", "state": {"terminated": {"reason": "ContainerStatusUnknown", "exitCode": 137}}});
    pod(
        history,
        "old",
        json!({"spec": {"nodeName": "n"}, "status": {"phase": "Failed", "containerStatuses": [ended]}}),
    );
    pod(history, "new", new);
}

/// Lets these pods run until the node may return, and counts the seconds.
fn seconds_until_return(history: &mut History, pods: &str) -> u32 {
    let seconds = (1..1_000).find(|_| {
        run(history, pods);
        moves::update(history, SETTLE)
    });
    history.end_fault();
    seconds.unwrap()
}

fn probed(probe: &str, delay: i32, timeout: i32) -> Value {
    let mut pod = ready_on("m");
    pod["spec"]["terminationGracePeriodSeconds"] = json!(30);
    pod["spec"]["containers"][0][probe] = json!({"initialDelaySeconds": delay, "periodSeconds": 10, "timeoutSeconds": timeout, "failureThreshold": 3});
    pod
}

#[test]
fn a_node_stays_dead_until_the_probes_could_have_failed_the_replacement() {
    for (new, seconds) in [
        (ready_on("m"), 3),
        (probed("startupProbe", 60, 1), 3),
        (probed("readinessProbe", 60, 1), 34),
        (probed("readinessProbe", 0, 20), 73),
        (probed("livenessProbe", 60, 1), 114),
    ] {
        let history = &mut replica_set();
        replace(history, new);
        assert_eq!(seconds_until_return(history, "new"), seconds);
        check(history, &[], "replicaset/w", Status::Held, "; moved within 3.0 s");
    }
}

#[test]
fn after_any_fault_the_verdict_waits_for_the_probes_of_the_latest_run() {
    let history = &mut replica_set();
    strike(history, Fault::PauseNode);
    let mut new = probed("livenessProbe", 0, 1);
    for restarts in 0..2 {
        new["status"]["containerStatuses"] = json!([{"name": "c", "restartCount": restarts}]);
        pod(history, "new", new.clone());
        for _ in 0..63 {
            run(history, "new");
        }
        assert!(verdict::awaits_probes(history));
        check(history, &[], "replicaset/w", Status::Untested, "its probes");
    }
    run(history, "new");
    assert!(!verdict::awaits_probes(history));
    check(history, &[], "replicaset/w", Status::Held, "");
}

#[test]
fn a_replacement_without_a_node_is_given_up_early_unless_a_job_may_make_room() {
    for (running, seconds) in [("", 5), ("batch", 28)] {
        let history = &mut replica_set();
        let mut batch = unschedulable();
        batch["spec"]["restartPolicy"] = json!("Never");
        show(history, "Pod", "batch", Some(("Job", "j")), batch);
        replace(history, unschedulable());
        assert_eq!(seconds_until_return(history, running), seconds);
        pod(history, "new", ready_on("n"));
        run(history, "new");
        check(history, &[], "replicaset/w", Status::Untested, "pod new: no room");
        strike(history, Fault::KillNode);
        assert_eq!(seconds_until_return(history, ""), 1);
    }
}

#[test]
fn pods_that_are_not_replaced_do_not_keep_their_node_dead() {
    for (kind, node_name, action, delay, status, text) in [
        (
            "DaemonSet",
            "",
            "keep",
            0,
            Status::Held,
            "meant to wait for its node (a DaemonSet)",
        ),
        (
            "StatefulSet",
            "n",
            "wait",
            0,
            Status::Held,
            "meant to wait for its node (policy wait)",
        ),
        (
            "ReplicaSet",
            "n",
            "keep",
            0,
            Status::Untested,
            "only with n, which was off for 1.0 s: its nodeName",
        ),
        (
            "ReplicaSet",
            "",
            "pause",
            300,
            Status::Untested,
            "node-loss-delay",
        ),
    ] {
        let mut old = ready_on("n");
        old["status"]["onNodeLoss"] = json!({"action": action, "delaySeconds": delay});
        let history = &mut workload(
            kind,
            json!({"replicas": 1, "template": {"spec": {"nodeName": node_name}}}),
            old,
        );
        strike(history, Fault::KillNode);
        assert_eq!(seconds_until_return(history, ""), 1);
        run(history, "old");
        check(history, &[], &format!("{}/w", kind.to_lowercase()), status, text);
    }
}

#[test]
fn only_a_service_that_is_meant_to_wait_excuses_a_replacement_that_does_not_work() {
    for (action, status, text) in [
        ("wait", Status::Held, "while service/s waited"),
        ("pause", Status::Untested, "no replacement worked"),
    ] {
        let history = &mut replica_set();
        let mut database = ready_on("n");
        database["metadata"]["labels"] = json!({"a": "b"});
        database["status"]["onNodeLoss"] = json!({"action": action});
        show(history, "Pod", "db", None, database);
        show(
            history,
            "Service",
            "s",
            None,
            json!({"spec": {"selector": {"a": "b"}}}),
        );
        run(history, "old db");
        let service = history.objects.get_mut("s").unwrap();
        service.started = Some(0.0);
        service.set_low(true, 0.0, "outage");
        replace(history, json!({"spec": {"nodeName": "m"}}));
        assert_eq!(seconds_until_return(history, "new"), 28);
        pod(history, "new", ready_on("m"));
        run(history, "new");
        check(history, &[], "replicaset/w", status, text);
    }
}

#[test]
fn a_job_moves_by_a_pod_that_starts_after_the_loss() {
    let short =
        json!({"spec": {"nodeName": "m", "restartPolicy": "Never"}, "status": {"phase": "Succeeded"}});
    for (new, status, text) in [
        (short, Status::Held, "moved within 2.0 s"),
        (unschedulable(), Status::Untested, "no room"),
    ] {
        let history = &mut workload("Job", json!({}), ready_on("n"));
        pod(history, "other", ready_on("m"));
        run(history, "old other");
        replace(history, new);
        seconds_until_return(history, "other");
        show(history, "Job", "w", None, complete(1));
        check(history, &[], "job/w", status, text);
    }
}

#[test]
fn a_replacement_counts_although_another_pod_is_given_up_later() {
    let history = &mut workload("Job", json!({}), ready_on("n"));
    pod(history, "late", ready_on("n"));
    run(history, "old late");
    replace(history, ready_on("m"));
    run(history, "new");
    pod(history, "late", json!({"status": {"phase": "Failed"}}));
    for _ in 0..3 {
        run(history, "new");
        assert!(!moves::update(history, SETTLE));
    }
    pod(history, "newer", ready_on("m"));
    assert_eq!(seconds_until_return(history, "new newer"), 3);
}

#[test]
fn a_cron_job_moves_by_a_run_that_replaces_the_lost_run() {
    let history = &mut history();
    show(history, "CronJob", "w", None, json!({}));
    for job in ["first", "second"] {
        show(history, "Job", job, Some(("CronJob", "w")), json!({}));
    }
    show(history, "Pod", "old", Some(("Job", "first")), ready_on("n"));
    run(history, "old");
    strike(history, Fault::KillNode);
    history.objects.get_mut("first").unwrap().until = Some(history.now);
    show(history, "Pod", "new", Some(("Job", "second")), ready_on("m"));
    run(history, "new");
    let lost = json!({"status": {"phase": "Failed"}});
    show(history, "Pod", "old", Some(("Job", "first")), lost);
    assert_eq!(seconds_until_return(history, "new"), 1);
}
