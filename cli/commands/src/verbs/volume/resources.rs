//! Gives restic's pods requests and limits where a namespace needs them. Elsewhere they have none, so that they fit a full node.

use crate::verbs::cp::claim::within;
use anyhow::Result;
use bosun_client::{Client, Query};
use bosun_proto::Kind;
use bosun_proto::core_v1::{LimitRange, ResourceQuota};
use serde_json::{Value, json};

/// restic keeps the repository's index in memory, so the default of a LimitRange is often too little.
const RESOURCES: [(&str, &str); 2] = [("cpu", "250m"), ("memory", "512Mi")];

/// Sets each resource of the first container that a quota counts or a LimitRange limits.
pub(super) async fn add_if_required(client: &Client, namespace: &str, pod_spec: &mut Value) -> Result<()> {
    // For a user who may not read these, admission says what the pod lacks.
    let quotas = client
        .list_as::<ResourceQuota>(Query::new(Kind::ResourceQuota, namespace))
        .await
        .unwrap_or_default();
    let ranges = client
        .list_as::<LimitRange>(Query::new(Kind::LimitRange, namespace))
        .await
        .unwrap_or_default();
    let counted = quotas
        .iter()
        .flat_map(|quota| &quota.spec)
        .flat_map(|spec| spec.hard.keys());
    let limits = ranges
        .iter()
        .flat_map(|range| &range.spec)
        .flat_map(|spec| &spec.limits);
    let limited = limits
        .flat_map(|limit| [&limit.min, &limit.max, &limit.default])
        .flat_map(|amounts| amounts.keys());
    let required: Vec<&String> = counted.chain(limited).collect();
    for (resource, wanted) in RESOURCES {
        if required.iter().any(|name| name.ends_with(resource)) {
            let amount = within(&ranges, resource, wanted)?;
            for field in ["requests", "limits"] {
                pod_spec["containers"][0]["resources"][field][resource] = json!(amount);
            }
        }
    }
    Ok(())
}

/// The smallest request for a claim that the namespace allows.
pub(super) async fn least_storage(client: &Client, namespace: &str) -> Result<String> {
    let ranges = client
        .list_as::<LimitRange>(Query::new(Kind::LimitRange, namespace))
        .await
        .unwrap_or_default();
    within(&ranges, "storage", "1Mi")
}
