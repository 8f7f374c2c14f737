//! Tests of CSI on the servers. The functions here play a driver's sidecars, and the agents.

mod attachment_tests;
mod handover_tests;
mod provisioning_tests;
mod slot_tests;

use bosun_core::admission::{self, csi_report};
use bosun_core::kinds::{pod, volume_attachment};
use bosun_core::plan::Note;
use bosun_core::volumes::holders;
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};
use bosun_proto::node::{RegisteredCsiDriver, ReleasedVolume};
use bosun_proto::storage_v1::VolumeAttachment;
use bosun_proto::volumes::CSI_VOLUMES;
use bosun_proto::{Key, Kind, Resource};
use serde_json::{Value, json};

use crate::Fixture;

const DRIVER: &str = "disks.example.com";
const NODES: [&str; 2] = ["n1", "n2"];

/// Two nodes with the driver, each in a zone of its name and with room for two volumes. The classes are `now` and `late`.
fn cluster() -> Fixture {
    let mut fixture = Fixture::new(1);
    for node in NODES {
        fixture.add_node(node, &[("cpu", "8"), ("memory", "8Gi"), ("pods", "100")]);
        let status = json!({"declaredFeatures": [CSI_VOLUMES]});
        set_status(&mut fixture, &Key::new(Kind::Node, "", node), &status);
        register(&mut fixture, node, &[driver("zone", node)]);
    }
    for (class, mode) in [("now", "Immediate"), ("late", "WaitForFirstConsumer")] {
        fixture.apply(&format!(
            "{{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {{name: {class}}}, provisioner: {DRIVER}, \
             volumeBindingMode: {mode}, allowVolumeExpansion: true}}"
        ));
    }
    fixture
}

fn driver(label: &str, value: &str) -> RegisteredCsiDriver {
    RegisteredCsiDriver {
        name: DRIVER.into(),
        node_id: format!("id-{value}"),
        volumes_max: 2,
        topology: [(label.to_owned(), value.to_owned())].into(),
    }
}

fn register(fixture: &mut Fixture, node: &str, drivers: &[RegisteredCsiDriver]) -> Vec<Note> {
    let plan = csi_report::drivers(&fixture.snapshot(), node, drivers, fixture.now());
    fixture.must(plan.writes);
    fixture.settle();
    plan.notes
}

fn patch(fixture: &mut Fixture, key: &Key, patch: &Value) {
    fixture
        .try_patch(key, patch, admission::update)
        .expect("the patch is valid");
    fixture.settle();
}

fn set_status(fixture: &mut Fixture, key: &Key, status: &Value) {
    fixture
        .try_patch(key, &json!({"status": status}), admission::update_status)
        .expect("the status is valid");
    fixture.settle();
}

fn add_claim(fixture: &mut Fixture, name: &str, class: &str, mode: &str) -> Key {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}}, \
         spec: {{storageClassName: {class}, accessModes: [{mode}], resources: {{requests: {{storage: 1Gi}}}}}}}}"
    ));
    fixture.settle();
    Key::new(Kind::PersistentVolumeClaim, "default", name)
}

/// `more` are further fields of the spec.
fn create_pod(fixture: &mut Fixture, name: &str, claim: &str, more: &str) {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}, labels: {{app: db}}}}, \
         spec: {{containers: [{{name: a, image: x, volumeMounts: [{{name: v, mountPath: /data}}]}}], \
         volumes: [{{name: v, persistentVolumeClaim: {{claimName: {claim}}}}}], {more}}}}}"
    ));
}

fn add_pod(fixture: &mut Fixture, name: &str, claim: &str, more: &str) {
    create_pod(fixture, name, claim, more);
    fixture.settle();
}

/// Creates a volume with the name of its claim. The nodes of these zones reach it.
fn provision(fixture: &mut Fixture, name: &str, zones: &[&str]) -> Key {
    let claim = fixture.get::<PersistentVolumeClaim>(name);
    let asked = claim.spec.clone().unwrap_or_default();
    let term = json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": zones}]});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": {
        "capacity": {"storage": "1Gi"},
        "accessModes": asked.access_modes,
        "storageClassName": asked.storage_class_name,
        "persistentVolumeReclaimPolicy": "Delete",
        "claimRef": {"namespace": "default", "name": name, "uid": claim.metadata().uid},
        "csi": {"driver": DRIVER, "volumeHandle": name, "nodeStageSecretRef": {"namespace": "default", "name": "login"}},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }});
    fixture.apply(&volume.to_string());
    fixture.settle();
    Key::new(Kind::PersistentVolume, "", name)
}

/// Attaches and detaches what is asked for now.
fn run_attacher(fixture: &mut Fixture) {
    for attachment in fixture.snapshot().all::<VolumeAttachment>(None) {
        let key = attachment.key();
        if attachment.metadata().deletion_timestamp.is_some() {
            patch(fixture, &key, &json!({"metadata": {"finalizers": null}}));
        } else {
            patch(
                fixture,
                &key,
                &json!({"metadata": {"finalizers": ["external-attacher/disks"]}}),
            );
            set_status(
                fixture,
                &key,
                &json!({"attached": true, "attachmentMetadata": {"device": "/dev/sdb"}}),
            );
        }
    }
}

/// Answers all orders to release volumes.
fn release(fixture: &mut Fixture, node: &str) {
    fixture.settle();
    for order in holders::orders(&fixture.snapshot(), node) {
        let released = ReleasedVolume {
            name: order.volume.unwrap_or_default().metadata().name.clone(),
            number: order.number,
        };
        let write = holders::release(&fixture.snapshot(), node, &released);
        fixture.must(Vec::from_iter(write));
    }
    fixture.settle();
}

/// The node and the state of each attachment.
fn attachments(fixture: &Fixture) -> String {
    let mut lines = Vec::new();
    for attachment in fixture.snapshot().all::<VolumeAttachment>(None) {
        let state = match attachment.metadata().deletion_timestamp {
            Some(_) => "detaching",
            None if volume_attachment::status(attachment).attached => "attached",
            None => "attaching",
        };
        lines.push(format!(
            "{} {state}",
            volume_attachment::spec(attachment).node_name
        ));
    }
    lines.sort();
    lines.join(", ")
}

fn node_of(fixture: &Fixture, name: &str) -> String {
    pod::spec(&fixture.get::<Pod>(name)).node_name.clone()
}

#[track_caller]
fn assert_waits(fixture: &Fixture, name: &str, expected: &str) {
    let waiting = fixture.get::<Pod>(name);
    let message = &pod::condition(&waiting, "PodScheduled")
        .expect("it was tried")
        .message;
    assert!(message.contains(expected), "{message}");
}
