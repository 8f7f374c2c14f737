//! A node leaves without losing data, and within the budgets of its pods.

use bosun_core::admission::drain::DrainOptions;
use bosun_core::admission::node_leave::{self, LeaveStep};
use bosun_core::kinds::storage_class;
use bosun_core::node_health::NodeHealth;
use bosun_proto::core_v1::Node;
use bosun_proto::{Key, Kind};

use crate::Fixture;

const ROOM: [(&str, &str); 4] = [
    ("cpu", "8"),
    ("memory", "8Gi"),
    ("pods", "9"),
    ("ephemeral-storage", "9Gi"),
];

/// Takes the steps that are possible, and returns what the next one waits for.
fn go_on(fixture: &mut Fixture, is_drained: bool) -> Option<String> {
    loop {
        let snapshot = fixture.snapshot();
        let node = snapshot.find::<Node>("", "n1")?;
        let step = if is_drained {
            node_leave::remove(&snapshot, node, fixture.now())
        } else {
            node_leave::drain(&snapshot, node, DrainOptions::default(), fixture.now())
        };
        match step {
            LeaveStep::Write(writes) => fixture.must(writes),
            LeaveStep::Wait(awaited) => return Some(awaited),
            LeaveStep::Done => return None,
        }
    }
}

#[test]
fn claims_and_pods_that_would_be_lost_keep_a_node() {
    let mut fixture = Fixture::default();
    fixture.add_node("n1", &ROOM);
    fixture.create(storage_class::built_in());
    fixture.apply(
        "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: lone}, spec: {containers: [{name: a, image: x}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}",
    );
    fixture.settle();
    let obstacles = |fixture: &Fixture, node, force| {
        let options = DrainOptions {
            force,
            ..DrainOptions::default()
        };
        node_leave::obstacles(&fixture.snapshot(), node, options, fixture.now()).join("\n")
    };
    assert_eq!(obstacles(&fixture, "n2", false), "");
    assert!(obstacles(&fixture, "n1", false).contains("add --force"));
    let forced = obstacles(&fixture, "n1", true);
    assert!(
        forced.contains("volume move data") && !forced.contains("--force"),
        "{forced}"
    );
    fixture.finish("lone", 0);
    fixture.delete(&Key::new(Kind::Pod, "default", "lone"), None);
    fixture.delete(&Key::new(Kind::PersistentVolumeClaim, "default", "data"), None);
    fixture.stop_all();
    fixture.settle();
    assert_eq!(obstacles(&fixture, "n1", false), "");
}

#[test]
fn a_node_is_drained_within_budgets_and_deleted_once_nothing_may_run() {
    let mut fixture = Fixture::default();
    fixture.add_node("n1", &ROOM);
    fixture.apply(
        "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}},
 spec: {containers: [{name: a, image: x}]}}}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: db}, spec: {minAvailable: 1, selector: {matchLabels: {a: b}}}}",
    );
    fixture.settle();
    fixture.run("db-0");
    fixture.settle();
    assert!(
        go_on(&mut fixture, false)
            .unwrap()
            .contains("needs 1 healthy pods")
    );
    fixture.delete(&Key::new(Kind::PodDisruptionBudget, "default", "db"), None);
    assert!(go_on(&mut fixture, false).unwrap().contains("has not ended"));

    assert!(go_on(&mut fixture, true).is_some(), "its pod may still run");
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    assert!(go_on(&mut fixture, true).is_some(), "its lease may still last");
    fixture.set_node_health("n1", NodeHealth::Lost);
    assert_eq!(go_on(&mut fixture, false), None);
    assert_eq!(go_on(&mut fixture, true), None);
    assert_eq!(fixture.snapshot().count(Kind::Node), 0);
}
