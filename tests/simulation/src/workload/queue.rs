//! Lets two gangs compete for room that suffices for one, and a large pod wait beside a stream of small ones. Both contests have a
//! resource of their own, so that they delay no other workload.

use bosun_proto::Object;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::object;
use super::operator::Operator;
use crate::settings::SETTLED;

/// What gangs request, and what the large and the small pods request.
pub(crate) const RESOURCES: [&str; 2] = ["example.com/rank", "example.com/seat"];
/// Only so many nodes have these resources, so that pods have to wait in a larger cluster, too.
pub(crate) const NODES_MAX: usize = 3;
/// How much each of these nodes has of each.
pub(crate) const PER_NODE: u8 = 2;
/// The namespace of the gangs.
pub(crate) const GANGS: &str = "gangs";
/// The namespace of the small pods.
pub(crate) const SMALL: &str = "small";
/// The namespace of the pod that needs all seats of a node.
pub(crate) const LARGE: &str = "large";

pub(super) async fn run_gangs(operator: &Operator) {
    operator.create_namespace(GANGS).await;
    sleep(SETTLED).await;
    // A pod takes a whole node, unless there is only one.
    let ranks = if operator.shape().nodes == 1 { 1 } else { PER_NODE };
    let jobs = ["left", "right"].map(|name| job((GANGS, name), &gang(), (RESOURCES[0], ranks), 1_500));
    join_all(jobs.iter().map(|job| operator.create(job))).await;
}

pub(super) async fn run_large_among_small(operator: &Operator) {
    join_all([SMALL, LARGE].map(|name| operator.create_namespace(name))).await;
    sleep(SETTLED).await;
    let seat = RESOURCES[1];
    let nodes = operator.shape().nodes.min(NODES_MAX);
    let stream = json!({"completions": 1 + 3 * nodes, "parallelism": 1 + nodes});
    let jobs = [
        // With different times, so that a node is seldom empty by chance.
        job((SMALL, "quick"), &stream, (seat, 1), 700),
        job((SMALL, "slow"), &stream, (seat, 1), 1_150),
    ];
    join_all(jobs.iter().map(|job| operator.create(job))).await;
    sleep(SETTLED / 5).await;
    operator
        .create(&job((LARGE, "whole"), &json!({}), (seat, PER_NODE), 200))
        .await;
}

/// The spec of a Job whose two pods start together, without its template.
pub(super) fn gang() -> Value {
    let scheduling = json!({"schedulingPolicy": {"gang": {}}, "disruptionMode": {"all": {}}});
    json!({"completions": 2, "parallelism": 2, "scheduling": scheduling})
}

fn job(
    (namespace, name): (&str, &str),
    spec: &Value,
    (resource, amount): (&str, u8),
    milliseconds: u64,
) -> Object {
    let container = json!({
        "name": "main",
        "image": "played",
        "command": ["work", milliseconds.to_string(), "0"],
        "resources": {"limits": {resource: amount.to_string()}},
    });
    let mut spec = spec.clone();
    spec["backoffLimit"] = json!(100);
    spec["template"] = json!({"spec": {"restartPolicy": "Never", "containers": [container]}});
    object(
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name, "namespace": namespace}, "spec": spec}),
    )
}
