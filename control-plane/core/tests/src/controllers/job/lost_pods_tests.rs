//! What a Job makes of pods that are lost with their node.

use bosun_core::admission::{pod_status, update_status};
use bosun_core::kinds::job::pods::failures_of_index;
use bosun_core::kinds::job::{self, node_losses};
use bosun_core::kinds::pod;
use bosun_core::node_health::NodeHealth;
use bosun_proto::batch_v1::JobStatus;
use bosun_proto::core_v1::{ContainerState, ContainerStateTerminated, Pod, PodCondition, PodStatus};
use bosun_proto::{Kind, Resource};

use crate::Fixture;

/// A Job `x` whose pods run on the node `n1`.
fn running(spec: &str, restart_policy: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: x}}, spec: {{{spec}, template: {{spec: {{restartPolicy: \
         {restart_policy}, containers: [{{name: main, image: busybox}}]}}}}}}}}"
    ));
    fixture.settle();
    for pod in active(&fixture) {
        fixture.run(&pod.metadata().name);
    }
    fixture.advance(1);
    fixture
}

fn active(fixture: &Fixture) -> Vec<Pod> {
    fixture.pods().into_iter().filter(pod::is_active).collect()
}

fn status(fixture: &Fixture) -> JobStatus {
    fixture.job("x").status.unwrap()
}

/// The failed pods, and the lost ones of each failure of a node.
fn counts(fixture: &Fixture) -> (i32, Vec<i32>) {
    let status = status(fixture);
    (
        status.failed,
        status.node_losses.iter().map(|loss| loss.pods).collect(),
    )
}

fn failure(fixture: &Fixture) -> Option<String> {
    job::condition(&status(fixture), "FailureTarget").map(|found| found.message.clone())
}

/// The node dies and comes back.
fn lose_node(fixture: &mut Fixture) {
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    fixture.set_node_health("n1", NodeHealth::Lost);
    fixture.advance(1);
    fixture.set_node_health("n1", NodeHealth::Reachable);
    fixture.advance(1);
}

fn report(fixture: &mut Fixture, pod: &Pod, status: PodStatus) {
    let writes = pod_status::report(
        &fixture.snapshot(),
        &pod.clone().into(),
        status,
        true,
        fixture.now(),
    );
    fixture.execute(writes).unwrap();
    fixture.settle();
}

/// What an agent reports of a pod that it has stopped.
fn stopped(reason: &str) -> PodStatus {
    PodStatus {
        phase: pod::phase::FAILED.into(),
        reason: reason.into(),
        conditions: vec![PodCondition {
            r#type: "DisruptionTarget".into(),
            status: "True".into(),
            reason: "TerminationByKubelet".into(),
            ..PodCondition::default()
        }],
        ..PodStatus::default()
    }
}

fn killed(reason: &str) -> ContainerState {
    let end = ContainerStateTerminated {
        exit_code: 137,
        reason: reason.into(),
        ..ContainerStateTerminated::default()
    };
    ContainerState {
        terminated: Some(end),
        ..ContainerState::default()
    }
}

#[test]
fn a_pod_whose_containers_are_gone_after_a_crash_of_the_machine_is_lost() {
    for (reason, expected, replacements) in [
        ("ContainerStatusUnknown", (0, vec![1]), 1),
        ("OOMKilled", (1, vec![]), 0),
    ] {
        let mut fixture = running("completions: 1", "Never");
        let pod = active(&fixture).remove(0);
        let mut failed = pod::status(&pod).clone();
        failed.phase = pod::phase::FAILED.into();
        failed.container_statuses[0].state = Some(killed(reason));
        report(&mut fixture, &pod, failed);
        assert_eq!(
            (counts(&fixture), active(&fixture).len()),
            (expected, replacements)
        );
    }
}

#[test]
fn a_job_survives_the_loss_of_more_pods_than_its_backoff_limit_and_names_the_node() {
    let mut fixture = running("completions: 24, parallelism: 24", "Never");
    lose_node(&mut fixture);
    assert_eq!((counts(&fixture), failure(&fixture)), ((0, vec![24]), None));
    assert_eq!(active(&fixture).len(), 24, "they are replaced without a back-off");
    let events = fixture.events(Kind::Job, "x");
    let told: Vec<_> = events.iter().filter(|event| event.reason == "NodeLost").collect();
    assert_eq!((told.len(), told[0].count), (1, 1));
    assert!(told[0].message.starts_with("node n1 ") && told[0].message.contains("lost 24 pods"));
    for pod in active(&fixture) {
        fixture.finish(&pod.metadata().name, 0);
    }
    fixture.settle();
    assert!(job::has_condition(&status(&fixture), "Complete"));
}

#[test]
fn pods_that_a_node_has_stopped_are_lost_unless_it_has_evicted_them() {
    for (reason, expected) in [
        ("NodeLost", (0, vec![1])),
        ("Terminated", (0, vec![1])),
        ("", (0, vec![1])),
        ("Evicted", (1, vec![])),
        ("DeadlineExceeded", (1, vec![])),
    ] {
        let mut fixture = running("completions: 1", "Never");
        let pod = active(&fixture).remove(0);
        report(&mut fixture, &pod, stopped(reason));
        assert_eq!(counts(&fixture), expected, "{reason}");
    }
}

#[test]
fn pods_that_end_minutes_apart_are_one_failure_of_their_node() {
    let mut fixture = running("parallelism: 3", "Never");
    for pod in active(&fixture) {
        report(&mut fixture, &pod, stopped("Terminated"));
        fixture.advance(120);
    }
    assert_eq!(counts(&fixture), (0, vec![3]));
    lose_node(&mut fixture);
    assert_eq!(node_losses::lost_pods(&status(&fixture)), 6);
    assert_eq!(counts(&fixture).1.len(), 2);
}

#[test]
fn a_job_that_never_tries_again_fails_and_names_the_node() {
    let indexed = "completionMode: Indexed, completions: 2, parallelism: 2, backoffLimitPerIndex: 0";
    for spec in ["parallelism: 2, backoffLimit: 0", indexed] {
        let mut fixture = running(spec, "Never");
        lose_node(&mut fixture);
        assert_eq!(counts(&fixture), (2, vec![]));
        assert!(
            failure(&fixture).unwrap().ends_with("; node n1 lost 2 pods"),
            "{spec}"
        );
    }
}

#[test]
fn a_matching_rule_of_the_failure_policy_decides() {
    for (action, failed, fails) in [("Count", 1, false), ("Ignore", 0, false), ("FailJob", 1, true)] {
        let rule = format!("{{action: {action}, onPodConditions: [{{type: DisruptionTarget}}]}}");
        let mut fixture = running(&format!("podFailurePolicy: {{rules: [{rule}]}}"), "Never");
        lose_node(&mut fixture);
        assert_eq!(
            (counts(&fixture), failure(&fixture).is_some()),
            ((failed, vec![]), fails)
        );
    }
}

#[test]
fn a_pod_that_crashes_its_node_again_and_again_fails_its_job_or_its_index() {
    let indexed = "completionMode: Indexed, completions: 1, backoffLimitPerIndex: 1";
    for spec in ["backoffLimit: 1", indexed] {
        let mut fixture = running(spec, "Never");
        for _ in 0..20 {
            lose_node(&mut fixture);
        }
        assert_eq!(counts(&fixture), (0, vec![1; 20]));
        assert_eq!(failures_of_index(&active(&fixture)[0]), 0);
        lose_node(&mut fixture);
        assert_eq!((counts(&fixture).0, failure(&fixture)), (1, None));
        lose_node(&mut fixture);
        let message = failure(&fixture).unwrap();
        let end = "node n1 lost 2 pods; lost pods count as failed after 20 failures of nodes, see status.nodeLosses";
        assert!(message.ends_with(end), "{message}");
    }
}

#[test]
fn restarts_after_the_reboot_of_a_node_do_not_count() {
    for (reason, fails) in [("NodeShutdown", false), ("Error", true)] {
        let mut fixture = running("backoffLimit: 1", "OnFailure");
        let pod = active(&fixture).remove(0);
        let mut restarted = pod::status(&pod).clone();
        restarted.container_statuses[0].restart_count = 1;
        restarted.container_statuses[0].last_state = Some(killed(reason).into());
        report(&mut fixture, &pod, restarted);
        assert_eq!(failure(&fixture).is_some(), fails, "{reason}");
    }
}

#[test]
fn a_client_that_does_not_know_the_losses_does_not_erase_them() {
    let mut fixture = running("completions: 1", "Never");
    lose_node(&mut fixture);
    let mut job = fixture.job("x");
    job.status.as_mut().unwrap().node_losses.clear();
    let admitted = update_status(&fixture.snapshot(), job.into(), fixture.now()).unwrap();
    fixture.execute(admitted.writes).unwrap();
    assert_eq!(counts(&fixture), (0, vec![1]));
}
