//! Each migration, with the state before and after it. That of volumes is tested beside their provisioning.

use bosun_core::isolation_gaps::why_not_started;
use bosun_core::kinds::pod;
use bosun_core::migrations;
use bosun_core::node_health::NodeHealth;
use bosun_core::state::{ENTRY_FORMAT, Write};
use bosun_core::volumes::backups::{SUPPLIED_COMMAND, pod_spec_of};
use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{Namespace, Pod};
use bosun_proto::pod_runtime::{BUILTIN_RUNTIME, IMAGE_ISOLATION, KEPT_MIXED_RUNTIME, MIXED_RUNTIME};

use crate::Fixture;
use crate::access::confinement_tests::{label, share, with_roles, workload};
use crate::controllers::persistent_volume::backup_tests::{backup_cron_job, retired_command};
use crate::isolation_gaps_tests::{DENY_ALL, attention, placed};

const PLAIN: &str = "containers: [{name: c, image: app}]";

/// A cluster whose settings lack the record of the migration.
fn of_last_release() -> Fixture {
    let mut fixture = with_roles();
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
    fixture.add_node_with("n1", "process", &[BUILTIN_RUNTIME, IMAGE_ISOLATION]);
    fixture
}

fn migrate(fixture: &mut Fixture) {
    assert!(fixture.snapshot().awaits_migration());
    migrate_up_to(fixture, 9);
    assert!(fixture.snapshot().awaits_migration());
    migrate_up_to(fixture, ENTRY_FORMAT);
    assert!(!fixture.snapshot().awaits_migration());
}

/// Returns the reasons of the Events.
fn migrate_up_to(fixture: &mut Fixture, format: u32) -> Vec<String> {
    let mut reasons = Vec::new();
    for _ in 0..100 {
        let Some(plan) = migrations::next(&fixture.snapshot(), format, fixture.now()) else {
            return reasons;
        };
        fixture.must(plan.writes);
        reasons.extend(plan.notes.iter().map(|note| note.reason.clone()));
    }
    panic!("a migration does not end");
}

/// Migrates a cluster of a release before 0.6.0 (`completed` is 0), or of 0.6.0.
pub(crate) fn migrate_from(fixture: &mut Fixture, completed: usize) -> Vec<String> {
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
    if completed == 0 {
        fixture.must(migrations::begin(&fixture.snapshot()));
    }
    assert_eq!(fixture.snapshot().migration(), Some(completed));
    migrate_up_to(fixture, ENTRY_FORMAT)
}

#[test]
fn dependents_stay_whose_owner_is_of_a_kind_that_their_release_did_not_know() {
    // More than one transaction holds.
    const COUNT: usize = 20;
    for (completed, owner, kept) in [
        (0, "apps/v1, kind: Deployment", COUNT),
        (0, "v1, kind: ReplicationController", COUNT),
        (0, "batch/v1, kind: Job", 0),
        (1, "apps/v1, kind: Deployment", 0),
    ] {
        let mut fixture = Fixture::default();
        for number in 0..COUNT {
            fixture.apply(&format!(
                "{{apiVersion: v1, kind: Secret, metadata: {{name: s{number}, ownerReferences: [{{apiVersion: {owner}, name: a, uid: a}}]}}}}"
            ));
        }
        migrate_from(&mut fixture, completed);
        fixture.settle();
        assert_eq!(
            fixture.snapshot().count(bosun_proto::Kind::Secret),
            kept,
            "{completed} {owner}"
        );
    }
}

/// A leader of the last release may still store what the newer migrations are for.
#[test]
fn a_new_cluster_skips_only_the_migrations_of_its_entry_format() {
    for (format, expected) in [(9, true), (ENTRY_FORMAT, false)] {
        let mut fixture = of_last_release();
        let stored = fixture.get::<Namespace>("kube-system").into();
        let mut settings = bosun_proto::Object::clone(&stored);
        migrations::skip_up_to(format, &mut settings);
        fixture.must(vec![Write::replace(&stored, settings)]);
        assert_eq!(fixture.snapshot().awaits_migration(), expected);
    }
}

#[test]
fn an_owner_that_exists_keeps_its_dependents() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&workload("StatefulSet", "a", PLAIN));
    fixture.settle();
    let before = fixture.pods();
    migrate_from(&mut fixture, 0);
    assert!(before.len() == 1 && fixture.pods() == before);
}

#[test]
fn the_containers_of_a_lost_pod_end_when_it_was_lost() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&workload("Pod", "p", PLAIN));
    fixture.settle();
    fixture.run("p");
    fixture.advance(60);
    let running = pod::status(&fixture.get::<Pod>("p")).container_statuses.clone();
    let lost_at = fixture.now();
    fixture.set_node_health("n1", NodeHealth::Lost);
    let stored = fixture.get::<Pod>("p");
    let mut without_ends = stored.clone();
    without_ends.status.as_mut().unwrap().container_statuses = running;
    assert!(pod::lacks_ends(&without_ends));
    fixture.must(vec![Write::replace(&stored.into(), without_ends)]);
    fixture.now = lost_at.plus_seconds(3600);
    migrate_from(&mut fixture, 0);
    let status = fixture.get::<Pod>("p").status.unwrap();
    let state = status.container_statuses[0].state.clone().unwrap();
    assert_eq!(state.terminated.unwrap().finished_at, Some(lost_at));
}

#[test]
fn the_retired_backup_script_is_replaced_and_an_edited_one_is_named() {
    let mut edited = retired_command();
    edited[2].push_str("echo done");
    for (before, after, reasons) in [
        (retired_command(), &[SUPPLIED_COMMAND.to_owned()][..], &[][..]),
        (edited.clone(), &edited[..], &["BackupNotConverted"][..]),
    ] {
        let mut fixture = Fixture::default();
        fixture.apply(&backup_cron_job(&before));
        assert_eq!(migrate_from(&mut fixture, 0), reasons);
        let stored = fixture.get::<CronJob>("backup");
        assert_eq!(pod_spec_of(&stored).unwrap().containers[0].command, after);
    }
}

#[test]
fn only_an_unlabelled_namespace_with_privileged_pods_is_labelled() {
    let enforce = "pod-security.kubernetes.io/enforce";
    let on_host = "containers: [{name: c, command: [id]}]";
    for (before, kind, spec, after) in [
        ("", "CronJob", PLAIN, None),
        ("", "CronJob", on_host, Some("privileged")),
        (
            "",
            "Pod",
            "hostPID: true, containers: [{name: c, image: app}]",
            Some("privileged"),
        ),
        (
            "pod-security.kubernetes.io/enforce=baseline",
            "CronJob",
            on_host,
            Some("baseline"),
        ),
    ] {
        let mut fixture = of_last_release();
        label(&mut fixture, before);
        fixture.apply(&workload(kind, "a", spec));
        migrate(&mut fixture);
        let namespace = fixture.get::<Namespace>("default");
        assert_eq!(
            namespace.metadata().labels.get(enforce).map(String::as_str),
            after
        );
        assert_eq!(attention(&fixture), [""; 0]);
        share(&mut fixture);
        let expected =
            Vec::from_iter((after == Some("privileged")).then_some("Namespace SharedAndPrivileged"));
        assert_eq!(attention(&fixture), expected);
        fixture.update::<Namespace>("default", |namespace| {
            namespace.metadata_mut().annotations.clear();
        });
        assert_eq!(attention(&fixture), [""; 0]);
    }
}

#[test]
fn a_stored_template_with_a_gap_keeps_getting_pods_and_a_new_one_does_not() {
    for (asked, policy) in [
        ("hostUsers: false, ", None),
        ("runtimeClassName: gvisor, ", None),
        ("", Some(DENY_ALL)),
    ] {
        let mut fixture = of_last_release();
        let stored = workload("Deployment", "stored", &format!("{asked}{PLAIN}"));
        fixture.apply(&[&stored, policy.unwrap_or_default()].join("\n---\n"));
        assert_eq!(placed(&mut fixture), 1);
        let before = fixture.pods();
        migrate(&mut fixture);
        fixture.settle();
        assert_eq!(fixture.pods(), before);
        assert!(
            attention(&fixture).contains(&"Deployment NotEnforced".to_owned()),
            "{asked}"
        );

        fixture.apply(&stored);
        fixture.add_node_with("n2", "process", &[BUILTIN_RUNTIME, IMAGE_ISOLATION]);
        fixture.set_node_health("n1", NodeHealth::Lost);
        assert_eq!(placed(&mut fixture), 1, "{asked}");
        assert_eq!(fixture.pods().len(), 2);
        assert!(
            fixture
                .pods()
                .iter()
                .all(|pod| why_not_started(&fixture.snapshot(), pod).is_none())
        );

        let forged = "annotations: {bosun.dev/unenforced-before-upgrade: 'true'}";
        drop(
            fixture.try_apply(
                &stored
                    .replace("stored", "new")
                    .replace("namespace: default", forged),
            ),
        );
        assert_eq!(placed(&mut fixture), 1, "{asked}");
    }
}

#[test]
fn a_stored_template_cannot_add_a_gap() {
    let mut fixture = of_last_release();
    let with = |asked: &str| workload("CronJob", "a", &format!("hostUsers: false, {asked}{PLAIN}"));
    fixture.apply(&with(""));
    migrate(&mut fixture);
    fixture
        .try_apply(&with("securityContext: {supplementalGroupsPolicy: Strict}, "))
        .unwrap_err();
    fixture.apply(&with("runtimeClassName: gvisor, "));
    fixture.advance(60);
    assert_eq!(placed(&mut fixture), 0);
}

#[test]
fn a_node_that_has_merely_kept_mixed_needs_attention() {
    let mut fixture = Fixture::default();
    fixture.add_node_with("asked", "process", &[MIXED_RUNTIME]);
    fixture.add_node_with("kept", "process", &[MIXED_RUNTIME, KEPT_MIXED_RUNTIME]);
    assert_eq!(attention(&fixture), ["Node MixedRuntime"]);
}
