//! The servers supply the script of a backup, and say where its data comes from. The scheduler says where data should go.

use bosun_core::kinds::pod;
use bosun_core::volumes::backups::{self, Origin, TAGS_VARIABLE};
use bosun_core::volumes::lines;
use bosun_proto::Resource;
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};
use bosun_scheduler::DataPlacement;
use serde_json::json;

use super::swap_tests::{database, key, uid};
use crate::Fixture;

/// The manifest of a CronJob that backs up the claim `data` with this command, every minute.
pub(crate) fn backup_cron_job(command: &[String]) -> String {
    format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: backup, annotations: {{bosun.dev/backup-of: data}}}}, spec: {{schedule: \
         '* * * * *', timeZone: UTC, jobTemplate: {{spec: {{template: {{spec: {{restartPolicy: Never, volumes: [{{name: data, \
         persistentVolumeClaim: {{claimName: data}}}}], containers: [{{name: restic, image: x, command: {}, env: [{{name: BOSUN_KEEP, \
         value: x}}]}}]}}}}}}}}}}}}",
        json!(command)
    )
}

pub(crate) fn retired_command() -> [String; 3] {
    ["sh", "-c", include_str!("../../retired_backup_script.txt")].map(str::to_owned)
}

fn add_cron_job(fixture: &mut Fixture, command: &[String]) {
    fixture.apply(&backup_cron_job(command));
    fixture.advance(61);
}

#[test]
fn a_cron_job_with_the_retired_script_gets_the_current_script_and_the_origin() {
    let mut fixture = database();
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
    add_cron_job(&mut fixture, &retired_command());
    let snapshot = fixture.snapshot();
    let run = snapshot
        .all::<Pod>(None)
        .find(|found| found.metadata().name.starts_with("backup-"))
        .unwrap();
    let container = &pod::spec(run).containers[0];
    assert!(container.command[2].contains("--read-data-subset"));
    let tags: Vec<_> = backups::variable(container, TAGS_VARIABLE)
        .unwrap()
        .split(',')
        .map(str::to_owned)
        .collect();
    assert!(tags.contains(&"size=1Gi".to_owned()));
    let origin = Origin::of_tags(&tags);
    assert!(origin.is_live);
    assert_eq!(origin.line, lines::all(&snapshot).pop());
    let claim = origin.claim.unwrap();
    assert_eq!(claim.metadata().uid, uid(&fixture, "data"));
    assert!(
        claim
            .metadata()
            .annotations
            .keys()
            .all(|name| !name.contains("kubernetes.io"))
    );
    assert_eq!(claim.spec.unwrap().storage_class_name.as_deref(), Some("local"));
}

#[test]
fn the_tags_keep_the_labels_and_annotations_that_fit() {
    let annotations =
        json!({"large": "x".repeat(16 << 10), "pv.kubernetes.io/bind-completed": "yes", "release": "shop"});
    let claim = json!({"metadata": {"labels": {"chart": "a,b"}, "annotations": annotations}, "spec": {"volumeName": "v"}});
    let origin = Origin {
        claim: Some(serde_json::from_value::<PersistentVolumeClaim>(claim).unwrap()),
        ..Origin::default()
    };
    let saved = Origin::of_tags(&origin.tags()).claim;
    let expected =
        json!({"metadata": {"labels": {"chart": "a,b"}, "annotations": {"release": "shop"}}, "spec": {}});
    assert_eq!(saved, Some(serde_json::from_value(expected).unwrap()));
}

#[test]
fn data_goes_where_its_pod_can_run() {
    let mut fixture = database();
    let place = |fixture: &Fixture, claim, node| {
        DataPlacement::of(&fixture.snapshot(), &key(claim), node, fixture.now())
    };
    assert_eq!(place(&fixture, "unused", None), DataPlacement::Anywhere);
    for node in ["n1", "n2"] {
        assert_eq!(
            place(&fixture, "data", Some(node)),
            DataPlacement::Node(node.into())
        );
    }
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: rival}, spec: {nodeName: n2, containers: [{name: a, image: x}], affinity: \
         {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, labelSelector: \
         {matchLabels: {a: b}}}]}}}}",
    );
    fixture.settle();
    assert_eq!(place(&fixture, "data", None), DataPlacement::Node("n1".into()));
    let refused = place(&fixture, "data", Some("n2"));
    assert!(
        matches!(&refused, DataPlacement::Unschedulable(why) if why.contains("anti-affinity")),
        "{refused:?}"
    );
}
