//! Registration, provisioning, topology and the reclaim policy.

use bosun_core::kinds::{self, csi_node, persistent_volume, persistent_volume_claim};
use bosun_core::node_health::NodeHealth;
use bosun_core::state::Write;
use bosun_core::volumes::provisioning::SELECTED_NODE;
use bosun_proto::core_v1::{Node, PersistentVolume};
use bosun_proto::storage_v1::CsiNode;

use super::*;
use crate::migration_tests::migrate_from;

const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";

fn annotation(fixture: &Fixture, claim: &str, name: &str) -> String {
    let claim = fixture.get::<PersistentVolumeClaim>(claim);
    claim
        .metadata()
        .annotations
        .get(name)
        .cloned()
        .unwrap_or_default()
}

#[test]
fn a_driver_labels_its_node_but_neither_overwrites_a_label_nor_claims_trust() {
    let mut fixture = cluster();
    let before = fixture.snapshot().version();
    register(&mut fixture, "n1", &[driver("zone", "n1")]);
    assert_eq!(
        fixture.snapshot().version(),
        before,
        "a repeated report writes nothing"
    );
    assert_eq!(
        csi_node::drivers(&fixture.get::<CsiNode>("n1"))[0].node_id,
        "id-n1"
    );
    let labels = fixture.get::<Node>("n1").metadata().labels.clone();
    for (label, why) in [
        ("zone", "the Node has the value \"n1\""),
        ("node-restriction.kubernetes.io/trusted", "agents may not set it"),
        ("a b", "topologyKeys"),
    ] {
        let notes = register(&mut fixture, "n1", &[driver(label, "other")]);
        assert!(notes[0].message.contains(why), "{notes:?}");
        assert_eq!(csi_node::drivers(&fixture.get::<CsiNode>("n1")), []);
        assert_eq!(fixture.get::<Node>("n1").metadata().labels, labels);
    }
    fixture.delete(&Key::new(Kind::Node, "", "n2"), None);
    fixture.settle();
    assert_eq!(fixture.snapshot().count(Kind::CsiNode), 1);
}

#[test]
fn an_immediate_claim_asks_its_provisioner_and_its_pod_follows_the_volume() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "now", "ReadWriteOnce");
    assert_eq!(annotation(&fixture, "data", PROVISIONER), DRIVER);
    add_pod(&mut fixture, "db", "data", "");
    assert_waits(&fixture, "db", "check that the provisioner runs");
    provision(&mut fixture, "data", &["n2"]);
    assert_eq!(node_of(&fixture, "db"), "n2");
}

#[test]
fn pods_that_wait_for_volumes_count_on_their_nodes() {
    let apart = "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: \
                 [{topologyKey: zone, labelSelector: {matchLabels: {app: db}}}]}}";
    let mut fixture = cluster();
    for name in ["a", "b", "c"] {
        add_claim(&mut fixture, name, "late", "ReadWriteOnce");
        add_pod(&mut fixture, name, name, apart);
        fixture.change_leader();
    }
    assert_waits(&fixture, "c", "anti-affinity");
    assert_eq!(annotation(&fixture, "c", PROVISIONER), "");
    for name in ["b", "a"] {
        assert_waits(&fixture, name, "external provisioner");
        assert_eq!(annotation(&fixture, name, PROVISIONER), DRIVER);
        let selected = annotation(&fixture, name, SELECTED_NODE);
        provision(&mut fixture, name, &[&selected]);
        assert_eq!(node_of(&fixture, name), selected);
    }
}

#[test]
fn another_node_is_selected_when_the_provisioner_gives_up_or_the_node_dies() {
    let mut fixture = cluster();
    let claim = add_claim(&mut fixture, "data", "late", "ReadWriteOnce");
    add_pod(&mut fixture, "db", "data", "");
    let first = annotation(&fixture, "data", SELECTED_NODE);
    let node = Key::new(Kind::Node, "", &first);
    patch(&mut fixture, &node, &json!({"spec": {"unschedulable": true}}));
    assert_eq!(annotation(&fixture, "data", SELECTED_NODE), first);
    patch(
        &mut fixture,
        &claim,
        &json!({"metadata": {"annotations": {SELECTED_NODE: null}}}),
    );
    let second = annotation(&fixture, "data", SELECTED_NODE);
    assert!(NODES.contains(&second.as_str()) && second != first, "{second}");
    patch(&mut fixture, &node, &json!({"spec": {"unschedulable": false}}));
    fixture.set_node_health(&second, NodeHealth::Lost);
    fixture.settle();
    assert_eq!(annotation(&fixture, "data", SELECTED_NODE), first);
}

#[test]
fn a_volume_from_hand_still_serves_a_claim_whose_provisioner_never_comes() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "late", "ReadWriteOnce");
    add_pod(&mut fixture, "db", "data", "");
    fixture.apply(
        "{apiVersion: v1, kind: PersistentVolume, metadata: {name: disk}, \
         spec: {storageClassName: late, accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /data}}}",
    );
    fixture.settle();
    assert_eq!(
        persistent_volume_claim::spec(&fixture.get("data")).volume_name,
        "disk"
    );
    assert_ne!(node_of(&fixture, "db"), "");
}

#[test]
fn pods_wait_for_a_node_with_the_driver_and_an_agent_that_calls_it() {
    let mut fixture = cluster();
    register(&mut fixture, "n1", &[]);
    set_status(
        &mut fixture,
        &Key::new(Kind::Node, "", "n2"),
        &json!({"declaredFeatures": ["other"]}),
    );
    for (name, more) in [("free", ""), ("named", "nodeName: n1")] {
        add_claim(&mut fixture, name, "late", "ReadWriteOnce");
        add_pod(&mut fixture, name, name, more);
        assert_waits(&fixture, name, "didn't have the CSI driver");
    }
    register(&mut fixture, "n1", &[driver("zone", "n1")]);
    for name in ["free", "named"] {
        assert_eq!(annotation(&fixture, name, SELECTED_NODE), "n1");
        provision(&mut fixture, name, &NODES);
    }
    assert_eq!(attachments(&fixture), "n1 attaching, n1 attaching");
}

#[test]
fn a_volume_that_was_promised_retain_gets_it_until_somebody_chooses_delete() {
    let policy = |fixture: &Fixture| {
        persistent_volume::spec(&fixture.get("data"))
            .persistent_volume_reclaim_policy
            .clone()
    };
    let mut fixture = cluster();
    let claim = add_claim(&mut fixture, "data", "now", "ReadWriteOnce");
    let key = provision(&mut fixture, "data", &NODES);
    patch(&mut fixture, &key, &json!({"metadata": {"annotations": null}}));
    assert_eq!(policy(&fixture), "Delete");

    let stored = fixture.get::<PersistentVolume>("data");
    let mut as_in_old_release = stored.clone();
    as_in_old_release.metadata_mut().annotations.clear();
    fixture.must(vec![Write::replace(&stored.clone().into(), as_in_old_release)]);
    fixture.delete(&claim, None);
    patch(
        &mut fixture,
        &key,
        &json!({"metadata": {"finalizers": ["example.com/provisioner"]}}),
    );
    assert_eq!(policy(&fixture), "Delete");
    assert_eq!(migrate_from(&mut fixture, 1), ["VolumeRetained"]);
    assert_eq!(policy(&fixture), "Retain");

    let warnings = kinds::update_warnings(&fixture.get::<PersistentVolume>("data").into(), &stored.into());
    assert!(warnings.concat().contains("deletes the data"), "{warnings:?}");
    patch(
        &mut fixture,
        &key,
        &json!({"spec": {"persistentVolumeReclaimPolicy": "Delete"}}),
    );
    fixture.delete(&key, None);
    fixture.settle();
    assert_eq!(policy(&fixture), "Delete");
}

#[test]
fn only_the_clone_of_a_backup_is_deleted_although_its_class_retains() {
    for (annotations, reserved_uid, expected) in [
        ("{bosun.dev/backup-clone: 'true'}", true, "Delete"),
        ("{bosun.dev/backup-clone: 'true'}", false, "Retain"),
        ("{}", true, "Retain"),
    ] {
        let mut fixture = cluster();
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{containers: [{{name: a, image: x}}], volumes: [{{name: v, ephemeral: \
             {{volumeClaimTemplate: {{metadata: {{annotations: {annotations}}}, spec: {{storageClassName: now, accessModes: [ReadWriteOnce], \
             dataSource: {{kind: PersistentVolumeClaim, name: data}}, resources: {{requests: {{storage: 1Gi}}}}}}}}}}}}]}}}}"
        ));
        fixture.settle();
        let uid = reserved_uid.then(|| fixture.get::<PersistentVolumeClaim>("p-v").metadata().uid.clone());
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": "disk", "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}},
            "spec": {
                "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "now",
                "claimRef": {"namespace": "default", "name": "p-v", "uid": uid.unwrap_or_default()},
                "csi": {"driver": DRIVER, "volumeHandle": "disk"},
            },
        });
        fixture.apply(&volume.to_string());
        fixture.settle();
        let volume = fixture.get::<PersistentVolume>("disk");
        assert_eq!(persistent_volume::status(&volume).phase, "Bound");
        assert_eq!(
            persistent_volume::spec(&volume).persistent_volume_reclaim_policy,
            expected
        );
    }
}
