//! A new claim takes the place of one that was deleted while a pod used it.

use bosun_core::kinds::pod;
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes;
use bosun_core::volumes::bin::UNDELETE;
use bosun_proto::core_v1::{Namespace, PersistentVolumeClaim, Pod};
use bosun_proto::node::VolumeDirectory;
use bosun_proto::{Key, Kind, Resource};

use super::bin_tests::{attention, bin, delete, volume_name};
use super::claim_tests::{add_claim, add_pod, cluster, phase_of, volume_of};
use super::generation_tests::{annotate, directory, obstacle, report};
use super::swap_tests::{database, key, uid};

#[test]
fn a_claim_that_is_deleted_in_use_needs_attention_until_a_new_one_replaces_it() {
    let mut fixture = database();
    let before = (uid(&fixture, "data"), volume_name(&fixture, "data"));
    delete(&mut fixture, &key("data"));
    assert!(attention(&fixture).contains("DeletedInUse"));
    annotate(&mut fixture, "data", UNDELETE, "true");
    let claim = fixture.get::<PersistentVolumeClaim>("data").metadata.unwrap();
    assert!(
        claim.uid != before.0
            && claim.deletion_timestamp.is_none()
            && !claim.annotations.contains_key(UNDELETE)
    );
    assert_eq!(
        (phase_of(&fixture, "data"), volume_name(&fixture, "data")),
        ("Bound".into(), before.1)
    );
    assert_eq!(volumes::directory_owner(&volume_of(&fixture, "data")), before.0);
    assert!(pod::is_healthy(&fixture.get::<Pod>("db-0")));
    assert_eq!(attention(&fixture), "");
}

#[test]
fn a_claim_whose_pods_end_is_no_problem_and_no_rescue_holds_a_namespace() {
    let mut fixture = database();
    delete(&mut fixture, &Key::new(Kind::StatefulSet, "default", "db"));
    delete(&mut fixture, &key("data"));
    assert_eq!(attention(&fixture), "");

    let mut ending = fixture.get::<Namespace>("default");
    ending.metadata_mut().deletion_timestamp = Some(fixture.now());
    let stored = fixture.snapshot().get(&ending.key()).unwrap().clone();
    fixture.must(vec![Write::replace(&stored, ending)]);
    annotate(&mut fixture, "data", UNDELETE, "true");
    fixture.stop_all();
    fixture.advance(2);
    assert_eq!(bin(&fixture).len(), 1);
}

#[test]
fn the_rescue_of_shared_storage_waits_for_its_pods() {
    let mut fixture = cluster();
    fixture.apply(
        "{apiVersion: v1, kind: PersistentVolume, metadata: {name: export}, spec: {accessModes: [ReadWriteMany], storageClassName: local, \
         capacity: {storage: 1Gi}, nfs: {server: files.example, path: /data}}}",
    );
    add_claim(&mut fixture, "data", "ReadWriteMany", "1Gi");
    add_pod(&mut fixture, "user", "data");
    fixture.run("user");
    let before = uid(&fixture, "data");
    delete(&mut fixture, &key("data"));
    annotate(&mut fixture, "data", UNDELETE, "true");
    assert_eq!(uid(&fixture, "data"), before);
    fixture.stop_all();
    fixture.advance(3);
    assert_ne!(uid(&fixture, "data"), before);
    assert_eq!(volume_name(&fixture, "data"), "export");
}

#[test]
fn a_restore_rescues_a_deleted_claim_and_still_finds_its_later_data() {
    let mut fixture = database();
    let own = directory(&fixture);
    delete(&mut fixture, &key("data"));
    let backup = fixture.backup();
    // The lost cluster has rescued the claim, and then moved it.
    let moved = VolumeDirectory {
        name: "pvc-moved".into(),
        claim_uid: "rescued".into(),
        generation: fixture.now().seconds.unsigned_abs() + 5,
        ..own.clone()
    };
    fixture.advance(10);
    fixture.restore(&backup);
    fixture.advance(2);
    assert!(uid(&fixture, "data") != own.claim_uid && volume_name(&fixture, "data") == own.name);
    report(&mut fixture, "n1", &[&own]);
    report(&mut fixture, "n2", &[&moved]);
    assert!(obstacle(&fixture, "data").contains("node n2 has later data"));
}

#[test]
fn a_restored_deletion_of_a_namespace_puts_no_later_data_into_the_bin() {
    for is_later in [false, true] {
        let mut fixture = database();
        let mut label = directory(&fixture);
        // The lost cluster has taken the claim out of the bin.
        label.generation += u64::from(is_later);
        let mut ending = fixture.get::<Namespace>("default");
        ending.metadata_mut().deletion_timestamp = Some(fixture.now());
        let stored = fixture.snapshot().get(&ending.key()).unwrap().clone();
        fixture.must(vec![Write::replace(&stored, ending)]);
        fixture.restore(&fixture.backup());
        report(&mut fixture, "n1", &[&label]);
        report(&mut fixture, "n2", &[]);
        fixture.stop_all();
        fixture.advance(5);
        assert_eq!(fixture.snapshot().count(Kind::PersistentVolumeClaim), 0);
        assert_eq!(bin(&fixture).is_empty(), is_later);
        assert_eq!(attention(&fixture).contains("UnclaimedDirectory"), is_later);
    }
}

#[test]
fn a_restore_rescues_only_the_deleted_claims_of_people() {
    for (metadata, is_deleted, expected) in [
        ("labels: {}", true, true),
        ("labels: {}", false, false),
        (
            "annotations: {bosun.dev/command: bosun volume move data}",
            true,
            false,
        ),
        (
            "ownerReferences: [{apiVersion: v1, kind: Pod, name: db-0, uid: a}]",
            true,
            false,
        ),
    ] {
        let mut fixture = database();
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: other, {metadata}}}, \
             spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}}}"
        ));
        if is_deleted {
            fixture.delete(&key("other"), Some("Background"));
        }
        let restored = Snapshot::decode_backup(&mut &fixture.backup()[..]).unwrap();
        let claim = restored.find_key::<PersistentVolumeClaim>(&key("other")).unwrap();
        assert_eq!(
            claim.metadata().annotations.contains_key(UNDELETE),
            expected,
            "{metadata}"
        );
    }
}
