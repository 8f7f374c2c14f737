//! Pods whose ServiceAccount does not exist.

use crate::{Fixture, objects_from_yaml};

#[test]
fn a_missing_account_is_named_for_pods_and_templates() {
    let volumes = "volumes: [{name: v, projected: {sources: [{serviceAccountToken: {path: token}}]}}]";
    let no_api = "automountServiceAccountToken: false";
    let both = [volumes, no_api].join(", ");
    for (fields, needs_account) in [
        ("", true),
        (volumes, true),
        (no_api, false),
        (both.as_str(), true),
    ] {
        check(fields, needs_account);
    }
}

#[test]
fn runs_of_an_older_cron_job_do_not_wait_for_an_account() {
    let spec = |account: &str| {
        format!(
            "{{template: {{spec: {{restartPolicy: Never, serviceAccountName: {account}, containers: [{{name: c, image: i}}]}}}}}}"
        )
    };
    let mut fixture = Fixture::default();
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: old}}, spec: {{schedule: '* * * * *', jobTemplate: {{spec: {}}}}}}}",
        spec("robot")
    ));
    fixture.advance(60);
    for (name, account) in [("a", "robot"), ("b", "default")] {
        fixture.let_time_pass(1);
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}}}, spec: {}}}",
            spec(account)
        ));
        fixture.settle();
    }
    let pods = fixture.pods();
    let may_follow = |pod| {
        bosun_core::admission::missing_account::account_may_follow(&fixture.snapshot(), pod, fixture.now())
    };
    let found: Vec<bool> = pods.iter().map(may_follow).collect();
    assert_eq!(found, [false, true, false]);
}

/// Kubernetes refuses such a pod (kubernetes/kubernetes#66689).
#[test]
fn a_pod_in_a_new_namespace_waits_for_the_default_account() {
    let mut fixture = Fixture::default();
    fixture.apply("{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {serviceAccountName: default, containers: [{name: c, image: i}]}}");
    let (snapshot, pod) = (fixture.snapshot(), fixture.pods().remove(0));
    let may_follow = bosun_core::admission::account_may_follow(&snapshot, &pod, fixture.now());
    assert!(may_follow);
}

fn check(fields: &str, needs_account: bool) {
    let spec = format!(
        "{{restartPolicy: Never, serviceAccountName: robot, containers: [{{name: c, image: i}}], {fields}}}"
    );
    let manifests = [
        format!("{{apiVersion: v1, kind: Pod, metadata: {{name: p, namespace: default}}, spec: {spec}}}"),
        format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j, namespace: default}}, spec: {{template: {{spec: {spec}}}}}}}"
        ),
    ];
    let mut fixture = Fixture::default();
    for is_there in [false, true] {
        for manifest in &manifests {
            let object = objects_from_yaml(manifest).unwrap().remove(0);
            let warning = bosun_core::admission::missing_account::warning(&fixture.snapshot(), &object);
            assert_eq!(
                warning.is_some(),
                needs_account && !is_there,
                "{fields}: {warning:?}"
            );
        }
        fixture.apply("{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot}}");
    }
}
