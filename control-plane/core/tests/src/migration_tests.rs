//! The workloads of an upgraded cluster keep getting pods, and `bosun status` lists what is left open.

use bosun_core::isolation_gaps::why_not_started;
use bosun_core::migration;
use bosun_core::node_health::NodeHealth;
use bosun_proto::Resource;
use bosun_proto::core_v1::Namespace;
use bosun_proto::pod_runtime::{BUILTIN_RUNTIME, IMAGE_ISOLATION, KEPT_MIXED_RUNTIME, MIXED_RUNTIME};

use crate::Fixture;
use crate::access::confinement_tests::{label, share, with_roles, workload};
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
    while let writes @ [_, ..] = &migration::writes(&fixture.snapshot())[..] {
        fixture.must(writes.to_vec());
    }
    assert!(!fixture.snapshot().awaits_migration());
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
            namespace.metadata_mut().annotations.clear()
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
