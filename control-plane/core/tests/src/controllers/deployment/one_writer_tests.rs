//! A Deployment with one replica never has two pods on its ReadWriteOnce claim.

use bosun_core::kinds::pod;
use bosun_proto::apps_v1::ReplicaSet;
use bosun_proto::core_v1::Node;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

/// The policy `keep` is that of pods which may run beside their replacement.
const DATABASE: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: db, annotations: {}}
spec:
  replicas: 1
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}, annotations: {bosun.dev/on-node-loss: keep}}
    spec:
      containers: [{name: main, image: 'db:1', volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
";

fn running(manifest: &str, mode: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: v}}, \
         spec: {{accessModes: [{mode}], capacity: {{storage: 1Mi}}, hostPath: {{path: /data}}}}}}\n---\n\
         {{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data}}, \
         spec: {{accessModes: [{mode}], storageClassName: '', resources: {{requests: {{storage: 1Mi}}}}}}}}\n---\n\
         {{apiVersion: v1, kind: Service, metadata: {{name: db}}, spec: {{selector: {{app: db}}, ports: [{{port: 1}}]}}}}"
    ));
    fixture.apply(manifest);
    fixture.settle();
    for name in fixture.pod_names() {
        fixture.run(&name);
    }
    fixture.settle();
    fixture
}

/// The uids of the pods that may run.
fn writers(fixture: &mut Fixture) -> Vec<String> {
    fixture.settle();
    let pods = fixture
        .pods()
        .into_iter()
        .filter(|found| !pod::is_finished(found) && !pod::needs_node(found));
    pods.map(|found| found.metadata().uid.clone()).collect()
}

#[test]
fn the_old_pod_ends_before_the_new_one_starts() {
    let changes: [fn(&mut Fixture); 5] = [
        |fixture| fixture.apply(&DATABASE.replace("db:1", "db:2")),
        |fixture| fixture.delete(&fixture.pods()[0].key(), None),
        |fixture| {
            fixture.delete(&Key::new(Kind::Deployment, "default", "db"), None);
            fixture.apply(DATABASE);
        },
        |fixture| {
            fixture.apply(&DATABASE.replace("replicas: 1", "replicas: 0"));
            fixture.settle();
            fixture.apply(DATABASE);
        },
        |fixture| {
            let cordon = |fixture: &mut Fixture, is_cordoned| {
                fixture.update::<Node>("n1", |node| {
                    node.spec.get_or_insert_default().unschedulable = is_cordoned;
                });
            };
            cordon(fixture, true);
            fixture.try_evict(&fixture.pod_names()[0]).unwrap();
            cordon(fixture, false);
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut fixture = running(DATABASE, "ReadWriteOnce");
        let old = writers(&mut fixture);
        change(&mut fixture);
        assert_eq!(writers(&mut fixture), old, "change {number}");
        fixture.stop_ending();
        let new = writers(&mut fixture);
        assert!(new.len() == 1 && new != old, "change {number}");
    }
}

#[test]
fn a_new_deployment_waits_for_the_pod_that_a_deleted_one_has_left() {
    let mut fixture = running(DATABASE, "ReadWriteOnce");
    let old = writers(&mut fixture);
    let set = fixture.pods()[0].metadata().owner_references[0].name.clone();
    fixture.update::<ReplicaSet>(&set, |set| {
        set.metadata_mut().finalizers.push("example.com/hold".into());
    });
    fixture.delete(&Key::new(Kind::Deployment, "default", "db"), None);
    fixture.settle();
    fixture.apply(&DATABASE.replace("db:1", "db:2"));
    assert_eq!(writers(&mut fixture), old);
    assert_eq!(fixture.pods().len(), 2);
}

#[test]
fn pods_that_can_share_their_files_overlap() {
    let shared = "annotations: {bosun.dev/shared-files: 'true', ";
    for (from, to, mode, expected) in [
        (
            "annotations: {}",
            "annotations: {bosun.dev/shared-files: 'true'}",
            "ReadWriteOnce",
            2,
        ),
        (
            "annotations: {}",
            "annotations: {bosun.dev/shared-files: 'false'}",
            "ReadWriteOnce",
            1,
        ),
        ("}, annotations: {", &format!("}}, {shared}"), "ReadWriteOnce", 2),
        (
            "mountPath: /data",
            "mountPath: /data, readOnly: true",
            "ReadWriteOnce",
            2,
        ),
        (
            "claimName: data",
            "claimName: data, readOnly: true",
            "ReadWriteOnce",
            2,
        ),
        ("replicas: 1", "replicas: 2", "ReadWriteOnce", 3),
        ("", "", "ReadWriteMany", 2),
    ] {
        let manifest = DATABASE.replace(from, to);
        let mut fixture = running(&manifest, mode);
        fixture.apply(&manifest.replace("db:1", "db:2"));
        assert_eq!(writers(&mut fixture).len(), expected, "{to} {mode}");
    }
}

/// An upgrade may find a rollout whose new pod has never become ready.
#[test]
fn a_rollout_that_has_begun_keeps_its_old_pod() {
    let shared = DATABASE.replace("annotations: {}", "annotations: {bosun.dev/shared-files: 'true'}");
    let mut fixture = running(&shared, "ReadWriteOnce");
    fixture.apply(&shared.replace("db:1", "db:2"));
    fixture.settle();
    fixture.apply(&DATABASE.replace("db:1", "db:2"));
    fixture.settle();
    assert_eq!(
        fixture
            .pods()
            .iter()
            .filter(|found| pod::is_active(found))
            .count(),
        2
    );
}
