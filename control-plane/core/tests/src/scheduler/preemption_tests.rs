//! Who ends for whom, and that the room is kept.

use bosun_core::kinds::pod;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

fn cluster(nodes: &[&str]) -> Fixture {
    let mut fixture = Fixture::default();
    for node in nodes {
        fixture.add_node(node, &[("cpu", "2"), ("memory", "4Gi"), ("pods", "10")]);
    }
    fixture
}

/// Adds a pod with this priority, this request for CPU and `more` fields of the spec, and lets the scheduler decide.
fn add(fixture: &mut Fixture, name: &str, priority: i32, cpu: &str, more: &str) {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{priority: {priority}, restartPolicy: Never, containers: \
         [{{name: main, image: busybox, command: [work], resources: {{requests: {{cpu: {cpu}}}}}}}]{more}}}}}"
    ));
    fixture.settle();
}

fn node_of(fixture: &Fixture, name: &str) -> String {
    pod::spec(&fixture.get::<Pod>(name)).node_name.clone()
}

fn nominated(fixture: &Fixture, name: &str) -> String {
    pod::status(&fixture.get::<Pod>(name)).nominated_node_name.clone()
}

fn ending(fixture: &Fixture) -> Vec<String> {
    let ending = fixture.pods().into_iter().filter(pod::is_terminating);
    ending.filter_map(|pod| Some(pod.metadata?.name)).collect()
}

#[test]
fn the_least_important_give_way_and_the_room_is_kept() {
    let mut fixture = cluster(&["a", "b"]);
    add(&mut fixture, "mid", 5, "2", "");
    add(&mut fixture, "low", 1, "2", "");
    add(&mut fixture, "high", 10, "1", "");
    let node = node_of(&fixture, "low");
    assert_eq!(ending(&fixture), ["low"]);
    assert_eq!(nominated(&fixture, "high"), node);
    let victim = fixture.get::<Pod>("low");
    let disruption = pod::condition(&victim, "DisruptionTarget").expect("it says why it ends");
    assert_eq!(
        (disruption.status.as_str(), disruption.reason.as_str()),
        ("True", "PreemptionByScheduler")
    );
    assert_eq!(fixture.reasons(Kind::Pod, "low"), ["Scheduled", "Preempted"]);
    // It waits and preempts no other pod. A later pod of the same priority does not take its place.
    fixture.advance(10);
    add(&mut fixture, "late", 9, "1500m", "");
    assert_eq!(
        ending(&fixture),
        ["low", "mid"],
        "which finds somebody of its own"
    );
    fixture.stop("low");
    fixture.settle();
    assert_eq!(node_of(&fixture, "high"), node);
    assert_eq!(node_of(&fixture, "late"), "");
    fixture.stop("mid");
    fixture.settle();
    assert_ne!(node_of(&fixture, "late"), "");
}

#[test]
fn no_more_end_than_have_to() {
    let mut fixture = cluster(&["a"]);
    for (name, priority, cpu) in [("p1", 1, "500m"), ("p2", 2, "500m"), ("p3", 3, "1")] {
        add(&mut fixture, name, priority, cpu, "");
    }
    add(&mut fixture, "high", 9, "400m", "");
    assert_eq!(ending(&fixture), ["p1"]);
    add(&mut fixture, "higher", 10, "1", "");
    // It takes over the room that was kept for the less important one, which makes room once more a second later.
    fixture.advance(1);
    assert_eq!(ending(&fixture), ["p1", "p2", "p3"]);
}

#[test]
fn the_cheapest_node_is_chosen() {
    let mut fixture = cluster(&["a", "b", "c"]);
    let on = |node: &str| format!(", nodeSelector: {{kubernetes.io/hostname: {node}}}");
    // a: the highest victim is 7; b: two of 3 and 3; c: one of 3 and one of 2.
    for (name, node, priority) in [
        ("a1", "a", 7),
        ("a2", "a", 1),
        ("b1", "b", 3),
        ("b2", "b", 3),
        ("c1", "c", 3),
        ("c2", "c", 2),
    ] {
        add(&mut fixture, name, priority, "1", &on(node));
    }
    add(&mut fixture, "high", 10, "2", "");
    assert_eq!(ending(&fixture), ["c1", "c2"]);
}

#[test]
fn protected_pods_are_spared_where_that_is_possible() {
    let mut fixture = cluster(&["a", "b"]);
    fixture.apply(
        "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: low}, spec: {minAvailable: 1, selector: {matchLabels: \
         {app: low}}}}",
    );
    add(&mut fixture, "low", 1, "2", "");
    add(&mut fixture, "mid", 5, "2", "");
    fixture.update::<Pod>("low", |pod| {
        drop(pod.metadata_mut().labels.insert("app".into(), "low".into()));
    });
    fixture.settle();
    add(&mut fixture, "high", 10, "1", "");
    assert_eq!(ending(&fixture), ["mid"]);
    // There is no other left for the first one, which is displaced.
    add(&mut fixture, "higher", 11, "2", "");
    fixture.advance(1);
    assert_eq!(ending(&fixture), ["low", "mid"]);
}

#[test]
fn nobody_ends_where_it_would_not_help_or_is_not_wanted() {
    let mut fixture = cluster(&["a"]);
    add(&mut fixture, "low", 1, "1", "");
    add(&mut fixture, "equal", 5, "1", "");
    add(&mut fixture, "polite", 9, "1", ", preemptionPolicy: Never");
    add(&mut fixture, "huge", 9, "3", "");
    add(&mut fixture, "also-5", 5, "2", "");
    add(&mut fixture, "elsewhere", 9, "1", ", nodeSelector: {disk: fast}");
    assert_eq!(ending(&fixture), [""; 0]);
    let message = "0/1 nodes are available: 1 Insufficient cpu.";
    let said = fixture.get::<Pod>("polite");
    assert_eq!(
        pod::condition(&said, "PodScheduled").map(|it| it.message.as_str()),
        Some(message)
    );
}

#[test]
fn a_host_port_is_made_free_as_well() {
    let mut fixture = cluster(&["a"]);
    let port = ", hostNetwork: false, initContainers: [{name: side, image: busybox, command: [serve], restartPolicy: Always, ports: \
                [{containerPort: 80, hostPort: 80}]}]";
    add(&mut fixture, "low", 1, "100m", port);
    add(&mut fixture, "other", 1, "100m", "");
    add(&mut fixture, "high", 5, "100m", port);
    assert_eq!(ending(&fixture), ["low"]);
}

#[test]
fn a_nomination_that_ends_wakes_those_who_were_kept_away() {
    let mut fixture = cluster(&["a"]);
    add(&mut fixture, "low-1", 1, "1", "");
    add(&mut fixture, "low-2", 1, "1", "");
    add(&mut fixture, "high", 9, "2", "");
    add(&mut fixture, "next", 1, "1", "");
    fixture.stop("low-1");
    fixture.settle();
    assert_eq!(
        node_of(&fixture, "next"),
        "",
        "half of the room is there, but not for it"
    );
    fixture.delete(&Key::new(Kind::Pod, "default", "high"), None);
    fixture.settle();
    assert_eq!(node_of(&fixture, "next"), "a");
}

#[test]
fn whose_presence_forbids_the_node_ends_even_where_there_is_room() {
    let near = |field: &str| {
        format!(
            ", affinity: {{{field}: {{requiredDuringSchedulingIgnoredDuringExecution: [{{topologyKey: kubernetes.io/hostname, \
             labelSelector: {{matchLabels: {{app: low}}}}}}]}}}}"
        )
    };
    let label = |fixture: &mut Fixture, name: &str| {
        fixture.update::<Pod>(name, |pod| {
            drop(pod.metadata_mut().labels.insert("app".into(), "low".into()));
        });
    };
    // It does not bear them.
    let mut fixture = cluster(&["a"]);
    add(&mut fixture, "low", 1, "100m", "");
    label(&mut fixture, "low");
    add(&mut fixture, "other", 1, "100m", "");
    add(&mut fixture, "high", 5, "100m", &near("podAntiAffinity"));
    assert_eq!(ending(&fixture), ["low"]);
    fixture.stop("low");
    fixture.settle();
    assert_eq!(node_of(&fixture, "high"), "a");

    // They do not bear it.
    let mut fixture = cluster(&["a"]);
    add(&mut fixture, "alone", 1, "100m", &near("podAntiAffinity"));
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: high, labels: {app: low}}, spec: {priority: 5, containers: [{name: main, image: x}]}}",
    );
    fixture.settle();
    assert_eq!(ending(&fixture), ["alone"]);

    // Nobody ends where it wants the company of those who may have to. Source: Kubernetes, which does not look for others.
    let mut fixture = cluster(&["a"]);
    add(&mut fixture, "low", 1, "1", "");
    label(&mut fixture, "low");
    add(&mut fixture, "other", 1, "1", "");
    add(&mut fixture, "high", 5, "1", &near("podAffinity"));
    assert_eq!(ending(&fixture), [""; 0]);
}

/// `high` has to run on a node with a pod of its team. The only such pod keeps away from the team, so `high` preempts it. The
/// ReplicaSet recreates it on the other node, where the same happens again.
#[test]
fn a_pod_that_preempts_in_vain_waits_longer_each_time() {
    let mut fixture = cluster(&["a", "b"]);
    let beside = |term: &str| {
        format!(
            "affinity: {{{term}: {{requiredDuringSchedulingIgnoredDuringExecution: [{{topologyKey: kubernetes.io/hostname, \
             labelSelector: {{matchLabels: {{team: t}}}}}}]}}}}"
        )
    };
    let containers = "containers: [{name: main, image: busybox, command: [work]}]";
    fixture.apply(&format!(
        "{{apiVersion: apps/v1, kind: ReplicaSet, metadata: {{name: low}}, spec: {{replicas: 1, selector: {{matchLabels: {{app: \
         low}}}}, template: {{metadata: {{labels: {{app: low, team: t}}}}, spec: {{{containers}, {}}}}}}}}}",
        beside("podAntiAffinity")
    ));
    fixture.settle();
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: high, labels: {{team: t}}}}, spec: {{priority: 9, {containers}, {}}}}}",
        beside("podAffinity")
    ));
    let mut gave_way = Vec::new();
    for seconds in 0..130 {
        fixture.settle();
        fixture.stop_ending();
        if fixture.reasons(Kind::Pod, "high").is_empty() || !node_of(&fixture, "high").is_empty() {
            break;
        }
        let said = fixture
            .notes()
            .iter()
            .filter(|(_, note)| note.reason == "Preempted");
        gave_way.push((seconds, said.count()));
        fixture.advance(1);
    }
    gave_way.dedup_by_key(|(_, count)| *count);
    let times: Vec<i32> = gave_way.iter().map(|(seconds, _)| *seconds).collect();
    assert_eq!(times, [0, 1, 3, 7, 15, 31, 63, 123]);
}
