//! How a ReadWriteOncePod claim passes from one pod to the next.

use super::attachment_tests::lose_n1;
use super::*;

const HIGH: &str = "priorityClassName: high";

/// The pod `user` runs on n1 with the claim `data`.
fn cluster_with_user() -> Fixture {
    let mut fixture = cluster();
    fixture.apply(
        "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 1000}",
    );
    add_claim(&mut fixture, "data", "now", "ReadWriteOncePod");
    provision(&mut fixture, "data", &NODES);
    add_pod(&mut fixture, "user", "data", "nodeSelector: {zone: n1}");
    fixture.run("user");
    fixture
}

fn is_preempted(fixture: &Fixture) -> bool {
    fixture.reasons(Kind::Pod, "user").contains(&"Preempted")
}

fn nominated(fixture: &Fixture) -> Vec<String> {
    let snapshot = fixture.snapshot();
    snapshot
        .nominated_pods()
        .map(|pod| pod.metadata().name.clone())
        .collect()
}

#[test]
fn the_user_is_preempted_only_for_a_higher_pod_that_can_run_on_its_node() {
    for (spec, expected) in [
        (HIGH, true),
        ("priority: 1", true),
        ("", false),
        ("priority: 1, preemptionPolicy: Never", false),
        ("priority: 1, nodeSelector: {zone: n2}", false),
        ("priority: 1, nodeName: n1", false),
    ] {
        let mut fixture = cluster_with_user();
        add_pod(&mut fixture, "next", "data", spec);
        assert_eq!(is_preempted(&fixture), expected, "{spec}");
        assert_waits(&fixture, "next", "one pod at a time");
    }
}

#[test]
fn the_user_is_not_preempted_for_a_pod_that_lacks_another_claim() {
    let mut fixture = cluster_with_user();
    add_claim(&mut fixture, "unbound", "now", "ReadWriteOnce");
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: next}, spec: {priority: 1, containers: [{name: a, image: x}], volumes: [\
         {name: a, persistentVolumeClaim: {claimName: data}}, {name: b, persistentVolumeClaim: {claimName: unbound}}]}}",
    );
    fixture.settle();
    assert!(!is_preempted(&fixture));
}

#[test]
fn the_users_of_two_claims_are_preempted_only_if_they_share_a_node() {
    for (node, expected) in [("n1", true), ("n2", false)] {
        let mut fixture = cluster_with_user();
        add_claim(&mut fixture, "logs", "now", "ReadWriteOncePod");
        provision(&mut fixture, "logs", &NODES);
        add_pod(
            &mut fixture,
            "logger",
            "logs",
            &format!("nodeSelector: {{zone: {node}}}"),
        );
        fixture.run("logger");
        fixture.apply(
            "{apiVersion: v1, kind: Pod, metadata: {name: next}, spec: {priority: 1, containers: [{name: a, image: x}], volumes: [\
             {name: a, persistentVolumeClaim: {claimName: data}}, {name: b, persistentVolumeClaim: {claimName: logs}}]}}",
        );
        fixture.settle();
        let preempted =
            ["user", "logger"].map(|name| fixture.reasons(Kind::Pod, name).contains(&"Preempted"));
        assert_eq!(preempted, [expected; 2], "{node}");
    }
}

#[test]
fn the_preemptor_keeps_its_turn_and_starts_only_after_the_release() {
    let mut fixture = cluster_with_user();
    create_pod(&mut fixture, "next", "data", HIGH);
    add_pod(&mut fixture, "other", "data", HIGH);
    add_pod(&mut fixture, "replacement", "data", "nodeName: n1");
    assert_eq!(nominated(&fixture), ["next"]);
    fixture.stop("user");
    fixture.advance(100);
    assert_waits(&fixture, "next", "is being released by node n1");
    assert_eq!(nominated(&fixture), ["next"]);
    release(&mut fixture, "n1");
    assert_ne!(node_of(&fixture, "next"), "");
    assert!(pod::awaits_node_admission(&fixture.get::<Pod>("replacement")));
}

#[test]
fn the_preemptor_waits_for_proof_if_the_node_of_the_user_is_lost() {
    let mut fixture = cluster_with_user();
    add_pod(&mut fixture, "next", "data", HIGH);
    lose_n1(&mut fixture);
    fixture.advance(600);
    lose_n1(&mut fixture);
    assert_eq!(node_of(&fixture, "next"), "");
    fixture.declare_off("n1");
    // The monitor ends the user in one round, and fences the idle holder in the next.
    lose_n1(&mut fixture);
    lose_n1(&mut fixture);
    assert_eq!(node_of(&fixture, "next"), "n2");
}

#[test]
fn pods_that_name_the_node_fail_to_mount_and_then_take_turns() {
    let mut fixture = cluster_with_user();
    let names = ["second", "third"];
    for name in names {
        add_pod(&mut fixture, name, "data", "nodeName: n1");
        assert_eq!(
            fixture.reasons(Kind::Pod, name),
            ["FailedScheduling", "FailedMount"]
        );
        let waiting = fixture.get::<Pod>(name);
        let state = pod::status(&waiting).container_statuses[0].state.clone().unwrap();
        assert_eq!(state.waiting.unwrap().reason, "ContainerCreating");
    }
    fixture.fail("user");
    release(&mut fixture, "n1");
    let waits = names.map(|name| pod::awaits_node_admission(&fixture.get::<Pod>(name)));
    assert_eq!(waits, [false, true]);
}
