//! Data is deleted only after its claim was deleted, and if its policy says so.

use bosun_controllers::Controller as _;
use bosun_controllers::persistent_volume::PersistentVolumeController;
use bosun_core::admission::volume_report;
use bosun_core::kinds::persistent_volume;
use bosun_core::node_health::NodeHealth;
use bosun_core::state::Reason;
use bosun_core::volumes;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::node::{VolumeRemoval, VolumeReport};
use bosun_proto::{Key, Kind, Object, Resource};

use super::bin_tests::WEEK;
use super::claim_tests::{add_claim, add_pod, cluster, cluster_with, phase_of, volume_of};
use crate::Fixture;

fn claim_key(name: &str) -> Key {
    Key::new(Kind::PersistentVolumeClaim, "default", name)
}

/// The directories that agents are told to remove.
fn removals(fixture: &Fixture) -> Vec<VolumeRemoval> {
    let snapshot = fixture.snapshot();
    let of_nodes = ["n1", "n2"].map(|node| volumes::removals(&snapshot, node));
    of_nodes.concat()
}

/// A claim whose pod has finished, and its volume.
fn used_claim(fixture: &mut Fixture) -> (PersistentVolume, String) {
    add_claim(fixture, "data", "ReadWriteOnce", "1Gi");
    let node = add_pod(fixture, "user", "data");
    fixture.finish("user", 0);
    fixture.settle();
    (volume_of(fixture, "data"), node)
}

/// Creates a claim that wants this volume.
fn add_claim_for(fixture: &mut Fixture, claim: &str, volume: &str) {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {claim}}}, spec: {{volumeName: {volume}, accessModes: \
         [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}}}"
    ));
    fixture.settle();
}

fn set_policy(fixture: &mut Fixture, volume: &PersistentVolume, policy: &str) {
    fixture.update::<PersistentVolume>(&volume.metadata().name, |volume| {
        let spec = volume.spec.get_or_insert_default();
        spec.persistent_volume_reclaim_policy = policy.into();
    });
    fixture.settle();
}

/// Deletes the claim; phase and policy of the volume after the time of the bin, and how many directories are to be removed.
fn delete_claim(fixture: &mut Fixture, volume: &PersistentVolume) -> (String, String, usize) {
    fixture.delete(&claim_key("data"), None);
    fixture.settle();
    fixture.advance(WEEK);
    let volume = fixture.get::<PersistentVolume>(&volume.metadata().name);
    let policy = &persistent_volume::spec(&volume).persistent_volume_reclaim_policy;
    let phase = &persistent_volume::status(&volume).phase;
    (phase.clone(), policy.clone(), removals(fixture).len())
}

#[test]
fn the_directory_goes_after_the_claim_and_the_volume_after_the_directory() {
    let mut fixture = cluster();
    let (volume, node) = used_claim(&mut fixture);
    assert!(removals(&fixture).is_empty());
    let released = ("Released".to_owned(), "Delete".to_owned(), 1);
    assert_eq!(delete_claim(&mut fixture, &volume), released);
    let report = VolumeReport {
        name: volume.metadata().name.clone(),
        uid: volume.metadata().uid.clone(),
        ..VolumeReport::default()
    };
    let other = if node == "n1" { "n2" } else { "n1" };
    for (by, left) in [(other, 1), (&*node, 0)] {
        let plan = volume_report::report(&fixture.snapshot(), by, &report);
        fixture.execute(plan.writes).expect("nothing came in between");
        fixture.settle();
        assert_eq!(fixture.snapshot().count(Kind::PersistentVolume), left, "by {by}");
    }
}

#[test]
fn a_claim_stays_while_a_pod_uses_it_and_gets_no_new_pods() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    add_pod(&mut fixture, "user", "data");
    fixture.delete(&claim_key("data"), None);
    fixture.settle();
    assert_eq!(phase_of(&fixture, "data"), "Bound");
    assert_eq!(add_pod(&mut fixture, "late", "data"), "");
    assert!(removals(&fixture).is_empty());
    fixture.finish("user", 0);
    fixture.settle();
    assert!(fixture.snapshot().get(&claim_key("data")).is_none());
    fixture.advance(WEEK);
    assert_eq!(removals(&fixture).len(), 1);
}

/// The race that the version of the claim in the transaction prevents.
#[test]
fn no_pod_gets_a_node_with_a_claim_that_was_deleted_meanwhile() {
    let mut fixture = cluster();
    used_claim(&mut fixture);
    let late = "{apiVersion: v1, kind: Pod, metadata: {name: late}, spec: {containers: [{name: a, image: x}], volumes: [{name: v, \
                persistentVolumeClaim: {claimName: data}}]}}";
    fixture.apply(late);
    let keys = [Key::new(Kind::Pod, "default", "late")];
    let plan = bosun_scheduler::schedule(&fixture.snapshot(), &keys, fixture.now())
        .remove(0)
        .1;
    assert!(plan.writes.len() > 1);
    fixture.delete(&claim_key("data"), None);
    let refused = fixture.execute(plan.writes).unwrap_err();
    assert_eq!(refused.key, claim_key("data"));
    assert!(matches!(refused.reason, Reason::Conflict { .. }), "{refused:?}");
}

#[test]
fn a_claim_that_is_created_again_gets_another_volume() {
    let mut fixture = cluster();
    let (old, _) = used_claim(&mut fixture);
    delete_claim(&mut fixture, &old);
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    add_pod(&mut fixture, "next", "data");
    let new = volume_of(&fixture, "data");
    assert_ne!(new.metadata().name, old.metadata().name);
    let removals = removals(&fixture);
    assert!(removals.iter().all(|removal| removal.name == old.metadata().name));
    assert_eq!(removals.len(), 1);
}

#[test]
fn data_stays_if_its_policy_or_its_node_says_so() {
    let retained = ("Released".to_owned(), "Retain".to_owned(), 0);

    let mut fixture = cluster();
    let (volume, _) = used_claim(&mut fixture);
    set_policy(&mut fixture, &volume, "Retain");
    assert_eq!(delete_claim(&mut fixture, &volume), retained);

    let mut fixture = cluster();
    let (volume, node) = used_claim(&mut fixture);
    fixture.set_node_health(&node, NodeHealth::Lost);
    fixture.settle();
    assert_eq!(delete_claim(&mut fixture, &volume), retained);
    // Somebody who knows that nobody misses the data can still delete it.
    set_policy(&mut fixture, &volume, "Delete");
    assert_eq!(removals(&fixture).len(), 1);
}

/// A leader may end between the two decisions.
#[test]
fn data_stays_although_its_lost_node_is_back_when_the_volume_has_its_turn() {
    let mut fixture = cluster();
    let (volume, node) = used_claim(&mut fixture);
    fixture.set_node_health(&node, NodeHealth::Lost);
    fixture.settle();
    fixture.delete(&claim_key("data"), None);
    let snapshot = fixture.snapshot();
    let plan = PersistentVolumeController.reconcile(&snapshot, &claim_key("data"), fixture.now());
    fixture.execute(plan.writes).expect("nothing came in between");
    assert!(fixture.snapshot().get(&claim_key("data")).is_none());
    fixture.set_node_health(&node, NodeHealth::Reachable);
    fixture.settle();
    let volume = fixture.get::<PersistentVolume>(&volume.metadata().name);
    assert_eq!(persistent_volume::status(&volume).phase, "Released");
    assert!(removals(&fixture).is_empty());
}

#[test]
fn data_stays_while_another_claim_wants_it() {
    let mut fixture = cluster();
    let (volume, _) = used_claim(&mut fixture);
    add_claim_for(&mut fixture, "again", &volume.metadata().name);
    assert_eq!(phase_of(&fixture, "again"), "Pending");
    let retained = ("Released".to_owned(), "Retain".to_owned(), 0);
    assert_eq!(delete_claim(&mut fixture, &volume), retained);
    set_policy(&mut fixture, &volume, "Delete");
    assert!(removals(&fixture).is_empty());
    fixture.delete(&claim_key("again"), None);
    fixture.settle();
    set_policy(&mut fixture, &volume, "Delete");
    assert_eq!(removals(&fixture).len(), 1);
}

#[test]
fn another_claim_can_get_data_that_stayed() {
    let mut fixture = cluster();
    let (volume, node) = used_claim(&mut fixture);
    let name = &volume.metadata().name;
    set_policy(&mut fixture, &volume, "Retain");
    delete_claim(&mut fixture, &volume);
    fixture.update::<PersistentVolume>(name, |volume| {
        volume.spec.get_or_insert_default().claim_ref = None;
    });
    add_claim_for(&mut fixture, "again", name);
    assert_eq!(add_pod(&mut fixture, "next", "again"), node);
    assert_eq!(volume_of(&fixture, "again").metadata().name, *name);
}

/// A saved manifest names the uid of a claim that this cluster has never had.
#[test]
fn a_volume_that_is_created_from_a_saved_manifest_keeps_its_data() {
    let mut fixture = cluster();
    let (saved, _) = used_claim(&mut fixture);
    let mut restored = cluster_with(2);
    let mut saved = Object::from(saved);
    saved.metadata_mut().resource_version.clear();
    restored.create(saved.clone());
    restored.settle();
    let volume = restored.get::<PersistentVolume>(&saved.metadata().name);
    assert_eq!(persistent_volume::status(&volume).phase, "Released");
    assert_eq!(
        persistent_volume::spec(&volume).persistent_volume_reclaim_policy,
        "Retain"
    );
    assert!(removals(&restored).is_empty());
}

#[test]
fn the_volumes_of_a_removed_node_go_without_its_agent() {
    let mut fixture = cluster();
    let (volume, node) = used_claim(&mut fixture);
    assert_eq!(delete_claim(&mut fixture, &volume).2, 1);
    fixture.delete(&Key::new(Kind::Pod, "default", "user"), None);
    fixture.delete(&Key::new(Kind::Node, "", &node), None);
    fixture.settle();
    assert_eq!(fixture.snapshot().count(Kind::PersistentVolume), 0);
    assert!(
        fixture
            .snapshot()
            .all::<PersistentVolumeClaim>(None)
            .next()
            .is_none()
    );
    assert!(fixture.snapshot().all::<Pod>(None).next().is_none());
}
