//! A rehearsal starts only the pods that were asked for, and touches nothing of its original.

use bosun_core::kinds::problem::FAILED_CREATE;
use bosun_core::kinds::{job, persistent_volume, pod};
use bosun_core::state::encode_snapshot;
use bosun_core::{admission, rehearsal};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{PersistentVolume, Pod};
use bosun_proto::{Key, Kind};
use serde_json::json;

use crate::Fixture;

const ORIGINAL: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: share}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany],
 persistentVolumeReclaimPolicy: Delete, csi: {driver: d, volumeHandle: h}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: free}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadOnlyMany],
 nfs: {server: s, path: /}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: share}, spec: {volumeName: share, accessModes: [ReadWriteMany],
 resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}},
 spec: {containers: [{name: a, image: x}]}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: billing}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: x}]}}}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: nightly}, spec: {schedule: '* * * * *', jobTemplate: {spec: {template: {spec:
 {restartPolicy: Never, containers: [{name: a, image: x}]}}}}}}
---
{apiVersion: bosun.dev/v1, kind: Notification, metadata: {name: team}, spec: {secretName: chat}}";

/// The rehearsal has the node `copy`.
fn rehearsal(namespace: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(ORIGINAL);
    fixture.settle();
    fixture.run("db-0");
    let state = rehearsal::begin(&fixture.snapshot(), &[namespace.to_owned()]).unwrap();
    let mut bytes = Vec::new();
    encode_snapshot(&state, &mut bytes).unwrap();
    fixture.restore(&bytes);
    fixture.add_node("copy", &[("cpu", "8"), ("memory", "8Gi"), ("pods", "100")]);
    fixture.advance(120);
    fixture
}

fn running_pods(fixture: &Fixture) -> Vec<String> {
    let snapshot = fixture.snapshot();
    snapshot
        .pods_on("copy")
        .map(|pod| pod.metadata.as_ref().unwrap().name.clone())
        .collect()
}

#[test]
fn only_the_services_of_the_named_namespaces_start() {
    assert_eq!(running_pods(&rehearsal("kube-system")), [""; 0]);
    let mut fixture = rehearsal("default");
    let resume = json!({"spec": {"suspend": false}});
    fixture
        .try_patch(
            &Key::new(Kind::CronJob, "default", "nightly"),
            &resume,
            admission::update,
        )
        .unwrap();
    fixture.advance(120);
    assert_eq!(running_pods(&fixture), ["db-0"]);
    let snapshot = fixture.snapshot();
    assert_eq!(
        [Kind::Node, Kind::Notification, Kind::Job].map(|kind| snapshot.count(kind)),
        [1, 0, 1]
    );

    let end = json!({"metadata": {"annotations": {"bosun.dev/rehearsal": null}}});
    let settings = Key::new(Kind::Namespace, "", "kube-system");
    fixture.try_patch(&settings, &end, admission::update).unwrap();
    assert!(rehearsal::is_on(&fixture.snapshot()));
}

#[test]
fn shared_storage_is_mounted_only_to_read_a_repository() {
    let mut fixture = rehearsal("default");
    let share = fixture.get::<PersistentVolume>("share");
    assert_eq!(
        persistent_volume::spec(&share).persistent_volume_reclaim_policy,
        "Retain"
    );
    assert_eq!(fixture.snapshot().count(Kind::PersistentVolume), 1);
    for (index, (volume, is_refused)) in [
        ("name: v, emptyDir: {}", false),
        ("name: v, nfs: {server: s, path: /}", true),
        ("name: v, csi: {driver: d}", true),
        (
            "name: v, persistentVolumeClaim: {claimName: share, readOnly: true}",
            true,
        ),
        (
            "name: repository, persistentVolumeClaim: {claimName: share}",
            true,
        ),
        (
            "name: repository, persistentVolumeClaim: {claimName: share, readOnly: true}",
            false,
        ),
    ]
    .into_iter()
    .enumerate()
    {
        for (name, node) in [(format!("free-{index}"), ""), (format!("pinned-{index}"), "copy")] {
            fixture.apply(&format!(
                "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{nodeName: '{node}', volumes: [{{{volume}}}],
                  containers: [{{name: a, image: x}}]}}}}"
            ));
            fixture.settle();
            let found = fixture.get::<Pod>(&name);
            let why = pod::condition(&found, "PodScheduled").map(|said| said.message.as_str());
            assert_eq!(
                why.is_some_and(|why| why.contains("rehearsal")),
                is_refused,
                "{name}: {why:?}"
            );
        }
    }
}

#[test]
fn no_backup_gets_a_pod() {
    for (annotations, command, is_backup) in [
        ("", "bosun-volume-backup", true),
        ("bosun.dev/backup-of: data", "pg_dump", true),
        ("", "pg_dump", false),
    ] {
        let mut fixture = rehearsal("default");
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: c, annotations: {{{annotations}}}}}, spec: {{schedule: '@daily',
              jobTemplate: {{spec: {{template: {{spec: {{restartPolicy: Never, containers: [{{name: a, image: x, command: [{command}]}}]}}}}}}}}}}}}"
        ));
        fixture.create(job::retry::manual_run(&fixture.get::<CronJob>("c"), "run"));
        fixture.settle();
        let run = fixture.get::<Job>("run");
        let why = job::condition(job::status(&run), FAILED_CREATE).map(|said| said.message.as_str());
        assert_eq!(why, is_backup.then_some(rehearsal::NO_BACKUPS), "{command}");
        assert_eq!(running_pods(&fixture).len(), if is_backup { 1 } else { 2 });
    }
}
