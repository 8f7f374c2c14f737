//! The requests that Bosun and Kubernetes both get, in the Kubernetes API.

use std::time::Instant;

use anyhow::ensure;
use serde_json::{Value, json};

use super::api::Api;
use super::{Sample, Settings};
use crate::servers::awaited;

/// The path of the nodes.
pub(super) const NODES: &str = "/api/v1/nodes";
const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";
/// Lists one pod without a node. A list of all pods would take much CPU time from the system that is measured.
const UNBOUND_POD: &str = "/api/v1/namespaces/default/pods?fieldSelector=spec.nodeName%3D&limit=1";

/// Waits until `count` nodes are ready and have no taints.
pub(super) async fn wait_for_nodes(api: &Api, count: u32) -> anyhow::Result<()> {
    let takes_pods = |node: &&Value| {
        items(&node["spec"]["taints"]).is_empty()
            && items(&node["status"]["conditions"])
                .iter()
                .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    };
    awaited("the nodes were not ready", async || {
        let nodes = api.get(NODES).await?;
        let ready = items(&nodes["items"]).iter().filter(takes_pods).count();
        ensure!(ready == usize::try_from(count)?, "{ready} of {count} are ready");
        Ok(())
    })
    .await
}

/// Submits a Job with `count` pods of `true`, and waits until all pods have succeeded.
pub(super) async fn run(api: &Api, name: &str, count: u32, parallelism: u32) -> anyhow::Result<()> {
    let submitted = Instant::now();
    api.post(JOBS, &job(name, &["true"], count, parallelism)).await?;
    wait_for_pods(api, name, submitted, "succeeded", count).await
}

/// Measures the time from submitting a Job until all its pods exist and have a node.
pub(super) async fn binding_time(api: &Api, settings: &Settings) -> anyhow::Result<Sample> {
    wait_for_nodes(api, settings.nodes).await?;
    // The scheduler and the Job controller of Kubernetes may still be starting.
    bind(api, "warm-up", 1).await?;
    let start = Instant::now();
    bind(api, "bound", settings.pods).await?;
    let figure = format!("{} pods created and bound, s", settings.pods);
    Ok((figure, start.elapsed().as_secs_f64()))
}

async fn bind(api: &Api, name: &str, count: u32) -> anyhow::Result<()> {
    let submitted = Instant::now();
    api.post(JOBS, &job(name, &["sleep", "3600"], count, count))
        .await?;
    wait_for_pods(api, name, submitted, "active", count).await?;
    api.poll(
        UNBOUND_POD,
        submitted,
        |pods| Ok(items(&pods["items"]).is_empty()),
    )
    .await
}

/// Waits until a counter in the status of a Job is `count`. Fails when a pod fails.
async fn wait_for_pods(
    api: &Api,
    name: &str,
    submitted: Instant,
    counter: &str,
    count: u32,
) -> anyhow::Result<()> {
    api.poll(&format!("{JOBS}/{name}"), submitted, |job| {
        let status = &job["status"];
        ensure!(
            status["failed"].as_u64().unwrap_or(0) == 0,
            "a pod of the Job {name} failed: {status}"
        );
        Ok(status[counter] == count)
    })
    .await
}

fn job(name: &str, command: &[&str], completions: u32, parallelism: u32) -> Value {
    let container = json!({"name": "main", "image": "busybox", "command": command});
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {
            "completions": completions,
            "parallelism": parallelism,
            "template": {"spec": {"restartPolicy": "Never", "containers": [container]}},
        },
    })
}

/// The items of a JSON array. The API leaves out empty arrays.
fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}
