//! When a volume is attached and detached, and what its node is told.

use bosun_core::admission::node_pressure;
use bosun_core::kinds::node::unknown_pods;
use bosun_core::kinds::persistent_volume_claim;
use bosun_core::node_health::NodeHealth;
use bosun_core::state::Write;
use bosun_core::volumes::csi;
use bosun_proto::core_v1::{Node, PersistentVolume};
use bosun_proto::node::{CsiVolume, VolumeExpansion};

use super::*;

const ON_N2: &str = "nodeSelector: {zone: n2}";

/// The pod `first` runs on n1 with the volume `data`. The arguments are the claim's mode and parts of the CSIDriver.
fn running(mode: &str, annotations: &str, spec: &str) -> Fixture {
    let mut fixture = cluster();
    fixture.apply(&format!(
        "{{apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {{name: {DRIVER}, annotations: {{{annotations}}}}}, spec: {{{spec}}}}}"
    ));
    fixture.apply("{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {key: sesame}}");
    add_claim(&mut fixture, "data", "now", mode);
    provision(&mut fixture, "data", &NODES);
    add_pod(&mut fixture, "first", "data", "nodeSelector: {zone: n1}");
    run_attacher(&mut fixture);
    fixture.run("first");
    fixture
}

fn told(fixture: &Fixture, node: &str) -> CsiVolume {
    csi::for_agent(
        &fixture.snapshot(),
        &fixture.get("data"),
        &fixture.get("data"),
        node,
    )
    .expect("it is a CSI volume")
}

pub(super) fn lose_n1(fixture: &mut Fixture) {
    fixture.set_node_health("n1", NodeHealth::Lost);
    fixture.settle();
}

#[test]
fn a_volume_moves_after_its_release_and_its_detach() {
    let mut fixture = running("ReadWriteOnce", "", "");
    let old = Key::new(
        Kind::VolumeAttachment,
        "",
        "csi-b16e1fde107ab515fd100fd3bf272b80ade9af15c34469bb54dcc91a8e11bc60",
    );
    assert_eq!(told(&fixture, "n1").publish_context["device"], "/dev/sdb");
    fixture.fail("first");
    add_pod(&mut fixture, "next", "data", ON_N2);
    fixture.advance(3600);
    assert_eq!(attachments(&fixture), "n1 attached");
    release(&mut fixture, "n1");
    assert_eq!(attachments(&fixture), "n1 detaching");
    set_status(&mut fixture, &old, &json!({"detachError": {"message": "busy"}}));
    assert_eq!(
        told(&fixture, "n2").obstacle,
        "the driver disks.example.com cannot detach the volume from node n1: busy"
    );
    assert!(csi::inputs(&fixture.snapshot(), &fixture.get("data"), "n2").contains(&old));
    run_attacher(&mut fixture);
    assert_eq!(attachments(&fixture), "n2 attaching");
    assert!(told(&fixture, "n2").obstacle.contains("to attach"));
    run_attacher(&mut fixture);
    assert_eq!(told(&fixture, "n2").obstacle, "");
}

#[test]
fn only_a_holder_without_an_order_may_mount_the_volume() {
    let mut fixture = running("ReadWriteOnce", "", "attachRequired: false");
    assert_eq!(told(&fixture, "n1").obstacle, "");
    assert!(told(&fixture, "n2").obstacle.contains("to record"));
    fixture.fail("first");
    fixture.settle();
    assert!(told(&fixture, "n1").obstacle.contains("to record"));
}

#[test]
fn neither_an_unreadable_record_nor_its_rebuild_detaches_a_volume_in_use() {
    let mut fixture = running("ReadWriteOnce", "", "");
    let stored = fixture.get::<PersistentVolume>("data");
    let key = stored.key();
    let mut damaged = stored.clone();
    damaged
        .metadata_mut()
        .annotations
        .insert("bosun.dev/holders".into(), "[".into());
    fixture.must(vec![Write::replace(&stored.into(), damaged)]);
    add_pod(&mut fixture, "next", "data", ON_N2);
    assert_eq!(attachments(&fixture), "n1 attached");
    assert_waits(&fixture, "next", "is unreadable");
    let rebuild = json!({"metadata": {"annotations": {"bosun.dev/holders": "rebuild"}}});
    patch(&mut fixture, &key, &rebuild);
    assert_eq!(attachments(&fixture), "n1 attached");
    assert_waits(&fixture, "next", "that another node uses");
}

#[test]
fn no_time_detaches_a_volume_from_a_silent_node() {
    let mut fixture = running("ReadWriteOnce", "", "");
    fixture.fail("first");
    lose_n1(&mut fixture);
    add_pod(&mut fixture, "next", "data", "");
    fixture.advance(86_400);
    lose_n1(&mut fixture);
    assert_eq!(attachments(&fixture), "n1 attached");
    assert_waits(&fixture, "next", "bosun declare-off n1");
    fixture.declare_off("n1");
    lose_n1(&mut fixture);
    run_attacher(&mut fixture);
    assert_eq!(attachments(&fixture), "n2 attaching");
}

#[test]
fn a_detach_that_fences_is_a_proof_once_it_has_finished() {
    let mut fixture = running("ReadWriteOnce", "bosun.dev/detach-fences: 'true'", "");
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    fixture.settle();
    assert_eq!(attachments(&fixture), "n1 attached");
    lose_n1(&mut fixture);
    add_pod(&mut fixture, "next", "data", "");
    assert_eq!(attachments(&fixture), "n1 detaching");
    assert_eq!(node_of(&fixture, "next"), "");
    run_attacher(&mut fixture);
    assert_eq!(attachments(&fixture), "n2 attaching");
}

#[test]
fn a_node_that_returns_during_the_detach_does_not_get_its_stale_mount_attached_again() {
    let mut fixture = running("ReadWriteOnce", "bosun.dev/detach-fences: 'true'", "");
    lose_n1(&mut fixture);
    fixture.set_node_health("n1", NodeHealth::Reachable);
    add_pod(&mut fixture, "next", "data", "nodeSelector: {zone: n1}");
    run_attacher(&mut fixture);
    assert_eq!(attachments(&fixture), "");
    release(&mut fixture, "n1");
    assert_eq!(attachments(&fixture), "n1 attaching");
}

#[test]
fn a_driver_that_does_not_attach_does_not_fence() {
    let mut fixture = running(
        "ReadWriteOnce",
        "bosun.dev/detach-fences: 'true'",
        "attachRequired: false",
    );
    assert_eq!(attachments(&fixture), "");
    assert_eq!(told(&fixture, "n1").obstacle, "");
    fixture.fail("first");
    lose_n1(&mut fixture);
    add_pod(&mut fixture, "next", "data", "");
    assert_waits(&fixture, "next", "bosun declare-off n1");
}

fn mark_restored(fixture: &mut Fixture, node: &str) {
    let stored = fixture.get::<Node>(node);
    let mut marked = stored.clone();
    unknown_pods::set(&mut marked);
    fixture.must(vec![Write::replace(&stored.into(), marked)]);
    fixture.settle();
}

fn report_surplus_stopped(fixture: &mut Fixture, node: &str) {
    fixture.must(node_pressure::surplus_stopped(&fixture.snapshot(), node));
    fixture.settle();
}

#[test]
fn nothing_is_detached_until_all_nodes_have_reported_after_a_restore() {
    let mut fixture = running("ReadWriteOnce", "", "");
    mark_restored(&mut fixture, "n2");
    fixture.fail("first");
    release(&mut fixture, "n1");
    assert_eq!(attachments(&fixture), "n1 attached");
    report_surplus_stopped(&mut fixture, "n2");
    assert_eq!(attachments(&fixture), "n1 detaching");
}

#[test]
fn a_restored_attachment_is_repeated_before_the_next_mount() {
    let mut fixture = running("ReadWriteOnce", "", "");
    mark_restored(&mut fixture, "n1");
    assert_eq!(attachments(&fixture), "n1 attached");
    assert!(told(&fixture, "n1").obstacle.contains("restored"));
    report_surplus_stopped(&mut fixture, "n1");
    assert!(told(&fixture, "n1").obstacle.contains("to attach"));
    run_attacher(&mut fixture);
    assert_eq!(told(&fixture, "n1").obstacle, "");
}

#[test]
fn a_shared_volume_and_its_secret_go_to_the_nodes_that_use_it() {
    let mut fixture = running("ReadWriteMany", "", "");
    assert!(told(&fixture, "n2").stage_secrets.is_empty());
    add_pod(&mut fixture, "second", "data", ON_N2);
    run_attacher(&mut fixture);
    assert_eq!(attachments(&fixture), "n1 attached, n2 attached");
    assert_eq!(told(&fixture, "n2").stage_secrets["key"], "sesame");
    assert!(!format!("{:?}", told(&fixture, "n2")).contains("sesame"));
    fixture.fail("first");
    release(&mut fixture, "n1");
    assert_eq!(attachments(&fixture), "n1 detaching, n2 attached");
    fixture.delete(&Key::new(Kind::Secret, "default", "login"), None);
    assert!(told(&fixture, "n2").obstacle.contains("login"));
}

#[test]
fn the_node_finishes_what_the_resizer_has_begun() {
    let mut fixture = running("ReadWriteOnce", "", "");
    let claim = Key::new(Kind::PersistentVolumeClaim, "default", "data");
    let volume = fixture.get::<PersistentVolume>("data");
    patch(
        &mut fixture,
        &claim,
        &json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}}),
    );
    assert_eq!(
        fixture.reasons(claim.kind, "data").last(),
        Some(&"ExternalExpanding")
    );
    patch(
        &mut fixture,
        &volume.key(),
        &json!({"spec": {"capacity": {"storage": "2Gi"}}}),
    );
    assert_eq!(told(&fixture, "n1").expand_to_bytes, 0);
    let pending = json!({"conditions": [{"type": "FileSystemResizePending", "status": "True"}]});
    set_status(&mut fixture, &claim, &pending);
    for (node, bytes, error, size) in [
        ("n2", 2 << 30, "", "1Gi"),
        ("n1", 1 << 30, "", "1Gi"),
        ("n1", 2 << 30, "no resize2fs", "1Gi"),
        ("n1", 2 << 30, "", "2Gi"),
    ] {
        assert_eq!(told(&fixture, "n1").expand_to_bytes, 2 << 30);
        let report = VolumeExpansion {
            name: "data".into(),
            uid: volume.metadata().uid.clone(),
            bytes,
            error: error.into(),
        };
        fixture.must(csi_report::expansion(&fixture.snapshot(), node, &report).writes);
        assert_eq!(
            persistent_volume_claim::status(&fixture.get("data")).capacity["storage"].to_string(),
            size
        );
    }
    assert_eq!(told(&fixture, "n1").expand_to_bytes, 0);
}
