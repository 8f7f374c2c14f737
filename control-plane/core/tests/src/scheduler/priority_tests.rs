//! Against which pods a priority counts, and who may use a class.

use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use crate::Fixture;

const OBJECTS: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: a}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: b}}
---
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high, annotations: {bosun.dev/namespaces: 'a, c'}}, value: 10}";

/// A node with room for two pods.
fn cluster(scope: &str) -> Fixture {
    let mut fixture = Fixture::default();
    fixture.add_node("n1", &[("pods", "2")]);
    fixture.apply(OBJECTS);
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Namespace, metadata: {{name: kube-system, annotations: {{bosun.dev/priority-scope: {scope}}}}}}}"
    ));
    fixture
}

/// Creates pods that are written as `NAMESPACE/PRIORITY` or `NAMESPACE/CLASS`, and returns the names of those that are preempted.
fn preempted(mut fixture: Fixture, pods: &str) -> Result<String, String> {
    for (number, word) in pods.split(' ').enumerate() {
        let (namespace, value) = word.split_once('/').unwrap();
        let field = if value.parse::<i32>().is_ok() {
            "priority"
        } else {
            "priorityClassName"
        };
        fixture.try_apply(&format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: p{number}, namespace: {namespace}}}, spec: {{{field}: {value}, \
             containers: [{{name: a, image: x}}]}}}}"
        ))?;
        fixture.settle();
    }
    let snapshot = fixture.snapshot();
    let ending: Vec<_> = snapshot
        .all::<Pod>(None)
        .filter(|pod| pod::is_terminating(pod))
        .collect();
    let warnings = fixture
        .notes()
        .iter()
        .filter(|(_, note)| note.reason == "Preempted" && note.warning);
    assert_eq!(warnings.count(), ending.len());
    Ok(ending.iter().map(|pod| pod.metadata().name.as_str()).collect())
}

#[test]
fn a_priority_without_a_class_counts_only_in_its_namespace() {
    for (scope, pods, victim) in [
        ("cluster", "b/0 b/1 a/1000", "p0"),
        ("namespace", "b/0 b/1 a/1000", ""),
        ("namespace", "b/-5 b/-5 a/0", ""),
        ("namespace", "b/-5 a/7 a/1000", "p1"),
        ("namespace", "a/1 a/2 a/3", "p0"),
        ("namespace", "a/-5 b/0 b/0 a/0", "p0"),
        ("namespace", "a/high a/high a/1000", ""),
        ("namespace", "b/1000 a/high a/high", "p0"),
    ] {
        assert_eq!(
            preempted(cluster(scope), pods).unwrap(),
            victim,
            "{scope}: {pods}"
        );
    }
}

#[test]
fn a_priority_is_no_way_around_a_low_default_class() {
    let mut fixture = cluster("namespace");
    fixture.apply("{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: usual}, value: -9, globalDefault: true}");
    assert_eq!(preempted(fixture, "b/usual a/usual a/1 a/1").unwrap(), "p1");
}

#[test]
fn a_class_is_only_for_its_namespaces() {
    for (scope, pod, is_allowed) in [
        ("cluster", "b/high", false),
        ("cluster", "b/system-node-critical", true),
        ("namespace", "b/system-node-critical", false),
        ("namespace", "kube-system/system-node-critical", true),
    ] {
        let refusal = preempted(cluster(scope), pod).err();
        assert_eq!(refusal.is_none(), is_allowed, "{scope}: {pod}");
        assert!(refusal.is_none_or(|message| message.contains("bosun.dev/namespaces")));
    }
}

#[test]
fn a_manifest_of_kube_system_without_the_annotation_keeps_the_scope() {
    let mut fixture = cluster("namespace");
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
    assert_eq!(preempted(fixture, "b/0 b/0 a/1").unwrap(), "");
}

#[test]
fn a_priority_is_no_way_around_a_default_class_that_never_preempts() {
    let mut fixture = cluster("namespace");
    fixture.apply("{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: usual}, value: 99, globalDefault: true, \
         preemptionPolicy: Never}");
    assert_eq!(preempted(fixture, "a/high a/high b/0").unwrap(), "");
}

#[test]
fn a_quota_that_names_a_system_class_opens_it_to_its_namespace() {
    for (scopes, operator, pod, is_allowed) in [
        ("", "In", "b/system-node-critical", true),
        ("PriorityClass", "In", "b/system-node-critical", true),
        ("", "In", "a/system-node-critical", false),
        ("", "In", "b/system-cluster-critical", false),
        ("", "In", "b/high", false),
        ("", "NotIn", "b/system-node-critical", false),
        ("Terminating", "In", "b/system-node-critical", false),
    ] {
        let mut fixture = cluster("namespace");
        fixture.apply(&format!(
            "
apiVersion: v1
kind: ResourceQuota
metadata: {{name: q, namespace: b}}
spec:
  hard: {{pods: 1}}
  scopes: [{scopes}]
  scopeSelector: {{matchExpressions: [{{scopeName: PriorityClass, operator: {operator}, values: [high, system-node-critical]}}]}}
"
        ));
        assert_eq!(
            preempted(fixture, pod).is_ok(),
            is_allowed,
            "{scopes} {operator} {pod}"
        );
    }
}
