//! The containers of lost pods have ended, which changes no decision. Lost replicas are deleted.

use bosun_core::kinds::job::{failure_policy, node_losses};
use bosun_core::kinds::pod::{self, RunState};
use bosun_core::node_health::NodeHealth;
use bosun_proto::core_v1::{ContainerStatus, Pod};
use bosun_proto::{Key, Kind};

use crate::Fixture;

const POD: &str =
    "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: a}]}}";
const REPLICA_SET: &str = "{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web}, spec: {selector: {matchLabels: {a: b}}, \
    template: {metadata: {labels: {a: b}}, spec: {terminationGracePeriodSeconds: 5, containers: [{name: main, image: a}]}}}}";
const JOB: &str = "{apiVersion: batch/v1, kind: Job, metadata: {name: x}, spec: {podFailurePolicy: {rules: [{action: FailJob, \
    onExitCodes: {operator: In, values: [137]}}]}, template: {spec: {restartPolicy: Never, containers: [{name: main, image: a}]}}}}";
const ASSUMED: &str = "137 ContainerStatusUnknown";

/// A cluster in which the only pod of this manifest runs on `n1`, and the name of that pod.
fn running(manifest: &str) -> (Fixture, String) {
    let mut fixture = Fixture::with_node();
    fixture.apply(manifest);
    fixture.settle();
    let name = fixture.pod_names().remove(0);
    fixture.run(&name);
    fixture.advance(60);
    (fixture, name)
}

fn turn(fixture: &mut Fixture, health: NodeHealth) {
    fixture.set_node_health("n1", health);
    fixture.settle();
}

fn states(pod: &Pod) -> Vec<String> {
    let all = pod::container_statuses(pod).chain(&pod::status(pod).ephemeral_container_statuses);
    let text = |container: &ContainerStatus| {
        let state = container.state.clone().unwrap_or_default();
        match (state.running, state.terminated) {
            (Some(_), _) => "running".to_owned(),
            (None, Some(end)) => format!("{} {}", end.exit_code, end.reason),
            (None, None) => "waiting".to_owned(),
        }
    };
    all.map(text).collect()
}

#[test]
fn every_container_of_a_lost_pod_has_ended_and_a_late_report_changes_nothing() {
    let (mut fixture, name) = running(POD);
    fixture.report(&name, false, |_, status| {
        let mut done = ContainerStatus::default();
        done.state
            .get_or_insert_default()
            .terminated
            .get_or_insert_default()
            .reason = "Completed".into();
        let runs = status.container_statuses[0].clone();
        status.init_container_statuses = vec![done, runs.clone()];
        status.ephemeral_container_statuses = vec![runs];
        status.container_statuses.push(ContainerStatus::default());
    });
    let reported = states(&fixture.get(&name));
    turn(&mut fixture, NodeHealth::Lost);
    let mut lost: Pod = fixture.get(&name);
    assert_eq!(states(&lost), ["0 Completed", ASSUMED, ASSUMED, ASSUMED, ASSUMED]);
    assert!(pod::container_statuses(&lost).all(|container| !container.ready));
    turn(&mut fixture, NodeHealth::Reachable);
    fixture.finish(&name, 0);
    fixture.advance(600);
    assert_eq!(fixture.get::<Pod>(&name), lost);
    pod::remove_assumed_ends(&mut lost);
    assert_eq!(states(&lost), reported);
}

#[test]
fn a_pod_that_is_lost_before_its_first_report_has_ended_containers() {
    let mut fixture = Fixture::with_node();
    fixture.apply(POD);
    fixture.settle();
    turn(&mut fixture, NodeHealth::Lost);
    let lost: Pod = fixture.get("p");
    assert_eq!(states(&lost), [ASSUMED]);
    assert_eq!(pod::run_state(&lost, "main", 0), RunState::NotBegun);
}

#[test]
fn an_assumed_end_is_no_exit() {
    let (mut fixture, name) = running(JOB);
    let silent_since = fixture.now();
    turn(&mut fixture, NodeHealth::Unreachable);
    fixture.advance(7);
    turn(&mut fixture, NodeHealth::Lost);
    let lost: Pod = fixture.get(&name);
    assert_eq!(states(&lost), [ASSUMED]);
    assert_eq!(failure_policy::decide(&fixture.job("x"), &lost), None);
    assert!(node_losses::is_recorded(&fixture.job("x"), &lost));
    assert_eq!(pod::finished_at(&lost), Some(silent_since));
    assert_eq!(pod::run_state(&lost, "main", 0), RunState::Running);
    assert_eq!(fixture.pods().len(), 2);
}

#[test]
fn a_pod_that_fails_in_another_way_has_no_running_container_and_is_not_lost() {
    let (mut fixture, name) = running(JOB);
    fixture.report(&name, false, |_, status| status.phase = pod::phase::FAILED.into());
    let failed: Pod = fixture.get(&name);
    assert_eq!(states(&failed), [ASSUMED]);
    assert_eq!(node_losses::scheduled_time_if_lost(&failed), None);
}

#[test]
fn a_lost_replica_goes_when_its_node_has_had_the_time_to_deliver_its_output() {
    let (mut fixture, name) = running(REPLICA_SET);
    for _ in 0..2 {
        turn(&mut fixture, NodeHealth::Lost);
        fixture.advance(600);
        turn(&mut fixture, NodeHealth::Reachable);
        fixture.advance(14);
        assert!(fixture.pod_names().contains(&name));
    }
    fixture.advance(1);
    assert!(!fixture.pod_names().contains(&name));
}

#[test]
fn lost_replicas_do_not_count_among_the_ten_finished_pods_that_are_kept() {
    let (mut fixture, _) = running(&REPLICA_SET.replace("{selector", "{replicas: 12, selector"));
    turn(&mut fixture, NodeHealth::Lost);
    fixture.advance(600);
    assert_eq!(fixture.pods().iter().filter(|pod| pod::is_lost(pod)).count(), 12);
}

#[test]
fn only_lost_replicas_go_with_their_node() {
    for (manifest, stays) in [(REPLICA_SET, false), (JOB, true), (POD, true)] {
        let (mut fixture, name) = running(manifest);
        turn(&mut fixture, NodeHealth::Lost);
        fixture.delete(&Key::new(Kind::Node, "", "n1"), None);
        fixture.settle();
        assert_eq!(fixture.pod_names().contains(&name), stays, "{manifest}");
    }
}

#[test]
fn a_pod_that_was_not_ready_also_says_that_its_node_is_silent() {
    let (mut fixture, name) = running(POD);
    fixture.run_unready(&name);
    turn(&mut fixture, NodeHealth::Unreachable);
    let waiting: Pod = fixture.get(&name);
    assert!(pod::is_node_silent(&waiting));
    assert_eq!(states(&waiting), ["running"]);
}
