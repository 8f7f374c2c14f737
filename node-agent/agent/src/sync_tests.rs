//! Assignments, events of the runtime and reports in every possible order, and what the agent does.

use bosun_runtime::{Ended, RuntimeEvent};

use super::*;
use crate::pod::testing::{at, node, pod};

fn make(uid: &str) -> Pod {
    pod(&format!(
        r#"{{"metadata": {{"name": "{uid}", "uid": "{uid}"}}, "spec": {{"restartPolicy": "Never",
            "containers": [{{"name": "a", "command": ["x"]}}]}}}}"#
    ))
}

fn uids(names: &[&str]) -> BTreeSet<Arc<str>> {
    names.iter().map(|name| Arc::from(*name)).collect()
}

fn full(pods: &[&str], finished: &[&str], complete: bool) -> FullSet {
    FullSet {
        pods: pods.iter().map(|uid| make(uid)).collect(),
        finished_uids: finished.iter().map(ToString::to_string).collect(),
        complete,
        ..FullSet::default()
    }
}

fn added(pods: &[&str], removed: &[&str]) -> Assignments {
    Assignments {
        pods: pods.iter().map(|uid| make(uid)).collect(),
        removed_uids: removed.iter().map(ToString::to_string).collect(),
        ..Assignments::default()
    }
}

/// Starts the pod's container.
fn run(pods: &mut Pods, uid: &str) {
    let record = pods.records.get_mut(uid).unwrap();
    lifecycle::advance(record, &node(), at(0));
    let id = record.container_id(&record.containers[0]);
    record.observe(&RuntimeEvent::Started { id, at: at(0) }, at(0));
}

/// How a container ended.
fn ended(exit_code: i32, reason: &str) -> Ended {
    Ended {
        exit_code,
        signal: 0,
        reason: reason.to_owned(),
        message: String::new(),
        started_at: Some(at(0)),
        finished_at: at(1),
        silent: false,
        usage: None,
    }
}

/// Ends the pod's container and updates the record.
fn end(pods: &mut Pods, uid: &str) {
    let record = pods.records.get_mut(uid).unwrap();
    let id = record.container_id(&record.containers[0]);
    let ended = ended(0, "Completed");
    record.observe(&RuntimeEvent::Ended { id, ended }, at(0));
    lifecycle::advance(record, &node(), at(1));
}

/// Checks that the pod is reported as failed, and that nothing of it is started.
fn assert_has_ended(pods: &mut Pods, uid: &str) {
    let record = pods.records.get_mut(uid).unwrap();
    assert!(lifecycle::advance(record, &node(), at(2)).steps.is_empty());
    assert!(record.stopped && record.phase == crate::pod::Phase::Failed);
}

#[test]
fn after_all_assignments_other_pods_are_removed() {
    let mut pods = Pods::default();
    pods.handle_initial_list(full(&["a", "b", "c"], &[], true), at(0));
    for uid in ["a", "b", "c"] {
        run(&mut pods, uid);
    }
    pods.session_opened();
    let first = pods.handle_initial_list(full(&["a"], &[], false), at(1));
    assert_eq!((first.to_advance, first.to_keep), (uids(&["a"]), None));
    let last = pods.handle_initial_list(full(&["d"], &["c", "old"], true), at(1));
    assert_eq!(
        last.to_advance,
        uids(&["a", "b", "c", "d"]),
        "everything is told again"
    );
    assert_eq!(last.to_keep, Some(uids(&["a", "b", "c", "d", "old"])));
    let cause = |uid: &str| pods.records[uid].ending.map(|ending| ending.cause);
    assert_eq!((cause("a"), cause("d")), (None, None));
    assert_eq!(
        (cause("b"), cause("c")),
        (Some(Cause::Removed), Some(Cause::Removed))
    );
    end(&mut pods, "b");
    end(&mut pods, "c");
    assert_eq!(pods.drop_if_removed(&"b".into()), ToCleanUp::Everything);
    assert_eq!(pods.drop_if_removed(&"c".into()), ToCleanUp::AllButOutput);
    assert_eq!(pods.drop_if_removed(&"a".into()), ToCleanUp::Nothing);
}

#[test]
fn an_interrupted_full_set_is_forgotten() {
    let mut pods = Pods::default();
    pods.handle_initial_list(full(&["a", "b"], &[], false), at(0));
    pods.session_opened();
    pods.handle_initial_list(full(&["a"], &[], true), at(0));
    assert_eq!(
        pods.records["b"].ending.map(|ending| ending.cause),
        Some(Cause::Removed)
    );
}

#[test]
fn a_late_message_does_not_start_a_finished_pod_again() {
    let mut pods = Pods::default();
    pods.handle_assignments(added(&["a"], &[]), at(0));
    run(&mut pods, "a");
    assert!(!pods.finish_if_stopped(&"a".into(), at(0)), "it is not over");
    end(&mut pods, "a");
    assert!(pods.finish_if_stopped(&"a".into(), at(0)));
    assert_eq!(
        pods.handle_assignments(added(&["a"], &[]), at(2)),
        Changes::default()
    );
    // A full set that was created before the end was reported looks like that of a control plane that was restored from an earlier
    // backup. That would wait for the end.
    let changes = pods.handle_initial_list(full(&["a"], &[], true), at(2));
    assert_eq!(
        (changes.to_advance, changes.to_keep),
        (uids(&["a"]), Some(uids(&["a"])))
    );
    assert_has_ended(&mut pods, "a");
    assert!(pods.finish_if_stopped(&"a".into(), at(2)));
    assert!(pods.records.is_empty());
    assert_eq!(
        pods.handle_assignments(added(&[], &["a"]), at(3)).to_clean_up,
        [Arc::from("a")]
    );
}

/// Servers send it again if they took it for not ready because its node was silent.
#[test]
fn a_pod_that_comes_again_unchanged_is_reported_again() {
    let mut pods = Pods::default();
    pods.handle_assignments(added(&["a"], &[]), at(0));
    run(&mut pods, "a");
    let changes = pods.handle_assignments(added(&["a"], &[]), at(1));
    assert_eq!(changes.to_advance, uids(&["a"]));
}

/// It was treated as a finished pod whose output is still needed, and stayed on its node.
#[test]
fn a_pod_that_is_removed_before_its_end_is_acknowledged_leaves_nothing() {
    let mut pods = Pods::default();
    pods.handle_assignments(added(&["a"], &[]), at(0));
    run(&mut pods, "a");
    end(&mut pods, "a");
    pods.handle_assignments(added(&[], &["a"]), at(2));
    assert!(!pods.finish_if_stopped(&"a".into(), at(2)));
    assert_eq!(pods.drop_if_removed(&"a".into()), ToCleanUp::Everything);
}

#[test]
fn removed_and_unknown_pods_are_killed_at_once() {
    let mut pods = Pods::default();
    pods.handle_assignments(added(&["a", "b"], &[]), at(0));
    run(&mut pods, "a");
    run(&mut pods, "b");
    assert_eq!(
        pods.handle_assignments(added(&[], &["a", "x"]), at(1))
            .to_clean_up,
        [Arc::from("x")]
    );
    let changes = pods.remove_unknown(vec!["b".to_owned()], at(1));
    assert_eq!(changes.to_advance, uids(&["b"]));
    for uid in ["a", "b"] {
        assert_eq!(
            pods.records[uid].ending.map(|ending| ending.cause),
            Some(Cause::Removed)
        );
    }
}

#[test]
fn recovered_containers_belong_to_the_pod_that_is_assigned_again() {
    let id = ContainerId {
        pod_uid: "a".into(),
        container: "a".into(),
        run: 0,
    };
    let recovery = Inventory {
        containers: vec![(id, RunState::Ended(ended(5, "Error")))],
        finished: uids(&["f"]),
    };
    let mut pods = Pods::recovered(recovery, at(0));
    pods.handle_initial_list(full(&["a", "f"], &[], true), at(2));
    assert_has_ended(&mut pods, "a");
    assert_has_ended(&mut pods, "f");
}

#[test]
fn an_end_that_comes_before_the_pod_is_assigned_again_is_not_forgotten() {
    let id = ContainerId {
        pod_uid: "a".into(),
        container: "a".into(),
        run: 0,
    };
    let running = RunState::Running { started_at: at(0) };
    let mut pods = Pods::recovered(
        Inventory {
            containers: vec![(id.clone(), running)],
            finished: BTreeSet::new(),
        },
        at(0),
    );
    pods.observe_recovered(&RuntimeEvent::Ended {
        id: id.clone(),
        ended: ended(5, "Error"),
    });
    // The runtime repeats some events, and some arrive late.
    pods.observe_recovered(&RuntimeEvent::Started { id, at: at(0) });
    pods.handle_initial_list(full(&["a"], &[], true), at(2));
    assert_has_ended(&mut pods, "a");
}

/// Finished by the control plane.
fn failed(uid: &str) -> Pod {
    let mut pod = make(uid);
    pod.status = Some(bosun_proto::core_v1::PodStatus {
        phase: "Failed".to_owned(),
        ..Default::default()
    });
    pod
}

/// Their sandboxes kept running, and the output of the lost one was removed when it was deleted.
#[test]
fn pods_that_finished_without_an_agent_are_cleaned_up() {
    let found = |uid: &str| {
        let id = ContainerId {
            pod_uid: uid.into(),
            container: "a".into(),
            run: 0,
        };
        (id, RunState::Running { started_at: at(0) })
    };
    let recovery = Inventory {
        containers: vec![found("lost"), found("acknowledged")],
        finished: BTreeSet::new(),
    };
    let mut pods = Pods::recovered(recovery, at(0));
    let mut set = full(&[], &["acknowledged", "older"], true);
    set.pods.push(failed("lost"));
    let changes = pods.handle_initial_list(set, at(1));
    assert_eq!(changes.to_clean_up_but_output, [Arc::from("acknowledged")]);
    assert_eq!(changes.to_kill, [found("acknowledged").0]);
    assert_eq!(changes.to_advance, uids(&["lost"]));
    end(&mut pods, "lost");
    assert!(matches!(
        pods.records["lost"].containers[0].state,
        crate::pod::ContainerState::Ended(_)
    ));
    assert_eq!(pods.drop_if_removed(&"lost".into()), ToCleanUp::AllButOutput);
}

#[test]
fn a_pod_marked_as_finished_is_stopped_and_keeps_its_output() {
    let declared = |uid: &str| Assignments {
        pods: vec![failed(uid)],
        removed_uids: Vec::new(),
        ..Assignments::default()
    };
    let mut pods = Pods::default();
    pods.handle_assignments(added(&["a", "b"], &[]), at(0));
    run(&mut pods, "a");
    run(&mut pods, "b");
    assert_eq!(
        pods.handle_assignments(declared("a"), at(1)).to_advance,
        uids(&["a"])
    );
    end(&mut pods, "a");
    assert_eq!(pods.drop_if_removed(&"a".into()), ToCleanUp::AllButOutput);
    // Already finished. Its report is being sent and stays.
    end(&mut pods, "b");
    pods.handle_assignments(declared("b"), at(1));
    assert_eq!(pods.drop_if_removed(&"b".into()), ToCleanUp::Nothing);
    // Unknown to this agent. It is not started.
    assert_eq!(pods.handle_assignments(declared("c"), at(1)), Changes::default());
    assert_eq!(
        pods.handle_assignments(added(&["c"], &[]), at(1)),
        Changes::default()
    );
}

/// The start of a container that the previous agent requested, and that was not in the inventory.
fn late_start(run: u32) -> RuntimeEvent {
    let id = ContainerId {
        pod_uid: "a".into(),
        container: "a".into(),
        run,
    };
    RuntimeEvent::Started { id, at: at(0) }
}

/// The pod stayed Pending while its container ran.
#[test]
fn a_late_start_counts_before_and_after_the_pod_is_assigned_again() {
    let running_run = |pods: &Pods| {
        let container = &pods.records["a"].containers[0];
        container.reported_running_since().map(|_| container.run)
    };
    let mut pods = Pods::default();
    pods.observe_recovered(&late_start(0));
    pods.handle_initial_list(full(&["a"], &[], true), at(1));
    assert_eq!(running_run(&pods), Some(0));

    let mut pods = Pods::default();
    pods.handle_initial_list(full(&["a"], &[], true), at(0));
    for run in [0, 1] {
        let start = late_start(run);
        pods.records.get_mut("a").unwrap().observe(&start, at(1));
        assert_eq!(running_run(&pods), Some(run));
        let end = RuntimeEvent::Ended {
            id: start.id().clone(),
            ended: ended(1, "Error"),
        };
        pods.records.get_mut("a").unwrap().observe(&end, at(1));
    }
}

/// The container ran for ever.
#[test]
fn a_late_start_of_a_removed_pod_is_killed() {
    let (mut pods, start) = (Pods::default(), late_start(0));
    let killed = [start.id().clone()];
    assert_eq!(pods.observe_recovered(&start), Changes::default());
    assert_eq!(
        pods.handle_initial_list(full(&[], &[], true), at(1)).to_kill,
        killed
    );
    assert_eq!(pods.observe_recovered(&start).to_kill, killed);
}

#[test]
fn only_work_that_had_succeeded_is_still_reported_after_its_pod_was_given_up() {
    for (found, is_reported) in [
        (RunState::Ended(ended(0, "Completed")), true),
        (RunState::Ended(ended(1, "Error")), false),
        (RunState::Running { started_at: at(0) }, false),
    ] {
        let id = ContainerId {
            pod_uid: "a".into(),
            container: "a".into(),
            run: 0,
        };
        let mut pods = Pods::recovered(
            Inventory {
                containers: vec![(id, found)],
                ..Inventory::default()
            },
            at(2),
        );
        let mut list = full(&["a"], &[], true);
        list.pods[0].status.get_or_insert_default().phase = "Failed".into();
        pods.handle_initial_list(list, at(2));
        let record = pods.records.get_mut("a").unwrap();
        lifecycle::advance(record, &node(), at(2));
        assert_eq!(
            !is_removed(record) && record.phase == Phase::Succeeded,
            is_reported
        );
    }
}
