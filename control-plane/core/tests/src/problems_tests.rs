//! What is wrong with objects, and when that needs attention.

use bosun_core::kinds;
use bosun_core::kinds::problem::Severity;
use bosun_core::node_health::NodeHealth;
use bosun_core::problems::{self, ProblemReport};
use bosun_proto::{Key, Kind, Object, Resource};
use bosun_scheduler::QueueReport;
use serde_json::json;

use crate::Fixture;

const TEAM: &str = include_str!("../../../../examples/team.yaml");
const OWNERS: [Kind; 5] = [
    Kind::Job,
    Kind::Deployment,
    Kind::ReplicaSet,
    Kind::StatefulSet,
    Kind::DaemonSet,
];

/// Applies an object called `x` that wants one pod with these requests.
fn start(fixture: &mut Fixture, kind: Kind, requests: &str) {
    let containers =
        format!("containers: [{{name: main, image: i, resources: {{requests: {{{requests}}}}}}}]");
    let job = format!("backoffLimit: 0, template: {{spec: {{restartPolicy: Never, {containers}}}}}");
    let spec = match kind {
        Kind::Job => job,
        Kind::CronJob => {
            format!("schedule: '* * * * *', concurrencyPolicy: Replace, jobTemplate: {{spec: {{{job}}}}}")
        }
        _ => format!(
            "selector: {{matchLabels: {{a: b}}}}, template: {{metadata: {{labels: {{a: b}}}}, spec: {{{containers}}}}}"
        ),
    };
    let group = kind.info().group;
    fixture.apply(&format!(
        "{{apiVersion: {group}/v1, kind: {kind}, metadata: {{name: x}}, spec: {{{spec}}}}}"
    ));
    fixture.settle();
}

fn report(fixture: &Fixture) -> ProblemReport {
    ProblemReport::of(&fixture.snapshot(), Some("default"), |_| true, fixture.now())
}

/// The kind and the reason of each problem that needs attention.
fn attention(fixture: &Fixture) -> String {
    let items = report(fixture)
        .items
        .into_iter()
        .filter(|item| item.needs_attention);
    let lines: Vec<String> = items
        .map(|item| format!("{} {}", item.kind, item.problem.reason))
        .collect();
    lines.join(", ")
}

fn end_pods(fixture: &mut Fixture, exit_code: i32) {
    for pod in fixture.pods().iter().filter(|pod| kinds::pod::is_active(pod)) {
        fixture.finish(&pod.metadata().name, exit_code);
    }
    fixture.settle();
}

#[test]
fn the_report_the_column_and_the_queue_agree_on_a_job_that_can_never_start() {
    for (requests, reason) in [("cpu: 5", "OverQuota"), ("memory: 2Gi", "FailedCreate")] {
        let mut fixture = Fixture::with_node();
        fixture.apply(TEAM);
        start(&mut fixture, Kind::Job, requests);
        assert_eq!(attention(&fixture), format!("Job {reason}"));
        assert_eq!(kinds::cells(&fixture.job("x").into(), fixture.now())[0], reason);
        let queue = QueueReport::of(&fixture.snapshot(), "default");
        assert!(
            queue.waiting[0]
                .reason
                .contains(&report(&fixture).items[0].problem.message),
            "{queue:?}"
        );
    }
}

#[test]
fn each_owner_of_refused_pods_needs_attention_until_the_limits_allow_them() {
    for kind in OWNERS {
        for requests in ["cpu: 5", "memory: 2Gi"] {
            let mut fixture = Fixture::with_node();
            fixture.apply(TEAM);
            start(&mut fixture, kind, requests);
            fixture.advance(60);
            assert!(
                attention(&fixture).starts_with(kind.info().kind),
                "{kind} {requests}"
            );
            assert_eq!(report(&fixture).needing_attention, 1, "{kind} {requests}");
            for limit in [Kind::ResourceQuota, Kind::LimitRange] {
                fixture.delete(&Key::new(limit, "default", "team"), None);
            }
            fixture.advance(10);
            assert_eq!(attention(&fixture), "", "{kind} {requests}");
        }
    }
}

#[test]
fn an_owner_speaks_for_its_pod() {
    for kind in OWNERS {
        let mut fixture = Fixture::with_node();
        start(&mut fixture, kind, "");
        assert_eq!(attention(&fixture), "");
        let waiting = json!([{"name": "main", "state": {"waiting": {"reason": "ImagePullBackOff"}}}]);
        let pod = fixture.pod_names().remove(0);
        fixture.report(&pod, false, |_, status| {
            status.container_statuses = serde_json::from_value(waiting).unwrap();
        });
        assert_eq!(attention(&fixture), format!("{kind} ImagePullBackOff"));
    }
}

#[test]
fn a_wait_needs_attention_after_a_minute() {
    let mut fixture = Fixture::with_node();
    start(&mut fixture, Kind::Deployment, "cpu: 40");
    start(&mut fixture, Kind::Job, "cpu: 40");
    fixture.apply(
        "{apiVersion: batch/v1, kind: Job, metadata: {name: z, annotations: {bosun.dev/after: typo}}, spec: {template: {spec: \
         {restartPolicy: Never, containers: [{name: main, image: i}]}}}}",
    );
    fixture.settle();
    assert_eq!(attention(&fixture), "");
    fixture.advance(60);
    assert_eq!(attention(&fixture), "Job Unschedulable, Job Waiting");
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    assert!(attention(&fixture).starts_with("Node NotReady"));
    fixture.advance(600);
    assert!(attention(&fixture).contains("Deployment ProgressDeadlineExceeded"));
}

#[test]
fn a_failed_run_needs_attention_until_a_later_one_succeeds_and_a_lone_job_for_a_day() {
    let mut fixture = Fixture::with_node();
    start(&mut fixture, Kind::CronJob, "");
    fixture.advance(60);
    end_pods(&mut fixture, 3);
    assert_eq!(attention(&fixture), "CronJob Failed");
    let problem = report(&fixture).items.remove(0).problem;
    assert!(problem.message.starts_with("exit code 3 ("), "{problem:?}");
    assert_eq!(problem.output.unwrap().pod, fixture.pod_names()[0]);
    fixture.delete(&Key::new(Kind::Job, "default", &problem.job), Some("Background"));
    fixture.advance(60);
    assert_eq!(attention(&fixture), "CronJob Failed");
    end_pods(&mut fixture, 0);
    assert_eq!(attention(&fixture), "");

    let mut fixture = Fixture::with_node();
    start(&mut fixture, Kind::Job, "");
    end_pods(&mut fixture, 3);
    assert_eq!(attention(&fixture), "Job Failed");
    fixture.let_time_pass(24 * 3_600);
    assert_eq!(attention(&fixture), "");
}

#[test]
fn a_cron_job_needs_attention_while_it_starts_no_runs() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {count/jobs.batch: 0}}}",
    );
    start(&mut fixture, Kind::CronJob, "");
    fixture.let_time_pass(200);
    assert_eq!(attention(&fixture), "CronJob Late");
    fixture.advance(1);
    assert_eq!(attention(&fixture), "CronJob FailedCreate");
    fixture.delete(&Key::new(Kind::ResourceQuota, "default", "q"), None);
    fixture.advance(10);
    assert_eq!(attention(&fixture), "");
}

#[test]
fn a_pod_that_never_gets_ready_and_a_replaced_run_need_attention() {
    let mut fixture = Fixture::with_node();
    start(&mut fixture, Kind::StatefulSet, "");
    let unready = json!([{"type": "Ready", "status": "False", "message": "its probe fails", "lastTransitionTime": fixture.now()}]);
    fixture.report("x-0", false, |_, status| {
        status.conditions = serde_json::from_value(unready).unwrap();
    });
    assert!(report(&fixture).items.is_empty());
    start(&mut fixture, Kind::CronJob, "");
    fixture.advance(120);
    assert_eq!(attention(&fixture), "CronJob ReplacedJob, StatefulSet Unready");
}

#[test]
fn pressure_is_the_problem_of_a_node_only_while_it_is_ready() {
    let fixture = Fixture::default();
    let (first, second) = (fixture.now(), fixture.now().plus_seconds(60));
    for fault in ["DiskPressure", "MemoryPressure", "PIDPressure"] {
        for (ready, pressure, expected) in [
            ("True", "False", None),
            ("True", "True", Some((Severity::Stuck, fault, second))),
            ("Unknown", "True", Some((Severity::Failed, "NotReady", first))),
        ] {
            let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}, "status": {"conditions": [
                {"type": "Ready", "status": ready, "lastTransitionTime": first},
                {"type": fault, "status": pressure, "lastTransitionTime": second},
            ]}});
            let node = Object::from_json(node).unwrap().0;
            let found = problems::of(&fixture.snapshot(), &node, second);
            let found = found
                .as_ref()
                .map(|found| (found.severity, found.reason.as_str(), found.since));
            assert_eq!(found, expected);
        }
    }
}

#[test]
fn a_half_finished_rollout_is_a_problem_only_once_it_hangs() {
    let fixture = Fixture::default();
    let (since, later) = (fixture.now(), fixture.now().plus_seconds(300));
    for (status, reason, expected) in [
        ("True", "ReplicaSetUpdated", None),
        (
            "False",
            "ProgressDeadlineExceeded",
            Some((Severity::Failed, "no image", since)),
        ),
    ] {
        let progressing = json!({"type": "Progressing", "status": status, "reason": reason,
            "message": "no image", "lastUpdateTime": since});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": "x", "namespace": "default", "uid": "u"}, "spec": {"replicas": 2},
            "status": {"replicas": 3, "updatedReplicas": 1, "readyReplicas": 2, "conditions": [progressing]}});
        let deployment = Object::from_json(deployment).unwrap().0;
        let found = problems::of(&fixture.snapshot(), &deployment, later);
        let found = found
            .as_ref()
            .map(|found| (found.severity, found.message.as_str(), found.since));
        assert_eq!(found, expected);
    }
}

#[test]
fn a_claim_has_a_problem_if_it_is_lost_or_pending_for_a_pod_that_has_one() {
    let mut fixture = Fixture::default();
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {schedulingGates: [{name: later}], containers: [{name: main, image: i}], \
         volumes: [{name: v, persistentVolumeClaim: {claimName: used}}]}}",
    );
    for (name, phase, expected) in [
        ("unused", "Pending", None),
        ("used", "Pending", Some("SchedulingGated")),
        ("used", "Bound", None),
        ("unused", "Lost", Some("Lost")),
    ] {
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": name, "namespace": "default"}, "status": {"phase": phase}});
        let claim = Object::from_json(claim).unwrap().0;
        let reason = problems::of(&fixture.snapshot(), &claim, fixture.now()).map(|found| found.reason);
        assert_eq!(reason.as_deref(), expected, "{name} {phase}");
    }
}

#[test]
fn a_node_is_cut_off_only_if_another_one_could_answer() {
    let mut fixture = Fixture::with_node();
    fixture.add_node("n2", &[]);
    for (name, blocked) in [("n1", "True"), ("n2", "Unknown")] {
        let stored = fixture.get::<bosun_proto::core_v1::Node>(name);
        let mut node = stored.clone();
        node.spec.get_or_insert_default().pod_cidr = format!("10.192.{}.0/24", &name[1..]);
        let annotations = &mut node.metadata.get_or_insert_default().annotations;
        annotations.insert(bosun_proto::network::TUNNEL_KEY_ANNOTATION.into(), "key".into());
        let said = serde_json::json!([{"type": "PodNetwork", "status": "True"}, {"type": "bosun.dev/TunnelBlocked", "status": blocked}]);
        let said: Vec<_> = serde_json::from_value(said).unwrap();
        bosun_core::kinds::node::conditions::set_network(&mut node, &said, fixture.now());
        fixture.must(vec![bosun_core::state::Write::replace(&stored.into(), node)]);
    }
    let reasons = |fixture: &Fixture| -> Vec<String> {
        report(fixture)
            .items
            .into_iter()
            .map(|item| item.problem.reason)
            .collect()
    };
    assert_eq!(reasons(&fixture), [problems::TUNNEL_BLOCKED]);
    fixture.set_node_health("n2", bosun_core::node_health::NodeHealth::Unreachable);
    assert_eq!(reasons(&fixture), ["NotReady"]);
}
