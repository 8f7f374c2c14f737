//! Which volume a claim gets, and where its pods run.

use bosun_core::admission::volume_report;
use bosun_core::kinds::{persistent_volume, persistent_volume_claim, pod, storage_class};
use bosun_core::node_health::NodeHealth;
use bosun_core::state::Reason;
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::node::VolumeReport;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

const ROOM: [(&str, &str); 4] = [
    ("cpu", "8"),
    ("memory", "8Gi"),
    ("pods", "100"),
    ("ephemeral-storage", "10Gi"),
];

/// Two nodes, and the StorageClass that each cluster has.
pub(super) fn cluster() -> Fixture {
    cluster_with(1)
}

/// The same with the uids that follow from this seed.
pub(super) fn cluster_with(seed: u64) -> Fixture {
    let mut fixture = Fixture::new(seed);
    fixture.add_node("n1", &ROOM);
    fixture.add_node("n2", &ROOM);
    fixture.create(storage_class::built_in());
    fixture
}

pub(super) fn add_claim(fixture: &mut Fixture, name: &str, mode: &str, size: &str) {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}}, spec: {{accessModes: [{mode}], resources: \
         {{requests: {{storage: {size}}}}}}}}}"
    ));
    fixture.settle();
}

/// Creates a pod that uses a claim, and returns its node.
pub(super) fn add_pod(fixture: &mut Fixture, name: &str, claim: &str) -> String {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{containers: [{{name: a, image: x, volumeMounts: [{{name: v, \
         mountPath: /data}}]}}], volumes: [{{name: v, persistentVolumeClaim: {{claimName: {claim}}}}}]}}}}"
    ));
    fixture.settle();
    node_of(fixture, name)
}

pub(super) fn node_of(fixture: &Fixture, pod: &str) -> String {
    pod::spec(&fixture.get::<Pod>(pod)).node_name.clone()
}

pub(super) fn phase_of(fixture: &Fixture, claim: &str) -> String {
    let claim = fixture.get::<PersistentVolumeClaim>(claim);
    persistent_volume_claim::status(&claim).phase.clone()
}

/// The volume that a claim has.
pub(super) fn volume_of(fixture: &Fixture, claim: &str) -> PersistentVolume {
    let claim = fixture.get::<PersistentVolumeClaim>(claim);
    fixture.get(&persistent_volume_claim::spec(&claim).volume_name)
}

/// How large the volume of a claim is.
fn size_of(fixture: &Fixture, claim: &str) -> String {
    let claim = fixture.get::<PersistentVolumeClaim>(claim);
    persistent_volume_claim::status(&claim).capacity["storage"].to_string()
}

fn ask_for(fixture: &mut Fixture, claim: &str, size: &str) {
    fixture.update::<PersistentVolumeClaim>(claim, |claim| {
        let spec = claim.spec.get_or_insert_default();
        let resources = spec.resources.get_or_insert_default();
        resources.requests.insert("storage".into(), size.into());
    });
    fixture.settle();
}

pub(super) fn why_it_waits(fixture: &Fixture, name: &str) -> String {
    let pod = fixture.get::<Pod>(name);
    pod::condition(&pod, "PodScheduled").map_or_else(String::new, |condition| condition.message.clone())
}

#[test]
fn a_claim_gets_a_directory_where_its_first_pod_runs_and_later_pods_follow() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    assert_eq!(phase_of(&fixture, "data"), "Pending");
    let node = add_pod(&mut fixture, "first", "data");
    assert_eq!(phase_of(&fixture, "data"), "Bound");
    let volume = volume_of(&fixture, "data");
    assert_eq!(persistent_volume::only_node(&volume), Some(&*node));
    for name in ["second", "third", "fourth"] {
        assert_eq!(add_pod(&mut fixture, name, "data"), node, "{name}");
    }
    let report = VolumeReport {
        name: volume.metadata().name.clone(),
        uid: volume.metadata().uid.clone(),
        path: "/made/here".into(),
        ..VolumeReport::default()
    };
    let other = if node == "n1" { "n2" } else { "n1" };
    for (by, expected) in [(other, ""), (&*node, "/made/here"), (&*node, "/made/here")] {
        let plan = volume_report::report(&fixture.snapshot(), by, &report);
        fixture.execute(plan.writes).expect("nothing came in between");
        let volume = volume_of(&fixture, "data");
        let local = persistent_volume::source(&volume).and_then(|source| source.local.clone());
        assert_eq!(local.unwrap_or_default().path, expected, "by {by}");
    }
}

#[test]
fn a_pod_says_which_lost_node_it_waits_for_and_goes_on_with_a_new_claim() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    let node = add_pod(&mut fixture, "first", "data");
    fixture.run("first");
    fixture.set_node_health(&node, NodeHealth::Lost);
    fixture.settle();
    assert_eq!(add_pod(&mut fixture, "next", "data"), "");
    let message = why_it_waits(&fixture, "next");
    assert!(
        message.contains(&format!("waits for node {node}, which is not ready")),
        "{message}"
    );
    assert!(message.contains("bosun declare-off"), "{message}");
    fixture.declare_off(&node);
    fixture.set_node_health(&node, NodeHealth::Lost);
    let old = volume_of(&fixture, "data");
    fixture.delete(&Key::new(Kind::PersistentVolumeClaim, "default", "data"), None);
    fixture.settle();
    assert!(why_it_waits(&fixture, "next").contains("not found"));
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    let elsewhere = node_of(&fixture, "next");
    assert!(
        !elsewhere.is_empty() && elsewhere != node,
        "it is on {elsewhere:?}"
    );
    let kept = fixture.get::<PersistentVolume>(&old.metadata().name);
    assert_eq!(persistent_volume::status(&kept).phase, "Released");
    assert_eq!(
        persistent_volume::spec(&kept).persistent_volume_reclaim_policy,
        "Retain"
    );
}

#[test]
fn a_pod_says_which_cordoned_node_it_waits_for() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    let node = add_pod(&mut fixture, "first", "data");
    fixture.update::<Node>(&node, |node| {
        node.spec.get_or_insert_default().unschedulable = true;
    });
    assert_eq!(add_pod(&mut fixture, "next", "data"), "");
    let message = why_it_waits(&fixture, "next");
    assert!(
        message.contains(&format!("waits for node {node}, which is cordoned")),
        "{message}"
    );
}

#[test]
fn a_pod_does_not_wait_for_a_missing_claim_that_no_container_mounts() {
    let mut fixture = cluster();
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: old}, spec: {containers: [{name: a, image: x}], volumes: [{name: v, \
         persistentVolumeClaim: {claimName: data}}]}}",
    );
    fixture.settle();
    assert_ne!(node_of(&fixture, "old"), "");
}

#[test]
fn volumes_that_were_created_by_hand_are_chosen_by_class_mode_and_size() {
    let mut fixture = cluster();
    for (name, size, class) in [
        ("large", "9Gi", "manual"),
        ("small", "2Gi", "manual"),
        ("other", "2Gi", "x"),
    ] {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{capacity: {{storage: {size}}}, accessModes: \
             [ReadWriteMany], storageClassName: {class}, hostPath: {{path: /{name}}}}}}}"
        ));
    }
    for (name, mode, size, expected) in [
        ("d", "ReadWriteOnce", "1Gi", ""),
        ("a", "ReadWriteMany", "1Gi", "small"),
        ("b", "ReadWriteMany", "1Gi", "large"),
        ("c", "ReadWriteMany", "1Gi", ""),
    ] {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}}, spec: {{storageClassName: manual, accessModes: \
             [{mode}], resources: {{requests: {{storage: {size}}}}}}}}}"
        ));
        fixture.settle();
        let claim = fixture.get::<PersistentVolumeClaim>(name);
        assert_eq!(
            persistent_volume_claim::spec(&claim).volume_name,
            expected,
            "{name}"
        );
    }
    assert_eq!(add_pod(&mut fixture, "p", "c"), "");
    assert!(why_it_waits(&fixture, "p").contains("there is no StorageClass \"manual\""));
}

#[test]
fn the_disks_of_nodes_are_not_promised_twice() {
    let mut fixture = cluster();
    for name in ["a", "b", "c"] {
        add_claim(&mut fixture, name, "ReadWriteOnce", "6Gi");
    }
    let nodes = ["a", "b", "c"].map(|name| add_pod(&mut fixture, name, name));
    assert!(nodes[0] != nodes[1] && nodes[2].is_empty(), "{nodes:?}");
    assert!(why_it_waits(&fixture, "c").contains("did not have enough free storage"));
    for (size, expected) in [("9Gi", "9Gi"), ("99Gi", "9Gi")] {
        ask_for(&mut fixture, "a", size);
        assert_eq!(size_of(&fixture, "a"), expected);
    }
}

#[test]
fn the_pods_of_one_batch_do_not_share_the_same_free_space() {
    let mut fixture = cluster();
    fixture.apply(
        "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {replicas: 3, podManagementPolicy: Parallel, selector: \
         {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: x}]}}, volumeClaimTemplates: \
         [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 6Gi}}}}]}}",
    );
    fixture.settle();
    let mut nodes = ["db-0", "db-1", "db-2"].map(|name| node_of(&fixture, name));
    nodes.sort();
    assert_eq!(nodes, ["", "n1", "n2"]);
}

#[test]
fn a_claim_grows_as_soon_as_there_is_room_and_says_once_why_it_waits() {
    let mut fixture = Fixture::default();
    fixture.add_node("n1", &ROOM);
    fixture.create(storage_class::built_in());
    for (name, size) in [("a", "6Gi"), ("b", "3Gi")] {
        add_claim(&mut fixture, name, "ReadWriteOnce", size);
        add_pod(&mut fixture, name, name);
    }
    ask_for(&mut fixture, "a", "8Gi");
    fixture.change_leader();
    fixture.settle();
    assert_eq!(size_of(&fixture, "a"), "6Gi");

    let gone = volume_of(&fixture, "b");
    fixture.finish("b", 0);
    fixture.delete(&Key::new(Kind::PersistentVolumeClaim, "default", "b"), None);
    fixture.settle();
    let report = VolumeReport {
        name: gone.metadata().name.clone(),
        uid: gone.metadata().uid.clone(),
        ..VolumeReport::default()
    };
    let plan = volume_report::report(&fixture.snapshot(), "n1", &report);
    fixture.execute(plan.writes).expect("nothing came in between");
    fixture.settle();
    assert_eq!(size_of(&fixture, "a"), "8Gi");
    let mut said = fixture.reasons(Kind::PersistentVolumeClaim, "a");
    said.retain(|reason| *reason == "VolumeResizeFailed");
    assert_eq!(said.len(), 1);
}

#[test]
fn a_claim_for_one_pod_has_one_even_if_two_are_assigned_at_once() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOncePod", "1Gi");
    assert_ne!(add_pod(&mut fixture, "first", "data"), "");
    assert_eq!(add_pod(&mut fixture, "second", "data"), "");
    assert!(why_it_waits(&fixture, "second").contains("one pod at a time"));
    add_pod(&mut fixture, "third", "data");
    fixture.finish("first", 0);
    // Both are decided on a state in which nobody uses the claim.
    let snapshot = fixture.snapshot();
    let bindings = ["second", "third"].map(|name| {
        let keys = [Key::new(Kind::Pod, "default", name)];
        let mut plans = bosun_scheduler::schedule(&snapshot, &keys, fixture.now());
        plans.remove(0).1.writes
    });
    let [second, third] = bindings.map(|writes| fixture.execute(writes));
    assert!(second.is_ok());
    assert!(matches!(third.unwrap_err().reason, Reason::Conflict { .. }));
}
