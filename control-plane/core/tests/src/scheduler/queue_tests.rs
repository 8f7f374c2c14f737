//! Fair shares, reservations and backfill.

use bosun_core::admission;
use bosun_core::kinds::pod;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Resource};
use bosun_scheduler::QueueReport;
use serde_json::json;

use crate::Fixture;

/// Nodes n0, n1 and so on with these numbers of CPUs, and the namespaces a, b and heavy.
pub(super) fn cluster(cpus: &[&str]) -> Fixture {
    let mut fixture = Fixture::default();
    for (number, cpu) in cpus.iter().enumerate() {
        let offer = [
            ("cpu", *cpu),
            ("memory", "18Gi"),
            ("ephemeral-storage", "9Gi"),
            ("pods", "500"),
        ];
        fixture.add_node(&format!("n{number}"), &offer);
    }
    for metadata in [
        "name: a",
        "name: b",
        "name: heavy, annotations: {bosun.dev/weight: '3'}",
    ] {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: Namespace, metadata: {{{metadata}}}}}"
        ));
    }
    fixture
}

/// Submits the Job NAMESPACE/NAME, with more fields for its spec and for that of its pods.
pub(super) fn submit_with(
    fixture: &mut Fixture,
    job: &str,
    pods: usize,
    requests: &str,
    (in_job, in_pod): (&str, &str),
) {
    let (namespace, name) = job.split_once('/').unwrap();
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}, namespace: {namespace}}}, spec: {{completions: {pods}, \
         parallelism: {pods}, template: {{spec: {{restartPolicy: Never, containers: [{{name: c, image: x, resources: {{requests: \
         {{{requests}}}}}}}], {in_pod}}}}}, {in_job}}}}}"
    ));
    fixture.settle();
    fixture.advance(1);
}

pub(super) fn submit(fixture: &mut Fixture, job: &str, pods: usize, requests: &str) {
    submit_with(fixture, job, pods, requests, ("", ""));
}

/// Creates the Deployment, ReplicaSet or StatefulSet NAMESPACE/NAME of one pod.
pub(super) fn serve(fixture: &mut Fixture, kind: &str, owner: &str, requests: &str, in_pod: &str) {
    let (namespace, name) = owner.split_once('/').unwrap();
    fixture.apply(&format!(
        "{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: {name}, namespace: {namespace}}}, spec: {{selector: {{matchLabels: \
         {{app: {name}}}}}, template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{containers: [{{name: c, image: x, resources: \
         {{requests: {{{requests}}}}}}}], {in_pod}}}}}}}}}"
    ));
    fixture.advance(1);
}

/// Submits a Job that never runs out of pods, and has so many at once.
pub(super) fn stream(fixture: &mut Fixture, job: &str, pods: usize, requests: &str) {
    submit_with(fixture, job, 9_999, requests, ("suspend: true", ""));
    let (namespace, name) = job.split_once('/').unwrap();
    let patch = json!({"spec": {"parallelism": pods, "suspend": false}});
    fixture
        .try_patch(&Key::new(Kind::Job, namespace, name), &patch, admission::update)
        .unwrap();
    fixture.advance(1);
}

/// Deletes a running pod of an owner, and lets it end. The scheduler sees that before any controller.
pub(super) fn lose(fixture: &mut Fixture, owner: &str) {
    let pod = running(fixture, owner).remove(0);
    let (namespace, name) = pod.split_once('/').unwrap();
    fixture.delete(&Key::new(Kind::Pod, namespace, name), None);
    fixture.stop(&pod);
    fixture.observe();
    if fixture.schedule() {
        let flight = fixture.in_flight.remove(0);
        fixture.land(flight);
    }
}

pub(super) fn set_quota(fixture: &mut Fixture, namespace: &str, hard: &str) {
    fixture.apply(&format!("{{apiVersion: v1, kind: ResourceQuota, metadata: {{name: q, namespace: {namespace}}}, spec: {{hard: {{{hard}}}}}}}"));
    fixture.settle();
}

/// The active pods of a Job that have a node, as NAMESPACE/NAME, those first that got it first.
pub(super) fn running(fixture: &Fixture, job: &str) -> Vec<String> {
    let snapshot = fixture.snapshot();
    let mut pods: Vec<_> = snapshot
        .all::<Pod>(None)
        .filter(|pod| pod::is_active(pod) && !pod::spec(pod).node_name.is_empty())
        .collect();
    pods.sort_by_key(|pod| snapshot.version_of(&pod.key()));
    let names = pods
        .iter()
        .map(|pod| format!("{}/{}", pod.metadata().namespace, pod.metadata().name));
    names
        .filter(|name| name.starts_with(&format!("{job}-")))
        .collect()
}

pub(super) fn counts<const N: usize>(fixture: &Fixture, jobs: [&str; N]) -> [usize; N] {
    jobs.map(|job| running(fixture, job).len())
}

/// Lets the oldest running pods of a Job succeed, one after the other.
pub(super) fn end(fixture: &mut Fixture, job: &str, pods: usize) {
    for _ in 0..pods {
        fixture.finish(&running(fixture, job)[0], 0);
        fixture.settle();
    }
}

pub(super) fn reserved(fixture: &Fixture) -> Vec<String> {
    let snapshot = fixture.snapshot();
    snapshot
        .nominated_pods()
        .filter_map(|pod| pod::nominated_node(pod))
        .map(str::to_owned)
        .collect()
}

/// The entries of the queue, one in a line.
pub(super) fn queue(fixture: &Fixture, namespace: &str) -> Vec<String> {
    let waiting = QueueReport::of(&fixture.snapshot(), namespace)
        .waiting
        .into_iter();
    waiting
        .map(|it| {
            format!(
                "{} {} x{}: {}",
                it.position.unwrap_or(0),
                it.name,
                it.pods,
                it.reason
            )
        })
        .collect()
}

#[test]
fn a_second_team_starts_at_the_next_end_and_has_its_share_after_one_round() {
    for (cpus, second, expected) in [(8, "b/y", [4, 4]), (8, "heavy/y", [2, 6]), (1, "b/y", [0, 1])] {
        let mut fixture = cluster(&[&cpus.to_string()]);
        submit(&mut fixture, "a/x", 30, "cpu: 1");
        submit(&mut fixture, second, 30, "cpu: 1");
        assert_eq!(counts(&fixture, ["a/x", second]), [cpus, 0]);
        end(&mut fixture, "a/x", 1);
        assert_eq!(counts(&fixture, [second]), [1]);
        end(&mut fixture, "a/x", cpus - 1);
        assert_eq!(counts(&fixture, ["a/x", second]), expected);
        // Only a team that runs nothing has a reservation.
        assert_eq!(reserved(&fixture).len(), usize::from(expected[0] == 0));
    }
}

/// The example in the paper on Dominant Resource Fairness.
#[test]
fn each_team_is_measured_by_its_dominant_resource() {
    let mut fixture = cluster(&[]);
    submit(&mut fixture, "a/x", 9, "cpu: 1, memory: 4Gi");
    submit(&mut fixture, "b/y", 9, "cpu: 3, memory: 1Gi");
    fixture.add_node("n", &[("cpu", "9"), ("memory", "18Gi"), ("pods", "99")]);
    fixture.settle();
    assert_eq!(counts(&fixture, ["a/x", "b/y"]), [3, 2]);
    let shares = QueueReport::of(&fixture.snapshot(), "").namespaces.into_iter();
    let shares: Vec<_> = shares
        .map(|it| format!("{} {}", it.share_percent, it.dominant_resource))
        .collect();
    assert_eq!(shares, ["66.6 memory", "66.6 cpu"]);
}

#[test]
fn a_class_goes_before_shares_and_the_report_has_that_order() {
    let mut fixture = cluster(&["2"]);
    fixture.apply("{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 9, preemptionPolicy: Never}");
    submit(&mut fixture, "a/x", 5, "cpu: 1");
    submit(&mut fixture, "b/y", 2, "cpu: 1");
    submit_with(
        &mut fixture,
        "a/urgent",
        1,
        "cpu: 1",
        ("", "priorityClassName: high"),
    );
    submit_with(
        &mut fixture,
        "b/gated",
        1,
        "",
        ("", "schedulingGates: [{name: later}]"),
    );
    let full = |entry| format!("{entry}: 0/1 nodes are available: 1 Insufficient cpu.");
    assert_eq!(queue(&fixture, "a"), [full("1 urgent x1"), full("3 x x3")]);
    assert_eq!(
        queue(&fixture, "b"),
        [
            "2 y x2: Has reserved room on n0. 0/1 nodes are available: 1 Insufficient cpu.".to_owned(),
            "0 gated x1: It has the scheduling gate later.".into()
        ]
    );
    end(&mut fixture, "a/x", 1);
    assert_eq!(counts(&fixture, ["a/urgent", "b/y"]), [1, 0]);
}

#[test]
fn a_large_pod_drains_one_node_while_small_ones_use_the_other() {
    let mut fixture = cluster(&["4", "4"]);
    submit(&mut fixture, "a/small", 40, "cpu: 1");
    submit(&mut fixture, "b/large", 1, "cpu: 4");
    end(&mut fixture, "a/small", 1);
    assert_eq!(reserved(&fixture).len(), 1);
    assert!(queue(&fixture, "b")[0].contains("Has reserved room on n"));
    fixture.change_leader();
    end(&mut fixture, "a/small", 7);
    assert_eq!(counts(&fixture, ["a/small", "b/large"]), [4, 1]);
}

#[test]
fn a_small_pod_fills_a_gap_only_if_it_does_not_delay_the_large_one() {
    let (short, long) = ("activeDeadlineSeconds: 60", "activeDeadlineSeconds: 600");
    for (of_running, large, small, of_small, starts) in [
        ("", "cpu: 8", "cpu: 1", ("", ""), 0),
        ("", "cpu: 8", "memory: 1Gi", ("", ""), 1),
        ("", "cpu: 7", "cpu: 1", ("", ""), 1),
        ("", "cpu: 7", "cpu: 2", ("", ""), 0),
        ("", "cpu: 9", "cpu: 2", ("", ""), 1),
        ("", "cpu: 8", "cpu: 1", ("", short), 0),
        (long, "cpu: 8", "cpu: 1", ("", short), 1),
        (long, "cpu: 8", "cpu: 1", (short, ""), 1),
        (long, "cpu: 8", "cpu: 1", ("", long), 0),
    ] {
        let mut fixture = cluster(&["8"]);
        submit_with(&mut fixture, "a/first", 1, "cpu: 6", ("", of_running));
        submit(&mut fixture, "a/large", 1, large);
        submit_with(&mut fixture, "a/small", 1, small, of_small);
        assert_eq!(
            counts(&fixture, ["a/small"]),
            [starts],
            "{of_running}; {large}; {small} {of_small:?}"
        );
    }
}

#[test]
fn no_room_is_reserved_beside_a_pod_that_never_ends() {
    let mut fixture = cluster(&["4"]);
    submit(&mut fixture, "a/first", 1, "cpu: 1");
    submit(&mut fixture, "a/large", 1, "cpu: 4");
    submit(&mut fixture, "a/small", 1, "cpu: 1");
    assert!(
        queue(&fixture, "a")[1].contains("reserved"),
        "{:?}",
        queue(&fixture, "a")
    );
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: server}, spec: {nodeName: n0, containers: [{name: c, image: x, resources: \
         {requests: {cpu: 1}}}]}}",
    );
    end(&mut fixture, "a/first", 1);
    assert_eq!((counts(&fixture, ["a/small"]), reserved(&fixture)), ([1], vec![]));
}

#[test]
fn a_reservation_outlasts_a_change_of_the_order() {
    let mut fixture = cluster(&["4", "2"]);
    submit(&mut fixture, "a/first", 1, "cpu: 3");
    submit(&mut fixture, "a/stays", 1, "cpu: 2");
    submit(&mut fixture, "a/large", 1, "cpu: 4");
    submit(&mut fixture, "a/small", 1, "cpu: 1");
    submit(&mut fixture, "b/large", 1, "cpu: 4");
    end(&mut fixture, "a/first", 1);
    assert_eq!(counts(&fixture, ["a/large", "b/large"]), [1, 0]);
    end(&mut fixture, "a/large", 1);
    assert_eq!(counts(&fixture, ["b/large"]), [1]);
}

#[test]
fn a_reservation_gives_way_to_a_higher_priority_and_ends_beside_an_overdue_pod() {
    let mut fixture = cluster(&["4"]);
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system, annotations: {bosun.dev/priority-scope: namespace}}}");
    submit(&mut fixture, "heavy/first", 1, "cpu: 1");
    submit(&mut fixture, "a/large", 1, "cpu: 4");
    serve(&mut fixture, "ReplicaSet", "a/small", "cpu: 1", "");
    submit_with(&mut fixture, "a/urgent", 1, "cpu: 1", ("", "priority: 5"));
    assert_eq!(counts(&fixture, ["a/urgent"]), [1]);
    end(&mut fixture, "a/urgent", 1);
    submit_with(&mut fixture, "b/urgent", 1, "cpu: 1", ("", "priority: 5"));
    assert_eq!(counts(&fixture, ["b/urgent"]), [0]);
    fixture.advance(23 * 3_600);
    assert_eq!(counts(&fixture, ["a/small"]), [0]);
    fixture.advance(3 * 3_600);
    assert_eq!(counts(&fixture, ["a/small", "b/urgent"]), [1, 1]);
}

#[test]
fn a_team_with_large_pods_has_its_share_after_one_round_of_small_ones() {
    let mut fixture = cluster(&["4"; 10]);
    submit(&mut fixture, "a/small", 90, "cpu: 1");
    submit(&mut fixture, "b/large", 10, "cpu: 4");
    end(&mut fixture, "a/small", 40);
    assert_eq!(counts(&fixture, ["a/small", "b/large"]), [20, 5]);
}

#[test]
fn a_team_with_the_larger_share_gets_a_resource_that_another_team_keeps_busy() {
    let mut fixture = cluster(&["4"]);
    fixture.add_node("spare", &[("ephemeral-storage", "1Gi"), ("pods", "9")]);
    stream(&mut fixture, "a/busy", 4, "cpu: 1");
    stream(&mut fixture, "b/disk", 2, "ephemeral-storage: 5Gi");
    submit(&mut fixture, "a/disk", 1, "ephemeral-storage: 5Gi");
    end(&mut fixture, "a/busy", 4);
    end(&mut fixture, "b/disk", 1);
    assert_eq!(counts(&fixture, ["a/disk"]), [1]);
}

#[test]
fn the_end_of_a_pod_reads_the_whole_queue_only_if_it_leaves_room() {
    let mut fixture = cluster(&["2"]);
    submit(&mut fixture, "a/disk", 1, "ephemeral-storage: 9Gi");
    submit(&mut fixture, "a/cpu", 1, "cpu: 2");
    submit(&mut fixture, "a/many", 40, "cpu: 1, ephemeral-storage: 9Gi");
    submit(&mut fixture, "a/last", 1, "cpu: 1");
    // A second node changes the message of each pod that is read.
    fixture.add_node("tiny", &[("cpu", "1m"), ("pods", "9")]);
    let plans = bosun_scheduler::schedule(
        &fixture.snapshot(),
        &[Key::new(Kind::Node, "", "n0")],
        fixture.now(),
    );
    assert!(plans.len() < 20, "{}", plans.len());
    end(&mut fixture, "a/cpu", 1);
    assert_eq!(counts(&fixture, ["a/last"]), [1]);
}

#[test]
fn a_host_port_is_reserved_too() {
    let port = "initContainers: [{name: i, image: x, restartPolicy: Always, ports: [{containerPort: 80, hostPort: 80}]}]";
    let mut fixture = cluster(&["4"]);
    serve(&mut fixture, "ReplicaSet", "a/web", "cpu: 1", "");
    submit_with(&mut fixture, "b/many", 3, "", ("", port));
    submit_with(&mut fixture, "a/x", 1, "", ("", port));
    end(&mut fixture, "b/many", 1);
    assert_eq!(counts(&fixture, ["a/x"]), [1]);
}
