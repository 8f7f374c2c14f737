//! Autoscalers with measurements that the test makes up.

use std::sync::Arc;

use bosun_core::kinds::horizontal_pod_autoscaler::status;
use bosun_core::kinds::pod;
use bosun_core::state::Measurement;
use bosun_core::{admission, kinds, scale};
use bosun_proto::autoscaling_v2::HorizontalPodAutoscaler;
use bosun_proto::node::{ContainerUsage, NodeUsage};
use bosun_proto::{Key, Kind, Object, Resource};
use serde_json::{Value, json};

use crate::Fixture;

const WEB: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 4
  strategy: {rollingUpdate: {maxSurge: 4, maxUnavailable: 0}}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: main, image: old, resources: {requests: {cpu: 100m}}}]}
";
const TARGET: &str = "apiVersion: apps/v1, kind: Deployment, name: web";
const CPU: &str =
    "{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}";
const AT_ONCE: &str = "{scaleDown: {stabilizationWindowSeconds: 0}}";

/// Four pods that have been ready for a minute.
fn fixture() -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(WEB);
    start_pods(&mut fixture);
    fixture.advance(60);
    fixture
}

fn start_pods(fixture: &mut Fixture) {
    fixture.settle();
    for pod in fixture
        .pods()
        .iter()
        .filter(|pod| pod::is_active(pod) && !pod::is_ready(pod))
    {
        fixture.run(&pod.metadata().name);
    }
    fixture.settle();
}

fn autoscale(fixture: &mut Fixture, name: &str, target: &str, metrics: &str, behavior: &str) {
    fixture.apply(&format!(
        "{{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {{name: {name}}}, \
         spec: {{scaleTargetRef: {{{target}}}, maxReplicas: 10, metrics: [{metrics}], behavior: {behavior}}}}}"
    ));
    fixture.settle();
}

/// The first of the ready pods use so many thousandths of a core, and as many MiB. The others are not measured.
fn measure(fixture: &mut Fixture, amounts: &[u64]) {
    let pods = fixture.pods().into_iter().filter(pod::is_healthy);
    let containers = pods.zip(amounts).map(|(pod, amount)| ContainerUsage {
        pod_uid: pod.metadata().uid.clone(),
        container: "main".into(),
        cpu_nanos: amount * 1_000_000,
        memory_bytes: amount << 20,
        cpu_total_nanos: 0,
    });
    let usage = Arc::new(NodeUsage {
        window_ms: 15_000,
        containers: containers.collect(),
        ..NodeUsage::default()
    });
    fixture.measurements = Arc::new(
        [(
            "n1".to_owned(),
            Measurement {
                time: fixture.now(),
                usage,
            },
        )]
        .into(),
    );
}

fn web() -> Key {
    Key::new(Kind::Deployment, "default", "web")
}

fn replicas(fixture: &Fixture, key: &Key) -> i32 {
    let snapshot = fixture.snapshot();
    scale::replicas(&snapshot, snapshot.get(key).unwrap()).unwrap()
}

/// The Deployment has these replicas, and a condition of the autoscaler `a` has these words.
#[track_caller]
fn check(fixture: &Fixture, expected: i32, words: &str) {
    let said = format!("{:?}", status(&fixture.get::<HorizontalPodAutoscaler>("a")));
    assert_eq!(replicas(fixture, &web()), expected, "{words}: {said}");
    assert!(said.contains(words), "{words}: {said}");
}

#[test]
fn one_decision_follows_the_usage() {
    let memory = "{type: ContainerResource, containerResource: {name: memory, container: main, \
                  target: {type: AverageValue, averageValue: 20Mi}}}";
    let external = "{type: External, external: {metric: {name: queue}, target: {type: Value, value: 1}}}";
    let (both, unknown) = (format!("{CPU}, {memory}"), format!("{CPU}, {external}"));
    let (unrequested, other) = (CPU.replace("cpu", "memory"), memory.replace("main", "other"));
    let cases: [(&str, &str, &[u64], i32, &str); 18] = [
        (CPU, AT_ONCE, &[55; 4], 4, "DesiredWithinRange"),
        (CPU, AT_ONCE, &[56; 4], 5, "cpu is above"),
        (
            CPU,
            "{scaleUp: {tolerance: 10m}}",
            &[51; 4],
            5,
            "SucceededRescale",
        ),
        (CPU, "null", &[900; 4], 8, "ScaleUpLimit"),
        (
            CPU,
            "{scaleUp: {selectPolicy: Disabled}}",
            &[900; 4],
            4,
            "ScaleUpLimit",
        ),
        (CPU, "null", &[0; 4], 4, "ScaleDownStabilized"),
        (CPU, AT_ONCE, &[0; 4], 1, "TooFewReplicas"),
        (CPU, AT_ONCE, &[10, 20, 30, 40], 2, "below their targets"),
        // Pods without a measurement count against the change.
        (CPU, AT_ONCE, &[0; 3], 2, "SucceededRescale"),
        (CPU, AT_ONCE, &[0], 4, "ValidMetricFound"),
        (CPU, AT_ONCE, &[100], 4, "ValidMetricFound"),
        (CPU, AT_ONCE, &[300], 6, "SucceededRescale"),
        (CPU, AT_ONCE, &[], 4, "FailedGetResourceMetric"),
        (&both, AT_ONCE, &[30; 4], 6, "memory is above"),
        (&unknown, AT_ONCE, &[75; 4], 6, "SucceededRescale"),
        (&unknown, AT_ONCE, &[0; 4], 4, "FailedGetExternalMetric"),
        (&unrequested, AT_ONCE, &[0; 4], 4, "main requests no memory"),
        (&other, AT_ONCE, &[0; 4], 4, "no container other"),
    ];
    for (metrics, behavior, amounts, expected, words) in cases {
        let mut fixture = fixture();
        measure(&mut fixture, amounts);
        autoscale(&mut fixture, "a", TARGET, metrics, behavior);
        check(&fixture, expected, words);
    }
}

#[test]
fn windows_and_policies_hold_although_each_decision_has_a_new_leader() {
    let slow = "{scaleUp: {selectPolicy: Min, policies: [{type: Pods, value: 1, periodSeconds: 30}, \
                {type: Percent, value: 100, periodSeconds: 15}]}}";
    let halves = "{scaleDown: {stabilizationWindowSeconds: 0, policies: [{type: Percent, value: 50, periodSeconds: 45}]}}";
    // The usage of each pod every 15 seconds, and the replicas afterwards.
    for (behavior, amounts, expected) in [
        ("null", [200; 5], [8, 10, 10, 10, 10]),
        (slow, [200; 5], [5, 5, 6, 6, 7]),
        (halves, [0; 5], [2, 2, 2, 1, 1]),
        (
            "{scaleDown: {stabilizationWindowSeconds: 30}}",
            [0, 50, 25, 0, 0],
            [4, 4, 4, 4, 2],
        ),
        (
            "{scaleUp: {stabilizationWindowSeconds: 30}}",
            [99, 50, 75, 99, 99],
            [4, 4, 4, 4, 6],
        ),
    ] {
        let mut fixture = fixture();
        autoscale(&mut fixture, "a", TARGET, CPU, behavior);
        let found = amounts.map(|amount| {
            fixture.let_time_pass(15);
            fixture.restart_server();
            measure(&mut fixture, &[amount; 10]);
            start_pods(&mut fixture);
            replicas(&fixture, &web())
        });
        assert_eq!(found, expected, "{behavior}");
    }
}

#[test]
fn a_steady_load_causes_no_writes_and_an_old_measurement_no_change() {
    let mut fixture = fixture();
    measure(&mut fixture, &[10; 4]);
    autoscale(&mut fixture, "a", TARGET, CPU, "null");
    let row = kinds::cells(&fixture.get::<HorizontalPodAutoscaler>("a").into(), fixture.now());
    assert_eq!(row[..5], ["Deployment/web", "cpu: 10%/50%", "1", "10", "4"]);
    let version = fixture.snapshot().version();
    fixture.advance(60);
    assert_eq!(fixture.snapshot().version(), version);
    fixture.advance(600);
    check(&fixture, 4, "no ready pod has been measured");
    assert_eq!(
        fixture.reasons(Kind::HorizontalPodAutoscaler, "a"),
        ["FailedGetResourceMetric"]
    );
}

/// Users of Kubernetes have reported that the surplus pods of a rollout drive the replicas up, and so do new pods that fail.
#[test]
fn a_rollout_adds_no_replicas() {
    for start in [Fixture::run, Fixture::run_unready] {
        let mut fixture = fixture();
        fixture.apply(
            &WEB.replace("old", "new")
                .replace("replicas: 4", "replicas: 4\n  minReadySeconds: 50"),
        );
        fixture.settle();
        for pod in fixture.pods().iter().filter(|pod| !pod::is_ready(pod)) {
            start(&mut fixture, &pod.metadata().name);
        }
        fixture.advance(20);
        assert_eq!(fixture.pods().len(), 8);
        measure(&mut fixture, &[40; 8]);
        autoscale(&mut fixture, "a", TARGET, CPU, AT_ONCE);
        check(&fixture, 4, "ValidMetricFound");
    }
}

#[test]
fn starting_pods_and_pods_of_others_do_not_count() {
    let mut fixture = Fixture::with_node();
    fixture.apply(WEB);
    fixture.apply("{apiVersion: v1, kind: Pod, metadata: {name: a, labels: {app: web}}, spec: {containers: [{name: main, image: a}]}}");
    start_pods(&mut fixture);
    measure(&mut fixture, &[900; 5]);
    autoscale(&mut fixture, "a", TARGET, CPU, AT_ONCE);
    check(&fixture, 4, "no ready pod has been measured");
    fixture.let_time_pass(15);
    measure(&mut fixture, &[50; 5]);
    fixture.settle();
    check(&fixture, 4, "ValidMetricFound");
}

#[test]
fn people_and_other_autoscalers_change_the_replicas_too() {
    let mut fixture = fixture();
    autoscale(&mut fixture, "a", &TARGET.replace("web", "gone"), CPU, "null");
    check(&fixture, 4, "FailedGetScale");
    autoscale(&mut fixture, "a", TARGET, CPU, "null");
    for (asked, is_warned, expected, words) in [
        (12, true, 10, "maxReplicas"),
        (0, false, 0, "ScalingDisabled"),
        (3, false, 3, ""),
    ] {
        let mut document = fixture.snapshot().get(&web()).unwrap().to_json();
        document["spec"]["replicas"] = json!(asked);
        let admitted = admission::update(&fixture.snapshot(), read(document), fixture.now()).unwrap();
        assert_eq!(admitted.warnings.concat().contains("sets it, too"), is_warned);
        fixture.must(admitted.writes);
        fixture.advance(15);
        check(&fixture, expected, words);
    }
    autoscale(&mut fixture, "b", TARGET, CPU, "null");
    fixture.advance(15);
    check(&fixture, 3, "AmbiguousSelector");
}

fn read(document: Value) -> Object {
    Object::from_any_json(document).unwrap().0
}

#[test]
fn a_custom_object_is_scaled_within_its_schema_and_its_namespace() {
    for (scope, namespace, selector, amount, expected, words) in [
        ("Namespaced", "default", "app=web", 75, 6, "SucceededRescale"),
        ("Namespaced", "default", "app=web", 100, 4, "FailedUpdateScale"),
        ("Namespaced", "default", "", 75, 4, "InvalidSelector"),
        ("Cluster", "", "app=web", 75, 4, "FailedGetScale"),
    ] {
        let mut fixture = fixture();
        let fields = json!({"size": {"type": "integer", "maximum": 7}, "pods": {"type": "string"}});
        let schema =
            json!({"type": "object", "properties": {"spec": {"type": "object", "properties": fields}}});
        let scale = json!({"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size", "labelSelectorPath": ".spec.pods"});
        fixture.create(read(json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "pools.example.com"},
            "spec": {"group": "example.com", "scope": scope, "names": {"kind": "Pool", "plural": "pools"}, "versions": [
                {"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}, "subresources": {"scale": scale}},
            ]},
        })));
        let pool = fixture.create(read(json!({
            "apiVersion": "example.com/v1", "kind": "Pool", "metadata": {"name": "p", "namespace": namespace},
            "spec": {"size": 4, "pods": selector},
        })));
        measure(&mut fixture, &[amount; 4]);
        autoscale(
            &mut fixture,
            "a",
            "apiVersion: example.com/v1, kind: Pool, name: p",
            CPU,
            "null",
        );
        check(&fixture, 4, words);
        assert_eq!(replicas(&fixture, &pool.key()), expected, "{words}");
    }
}
