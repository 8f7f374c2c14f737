//! What pods get from their RuntimeClass.

use bosun_core::kinds::{self, pod};

use crate::Fixture;

const CLASS: &str = "
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: vm}
handler: kata
overhead: {podFixed: {cpu: 250m}}
scheduling: {nodeSelector: {pool: vm}, tolerations: [{key: vm, operator: Exists}]}
";

#[test]
fn pods_of_people_and_of_controllers_get_the_settings_of_their_class() {
    for (fields, expected) in [
        ("vm", Some(1)),
        (
            "vm, overhead: {cpu: '0.25'}, tolerations: [{key: vm, operator: Exists}]",
            Some(1),
        ),
        ("unknown", None),
        ("vm, overhead: {cpu: 1}", None),
        ("vm, nodeSelector: {pool: other}", None),
    ] {
        let mut fixture = Fixture::with_node();
        fixture.apply(CLASS);
        let spec = format!(
            "spec: {{restartPolicy: Never, containers: [{{name: a, image: a}}], runtimeClassName: {fields}}}"
        );
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: a}}, spec: {{template: {{{spec}}}}}}}"
        ));
        let created = fixture.try_apply(&format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: a}}, {spec}}}"
        ));
        fixture.settle();
        let Some(expected) = expected else {
            assert!(
                created.unwrap_err().contains("RuntimeClass") && fixture.pods().is_empty(),
                "{fields}"
            );
            continue;
        };
        assert_eq!(fixture.pods().len(), 2, "{fields}");
        for pod in fixture.pods() {
            let spec = pod::spec(&pod);
            let tolerations = spec.tolerations.iter().filter(|it| it.key == "vm").count();
            assert_eq!(
                [spec.overhead.len(), spec.node_selector.len(), tolerations],
                [expected; 3],
                "{fields}"
            );
            let pod = pod.into();
            assert_eq!(kinds::value_rules::errors(&pod, []), []);
            let warnings = bosun_core::admission::warnings(&fixture.snapshot(), &pod);
            assert!(warnings.concat().contains("no node has the handler \"kata\""));
        }
    }
}

#[test]
fn the_manifest_of_a_pod_can_be_applied_again() {
    let manifest = "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {runtimeClassName: vm, nodeSelector: {a: b}, \
                    containers: [{name: a, image: a}]}}";
    let mut fixture = Fixture::default();
    fixture.apply(CLASS);
    fixture.apply(manifest);
    let before = fixture.pods();
    fixture.apply(manifest);
    assert_eq!(fixture.pods(), before);
}

#[test]
fn a_daemon_set_has_pods_only_for_the_nodes_of_its_class() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: a}, spec: {selector: {matchLabels: {a: b}}, \
         template: {metadata: {labels: {a: b}}, spec: {runtimeClassName: vm, containers: [{name: a, image: a}]}}}}",
);
    for (selector, pods) in [("pool: vm", 0), ("", 1)] {
        fixture.apply(&CLASS.replace("pool: vm", selector));
        fixture.settle();
        assert_eq!(fixture.pods().len(), pods);
    }
}
