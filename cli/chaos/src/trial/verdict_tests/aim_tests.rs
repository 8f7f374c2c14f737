//! The verdict on subjects that no fault has hit, and the aim of the next fault.

use super::*;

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
