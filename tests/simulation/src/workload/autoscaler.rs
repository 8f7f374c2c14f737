//! A Deployment whose pods always use too much memory. Its autoscaler may add one pod in a period that is longer than a run.

use bosun_proto::Object;
use serde_json::json;

use super::manifests::{self, object};
use super::operator::Operator;
use crate::settings::LONGER_THAN_A_RUN;
use crate::world::MEMORY_BYTES;

const NAME: &str = "scaled";

pub(super) async fn autoscale(operator: &Operator) {
    operator.create(&manifests::deployment(NAME, 1)).await;
    let target = json!({"type": "AverageValue", "averageValue": MEMORY_BYTES / 4});
    let policy = json!({"type": "Pods", "value": 1, "periodSeconds": LONGER_THAN_A_RUN.as_secs()});
    let autoscaler = json!({
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": NAME, "namespace": "default"},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": NAME},
            "maxReplicas": 3,
            "metrics": [{"type": "Resource", "resource": {"name": "memory", "target": target}}],
            "behavior": {"scaleUp": {"policies": [policy]}},
        },
    });
    operator.create(&object(autoscaler)).await;
}

/// How many pods the object wants, if it is the scaled Deployment.
pub(crate) fn replicas(object: &Object) -> Option<i32> {
    match object {
        Object::Deployment(deployment) if object.metadata().name == NAME => {
            deployment.spec.as_ref()?.replicas
        }
        _ => None,
    }
}
