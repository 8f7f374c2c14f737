//! Jobs that compete for a small quota, in a namespace of their own.

use bosun_proto::Object;
use futures::future::join_all;
use serde_json::json;

use super::manifests::object;
use super::operator::Operator;

/// The namespace with the quota.
pub(crate) const NAMESPACE: &str = "limited";
/// How many unfinished pods the quota allows.
pub(crate) const PODS_MAX: usize = 3;

/// Creates the quota, and then all Jobs at once.
pub(super) async fn compete_for_quota(operator: &Operator) {
    create_limited_namespace(operator, NAMESPACE).await;
    let jobs = ["limited-a", "limited-b", "limited-c"].map(job);
    join_all(jobs.iter().map(|job| operator.create(job))).await;
}

/// Creates a namespace with a quota of [`PODS_MAX`].
pub(super) async fn create_limited_namespace(operator: &Operator, namespace: &str) {
    operator.create_namespace(namespace).await;
    let quota = json!({
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "pods", "namespace": namespace},
        "spec": {"hard": {"pods": PODS_MAX}},
    });
    operator.create(&object(quota)).await;
}

fn job(name: &str) -> Object {
    let container = json!({"name": "main", "image": "played", "command": ["work", "1000", "0"]});
    object(json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {
            "completions": 3,
            "parallelism": 2,
            "backoffLimit": 1_000,
            "template": {"spec": {"restartPolicy": "Never", "containers": [container]}},
        },
    }))
}
