//! Lifecycles of pods as short scripts: what happens at which second, and how the agent reacts.

use super::lifecycle::{fence, remove};
use super::testing::{Life, at, container, ended, life, sidecar, simple};
use super::*;
use bosun_runtime::RuntimeEvent;

#[test]
fn a_pod_that_does_its_work_succeeds() {
    let mut life = simple("Never");
    assert_eq!(life.step(), "start a/0");
    assert_eq!(life.told("a"), "waiting ContainerCreating x0");
    assert_eq!(life.phase(), (Phase::Pending, false));
    assert_eq!(life.conditions(), "T F(ContainersNotReady) F(ContainersNotReady)");
    assert_eq!(life.step(), "", "it is not started twice");
    assert_eq!(life.at(1).started("a"), "");
    assert_eq!(
        (life.phase(), life.told("a")),
        ((Phase::Running, false), "running x0".to_owned())
    );
    assert_eq!(life.conditions(), "T T T");
    assert_eq!(life.at(2).ended("a", 0), "");
    assert_eq!(life.phase(), (Phase::Succeeded, true));
    assert_eq!(life.told("a"), "terminated 0 Completed x0");
    assert_eq!(
        life.conditions(),
        "T(PodCompleted) F(PodCompleted) F(PodCompleted)"
    );
    assert_eq!(life.requeue_at, None);
}

/// `kubectl run -it x --image=i -- echo hi` waits until the pod is ready. The container had ended by then, and the
/// client saw nothing.
#[test]
fn a_container_that_ends_before_its_client_comes_is_ready_for_a_moment() {
    let container = r#"{"name": "a", "image": "i", "command": ["run"], "stdin": true, "stdinOnce": true}"#;
    let mut life = life("Always", &[], &[container.to_owned()], "");
    life.step();
    life.started("a");
    assert_eq!(life.ended("a", 0), "");
    assert_eq!(
        (life.told("a"), life.conditions(), life.requeue_at),
        ("running x0".to_owned(), "T T T".to_owned(), Some(2))
    );
    assert_eq!(life.at(2).step(), "start a/1");
    life.started("a");
    life.at(3).ended("a", 0);
    assert_eq!(life.told("a"), "running x1 | 0");
    life.at(4).step();
    assert_eq!(life.told("a"), "waiting CrashLoopBackOff x1 | 0");
    life.at(13).step();
    life.started("a");
    life.ended("a", 0);
    life.delete(30);
    assert_eq!(life.phase(), (Phase::Succeeded, true));
    assert_eq!(life.told("a"), "terminated 0 Completed x2 | 0");
}

#[test]
fn a_pod_that_fails_and_may_not_restart_is_failed() {
    let mut life = simple("Never");
    life.step();
    life.started("a");
    assert_eq!(life.ended("a", 3), "");
    assert_eq!(life.phase(), (Phase::Failed, true));
    assert_eq!(life.told("a"), "terminated 3 Error x0");
    assert_eq!(life.conditions(), "T F(PodFailed) F(PodFailed)");
}

#[test]
fn restarts_are_in_place_at_once_first_and_then_put_off() {
    let mut life = simple("OnFailure");
    life.step();
    life.started("a");
    assert_eq!(life.at(5).ended("a", 1), "start a/1");
    assert_eq!(life.told("a"), "waiting CrashLoopBackOff x0 | 1");
    life.started("a");
    assert_eq!(life.told("a"), "running x1 | 1");
    assert_eq!(life.at(8).ended("a", 2), "");
    assert_eq!(
        (life.told("a"), life.requeue_at),
        ("waiting CrashLoopBackOff x1 | 2".to_owned(), Some(18))
    );
    assert_eq!(
        life.phase(),
        (Phase::Running, false),
        "the phase does not go back"
    );
    assert_eq!(life.conditions(), "T F(ContainersNotReady) F(ContainersNotReady)");
    assert_eq!(life.at(17).step(), "");
    assert_eq!(life.at(18).step(), "start a/2");
    life.started("a");
    assert_eq!(life.at(20).ended("a", 2), "");
    assert_eq!(life.requeue_at, Some(40), "the delay doubles");
    assert_eq!(life.notes.len(), 2, "{:?}", life.notes);
    assert!(
        life.notes[0].starts_with("BackOff: waiting 10 s before container \"a\""),
        "{:?}",
        life.notes
    );
    assert_eq!(life.at(40).step(), "start a/3");
    life.started("a");
    assert_eq!(life.at(41).ended("a", 0), "");
    assert_eq!(life.phase(), (Phase::Succeeded, true));
    assert_eq!(life.told("a"), "terminated 0 Completed x3 | 2");
}

#[test]
fn always_restarts_after_success_too() {
    let mut life = simple("Always");
    life.step();
    life.started("a");
    assert_eq!(life.at(1).ended("a", 0), "start a/1");
    assert_eq!(life.phase(), (Phase::Running, false));
}

#[test]
fn several_containers_start_in_order_and_all_count() {
    let mut life = life("Never", &[], &[container("a"), container("b")], "");
    assert_eq!(life.step(), "start a/0");
    assert_eq!(life.started("a"), "start b/0");
    assert_eq!(life.phase(), (Phase::Pending, false));
    life.started("b");
    life.ended("a", 1);
    assert_eq!(life.phase(), (Phase::Running, false), "one still runs");
    life.ended("b", 0);
    assert_eq!(life.phase(), (Phase::Failed, true));
}

#[test]
fn init_containers_run_one_after_another() {
    let mut life = life("Always", &[container("i"), container("j")], &[container("a")], "");
    assert_eq!(life.step(), "start i/0");
    assert_eq!(life.told("i"), "waiting PodInitializing x0");
    assert_eq!(life.told("j"), "waiting PodInitializing x0");
    assert_eq!(life.told("a"), "waiting PodInitializing x0");
    assert_eq!(
        life.conditions(),
        "F(ContainersNotInitialized) F(ContainersNotReady) F(ContainersNotReady)"
    );
    assert_eq!(life.started("i"), "");
    assert_eq!(
        life.at(1).ended("i", 1),
        "start i/1",
        "restarted, since the policy is Always"
    );
    life.started("i");
    assert_eq!(life.at(2).ended("i", 0), "start j/0");
    life.started("j");
    assert_eq!(life.phase(), (Phase::Pending, false));
    assert_eq!(life.at(3).ended("j", 0), "start a/0");
    assert_eq!(life.told("i"), "terminated 0 Completed x1 | 1");
    life.started("a");
    assert_eq!(
        (life.phase(), life.conditions().as_str()),
        ((Phase::Running, false), "T T T")
    );
}

#[test]
fn a_failed_init_container_fails_a_pod_that_never_restarts() {
    let mut life = life("Never", &[sidecar("s"), container("i")], &[container("a")], "");
    assert_eq!(life.step(), "start s/0");
    assert_eq!(life.started("s"), "start i/0");
    life.started("i");
    assert_eq!(life.ended("i", 4), "term s/0");
    assert_eq!(life.phase(), (Phase::Pending, false));
    assert_eq!(life.ended("s", 143), "");
    assert_eq!(life.phase(), (Phase::Failed, true));
    assert_eq!(
        life.told("a"),
        "waiting PodInitializing x0",
        "it never had its turn"
    );
}

#[test]
fn sidecars_are_restarted_and_stopped_last_in_reverse_order() {
    let mut life = life("Never", &[sidecar("s"), sidecar("t")], &[container("a")], "");
    assert_eq!(life.step(), "start s/0");
    assert_eq!(life.started("s"), "start t/0");
    assert_eq!(life.started("t"), "start a/0");
    life.started("a");
    assert_eq!(
        life.at(1).ended("s", 0),
        "start s/1",
        "even in a pod that never restarts"
    );
    life.started("s");
    assert_eq!(life.at(2).ended("a", 0), "term t/0");
    assert_eq!(life.phase(), (Phase::Running, false));
    assert_eq!(life.at(3).ended("t", 143), "term s/1");
    assert_eq!(life.requeue_at, Some(32));
    assert_eq!(life.at(32).step(), "kill s/1");
    assert_eq!(life.ended("s", 137), "");
    assert_eq!(life.phase(), (Phase::Succeeded, true), "sidecars do not decide");
}

#[test]
fn deletion_sends_sigterm_and_sigkill_after_the_grace_period() {
    let mut life = simple("Always");
    life.step();
    life.started("a");
    assert_eq!(life.at(10).delete(30), "term a/0");
    assert_eq!(life.requeue_at, Some(40));
    assert_eq!(life.step(), "", "asked once");
    assert_eq!(life.at(15).delete(5), "");
    assert_eq!(life.requeue_at, Some(20), "a second deletion may shorten");
    assert_eq!(life.at(16).delete(60), "");
    assert_eq!(life.requeue_at, Some(20), "and never lengthens");
    assert_eq!(life.at(20).step(), "kill a/0");
    assert_eq!(life.at(21).step(), "");
    assert_eq!(life.ended("a", 137), "");
    assert_eq!(life.phase(), (Phase::Failed, true));
    assert_eq!(life.told("a"), "terminated 137 Error x0");
    assert_eq!(life.notes, ["Killing: stopping container \"a\""]);
}

#[test]
fn the_grace_period_ends_although_the_clock_was_set_back() {
    let mut life = simple("Always");
    life.step();
    life.started("a");
    assert_eq!(life.at(1_000_000).delete(30), "term a/0");
    assert_eq!(life.at(10).step(), "");
    assert_eq!(life.requeue_at, Some(40));
    assert_eq!(life.at(40).step(), "kill a/0");
}

#[test]
fn a_huge_grace_period_does_not_overflow() {
    for grace in [i64::MAX / 1_000, i64::MAX] {
        let mut life = simple("Always");
        life.step();
        life.started("a");
        let meta = life.record.pod.metadata.as_mut().unwrap();
        meta.deletion_timestamp = Some(at(1).into());
        meta.deletion_grace_period_seconds = Some(grace);
        assert_eq!(life.step(), "term a/0");
        assert_eq!(life.requeue_at, Some(i64::from(u32::MAX)));
    }
}

#[test]
fn deletion_at_any_moment_ends_without_another_start() {
    // Before any container has started.
    let mut life = simple("Always");
    assert_eq!(life.delete(30), "");
    assert_eq!(life.phase(), (Phase::Failed, true));
    assert_eq!(life.told("a"), "terminated 137 ContainerStatusUnknown x0");
    // While the runtime starts it. It is stopped as soon as its start is confirmed.
    let mut life = simple("Always");
    life.step();
    assert_eq!(life.delete(30), "");
    assert_eq!(life.phase(), (Phase::Pending, false));
    assert_eq!(life.started("a"), "term a/0");
    // While it waits for its restart.
    let mut life = simple("Always");
    life.step();
    life.started("a");
    life.ended("a", 1);
    life.started("a");
    assert_eq!(life.at(1).ended("a", 1), "");
    assert_eq!(life.delete(30), "");
    assert_eq!(
        (life.phase(), life.told("a").as_str()),
        ((Phase::Failed, true), "terminated 1 Error x1 | 1")
    );
    // Without a grace period.
    let mut life = simple("Always");
    life.step();
    life.started("a");
    assert_eq!(life.delete(0), "kill a/0");
}

#[test]
fn a_deleted_pod_whose_containers_succeed_has_succeeded() {
    let mut life = simple("Never");
    life.step();
    life.started("a");
    assert_eq!(life.delete(30), "term a/0");
    life.ended("a", 0);
    assert_eq!(life.phase(), (Phase::Succeeded, true));
}

#[test]
fn the_deadline_ends_a_pod() {
    let mut life = life(
        "Always",
        &[],
        &[container("a")],
        r#", "activeDeadlineSeconds": 60, "terminationGracePeriodSeconds": 2"#,
    );
    life.step();
    assert_eq!((life.started("a"), life.requeue_at), (String::new(), Some(60)));
    assert_eq!(life.at(60).step(), "term a/0");
    assert_eq!(life.requeue_at, Some(62));
    assert_eq!(life.status().reason, "");
    assert_eq!(life.at(62).step(), "kill a/0");
    life.ended("a", 137);
    let status = life.status();
    assert_eq!(
        (status.phase.as_str(), status.reason.as_str()),
        ("Failed", "DeadlineExceeded")
    );
    assert!(!status.message.is_empty());
}

#[test]
fn a_removed_pod_is_killed_without_grace() {
    let mut life = simple("Always");
    life.step();
    life.started("a");
    remove(&mut life.record, at(1));
    assert_eq!(life.at(1).step(), "kill a/0");
    life.ended("a", 137);
    assert!(life.record.stopped && life.notes.is_empty());
}

#[test]
fn the_messages_of_a_pod_are_cut_to_what_they_may_hold_together() {
    let names = ["a", "b", "c", "d"];
    let mut life = life("Never", &[], &names.map(container), "");
    for name in names {
        life.step();
        let long = Ended {
            message: format!("x{}", "ä".repeat(2000)),
            ..ended(1, "Error")
        };
        let id = life.id(name);
        life.record
            .observe(&RuntimeEvent::Ended { id, ended: long }, at(0));
    }
    for status in life.status().container_statuses {
        let message = status.state.unwrap().terminated.unwrap().message;
        assert_eq!(message.len(), 3071, "a quarter of 12 KiB, and no half letter");
    }
}

#[test]
fn old_events_change_nothing() {
    let mut life = simple("OnFailure");
    life.step();
    let stale = life.id("a");
    life.started("a");
    life.ended("a", 1);
    life.record
        .observe(&RuntimeEvent::Started { id: stale, at: at(9) }, at(0));
    assert_eq!(life.told("a"), "waiting CrashLoopBackOff x0 | 1");
    life.started("a");
    life.ended("a", 0);
    assert_eq!(life.started("a"), "", "an ended run does not run again");
    assert_eq!(life.phase(), (Phase::Succeeded, true));
}

#[test]
fn times_of_transitions_are_kept() {
    let mut life = simple("Never");
    life.step();
    life.status();
    life.at(4).started("a");
    let ready = |life: &mut Life| life.status().conditions[3].last_transition_time.unwrap().seconds;
    assert_eq!(ready(&mut life), 4);
    assert_eq!(ready(life.at(9)), 4);
    life.ended("a", 0);
    assert_eq!(ready(&mut life), 9);
    let status = life.status();
    assert_eq!(
        (status.start_time.unwrap().seconds, status.observed_generation),
        (0, 3)
    );
    assert_eq!(
        (status.host_ip.as_str(), status.pod_ip.as_str()),
        ("10.0.0.1", "10.0.0.1")
    );
    assert_eq!(status.container_statuses[0].container_id, "process://u/a/0");
    let first = &status.conditions[0];
    assert_eq!(
        (
            first.r#type.as_str(),
            first.status.as_str(),
            first.observed_generation
        ),
        ("PodReadyToStartContainers", "False", 3),
        "nothing can be started any more"
    );
}

#[test]
fn a_pod_whose_lease_expired_is_killed_never_restarts_and_has_the_reason() {
    let mut life = simple("Always");
    life.record.held = true;
    assert_eq!((life.step(), life.record.has_begun()), (String::new(), false));
    life.record.held = false;
    assert_eq!(life.at(1).step(), "start a/0");
    life.started("a");
    assert!(life.record.has_begun());
    fence(&mut life.record, at(5));
    assert_eq!(life.at(5).step(), "kill a/0");
    assert_eq!(life.phase(), (Phase::Running, false));
    assert_eq!(life.ended("a", 137), "");
    assert_eq!(life.phase(), (Phase::Failed, true));
    assert_eq!(life.status().reason, "NodeLost");
    let conditions = life.status().conditions;
    let target = conditions.last().unwrap();
    assert_eq!(
        (target.r#type.as_str(), target.status.as_str()),
        ("DisruptionTarget", "True")
    );
    // A restarted agent finds containers that the node has stopped.
    let mut life = simple("Never");
    life.step();
    life.started("a");
    let ended = Ended {
        exit_code: 143,
        signal: 15,
        reason: bosun_runtime::NODE_SHUTDOWN.to_owned(),
        message: String::new(),
        started_at: Some(at(0)),
        finished_at: at(2),
        silent: false,
        usage: None,
    };
    let id = life.id("a");
    life.record.observe(&RuntimeEvent::Ended { id, ended }, at(0));
    life.at(3).step();
    assert_eq!(life.phase(), (Phase::Failed, true));
    assert_eq!(
        life.status().conditions.last().unwrap().r#type,
        "DisruptionTarget"
    );
    // A pod that is already being stopped keeps its reason and loses its grace period.
    let mut life = simple("Never");
    life.step();
    life.started("a");
    assert_eq!(life.delete(30), "term a/0");
    fence(&mut life.record, at(2));
    assert_eq!(life.at(2).step(), "kill a/0");
    life.ended("a", 137);
    assert_eq!(
        (life.phase(), life.status().reason),
        ((Phase::Failed, true), String::new())
    );
}

#[test]
fn a_pod_for_windows_fails_before_anything_starts() {
    let of = |os: &str| {
        life(
            "Always",
            &[],
            &[container("a")],
            &format!(r#", "os": {{"name": "{os}"}}"#),
        )
    };
    assert_eq!(of("linux").step(), "start a/0");
    let mut windows = of("windows");
    assert_eq!(windows.step(), "");
    let status = windows.status();
    assert_eq!((&*status.phase, &*status.reason), ("Failed", "PodOSNotSupported"));
}

#[test]
fn a_pod_in_its_grace_period_still_gets_new_files() {
    let app = r#"{"name": "a", "command": ["run"], "volumeMounts": [{"name": "v", "mountPath": "/v"}]}"#;
    let volumes = r#", "volumes": [{"name": "v", "downwardAPI": {"items": [{"path": "n", "fieldRef": {"fieldPath": "metadata.name"}}]}}]"#;
    let mut life = life("Always", &[], &[app.to_owned()], volumes);
    life.step();
    life.started("a");
    life.delete(3_600);
    life.record.files_due = true;
    assert_eq!(life.at(600).step(), "files v");
}
