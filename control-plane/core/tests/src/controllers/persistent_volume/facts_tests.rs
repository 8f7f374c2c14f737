//! The node, the usage and the last backup of claims.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_core::volumes::ClaimFacts;
use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::node::NodeUsage;

use super::claim_tests::{add_claim, add_pod, cluster, volume_of};

#[test]
fn only_the_node_of_a_volume_says_what_it_uses() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    let node = add_pod(&mut fixture, "db", "data");
    let usage = Arc::new(NodeUsage {
        volume_bytes: [(volume_of(&fixture, "data").metadata().name.clone(), 7)].into(),
        ..NodeUsage::default()
    });
    for (reporter, expected) in [(&*node, Some(7)), ("other", None)] {
        let usages = [(reporter.to_owned(), Arc::clone(&usage))].into();
        let facts = ClaimFacts::all(&fixture.snapshot(), None, &usages).remove(0);
        assert_eq!((facts.node.as_ref(), facts.used_bytes), (Some(&node), expected));
        assert_eq!(
            facts.driver.as_deref(),
            Some(bosun_proto::volumes::LOCAL_PROVISIONER)
        );
        assert!(ClaimFacts::all(&fixture.snapshot(), Some("other"), &usages).is_empty());
    }
}

#[test]
fn the_last_backup_is_the_latest_success_since_the_claim_was_created() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    add_pod(&mut fixture, "db", "data");
    let created = fixture
        .get::<PersistentVolumeClaim>("data")
        .metadata()
        .creation_timestamp
        .unwrap();
    for (name, claim, seconds, expected) in [
        ("a", "data", -5, None),
        ("b", "other", 5, None),
        ("c", "data", 9, Some(9)),
        ("d", "data", 7, Some(9)),
    ] {
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: {name}, annotations: {{bosun.dev/backup-of: {claim}}}}}, spec: \
             {{schedule: '@daily', jobTemplate: {{spec: {{template: {{spec: {{restartPolicy: Never, containers: [{{name: a, image: x}}]}}}}}}}}}}}}"
        ));
        let stored = fixture.get::<CronJob>(name);
        let mut succeeded = stored.clone();
        succeeded.status.get_or_insert_default().last_successful_time = Some(created.plus_seconds(seconds));
        fixture
            .execute(vec![bosun_core::state::Write::replace(&stored.into(), succeeded)])
            .unwrap();
        let facts = ClaimFacts::all(&fixture.snapshot(), None, &BTreeMap::new()).remove(0);
        assert_eq!(
            facts.last_backup_time,
            expected.map(|seconds| created.plus_seconds(seconds)),
            "{name}"
        );
    }
}

#[test]
fn backups_are_live_if_they_read_the_claim_itself() {
    for (source, expected) in [
        ("persistentVolumeClaim: {claimName: data}", true),
        ("emptyDir: {}", false),
    ] {
        let mut fixture = cluster();
        add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
        add_pod(&mut fixture, "db", "data");
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: a, annotations: {{bosun.dev/backup-of: data}}}}, spec: {{schedule: '@daily', \
             jobTemplate: {{spec: {{template: {{spec: {{restartPolicy: Never, volumes: [{{name: data, {source}}}], containers: [{{name: a, image: x, \
             env: [{{name: BOSUN_KEEP}}]}}]}}}}}}}}}}}}"
        ));
        let facts = ClaimFacts::all(&fixture.snapshot(), None, &BTreeMap::new()).remove(0);
        assert_eq!(facts.next_backup_is_live, expected, "{source}");
    }
}
