//! Each controller stops at the limit, says so once, and goes on when there is room.

use bosun_controllers::waiting_limit::MESSAGE;
use bosun_core::kinds::{deployment, pod};
use bosun_proto::apps_v1::{Deployment, StatefulSet};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind};

use crate::Fixture;

/// With this many bytes in its template, 22 pods of an owner may wait.
const LARGE: usize = 900_000;

/// `more` goes into the pod's spec.
fn template(name: &str, bytes: usize, more: &str) -> String {
    let word = "x".repeat(bytes);
    format!(
        "template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{{more} containers: [{{name: c, image: i, args: [{word}]}}]}}}}"
    )
}

fn apply_set(fixture: &mut Fixture, kind: &str, name: &str, spec: &str, template: &str) {
    fixture.apply(&format!(
        "{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: {name}}}, spec: {{{spec} selector: {{matchLabels: {{app: \
         {name}}}}}, {template}}}}}"
    ));
    fixture.settle();
}

fn apply_large(fixture: &mut Fixture, kind: &str, name: &str, spec: &str) {
    apply_set(fixture, kind, name, spec, &template(name, LARGE, ""));
}

/// How many pods have a node, and how many have none.
fn pods(fixture: &Fixture) -> (usize, usize) {
    let snapshot = fixture.snapshot();
    let waiting = snapshot.unassigned_pods().count();
    (snapshot.count(Kind::Pod) - waiting, waiting)
}

fn warnings(fixture: &Fixture, kind: Kind, name: &str) -> usize {
    let reasons = fixture.reasons(kind, name);
    reasons
        .iter()
        .filter(|reason| reason.starts_with("TooManyWaiting"))
        .count()
}

#[test]
fn a_deployment_of_a_million_large_pods_stops_says_so_and_uses_new_room() {
    let mut fixture = Fixture::default();
    apply_large(&mut fixture, "Deployment", "x", "replicas: 1000000,");
    assert_eq!(pods(&fixture), (0, 22));
    let failure = |fixture: &Fixture| {
        let status = fixture.get::<Deployment>("x").status.unwrap();
        deployment::condition(&status, "ReplicaFailure").map(|found| found.message.clone())
    };
    assert_eq!(failure(&fixture).as_deref(), Some(MESSAGE));
    fixture.add_node("n1", &[("pods", "30")]);
    fixture.settle();
    assert_eq!(pods(&fixture), (30, 22));
    fixture.update::<Deployment>("x", |it| it.spec.as_mut().unwrap().replicas = Some(30));
    fixture.settle();
    assert_eq!((pods(&fixture), failure(&fixture)), ((30, 0), None));
}

#[test]
fn small_pods_are_limited_by_their_number() {
    let mut fixture = Fixture::default();
    let template = template("x", 1, "restartPolicy: Never, schedulerName: other,");
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: x}}, spec: {{parallelism: 100000, {template}}}}}"
    ));
    fixture.advance(60);
    assert_eq!(
        (pods(&fixture), warnings(&fixture, Kind::Job, "x")),
        ((0, 5_000), 1)
    );
}

#[test]
fn pods_that_name_a_missing_node_wait_too() {
    let mut fixture = Fixture::default();
    let template = template("x", LARGE, "nodeName: none,");
    apply_set(&mut fixture, "ReplicaSet", "x", "replicas: 100,", &template);
    assert_eq!(fixture.snapshot().count(Kind::Pod), 22);
    assert_eq!(warnings(&fixture, Kind::ReplicaSet, "x"), 1);
}

#[test]
fn all_owners_share_a_limit_and_pods_that_fit_still_run() {
    let mut fixture = Fixture::default();
    for name in ["a", "b", "c", "d", "e", "f", "g"] {
        let template = template(name, LARGE, "nodeSelector: {disk: none},");
        apply_set(&mut fixture, "ReplicaSet", name, "replicas: 100,", &template);
    }
    assert_eq!(pods(&fixture), (0, 5 * 22 + 2));
    fixture.add_node("n1", &[("pods", "30")]);
    apply_set(
        &mut fixture,
        "ReplicaSet",
        "small",
        "replicas: 20,",
        &template("small", 1, ""),
    );
    assert_eq!(pods(&fixture), (20, 5 * 22 + 2));
    assert!(fixture.replica_set("small").status.unwrap().conditions.is_empty());
}

#[test]
fn a_daemon_set_stops_at_the_limit() {
    let mut fixture = Fixture::default();
    for number in 0..25 {
        fixture.add_node(&format!("n{number}"), &[("pods", "0")]);
    }
    apply_large(&mut fixture, "DaemonSet", "x", "");
    assert_eq!(
        (pods(&fixture), warnings(&fixture, Kind::DaemonSet, "x")),
        ((0, 22), 1)
    );
}

#[test]
fn the_claims_of_a_stateful_set_count_with_its_pods() {
    let mut fixture = Fixture::default();
    let claim = |number| {
        format!(
            "{{metadata: {{name: c{number}}}, spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1}}}}}}}}"
        )
    };
    let claims: Vec<_> = (0..99).map(claim).collect();
    let spec = format!(
        "replicas: 1000000, podManagementPolicy: Parallel, volumeClaimTemplates: [{}],",
        claims.join(", ")
    );
    apply_set(
        &mut fixture,
        "StatefulSet",
        "x",
        &spec,
        &template("x", 1, "schedulerName: other,"),
    );
    assert_eq!(
        (pods(&fixture), warnings(&fixture, Kind::StatefulSet, "x")),
        ((0, 50), 1)
    );
}

#[test]
fn a_stateful_set_that_is_held_back_deletes_the_pods_that_hold_it_back() {
    let mut fixture = Fixture::default();
    apply_large(
        &mut fixture,
        "StatefulSet",
        "x",
        "replicas: 100, podManagementPolicy: Parallel,",
    );
    assert_eq!(pods(&fixture), (0, 22));
    fixture.update::<StatefulSet>("x", |set| {
        set.spec.as_mut().unwrap().ordinals.get_or_insert_default().start = 500;
    });
    fixture.settle();
    let exists = |name| {
        fixture
            .snapshot()
            .get(&Key::new(Kind::Pod, "default", name))
            .is_some()
    };
    assert_eq!(
        (pods(&fixture), exists("x-0"), exists("x-521")),
        ((0, 22), false, true)
    );
}

#[test]
fn the_jobs_of_a_cron_job_do_not_pile_up_without_a_node() {
    let mut fixture = Fixture::default();
    let template = template("x", LARGE, "restartPolicy: Never,");
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: x}}, spec: {{schedule: '* * * * *', jobTemplate: {{spec: \
         {{{template}}}}}}}}}"
    ));
    fixture.advance(20 * 60);
    assert_eq!(
        (pods(&fixture), warnings(&fixture, Kind::CronJob, "x")),
        ((0, 11), 1)
    );
    fixture.add_node("n1", &[("pods", "30")]);
    fixture.advance(60);
    let snapshot = fixture.snapshot();
    let running = snapshot
        .all::<Pod>(None)
        .filter(|pod| !pod::spec(pod).node_name.is_empty());
    assert!(running.count() > 11, "it starts Jobs again");
}

#[test]
fn a_full_queue_keeps_out_neither_another_namespace_nor_a_gang() {
    let mut fixture = Fixture::default();
    let job = |metadata: &str, spec: &str| {
        let template = template("x", LARGE, "restartPolicy: Never,");
        format!("{{apiVersion: batch/v1, kind: Job, metadata: {{{metadata}}}, spec: {{{spec}, {template}}}}}")
    };
    for number in 0..6 {
        fixture.apply(&job(&format!("name: x{number}"), "parallelism: 99"));
    }
    fixture.settle();
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: b}}");
    fixture.apply(&job("name: y, namespace: b", "parallelism: 99"));
    fixture.settle();
    let waiting = fixture.snapshot().backlogs().get("b").unwrap().count();
    assert_eq!(waiting, 22);
    fixture.apply(&job(
        "name: gang",
        "parallelism: 4, scheduling: {schedulingPolicy: {gang: {}}}",
    ));
    fixture.settle();
    assert_eq!(fixture.pods_of(Kind::Job, "gang").len(), 4);
}
