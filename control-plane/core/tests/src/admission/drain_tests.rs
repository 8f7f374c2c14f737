//! A drain loses no pod, data or run of a Job unless its user says so.

use bosun_core::admission::drain::{DrainOptions, DrainStep};
use bosun_core::admission::node_leave::{self, LeaveStep};
use bosun_core::kinds::{job, pod};
use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Node, Pod};
use serde_json::json;

use crate::Fixture;

const CONTAINER: &str = "containers: [{name: a, image: x}]";
const EMPTY_DIR: &str = "volumes: [{name: v, emptyDir: {}}],";

/// The next step for all pods, in words.
fn step(fixture: &Fixture, options: DrainOptions) -> String {
    let snapshot = fixture.snapshot();
    let pods: Vec<_> = snapshot.all::<Pod>(None).cloned().collect();
    let jobs: Vec<_> = snapshot.all::<Job>(None).cloned().collect();
    match options.next_step(&pods, &jobs, fixture.now()) {
        DrainStep::Refuse(obstacles) => obstacles.join("; "),
        DrainStep::Wait(_) => "waits".to_owned(),
        DrainStep::Evict(pods) => format!("evicts {}", pods.len()),
    }
}

fn active_pods(fixture: &Fixture) -> Vec<String> {
    let pods = fixture.pods().into_iter().filter(pod::is_active);
    pods.map(|pod| pod.metadata().name.clone()).collect()
}

fn with_job(spec: &str, pod_spec: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{{spec}, template: {{spec: {{{pod_spec} restartPolicy: \
         Never, {CONTAINER}}}}}}}}}"
    ));
    fixture.settle();
    fixture
}

fn with_policy(limit: &str, rules: &[&str]) -> String {
    let rules = rules.iter().map(|rule| match rule.split_once(' ').unwrap() {
        (action, "evicted") => format!("{{action: {action}, onPodConditions: [{{type: DisruptionTarget}}]}}"),
        (action, code) => format!("{{action: {action}, onExitCodes: {{operator: In, values: [{code}]}}}}"),
    });
    format!(
        "{limit}, podFailurePolicy: {{rules: [{}]}}",
        rules.collect::<Vec<_>>().join(", ")
    )
}

/// The Job controller is the judge: the pods are evicted whatever the rule says.
#[test]
fn a_drain_waits_exactly_for_the_jobs_that_an_eviction_would_fail() {
    let indexed = "completionMode: Indexed, completions: 1, backoffLimitPerIndex";
    for (spec, earlier_failures, waits) in [
        ("backoffLimit: 0".to_owned(), 0, true),
        ("backoffLimit: 1".to_owned(), 0, false),
        ("backoffLimit: 1".to_owned(), 1, true),
        ("backoffLimit: 2, parallelism: 2".to_owned(), 0, false),
        ("backoffLimit: 2, parallelism: 3".to_owned(), 0, true),
        (format!("{indexed}: 0"), 0, true),
        (format!("{indexed}: 1"), 0, false),
        (format!("{indexed}: 1"), 1, true),
        (
            with_policy("backoffLimit: 0", &["Ignore evicted", "FailJob 143"]),
            0,
            false,
        ),
        (
            with_policy("backoffLimit: 0", &["Ignore 7", "Ignore evicted"]),
            0,
            false,
        ),
        (with_policy("backoffLimit: 0", &["Ignore 7"]), 0, true),
        (
            with_policy("backoffLimit: 0", &["Count 143", "Ignore evicted"]),
            0,
            true,
        ),
        (
            with_policy("backoffLimit: 6", &["FailJob 143", "Ignore evicted"]),
            0,
            true,
        ),
        (with_policy("backoffLimit: 6", &["FailJob evicted"]), 0, true),
        (
            with_policy("backoffLimit: 6", &["Count evicted", "FailJob 143"]),
            0,
            false,
        ),
        (
            with_policy(&format!("{indexed}: 6"), &["FailIndex evicted"]),
            0,
            true,
        ),
    ] {
        let mut fixture = with_job(&spec, "");
        for _ in 0..earlier_failures {
            fixture.fail(&active_pods(&fixture)[0]);
            fixture.advance(60);
        }
        let names = active_pods(&fixture);
        for name in &names {
            fixture.run(name);
        }
        assert_eq!(
            step(&fixture, DrainOptions::default()) == "waits",
            waits,
            "{spec}"
        );
        let all = DrainOptions {
            wait_for_jobs: true,
            ..DrainOptions::default()
        };
        assert_eq!(step(&fixture, all), "waits", "{spec}");
        for name in &names {
            fixture.try_evict(name).unwrap();
            fixture.finish(name, 143);
        }
        fixture.advance(60);
        assert_eq!(job::outcome_of(&fixture.job("j")).is_some(), waits, "{spec}");
    }
}

#[test]
fn a_drain_does_not_wait_for_a_pod_that_cannot_start() {
    let waiting = |reason: &str, message: &str| json!({"name": "a", "state": {"waiting": {"reason": reason, "message": message}}});
    let running = json!({"name": "b", "state": {"running": {}}});
    let no_image = waiting("ImagePullBackOff", "");
    let mut crashed = waiting("CrashLoopBackOff", "");
    crashed["lastState"] =
        json!({"terminated": {"startedAt": "2026-01-01T00:00:00Z", "finishedAt": "2026-01-01T00:00:01Z"}});
    for (init, main, seconds, expected) in [
        (json!([]), json!([no_image]), 59, "waits"),
        (json!([]), json!([no_image]), 60, "evicts 1"),
        (
            json!([]),
            json!([waiting("ContainerCreating", "no volume")]),
            60,
            "evicts 1",
        ),
        (
            json!([no_image]),
            json!([waiting("PodInitializing", "")]),
            60,
            "evicts 1",
        ),
        (json!([running]), json!([no_image]), 60, "evicts 1"),
        (
            json!([running]),
            json!([waiting("PodInitializing", "")]),
            600,
            "waits",
        ),
        (json!([]), json!([running, no_image]), 600, "waits"),
        (
            json!([]),
            json!([waiting("ContainerCreating", "pulling image x")]),
            600,
            "waits",
        ),
        (json!([]), json!([crashed]), 600, "waits"),
    ] {
        let fixture = with_job("backoffLimit: 0", "");
        let mut stuck = fixture.pods().remove(0);
        let status =
            json!({"startTime": fixture.now(), "initContainerStatuses": init, "containerStatuses": main});
        let (object, _) =
            bosun_proto::Object::from_json(json!({"apiVersion": "v1", "kind": "Pod", "status": status}))
                .unwrap();
        stuck
            .status
            .clone_from(&Pod::from_object(&object).unwrap().status);
        let pods = [stuck.into()];
        for wait_for_jobs in [false, true] {
            let options = DrainOptions {
                wait_for_jobs,
                ..DrainOptions::default()
            };
            let step = options.next_step(&pods, &[], fixture.now().plus_seconds(seconds));
            assert_eq!(
                matches!(step, DrainStep::Wait(_)),
                expected == "waits",
                "{status} {seconds}"
            );
        }
    }
    let mut too_large = with_job(
        "backoffLimit: 0",
        "nodeName: n1, resources: {requests: {cpu: 999}},",
    );
    too_large.advance(60);
    assert_eq!(step(&too_large, DrainOptions::default()), "evicts 1");
}

#[test]
fn pods_and_data_are_lost_only_with_an_option() {
    let owned = |kind: &str, volumes: &str| {
        format!(
            "{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: w}}, spec: {{selector: {{matchLabels: {{a: b}}}}, template: \
             {{metadata: {{labels: {{a: b}}}}, spec: {{{volumes} {CONTAINER}}}}}}}}}"
        )
    };
    let bare = format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{{EMPTY_DIR} restartPolicy: Never, {CONTAINER}}}}}"
    );
    let all = DrainOptions {
        force: true,
        delete_emptydir_data: true,
        wait_for_jobs: false,
    };
    for (manifest, has_ended, without, with) in [
        (bare.clone(), false, "add --force", "evicts 1"),
        (bare, true, "evicts 1", "evicts 1"),
        (
            owned("ReplicaSet", EMPTY_DIR),
            false,
            "add --delete-emptydir-data",
            "evicts 1",
        ),
        (
            owned("ReplicaSet", "volumes: [{name: v, hostPath: {path: /}}],"),
            false,
            "evicts 1",
            "evicts 1",
        ),
        (owned("DaemonSet", EMPTY_DIR), false, "evicts 0", "evicts 0"),
    ] {
        let mut fixture = Fixture::with_node();
        fixture.apply(&manifest);
        fixture.settle();
        if has_ended {
            fixture.finish("p", 0);
        }
        assert!(
            step(&fixture, DrainOptions::default()).ends_with(without),
            "{manifest}"
        );
        assert_eq!(step(&fixture, all), with, "{manifest}");
    }
    // The files of a Job that finishes are not lost.
    let fixture = with_job("backoffLimit: 0", EMPTY_DIR);
    assert_eq!(step(&fixture, DrainOptions::default()), "waits");
}

#[test]
fn a_node_that_leaves_follows_the_same_rule() {
    for (limit, expected) in [
        (0, "Job default/j has not finished, and would not be retried"),
        (1, "has not ended"),
    ] {
        let mut fixture = with_job(&format!("backoffLimit: {limit}"), "");
        let awaited = loop {
            let snapshot = fixture.snapshot();
            let node = snapshot.find::<Node>("", "n1").unwrap();
            match node_leave::drain(&snapshot, node, DrainOptions::default(), fixture.now()) {
                LeaveStep::Write(writes) => fixture.must(writes),
                LeaveStep::Wait(awaited) => break awaited,
                LeaveStep::Done => panic!("the pod still runs"),
            }
        };
        assert!(awaited.contains(expected), "{awaited}");
    }
}
