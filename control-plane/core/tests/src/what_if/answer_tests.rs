//! What the preview says in small clusters.

use bosun_controllers::what_if::Voter;
use bosun_core::kinds::storage_class;
use bosun_core::node_health::NodeHealth;
use bosun_core::refusal::Refusal;
use bosun_proto::previews_v1::NodeLossReport;
use bosun_proto::{Key, Kind};
use serde_json::json;

use super::*;

const ROOM: [(&str, &str); 2] = [("cpu", "2"), ("pods", "9")];
const ON_N1: &str = "nodeSelector: {kubernetes.io/hostname: n1}";

/// These run on n1. Then n2 joins.
fn cluster(manifests: &[String]) -> Fixture {
    let mut fixture = Fixture::default();
    fixture.create(storage_class::built_in());
    fixture.add_node("n1", &ROOM);
    for manifest in manifests {
        fixture.apply(manifest);
    }
    start_all(&mut fixture);
    fixture.add_node("n2", &ROOM);
    fixture.advance(60);
    fixture
}

fn lines(report: &NodeLossReport) -> Vec<String> {
    let effects = report.losses.iter().flat_map(|loss| &loss.effects);
    let line = |effect: &bosun_proto::previews_v1::NodeLossEffect| {
        let after = effect
            .seconds
            .map(|seconds| format!(" {seconds}s"))
            .unwrap_or_default();
        format!(
            "{} {} {}{after}: {}",
            effect.kind, effect.name, effect.outcome, effect.message
        )
    };
    effects.map(line).collect()
}

fn n1_dies(fixture: &Fixture) -> Vec<String> {
    lines(
        &what_if(fixture, &fixture.snapshot())
            .these_die(&["n1".into()])
            .unwrap(),
    )
}

#[track_caller]
fn check(fixture: &Fixture, expected: &[&str]) {
    let told = n1_dies(fixture);
    let is_right = told.len() == expected.len()
        && told
            .iter()
            .zip(expected)
            .all(|(told, start)| told.starts_with(start));
    assert!(is_right, "{told:#?} should begin with {expected:#?}");
}

#[test]
fn each_kind_of_workload_gets_its_outcome_and_its_time() {
    let [web, job, set] = [("Deployment", "w"), ("Job", "w"), ("StatefulSet", "w")]
        .map(|(kind, name)| Workload::new(kind, name));
    for (workload, expected) in [
        (web, "Deployment w Moves 3s: it runs again, for example on n2"),
        (job, "Job w Moves 10s"),
        (Workload { pods: 2, ..set }, "StatefulSet w Moves 10s"),
        (
            Workload {
                pods: 2,
                in_spec: GANG,
                ..job
            },
            "Job w Moves",
        ),
        (
            Workload {
                annotations: "bosun.dev/node-loss-delay: 30m",
                ..job
            },
            "Job w Moves 1810s",
        ),
        (
            Workload {
                annotations: "bosun.dev/on-node-loss: wait",
                ..job
            },
            "Job w WaitsForNode: its pod is not replaced before `bosun declare-off n1`",
        ),
        (
            Workload {
                in_spec: "backoffLimit: 0",
                ..job
            },
            "Job w Fails",
        ),
        (
            Workload { in_pod: ON_N1, ..web },
            "Deployment w FitsNowhere: 0/2 nodes are available",
        ),
        (
            Workload {
                in_spec: LOCAL_CLAIM,
                ..set
            },
            "StatefulSet w WaitsForData: the data of claim data-w-0 is only on n1, and it has no backup",
        ),
    ] {
        check(&cluster(&[workload.manifest()]), &[expected]);
    }
}

#[test]
fn a_pod_without_a_known_controller_is_not_predicted_to_move_and_a_daemon_set_is_left_out() {
    let bare = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: x}]}}";
    let daemon = Workload::new("DaemonSet", "d")
        .manifest()
        .replace("replicas: 1, ", "");
    let mut fixture = cluster(&[bare.to_owned(), daemon]);
    check(&fixture, &["Pod p NotReplaced"]);
    let owner = json!({"apiVersion": "example.com/v1", "kind": "Database", "name": "db", "uid": "u", "controller": true});
    let patch = json!({"metadata": {"ownerReferences": [owner]}});
    fixture
        .try_patch(
            &Key::new(Kind::Pod, "default", "p"),
            &patch,
            bosun_core::admission::update,
        )
        .unwrap();
    check(&fixture, &["Pod p Unknown: the operator of Database db decides"]);
}

#[test]
fn a_preemption_names_both_sides_and_waits_for_the_grace_period() {
    let big = |name, in_pod| {
        Workload {
            cpu: 2,
            in_pod,
            ..Workload::new("Deployment", name)
        }
        .manifest()
    };
    for (priority, expected) in [
        (
            "priority: 9",
            &[
                "Deployment low FitsNowhere: it is preempted; it waits until other pods end",
                "Deployment w Preempts 33s",
            ][..],
        ),
        ("", &["Deployment w FitsNowhere: it waits until other pods end"]),
    ] {
        let mut fixture = cluster(&[big("w", priority)]);
        fixture.apply(&big("low", ""));
        start_all(&mut fixture);
        check(&fixture, expected);
    }
}

#[test]
fn a_quota_that_forbids_the_replacement_is_named() {
    let mut fixture = cluster(&[Workload::new("Deployment", "w").manifest()]);
    fixture.apply("{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {pods: 0}}}");
    fixture.settle();
    check(&fixture, &["Deployment w FitsNowhere"]);
    assert!(n1_dies(&fixture)[0].contains("quota"), "{:?}", n1_dies(&fixture));
}

#[test]
fn services_and_cron_jobs_that_depend_on_the_node_are_named() {
    let service = |app| {
        format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: {app}}}, spec: {{selector: {{app: {app}}}, ports: [{{port: 80}}]}}}}"
        )
    };
    let cron_job = |name, in_spec, in_pod| {
        format!(
            "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: {name}}}, spec: {{schedule: '@yearly', {in_spec} jobTemplate: {{spec: \
             {{template: {{spec: {{restartPolicy: Never, containers: [{{name: c, image: x}}], {in_pod}}}}}}}}}}}}}"
        )
    };
    let web = |name, in_pod| Workload {
        cpu: 0,
        in_pod,
        ..Workload::new("Deployment", name)
    };
    let mut fixture = cluster(&[
        web("free", "").manifest(),
        web("pinned", ON_N1).manifest(),
        web("twice", "").manifest(),
        service("free"),
        service("pinned"),
        service("twice"),
        cron_job("anywhere", "", ""),
        cron_job("nowhere", "", "nodeSelector: {a: b}"),
        cron_job("pinned", "", ON_N1),
        cron_job("suspended", "suspend: true,", ON_N1),
    ]);
    fixture.apply(
        &Workload {
            pods: 2,
            ..web("twice", "")
        }
        .manifest(),
    );
    start_all(&mut fixture);
    check(
        &fixture,
        &[
            "Deployment pinned FitsNowhere",
            "Service pinned NoBackend",
            "CronJob pinned NoSuitableNode",
            "Deployment free Moves",
            "Deployment twice Moves",
            "Service free Interrupted 3s",
        ],
    );
}

#[test]
fn a_webhook_makes_the_move_uncertain() {
    let mut fixture = cluster(&[Workload::new("Deployment", "w").manifest()]);
    fixture.apply(
        "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: v}, webhooks: [{name: \
         v.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {url: 'https://example.com/'}, rules: [{operations: \
         [CREATE], apiGroups: [''], apiVersions: [v1], resources: [pods]}]}]}",
    );
    check(
        &fixture,
        &["Deployment w MayMove 3s: it runs again, for example on n2, if the admission webhooks"],
    );
}

#[test]
fn the_majority_counts_the_servers_that_are_down_already() {
    let mut fixture = cluster(&[Workload::new("Deployment", "w").manifest()]);
    fixture.add_node("n3", &ROOM);
    fixture.set_node_health("n3", NodeHealth::Lost);
    let snapshot = fixture.snapshot();
    for (servers, outcome) in [
        ("n1", "MajorityLost"),
        ("n1 n2", "MajorityLost"),
        ("n1 n2 s", "Moves"),
        ("n1 n2 silent", "MajorityLost"),
        ("n1 n2 n3", "MajorityLost"),
        ("n2", "Moves"),
    ] {
        let voter = |name: &str| Voter {
            name: name.to_owned(),
            host: String::new(),
            is_silent: name == "silent",
        };
        let voters: Vec<_> = servers.split(' ').map(voter).collect();
        let question = WhatIf {
            voters: &voters,
            ..what_if(&fixture, &snapshot)
        };
        let report = question.these_die(&["n1".into()]).unwrap();
        assert_eq!(report.losses[0].effects[0].outcome, outcome, "{servers}");
    }
}

#[test]
fn several_nodes_die_together_and_each_node_in_turn() {
    let pinned = Workload {
        in_pod: ON_N1,
        ..Workload::new("Deployment", "pinned")
    };
    let fixture = cluster(&[Workload::new("Deployment", "w").manifest(), pinned.manifest()]);
    let snapshot = fixture.snapshot();
    let question = what_if(&fixture, &snapshot);
    let both = lines(&question.these_die(&["n2".into(), "n1".into()]).unwrap());
    assert_eq!(both[1], "Deployment w FitsNowhere: no other node is left");
    assert!(matches!(
        question.these_die(&["n9".into()]),
        Err(Refusal::NotFound(_))
    ));
    let each = question.each_dies();
    assert_eq!(
        (
            each.checked_nodes,
            each.total_nodes,
            each.losses.len(),
            lines(&each).len()
        ),
        (Some(2), Some(2), 1, 1)
    );

    let late = WhatIf {
        has_time: &|| false,
        ..what_if(&fixture, &snapshot)
    };
    assert_eq!(late.each_dies().checked_nodes, Some(0));
    assert!(late.these_die(&["n1".into()]).is_err());
}

#[test]
fn a_caller_learns_no_name_from_another_namespace() {
    let big = |name, in_pod| {
        Workload {
            cpu: 2,
            in_pod,
            ..Workload::new("Deployment", name)
        }
        .manifest()
    };
    let mut fixture = cluster(&[
        "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 9}"
            .to_owned(),
        "{apiVersion: v1, kind: Namespace, metadata: {name: other}}".to_owned(),
        big("w", "priorityClassName: high"),
    ]);
    fixture.apply(&big("secret", "").replace("{name: secret}", "{name: secret, namespace: other}"));
    start_all(&mut fixture);
    let snapshot = fixture.snapshot();
    let question = WhatIf {
        shows: &|_, namespace| namespace == "default",
        ..what_if(&fixture, &snapshot)
    };
    assert_eq!(
        lines(&question.these_die(&["n1".into()]).unwrap()),
        ["Deployment w Preempts 33s: it runs again, for example on n2, and preempts other workloads"]
    );
}

#[test]
fn obstacles_that_the_state_shows_are_named() {
    for (in_pod, expected) in [
        (
            "volumes: [{name: v, secret: {secretName: gone}}]",
            "FitsNowhere: its new pods cannot start, because",
        ),
        (
            "volumes: [{name: v, secret: {secretName: gone, optional: true}}]",
            "Moves",
        ),
        ("nodeName: n1", "its spec.nodeName is n1"),
        (
            "volumes: [{name: v, hostPath: {path: /srv}}], initContainers: [{name: i, image: x, volumeMounts: [{name: v, mountPath: /v}]}]",
            "without the files in its hostPath /srv",
        ),
    ] {
        let workload = Workload {
            in_pod,
            ..Workload::new("Deployment", "w")
        };
        let told = n1_dies(&cluster(&[workload.manifest()])).concat();
        assert!(told.contains(expected), "{told}");
    }
}
