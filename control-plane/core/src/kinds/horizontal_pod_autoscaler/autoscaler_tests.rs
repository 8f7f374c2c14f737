//! What is refused, and that the older form loses nothing.

use bosun_proto::Object;
use serde_json::json;

use super::version_1;
use crate::admission::{Patch, PatchType, patched};
use crate::kinds::fixtures::{changed, check, created, object};
use crate::kinds::warnings;

const GOOD: &str = "
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: a, namespace: default}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 5
  behavior: {scaleDown: {policies: [{type: Pods, value: 1, periodSeconds: 60}]}}
  metrics:
  - {type: ContainerResource, containerResource: {name: memory, container: a, target: {type: AverageValue, averageValue: 1Gi}}}
  - {type: External, external: {metric: {name: a, selector: {matchLabels: {A: b}}}, target: {type: Value, value: 1}}}
  - {type: Object, object: {describedObject: {kind: Service, name: a}, metric: {name: a}, target: {type: AverageValue, averageValue: 1}}}
  - {type: Pods, pods: {metric: {name: a}, target: {type: AverageValue, averageValue: 1}}}
  - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
";

#[test]
fn what_is_refused() {
    check(
        GOOD,
        r#"
        spec.metrics = - => fine
        spec.minReplicas = 0 => spec.minReplicas: 1 or more
        spec.minReplicas = 6 => spec.maxReplicas: 6 or more
        spec.scaleTargetRef.apiVersion = - => spec.scaleTargetRef.apiVersion: apps/v1
        spec.scaleTargetRef.name = "a/b" => spec.scaleTargetRef.name: /
        spec.metrics[4].resource = - => spec.metrics[4].resource: needs it
        spec.metrics[4].pods = {} => spec.metrics[4].pods: only for
        spec.metrics[4].resource.target.averageUtilization = 0 => spec.metrics[4].resource.target.averageUtilization: more than 0
        spec.metrics[4].resource.target.averageValue = 1 => spec.metrics[4].resource.target.averageValue: leave one
        spec.metrics[1].external.target.value = - => spec.metrics[1].external.target.averageValue: or value
        spec.behavior.scaleUp.stabilizationWindowSeconds = 3601 => spec.behavior.scaleUp.stabilizationWindowSeconds: 3600
        spec.behavior.scaleDown.policies[0].periodSeconds = 0 => spec.behavior.scaleDown.policies[0].periodSeconds: 1800
        "#,
    );
    assert!(warnings(&object(GOOD))[0].starts_with("spec.metrics[1] cannot be met"));
}

#[test]
fn a_patch_of_the_older_form_keeps_what_only_the_newer_form_has() {
    let status = r#"
        status.conditions = [{"type": "AbleToScale", "status": "True"}]
        status.currentMetrics = [{"type": ""}, {"type": "Resource", "resource": {"name": "cpu", "current": {"averageUtilization": 7}}}]
    "#;
    let stored = changed(&created(object(GOOD)), status);
    let expected = json!({"currentReplicas": 0, "desiredReplicas": 0, "currentCPUUtilizationPercentage": 7});
    assert_eq!(version_1::shown(stored.to_json())["status"], expected);
    let expected = changed(&stored, "spec.metrics[4].resource.target.averageUtilization = 60");
    for (patch_type, patch) in [
        (
            PatchType::Strategic,
            r#"{"spec": {"targetCPUUtilizationPercentage": 60}}"#,
        ),
        (
            PatchType::Json,
            r#"[{"op": "replace", "path": "/spec/targetCPUUtilizationPercentage", "value": 60}]"#,
        ),
    ] {
        let patch = Patch {
            is_for_older_autoscaler: true,
            ..Patch::new(patch_type, patch.as_bytes())
        };
        assert_eq!(patched(&stored, &patch).unwrap().0, expected);
    }
}

#[test]
fn mistakes_in_the_older_form_are_reported() {
    for (metrics, spec, expected) in [
        ("[]", json!({"behavior": {}}), "only in autoscaling/v2"),
        ("[", json!({}), "is ignored"),
        (r#"[{"pods": 1}, 2]"#, json!({}), "spec.metrics[0].pods"),
        ("[{}]", json!([]), "spec"),
    ] {
        let metadata = json!({"annotations": {"autoscaling.alpha.kubernetes.io/metrics": metrics}});
        let older = json!({"apiVersion": "autoscaling/v1", "kind": "HorizontalPodAutoscaler", "metadata": metadata, "spec": spec});
        let said = match Object::from_json(version_1::stored(older)) {
            Ok((object, unknown)) => [unknown, warnings(&object)].concat().concat(),
            Err(error) => error.to_string(),
        };
        assert!(said.contains(expected), "{said}");
    }
}
