//! What Notifications tell about outages, and which waits they keep quiet about.

use bosun_controllers::node_lifecycle;
use bosun_core::kinds::{self, pod, storage_class};
use bosun_core::node_health::NodeFinding;
use bosun_core::problems::ProblemReport;
use bosun_proto::Object;
use serde_json::{Value, json};

use super::*;

#[path = "lost_work_tests.rs"]
mod lost_work;
#[path = "urgency_tests.rs"]
mod urgency;

const MAIN: &str = "containers: [{name: main, image: i}]";
const PINNED: &str = "nodeSelector: {kubernetes.io/hostname: n2}, containers: [{name: main, image: i}]";
const LARGE: &str = "containers: [{name: main, image: i, resources: {requests: {cpu: 40}}}]";
const HUGE: &str = "containers: [{name: main, image: i, resources: {requests: {cpu: 99}}}]";

/// Applies an object such as "Deployment web 2", with this pod spec. The pods of objects called `db` wait for a dead node.
fn add(fixture: &mut Fixture, object: &str, spec: &str) {
    let words: Vec<&str> = object.split(' ').collect();
    let name = words[1];
    let policy = if name == "db" {
        "bosun.dev/on-node-loss: wait"
    } else {
        ""
    };
    let metadata = format!("metadata: {{labels: {{app: {name}}}, annotations: {{{policy}}}}}");
    let replicas = words
        .get(2)
        .map(|count| format!("replicas: {count}, "))
        .unwrap_or_default();
    let template = format!("{replicas}template: {{{metadata}, spec: {{{spec}}}}}");
    let job = format!("template: {{{metadata}, spec: {{restartPolicy: Never, {spec}}}}}");
    let (version, spec) = match words[0] {
        "Pod" => ("v1", spec.to_owned()),
        "Job" => ("batch/v1", job),
        "CronJob" => (
            "batch/v1",
            format!("schedule: '* * * * *', jobTemplate: {{spec: {{{job}}}}}"),
        ),
        "ReplicationController" => ("v1", template),
        _ => (
            "apps/v1",
            format!("selector: {{matchLabels: {{app: {name}}}}}, {template}"),
        ),
    };
    fixture.apply(&format!(
        "{{apiVersion: {version}, kind: {}, metadata: {{name: {name}}}, spec: {{{spec}}}}}",
        words[0]
    ));
    fixture.settle();
}

fn add_n2(fixture: &mut Fixture) {
    fixture.add_node("n2", &[("cpu", "9999"), ("memory", "64Gi"), ("pods", "1000")]);
    fixture.settle();
}

/// Makes the pods of a node ready.
fn run_on(fixture: &mut Fixture, node: &str) {
    fixture.settle();
    for found in fixture
        .snapshot()
        .pods_on(node)
        .filter(|found| pod::is_active(found))
    {
        fixture.run(&found.metadata().name);
    }
    fixture.settle();
}

fn set_container(fixture: &mut Fixture, pod: &str, mut container: Value) {
    container["name"] = json!("main");
    fixture.report(pod, false, |_, status| {
        status.container_statuses = vec![serde_json::from_value(container).unwrap()];
        for condition in &mut status.conditions {
            condition.message = "as reported".into();
        }
    });
}

/// The pod's container has just crashed, and is in this state now.
fn after_crash(fixture: &mut Fixture, pod: &str, state: Value) {
    let end = json!({"exitCode": 1, "startedAt": fixture.now(), "finishedAt": fixture.now()});
    set_container(
        fixture,
        pod,
        json!({"restartCount": 1, "state": state, "lastState": {"terminated": end}}),
    );
}

fn crash(fixture: &mut Fixture, pod: &str) {
    fixture.run_unready(pod);
    after_crash(fixture, pod, json!({"waiting": {"reason": "CrashLoopBackOff"}}));
}

fn restart(fixture: &mut Fixture, pod: &str) {
    fixture.run(pod);
    let running = json!({"running": {"startedAt": fixture.now()}});
    after_crash(fixture, pod, running);
}

fn set_condition(fixture: &mut Fixture, condition: &str, value: &str) {
    let stored = fixture
        .snapshot()
        .get(&Key::new(Kind::Node, "", "n1"))
        .unwrap()
        .clone();
    let mut node = stored.to_json();
    node["status"]["conditions"] =
        json!([{"type": "Ready", "status": "True"}, {"type": condition, "status": value}]);
    fixture.must(vec![Write::replace(&stored, Object::from_json(node).unwrap().0)]);
}

fn kill_n1(fixture: &mut Fixture) {
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    fixture.set_node_health("n1", NodeHealth::Lost);
}

fn silence_all_nodes(fixture: &mut Fixture) {
    let finding = NodeFinding {
        are_all_silent: true,
        ..NodeHealth::Lost.into()
    };
    for plan in node_lifecycle::plans(&fixture.snapshot(), "n1", finding, fixture.now()) {
        fixture.must(plan.writes);
    }
}

fn titles(messages: &[String]) -> Vec<&str> {
    messages.iter().filter_map(|text| text.lines().next()).collect()
}

/// Expects one message after a minute, although the leader changes, and one more after the cure. The overview has to agree.
fn check(mut fixture: Fixture, title: &str, cure: impl FnOnce(&mut Fixture)) {
    assert_eq!(messages_within(&mut fixture, 55), [""; 0], "{title}");
    fixture.change_leader();
    assert_eq!(titles(&messages_within(&mut fixture, 15)), [title]);
    let report = ProblemReport::of(&fixture.snapshot(), None, |_| true, fixture.now());
    assert!(report.needing_attention > 0, "{title}");
    assert_eq!(
        report.items.iter().any(|item| item.is_down),
        title.ends_with("is down"),
        "{title}"
    );
    assert_eq!(messages(&mut fixture, 2), [""; 0], "{title}");
    cure(&mut fixture);
    let ended = messages(&mut fixture, 2);
    let (kind, name) = title.split_once(" default/").unwrap_or_default();
    let key = Kind::parse_word(kind)
        .zip(name.split(' ').next())
        .map(|(kind, name)| Key::new(kind, "default", name));
    let is_deleted = key.is_some_and(|key| fixture.snapshot().get(&key).is_none());
    assert!(
        ended.len() == 1 && titles(&ended)[0].contains(if is_deleted { "was deleted" } else { "no longer" }),
        "{title}: {ended:?}"
    );
    let snapshot = fixture.snapshot();
    assert!(
        snapshot
            .all::<Notification>(None)
            .all(|found| status(found).problems.is_empty())
    );
}

#[test]
fn an_overdue_backup_of_the_cluster_is_told() {
    let mut fixture = fixture(CENTRAL);
    let set_age = |fixture: &mut Fixture, seconds: i64| {
        let time = fixture.now().plus_seconds(-seconds);
        let patch = json!({"metadata": {"annotations": {"bosun.dev/backup-key-id": "1", "bosun.dev/last-backup": time}}});
        let settings = Key::new(Kind::Namespace, "", "kube-system");
        fixture
            .try_patch(&settings, &patch, bosun_core::admission::update)
            .unwrap();
    };
    set_age(&mut fixture, 30 * 3_600 - 300);
    assert_eq!(messages(&mut fixture, 4), [""; 0]);
    assert_eq!(
        titles(&messages(&mut fixture, 4)),
        ["The cluster has no recent backup"]
    );
    set_age(&mut fixture, 0);
    assert_eq!(
        titles(&messages(&mut fixture, 2)),
        ["The cluster has a recent backup again"]
    );
}

/// Checks the outage of an object that ran until `fault` came. `fault` gets the name of a pod.
fn check_running(object: &str, words: &str, fault: fn(&mut Fixture, &str)) {
    let mut fixture = fixture(TEAM);
    add(&mut fixture, object, MAIN);
    run_on(&mut fixture, "n1");
    let pod = fixture.pod_names().remove(0);
    fault(&mut fixture, &pod);
    let subject: Vec<&str> = object.split(' ').take(2).collect();
    check(
        fixture,
        &format!("{} {words}", subject.join(" default/")),
        |fixture| {
            fixture.set_node_health("n1", NodeHealth::Reachable);
            run_on(fixture, "n1");
        },
    );
}

#[test]
fn each_kind_of_outage_is_told_after_a_minute_and_so_is_its_end() {
    for kind in [
        "Deployment",
        "ReplicaSet",
        "ReplicationController",
        "StatefulSet",
        "DaemonSet",
        "Pod",
    ] {
        check_running(&format!("{kind} x"), "is down", crash);
    }
    check_running("Deployment x 2", "lacks replicas", crash);
    check_running("Deployment x", "is down", |fixture, pod| {
        fixture.run_unready(pod);
        set_container(fixture, pod, json!({"state": {"running": {}}}));
    });
    for (object, words) in [
        ("StatefulSet db", "is down"),
        ("Deployment x", "is down"),
        ("Job db", "waits for its node"),
    ] {
        check_running(object, words, |fixture, _| kill_n1(fixture));
        check_running(object, words, |fixture, _| silence_all_nodes(fixture));
    }
    for (kind, spec) in [("CronJob", PINNED), ("CronJob", HUGE), ("Job", PINNED)] {
        let mut fixture = fixture(TEAM);
        add(&mut fixture, &format!("{kind} x"), spec);
        fixture.advance(60);
        check(fixture, &format!("{kind} default/x cannot start"), add_n2);
    }
    for kind in [Kind::Job, Kind::CronJob] {
        check(
            with_missing_predecessor(kind),
            &format!("{kind} default/x cannot start"),
            |fixture| {
                fixture.delete(&Key::new(kind, "default", "x"), Some("Background"));
            },
        );
    }
    for fault in [
        "DiskPressure",
        "MemoryPressure",
        "PIDPressure",
        "ContainerRuntimeUnhealthy",
    ] {
        let mut fixture = fixture(CENTRAL);
        set_condition(&mut fixture, fault, "True");
        check(fixture, "Node n1 is unhealthy", |fixture| {
            set_condition(fixture, fault, "False");
        });
    }
    check(
        with_lost_claim(),
        "PersistentVolumeClaim default/x is lost",
        |fixture| {
            fixture.delete(&Key::new(Kind::PersistentVolumeClaim, "default", "x"), None);
        },
    );
}

fn with_missing_predecessor(kind: Kind) -> Fixture {
    let mut fixture = fixture(TEAM);
    let mut fields = format!(
        "metadata: {{name: x, annotations: {{bosun.dev/after: typo}}}}, spec: {{template: {{spec: {POD}}}}}"
    );
    if kind == Kind::CronJob {
        fields = format!("metadata: {{name: x}}, spec: {{schedule: '@daily', jobTemplate: {{{fields}}}}}");
    }
    fixture.apply(&format!("{{apiVersion: batch/v1, kind: {kind}, {fields}}}"));
    fixture
}

fn with_lost_claim() -> Fixture {
    let mut fixture = fixture(TEAM);
    fixture.apply(
        "{apiVersion: v1, kind: PersistentVolume, metadata: {name: v}, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, \
         hostPath: {path: /data}}}\n---\n{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: x}, spec: {volumeName: v, \
         storageClassName: '', accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}",
    );
    fixture.settle();
    let volume = Key::new(Kind::PersistentVolume, "", "v");
    fixture.delete(&volume, None);
    fixture
        .try_patch(
            &volume,
            &json!({"metadata": {"finalizers": null}}),
            bosun_core::admission::update,
        )
        .unwrap();
    fixture
}

#[test]
fn a_workload_whose_pods_are_refused_or_name_a_missing_node_is_down() {
    for node in ["n1", "gone"] {
        let mut fixture = fixture(TEAM);
        add(&mut fixture, "Deployment x", &format!("nodeName: {node}, {HUGE}"));
        assert_eq!(
            titles(&messages(&mut fixture, 3)),
            ["Deployment default/x is down"],
            "{node}"
        );
        let report = ProblemReport::of(&fixture.snapshot(), None, |_| true, fixture.now());
        assert!(report.items.iter().any(|item| item.is_down), "{node}");
    }
}

#[test]
fn a_wait_for_a_claim_is_an_outage_unless_another_pod_has_its_turn() {
    let mut fixture = fixture(TEAM);
    fixture.create(storage_class::built_in());
    for (name, class) in [("used", ""), ("unbound", ", storageClassName: typo")] {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}}, spec: {{accessModes: [ReadWriteOncePod], \
             resources: {{requests: {{storage: 1Mi}}}}{class}}}}}"
        ));
    }
    for (job, claim) in [
        ("Job first", "used"),
        ("Job second", "used"),
        ("Job x", "unbound"),
    ] {
        let spec = format!("volumes: [{{name: v, persistentVolumeClaim: {{claimName: {claim}}}}}], {MAIN}");
        add(&mut fixture, job, &spec);
        run_on(&mut fixture, "n1");
    }
    assert!(pod::needs_node(&fixture.pods_of(Kind::Job, "second")[0]));
    assert_eq!(titles(&messages(&mut fixture, 3)), ["Job default/x cannot start"]);
}

#[test]
fn a_crash_loop_is_one_outage_although_its_pods_are_ready_in_turns() {
    let mut fixture = fixture(TEAM);
    add(&mut fixture, "Deployment x 2", MAIN);
    run_on(&mut fixture, "n1");
    let pods = fixture.pod_names();
    let mut told = Vec::new();
    for _ in 0..6 {
        for pod in &pods {
            crash(&mut fixture, pod);
        }
        for pod in &pods {
            told.extend(messages_within(&mut fixture, 10));
            restart(&mut fixture, pod);
        }
        told.extend(messages_within(&mut fixture, 10));
    }
    assert_eq!(titles(&told), ["Deployment default/x is down"]);
    assert_eq!(
        titles(&messages(&mut fixture, 2)),
        ["Deployment default/x is no longer down"]
    );
}

#[test]
fn a_queue_a_pull_a_slow_start_and_a_short_crash_give_no_message() {
    let mut fixture = fixture(TEAM);
    add(&mut fixture, "Job first", LARGE);
    add(&mut fixture, "StatefulSet crash", MAIN);
    run_on(&mut fixture, "n1");
    add(&mut fixture, "CronJob queued", LARGE);
    add(
        &mut fixture,
        "StatefulSet gated",
        &format!("schedulingGates: [{{name: later}}], {MAIN}"),
    );
    let starting = json!({"started": false, "state": {"running": {"startedAt": fixture.now()}}});
    let pulling = json!({"state": {"waiting": {"reason": "ContainerCreating", "message": bosun_proto::pod_runtime::PULLING}}});
    for (kind, name, probe, container) in [
        (Kind::StatefulSet, "pull", "", &pulling),
        (
            Kind::StatefulSet,
            "probe",
            ", startupProbe: {tcpSocket: {port: 1}}",
            &starting,
        ),
        (
            Kind::StatefulSet,
            "delay",
            ", readinessProbe: {tcpSocket: {port: 1}, initialDelaySeconds: 400}",
            &starting,
        ),
        (Kind::Deployment, "rollout", "", &starting),
    ] {
        add(
            &mut fixture,
            &format!("{kind} {name}"),
            &format!("containers: [{{name: main, image: i{probe}}}]"),
        );
        let pod = fixture.pods_of(kind, name)[0].metadata().name.clone();
        fixture.run_unready(&pod);
        set_container(&mut fixture, &pod, container.clone());
    }
    crash(&mut fixture, "crash-0");
    assert_eq!(messages_within(&mut fixture, 40), [""; 0]);
    assert_eq!(
        kinds::cells(&fixture.get::<Notification>("team").into(), fixture.now())[1],
        "0"
    );
    restart(&mut fixture, "crash-0");
    assert_eq!(messages(&mut fixture, 5), [""; 0]);
    assert_eq!(status(&fixture.get::<Notification>("team")).problems, []);
}

#[test]
fn a_slow_start_is_an_outage_from_the_end_of_its_initial_delay() {
    let mut fixture = fixture(TEAM);
    let spec = "containers: [{name: main, image: i, readinessProbe: {tcpSocket: {port: 1}, initialDelaySeconds: 90}}]";
    add(&mut fixture, "StatefulSet x", spec);
    let started_at = fixture.now();
    fixture.run_unready("x-0");
    set_container(
        &mut fixture,
        "x-0",
        json!({"state": {"running": {"startedAt": started_at}}}),
    );
    let count = |seconds| outages::scan(&fixture.snapshot(), started_at.plus_seconds(seconds)).len();
    assert_eq!([89, 90].map(count), [0, 1]);
}

#[test]
fn a_person_who_may_list_only_pods_sees_the_problem_in_the_pod() {
    let mut fixture = fixture(TEAM);
    add(&mut fixture, "StatefulSet x", MAIN);
    crash(&mut fixture, "x-0");
    let report = ProblemReport::of(&fixture.snapshot(), None, |kind| kind == Kind::Pod, fixture.now());
    assert_eq!(report.needing_attention, 1);
    assert_eq!(report.items[0].name, "x-0");
}

#[test]
fn an_outage_and_a_hanging_rollout_are_separate_alerts() {
    let mut fixture = fixture(TEAM);
    add(&mut fixture, "Deployment x", PINNED);
    messages_within(&mut fixture, 61);
    assert_eq!(
        json_to(&mut fixture, ALERTMANAGER)[0]["labels"]["alertname"],
        "WorkloadDown"
    );
    assert_eq!(
        titles(&messages(&mut fixture, 10)),
        ["Deployment default/x is down", "Deployment default/x hangs"]
    );
}

#[test]
fn a_full_list_repeats_nothing_and_hides_nothing() {
    let mut fixture = fixture(TEAM);
    for number in 0..outages::OUTAGES_MAX + 7 {
        add(&mut fixture, &format!("Pod p{number}"), PINNED);
    }
    assert_eq!(messages(&mut fixture, 3).len(), 1);
    add(&mut fixture, "StatefulSet db", PINNED);
    let told = messages(&mut fixture, 3);
    assert!(
        told.len() == 1 && told[0].contains("8 more. The latest: StatefulSet default/db"),
        "{told:?}"
    );
    start(&mut fixture, "a");
    end(&mut fixture, "a", 1);
    assert_eq!(titles(&messages(&mut fixture, 3)), ["Job default/a has failed"]);
    add_n2(&mut fixture);
    run_on(&mut fixture, "n2");
    assert_eq!(titles(&messages(&mut fixture, 3)), ["51 problems are over"]);
}
