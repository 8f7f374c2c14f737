//! Lets two gangs compete for room that suffices for one, and a large pod wait beside a stream of small ones. Both contests have a
//! resource of their own, so that they delay no other workload.

use bosun_host::Host;
use bosun_proto::Object;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::operator::create;
use crate::settings::SETTLED;

/// What gangs request, and what the large and the small pods request.
pub(crate) const RESOURCES: [&str; 2] = ["example.com/rank", "example.com/seat"];
/// How much each node has of each.
pub(crate) const PER_NODE: u8 = 2;
/// The namespace of the gangs.
pub(crate) const GANGS: &str = "gangs";
/// The namespace of the small pods.
pub(crate) const SMALL: &str = "small";
/// The namespace of the pod that needs all seats of a node.
pub(crate) const LARGE: &str = "large";

pub(super) async fn compete(host: &Host) {
    let namespaces = [GANGS, SMALL, LARGE]
        .map(|name| object(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})));
    join_all(namespaces.iter().map(|namespace| create(host, namespace))).await;
    sleep(SETTLED).await;
    let [rank, seat] = RESOURCES;
    let scheduling = json!({"schedulingPolicy": {"gang": {}}, "disruptionMode": {"all": {}}});
    let gang = json!({"completions": 2, "parallelism": 2, "scheduling": scheduling});
    let stream = json!({"completions": 10, "parallelism": 4});
    let jobs = [
        job((GANGS, "left"), &gang, (rank, PER_NODE), 1_500),
        job((GANGS, "right"), &gang, (rank, PER_NODE), 1_500),
        // With different times, so that a node is seldom empty by chance.
        job((SMALL, "quick"), &stream, (seat, 1), 700),
        job((SMALL, "slow"), &stream, (seat, 1), 1_150),
    ];
    join_all(jobs.iter().map(|job| create(host, job))).await;
    sleep(SETTLED / 5).await;
    create(host, &job((LARGE, "whole"), &json!({}), (seat, PER_NODE), 200)).await;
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

fn object(value: Value) -> Object {
    Object::from_json(value).expect("a manifest").0
}
