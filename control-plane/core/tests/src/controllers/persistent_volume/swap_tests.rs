//! A claim has its old volume or a complete new one, wherever a restore or a move is interrupted.

use bosun_controllers::Controller as _;
use bosun_controllers::volume_swap::VolumeSwapController;
use bosun_core::kinds::persistent_volume_claim::{self, COMMAND, REPLACES};
use bosun_core::kinds::{persistent_volume, pod};
use bosun_core::node_health::NodeHealth;
use bosun_core::state::Write;
use bosun_core::volumes::{self, maintenance};
use bosun_core::{admission, problems};
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};
use bosun_proto::{Key, Kind, Resource};
use serde_json::json;

use super::claim_tests::{add_claim, add_pod, cluster, node_of, phase_of, volume_of};
use crate::Fixture;

pub(super) const INCOMING: &str = "data.incoming";
type Step = fn(&mut Fixture);
pub(super) const RESTORE: &[Step] = &[create_incoming, start_filler, finish_copy, ask, Fixture::stop_all];
pub(super) const MOVE: &[Step] = &[
    create_incoming,
    start_filler,
    ask,
    Fixture::stop_all,
    start_reader,
    finish_copy,
    Fixture::stop_all,
];

pub(super) fn key(claim: &str) -> Key {
    Key::new(Kind::PersistentVolumeClaim, "default", claim)
}

pub(super) fn uid(fixture: &Fixture, claim: &str) -> String {
    fixture.get::<PersistentVolumeClaim>(claim).metadata().uid.clone()
}

/// The claim `data` on n1, with the running pod `db-0` of a StatefulSet.
pub(super) fn database() -> Fixture {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOncePod", "1Gi");
    create_pod(&mut fixture, "name: first", "data", "n1");
    fixture.finish("first", 0);
    fixture.apply(
        "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: \
         {labels: {a: b}}, spec: {containers: [{name: a, image: x}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}}}",
    );
    fixture.settle();
    fixture.run("db-0");
    fixture
}

fn create_pod(fixture: &mut Fixture, metadata: &str, claim: &str, node: &str) {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{{metadata}}}, spec: {{nodeName: {node}, restartPolicy: Never, containers: [{{name: a, \
         image: x}}], volumes: [{{name: v, persistentVolumeClaim: {{claimName: {claim}}}}}]}}}}"
    ));
    fixture.settle();
}

fn start_own_pod(fixture: &mut Fixture, name: &str, claim: &str, node: &str) {
    let metadata = format!(
        "name: {name}, ownerReferences: [{{apiVersion: v1, kind: PersistentVolumeClaim, name: {INCOMING}, uid: '{}', controller: true, \
         blockOwnerDeletion: true}}]",
        uid(fixture, INCOMING)
    );
    create_pod(fixture, &metadata, claim, node);
    assert!(!pod::awaits_node_admission(&fixture.get::<Pod>(name)), "{name}");
    fixture.run(name);
}

fn create_incoming(fixture: &mut Fixture) {
    add_claim(fixture, INCOMING, "ReadWriteOncePod", "1Gi");
    let patch = json!({"metadata": {"annotations": {COMMAND: "bosun volume"}}});
    fixture
        .try_patch(&key(INCOMING), &patch, admission::update)
        .unwrap();
}

fn start_filler(fixture: &mut Fixture) {
    start_own_pod(fixture, INCOMING, INCOMING, "n2");
}

fn start_reader(fixture: &mut Fixture) {
    start_own_pod(fixture, "data.outgoing", "data", "n1");
}

fn finish_copy(fixture: &mut Fixture) {
    fixture.finish(INCOMING, 0);
}

fn ask(fixture: &mut Fixture) {
    let patch = json!({"metadata": {"annotations": {REPLACES: uid(fixture, "data")}}});
    fixture
        .try_patch(&key(INCOMING), &patch, admission::update)
        .unwrap();
}

fn abort(fixture: &mut Fixture) {
    fixture.delete(&key(INCOMING), Some("Foreground"));
}

pub(super) fn take(fixture: &mut Fixture, steps: &[Step]) {
    for step in steps {
        step(fixture);
        fixture.advance(2);
    }
}

pub(super) fn data_node(fixture: &Fixture) -> String {
    persistent_volume::only_node(&volume_of(fixture, "data"))
        .unwrap()
        .to_owned()
}

fn obstacle(fixture: &Fixture) -> String {
    let claim = fixture.get::<PersistentVolumeClaim>("data");
    maintenance::condition(&claim).map_or_else(String::new, |condition| condition.message.clone())
}

fn decide(fixture: &Fixture) -> Vec<Write> {
    VolumeSwapController
        .reconcile(&fixture.snapshot(), &key("data"), fixture.now())
        .writes
}

/// Nothing of the command is left, and the database runs with the data on this node.
fn check_ended_on(fixture: &Fixture, node: &str) {
    assert_eq!(data_node(fixture), node);
    assert_eq!(node_of(fixture, "db-0"), node);
    assert_eq!(obstacle(fixture), "");
    assert!(fixture.snapshot().get(&key(INCOMING)).is_none());
    assert_eq!(fixture.snapshot().count(Kind::Pod), 2);
    for node in ["n1", node] {
        assert!(volumes::removals(&fixture.snapshot(), node).is_empty());
    }
}

#[test]
fn after_each_step_a_command_can_go_on_or_be_undone() {
    for steps in [RESTORE, MOVE] {
        for done in 1..steps.len() {
            let undo: &[Step] = &[abort, Fixture::stop_all];
            for (rest, node) in [(&steps[done..], "n2"), (undo, "n1")] {
                let mut fixture = database();
                take(&mut fixture, &steps[..done]);
                fixture.restart_server();
                fixture.change_leader();
                fixture.advance(5);
                assert_eq!(data_node(&fixture), "n1", "after step {done}");
                take(&mut fixture, rest);
                check_ended_on(&fixture, node);
            }
        }
    }
}

#[test]
fn the_old_data_has_a_claim_that_a_quota_counts_and_each_directory_goes_with_its_claim() {
    let mut fixture = database();
    fixture.apply(
        "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {requests.storage: 2Gi}}}",
    );
    let volume = volume_of(&fixture, "data").key();
    take(&mut fixture, &MOVE[..1]);
    let old = maintenance::old_claim_name("data", &fixture.get::<PersistentVolumeClaim>(INCOMING));
    // No order for the incoming claim may match the new directory.
    let directories = [
        (old.as_str(), "n1", uid(&fixture, "data")),
        ("data", "n2", uid(&fixture, "data")),
    ];
    take(&mut fixture, &MOVE[1..]);
    assert_eq!(phase_of(&fixture, &old), "Bound");
    assert_eq!(volume_of(&fixture, &old).key(), volume);
    assert_eq!(fixture.snapshot().quota_left("default"), [0]);
    fixture.delete(&Key::new(Kind::StatefulSet, "default", "db"), None);
    for (claim, node, owner) in directories {
        fixture.delete(&key(claim), None);
        fixture.settle();
        take(&mut fixture, &[Fixture::stop_all]);
        fixture.advance(super::bin_tests::WEEK);
        assert_eq!(volumes::removals(&fixture.snapshot(), node)[0].claim_uid, owner);
    }
}

#[test]
fn the_new_volume_inherits_the_policy_retain() {
    let mut fixture = database();
    let patch = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
    fixture
        .try_patch(&volume_of(&fixture, "data").key(), &patch, admission::update)
        .unwrap();
    take(&mut fixture, RESTORE);
    check_ended_on(&fixture, "n2");
    assert_eq!(
        persistent_volume::spec(&volume_of(&fixture, "data")).persistent_volume_reclaim_policy,
        "Retain"
    );
}

#[test]
fn a_swap_that_was_decided_before_an_abort_fails() {
    let mut fixture = database();
    take(&mut fixture, &RESTORE[..4]);
    fixture.stop_all();
    let swap = decide(&fixture);
    assert!(swap.iter().any(|write| matches!(write, Write::Delete { .. })));
    abort(&mut fixture);
    fixture.execute(swap).unwrap_err();
    fixture.advance(2);
    check_ended_on(&fixture, "n1");
}

#[test]
fn a_pod_that_gets_its_node_while_the_maintenance_begins_stops_before_the_swap() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    add_claim(&mut fixture, INCOMING, "ReadWriteOnce", "1Gi");
    create_pod(&mut fixture, "name: first", "data", "n1");
    fixture.finish("first", 0);
    take(&mut fixture, &[start_filler, finish_copy]);
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: late}, spec: {containers: [{name: a, image: x}], volumes: [{name: v, \
         persistentVolumeClaim: {claimName: data}}]}}",
    );
    let late = [Key::new(Kind::Pod, "default", "late")];
    let (_, assignment) = bosun_scheduler::schedule(&fixture.snapshot(), &late, fixture.now()).remove(0);
    ask(&mut fixture);
    let beginning = decide(&fixture);
    fixture.must(assignment.writes);
    fixture.must(beginning);
    fixture.advance(2);
    assert_eq!(obstacle(&fixture), "pod late on node n1 has not stopped");
    take(&mut fixture, &[Fixture::stop_all]);
    assert_eq!(data_node(&fixture), "n2");
}

#[test]
fn a_maintenance_cannot_be_broken_and_shows_as_a_problem() {
    let mut fixture = database();
    take(&mut fixture, &MOVE[..4]);
    let patch = json!({"metadata": {"annotations": {REPLACES: null}}});
    let refusal = fixture
        .try_patch(&key(INCOMING), &patch, admission::update)
        .unwrap_err();
    assert!(refusal.contains("--abort"), "{refusal}");
    let snapshot = fixture.snapshot();
    for key in [key("data"), Key::new(Kind::StatefulSet, "default", "db")] {
        let problem = problems::of(&snapshot, snapshot.get(&key).unwrap(), fixture.now());
        assert!(format!("{problem:?}").contains("--abort"), "{problem:?}");
    }
}

#[test]
fn an_incomplete_unreachable_or_larger_copy_is_not_taken() {
    let failed: Step = |fixture| fixture.fail(INCOMING);
    let lost: Step = |fixture| {
        finish_copy(fixture);
        fixture.set_node_health("n2", NodeHealth::Lost);
    };
    let larger: Step = |fixture| {
        add_claim(fixture, INCOMING, "ReadWriteOncePod", "2Gi");
        finish_copy(fixture);
    };
    for (end, expected) in [
        (failed, "has not finished"),
        (lost, "is not ready"),
        (larger, "a larger request"),
    ] {
        let mut fixture = database();
        take(
            &mut fixture,
            &[create_incoming, start_filler, end, ask, Fixture::stop_all],
        );
        assert!(obstacle(&fixture).contains(expected), "{}", obstacle(&fixture));
        assert_eq!(data_node(&fixture), "n1");
    }
}

#[test]
fn a_dead_node_has_to_be_declared_off() {
    let mut fixture = database();
    fixture.set_node_health("n1", NodeHealth::Lost);
    take(&mut fixture, &RESTORE[..4]);
    fixture.advance(120);
    assert!(obstacle(&fixture).contains("bosun declare-off n1"));
    fixture.declare_off("n1");
    fixture.set_node_health("n1", NodeHealth::Lost);
    fixture.advance(30);
    check_ended_on(&fixture, "n2");
}

#[test]
fn a_claim_without_a_volume_gets_the_new_one_and_leaves_a_named_one_alone() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "other", "ReadWriteOncePod", "1Gi");
    add_pod(&mut fixture, "user", "other");
    let foreign = volume_of(&fixture, "other");
    add_claim(&mut fixture, "data", "ReadWriteOncePod", "1Gi");
    let patch = json!({"spec": {"volumeName": foreign.metadata().name}});
    fixture
        .try_patch(&key("data"), &patch, admission::update)
        .unwrap();
    take(&mut fixture, RESTORE);
    assert!(persistent_volume_claim::is_bound(&fixture.get("data")));
    assert_eq!(add_pod(&mut fixture, "next", "data"), "n2");
    assert_eq!(volume_of(&fixture, "other"), foreign);
}

#[test]
fn an_incoming_claim_of_another_namespace_has_no_effect() {
    let mut fixture = database();
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: other}}");
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {INCOMING}, namespace: other, annotations: {{{REPLACES}: '{}'}}}}, \
         spec: {{accessModes: [ReadWriteOncePod], resources: {{requests: {{storage: 1Gi}}}}}}}}",
        uid(&fixture, "data")
    ));
    fixture.advance(2);
    check_ended_on(&fixture, "n1");
}
