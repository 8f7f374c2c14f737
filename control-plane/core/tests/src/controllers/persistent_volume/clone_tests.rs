//! Clones, and the claims of `ephemeral` volumes.

use std::collections::BTreeMap;

use bosun_core::admission::volume_report;
use bosun_core::kinds::{self, persistent_volume, pod};
use bosun_core::node_health::NodeHealth;
use bosun_core::state::Write;
use bosun_core::volumes::{self, ClaimFacts, clones};
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};
use bosun_proto::node::{CloneOrder, VolumeReport};
use bosun_proto::{Key, Kind, Resource};

use super::claim_tests::{add_claim, add_pod, cluster, node_of, phase_of, volume_of, why_it_waits};
use crate::Fixture;

const SPEC: &str = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}";
const OF_DATA: &str = "dataSource: {kind: PersistentVolumeClaim, name: data}";

/// The spec of a pod with the ephemeral volume `v`.
fn pod_spec(claim_fields: &str) -> String {
    format!(
        "{{restartPolicy: Never, containers: [{{name: a, image: x, volumeMounts: [{{name: v, mountPath: /data}}]}}], \
         volumes: [{{name: v, ephemeral: {{volumeClaimTemplate: {{spec: {{{SPEC}, {claim_fields}}}}}}}}}]}}"
    )
}

fn add_ephemeral(fixture: &mut Fixture, pod: &str, claim_fields: &str) {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {pod}}}, spec: {}}}",
        pod_spec(claim_fields)
    ));
    fixture.settle();
}

/// The agent has created the directory of a claim, or says why not.
fn report(fixture: &mut Fixture, claim: &str, path: Result<&str, &str>) {
    let volume = volume_of(fixture, claim);
    let report = VolumeReport {
        name: volume.metadata().name.clone(),
        uid: volume.metadata().uid.clone(),
        path: path.unwrap_or_default().into(),
        clone_failure: path.err().unwrap_or_default().into(),
        ..VolumeReport::default()
    };
    let plan = volume_report::report(
        &fixture.snapshot(),
        persistent_volume::only_node(&volume).unwrap(),
        &report,
    );
    fixture.execute(plan.writes).unwrap();
    fixture.settle();
}

fn order(fixture: &Fixture, claim: &str) -> Option<CloneOrder> {
    clones::order(
        &fixture.get::<PersistentVolumeClaim>(claim),
        &volume_of(fixture, claim),
    )
}

fn has_claim(fixture: &Fixture, name: &str) -> bool {
    fixture
        .snapshot()
        .find::<PersistentVolumeClaim>("default", name)
        .is_some()
}

#[test]
fn a_clone_waits_for_the_data_of_its_source_and_goes_when_its_pod_has_finished() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOncePod", "1Gi");
    let node = add_pod(&mut fixture, "writer", "data");
    add_ephemeral(&mut fixture, "backup", OF_DATA);
    assert!(why_it_waits(&fixture, "backup").contains("has no data yet"));
    add_claim(&mut fixture, "unrelated", "ReadWriteOnce", "1Gi");
    let before = fixture.snapshot();
    report(&mut fixture, "data", Ok("/data"));
    let after = fixture.snapshot();
    let changes = after.history().since(before.version()).unwrap();
    let unblocked: Vec<Key> = changes
        .flat_map(|change| clones::unblocked_by(change, &before))
        .collect();
    assert_eq!(
        unblocked,
        [Key::new(Kind::PersistentVolumeClaim, "default", "backup-v")]
    );
    assert_eq!(node_of(&fixture, "backup"), node);
    let pending_source = |fixture: &Fixture| clones::pending_source(&volume_of(fixture, "backup-v"));
    assert_eq!(pending_source(&fixture), Some(volume_of(&fixture, "data").key()));
    let expected = CloneOrder {
        source_volume: volume_of(&fixture, "data").metadata().name.clone(),
        source_claim: "data".into(),
        freeze_seconds: 10,
        failure: String::new(),
    };
    assert_eq!(order(&fixture, "backup-v"), Some(expected));
    report(&mut fixture, "backup-v", Ok("/copy"));
    assert_eq!(order(&fixture, "backup-v"), None);
    assert_eq!(pending_source(&fixture), None);
    fixture.finish("backup", 0);
    fixture.settle();
    assert!(!has_claim(&fixture, "backup-v"));
    assert_eq!(volumes::removals(&fixture.snapshot(), &node).len(), 1);

    add_ephemeral(&mut fixture, "next", OF_DATA);
    report(&mut fixture, "next-v", Err("the disk is full"));
    assert!(
        order(&fixture, "next-v")
            .unwrap()
            .failure
            .contains("the disk is full")
    );
}

#[test]
fn a_source_that_cannot_be_cloned_leaves_the_claim_pending() {
    for (source, expected) in [
        (
            "dataSource: {kind: PersistentVolumeClaim, name: other}",
            "does not exist",
        ),
        (
            "dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: data}",
            "has to be a PersistentVolumeClaim",
        ),
        (
            "dataSource: {kind: Secret, name: data}",
            "has to be a PersistentVolumeClaim",
        ),
        (
            "dataSource: {apiGroup: example.org, kind: PersistentVolumeClaim, name: data}",
            "has to be a PersistentVolumeClaim",
        ),
        (
            "dataSourceRef: {kind: PersistentVolumeClaim, name: data, namespace: other}",
            "of the same namespace",
        ),
        (
            "dataSourceRef: {kind: PersistentVolumeClaim, name: data, namespace: default}",
            "no directory that an agent has created",
        ),
        (OF_DATA, "no directory that an agent has created"),
    ] {
        let mut fixture = cluster();
        // The clone must not take the second one.
        for name in ["first", "second"] {
            fixture.apply(&format!(
                "{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{storageClassName: local, \
                 capacity: {{storage: 1Gi}}, accessModes: [ReadWriteOnce], hostPath: {{path: /{name}}}}}}}"
            ));
        }
        add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
        add_pod(&mut fixture, "writer", "data");
        add_ephemeral(&mut fixture, "backup", source);
        assert_eq!(phase_of(&fixture, "backup-v"), "Pending");
        let why = why_it_waits(&fixture, "backup");
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn an_ephemeral_volume_uses_only_its_own_claim_which_goes_with_the_pod_also_on_a_lost_node() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "a-v", "ReadWriteOnce", "1Gi");
    add_ephemeral(&mut fixture, "a", "");
    assert!(why_it_waits(&fixture, "a").contains("was not created for this pod"));
    fixture.delete(&Key::new(Kind::PersistentVolumeClaim, "default", "a-v"), None);
    fixture.settle();
    let node = node_of(&fixture, "a");
    fixture.set_node_health(&node, NodeHealth::Lost);
    fixture.settle();
    assert!(
        pod::is_finished(&fixture.get::<Pod>("a")),
        "it does not wait for its node"
    );
    assert!(has_claim(&fixture, "a-v"));
    fixture.delete(&Key::new(Kind::Pod, "default", "a"), None);
    fixture.settle();
    assert_eq!(volumes::removals(&fixture.snapshot(), &node).len(), 1);
}

#[test]
fn a_missing_claim_is_reported_only_when_it_is_overdue() {
    let mut fixture = cluster();
    // Admission refuses such a pod, but a cluster may have stored it.
    let spec = pod_spec("volumeMode: Wrong");
    let yaml =
        format!("{{apiVersion: v1, kind: Pod, metadata: {{name: a, namespace: default}}, spec: {spec}}}");
    let mut stored = crate::objects_from_yaml(&yaml).unwrap().remove(0);
    kinds::fill_defaults(&mut stored);
    fixture.stamp(|stamp| stamp.complete(&mut stored));
    kinds::prepare_create(&mut stored, fixture.now());
    fixture.must(vec![Write::Create(stored)]);
    fixture.settle();
    assert_eq!(why_it_waits(&fixture, "a"), "");
    fixture.advance(6);
    assert!(why_it_waits(&fixture, "a").contains("was not created"));
}

#[test]
fn each_pod_of_a_job_or_gang_gets_its_own_volume() {
    for scheduling in ["", "scheduling: {schedulingPolicy: {gang: {}}}"] {
        let mut fixture = cluster();
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{parallelism: 4, completions: 4, \
             template: {{spec: {}}}, {scheduling}}}}}",
            pod_spec("")
        ));
        fixture.settle();
        let snapshot = fixture.snapshot();
        assert_eq!(snapshot.count(Kind::PersistentVolume), 4, "{scheduling}");
        for pod in snapshot.all::<Pod>(None) {
            let volume = volume_of(&fixture, &format!("{}-v", pod.metadata().name));
            assert_eq!(
                persistent_volume::only_node(&volume),
                Some(&*pod::spec(pod).node_name)
            );
        }
    }
}

fn limit_claims(fixture: &mut Fixture, count: usize) {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: ResourceQuota, metadata: {{name: q}}, spec: {{hard: {{persistentvolumeclaims: {count}}}}}}}"
    ));
}

#[test]
fn at_a_quota_only_the_finished_pods_of_the_same_job_lose_their_claims() {
    let mut fixture = cluster();
    limit_claims(&mut fixture, 3);
    add_ephemeral(&mut fixture, "other", "");
    fixture.finish("other", 0);
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{completions: 3, template: {{spec: {}}}}}}}",
        pod_spec("")
    ));
    for claims in [2, 3, 2] {
        fixture.advance(30);
        assert_eq!(fixture.snapshot().count(Kind::PersistentVolumeClaim), claims);
        let open = fixture.pods().into_iter().find(pod::is_active).unwrap();
        assert_ne!(pod::spec(&open).node_name, "");
        fixture.finish(&open.metadata().name, 0);
    }
    assert!(has_claim(&fixture, "other-v"));
}

#[test]
fn the_facts_of_a_claim_say_why_its_clone_would_wait() {
    let obstacle = |fixture: &Fixture| {
        let facts = ClaimFacts::all(&fixture.snapshot(), None, &BTreeMap::new()).remove(0);
        facts.clone_obstacle.unwrap_or_default()
    };
    let mut fixture = cluster();
    fixture.apply("{apiVersion: v1, kind: ResourceQuota, metadata: {name: bytes}, spec: {hard: {requests.storage: 1025Mi}}}");
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    let node = add_pod(&mut fixture, "db", "data");
    assert_eq!(obstacle(&fixture), "");
    fixture.set_node_health(&node, NodeHealth::Lost);
    fixture.settle();
    assert!(obstacle(&fixture).contains("is not ready"));
    limit_claims(&mut fixture, 1);
    assert!(obstacle(&fixture).contains("has no room"));
    fixture.delete(&Key::new(Kind::StorageClass, "", "local"), None);
    assert!(obstacle(&fixture).contains("no StorageClass"));
}

#[test]
fn a_waiting_pod_gets_the_storage_of_the_oldest_finished_pods_and_no_more() {
    let mut fixture = cluster();
    fixture.delete(&Key::new(Kind::Node, "", "n2"), None);
    let names: Vec<String> = (0..10).map(|number| format!("p{number}")).collect();
    for name in &names {
        add_ephemeral(&mut fixture, name, "");
        fixture.advance(1);
    }
    let kept = |fixture: &Fixture| {
        let is_kept = |name: &&String| has_claim(fixture, &format!("{name}-v"));
        names
            .iter()
            .filter(is_kept)
            .cloned()
            .collect::<Vec<_>>()
            .join(" ")
    };
    for (claim, size) in [("huge", "11Gi"), ("data", "2Gi")] {
        add_claim(&mut fixture, claim, "ReadWriteOnce", size);
        assert_eq!(add_pod(&mut fixture, claim, claim), "");
    }
    fixture.finish("p5", 0);
    fixture.settle();
    assert_eq!(kept(&fixture), names.join(" "), "one would not be enough");
    fixture.finish("p1", 1);
    fixture.finish("p3", 0);
    fixture.advance(60);
    assert_eq!(kept(&fixture), "p0 p2 p4 p5 p6 p7 p8 p9");
}
