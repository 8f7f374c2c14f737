//! What the Pod Security labels of a namespace do to requests.

use bosun_core::admission::pod_security::audit_violation;
use bosun_core::admission::{create, update, update_status};
use bosun_proto::core_v1::{Node, Pod};

use crate::{Fixture, objects_from_yaml};

const PRIVILEGED: &str = "
apiVersion: v1
kind: Pod
metadata: {name: p, namespace: default}
spec: {containers: [{name: a, image: x, securityContext: {privileged: true}}]}
";
const PROBLEM: &str = "PodSecurity \"baseline:latest\": privileged (container \"a\" must not set securityContext.privileged=true)";

/// Gives the namespace `default` the level `baseline` for these modes, and no other labels. Returns the warnings.
pub(super) fn label(fixture: &mut Fixture, modes: &str) -> Vec<String> {
    let modes = modes.split_whitespace();
    let labels: Vec<String> = modes
        .map(|mode| format!("pod-security.kubernetes.io/{mode}: baseline"))
        .collect();
    let labels = labels.join(", ");
    let yaml =
        format!("{{apiVersion: v1, kind: Namespace, metadata: {{name: default, labels: {{{labels}}}}}}}");
    let namespace = objects_from_yaml(&yaml).expect("valid").remove(0);
    let admitted = update(&fixture.snapshot(), namespace, fixture.now()).expect("valid labels");
    fixture.execute(admitted.writes).expect("nothing came in between");
    admitted.warnings
}

/// What a request to create the object is told about Pod Security; the refusal, if there is one.
fn answer(fixture: &mut Fixture, yaml: &str) -> Vec<String> {
    let snapshot = fixture.snapshot();
    let object = objects_from_yaml(yaml).expect("valid").remove(0);
    match fixture.stamp(|stamp| create(&snapshot, object, stamp)) {
        Ok(admitted) => {
            let warnings = admitted.warnings.into_iter();
            warnings.filter(|text| text.contains("PodSecurity")).collect()
        }
        Err(refusal) => vec![refusal.to_string()],
    }
}

#[test]
fn a_pod_is_refused_warned_about_or_recorded() {
    let mut fixture = Fixture::default();
    let pod = objects_from_yaml(PRIVILEGED).expect("valid").remove(0);
    let forbidden = format!("pods \"p\" is forbidden: violates {PROBLEM}");
    let warning = format!("would violate {PROBLEM}");
    for (modes, answers, recorded) in [
        ("enforce warn", vec![forbidden], None),
        ("warn", vec![warning.clone()], None),
        ("audit", Vec::new(), Some(warning)),
        ("", Vec::new(), None),
    ] {
        label(&mut fixture, modes);
        assert_eq!(answer(&mut fixture, PRIVILEGED), answers, "{modes}");
        assert_eq!(audit_violation(&fixture.snapshot(), &pod), recorded, "{modes}");
    }
}

#[test]
fn pod_templates_are_never_refused() {
    let objects = [
        "{apiVersion: batch/v1, kind: Job, metadata: {name: j}, spec: {template: {spec: {restartPolicy: Never, CONTAINERS}}}}",
        "{apiVersion: batch/v1, kind: CronJob, metadata: {name: c}, spec: {schedule: '@daily', jobTemplate: {spec: {template: {spec: \
         {restartPolicy: Never, CONTAINERS}}}}}}",
        "{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: r}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: \
         {labels: {a: b}}, spec: {CONTAINERS}}}}",
    ];
    let containers = "containers: [{name: a, image: x, securityContext: {privileged: true}}]";
    let mut fixture = Fixture::default();
    for mode in ["enforce", "warn"] {
        label(&mut fixture, mode);
        for object in objects {
            let answers = answer(&mut fixture, &object.replace("CONTAINERS", containers));
            assert_eq!(answers, [format!("would violate {PROBLEM}")], "{mode} {object}");
        }
    }
}

#[test]
fn a_new_level_names_the_pods_that_it_would_refuse_and_lets_them_run() {
    let mut fixture = Fixture::with_node();
    fixture.apply(PRIVILEGED);
    fixture.apply(&PRIVILEGED.replace("name: p", "name: q"));
    let warnings = label(&mut fixture, "enforce");
    assert!(
        warnings[0].starts_with("no node can run new pods"),
        "{warnings:?}"
    );
    assert_eq!(
        warnings[1..],
        [
            "existing pods in namespace \"default\" violate the new PodSecurity enforce level \"baseline:latest\"",
            "p (and 1 other pod): privileged"
        ]
    );
    // They can still be changed, but not get another image.
    fixture.update::<Pod>("p", |pod| {
        let metadata = pod.metadata.get_or_insert_default();
        metadata.labels.insert("a".into(), "b".into());
    });
    let mut changed = fixture.get::<Pod>("p");
    changed.spec.get_or_insert_default().containers[0].image = "y".into();
    let refusal = update(&fixture.snapshot(), changed.into(), fixture.now()).map(|_| ());
    let refusal = refusal.expect_err("another image").to_string();
    assert!(refusal.ends_with(&format!("violates {PROBLEM}")), "{refusal}");
}

#[test]
fn a_cluster_with_a_node_that_isolates_pods_is_ready_for_a_level() {
    let mut fixture = Fixture::with_node();
    let mut node = fixture.get::<Node>("n1");
    let status = node.status.get_or_insert_default();
    status.declared_features.push(bosun_proto::POD_ISOLATION.into());
    let admitted = update_status(&fixture.snapshot(), node.into(), fixture.now()).expect("a valid status");
    fixture.execute(admitted.writes).expect("nothing came in between");
    assert_eq!(label(&mut fixture, "enforce"), [""; 0]);
}
