//! Gives restic's pods requests and limits where a namespace needs them. Elsewhere they have none, so that they fit a full node.

use crate::verbs::cp::claim::within;
use anyhow::Result;
use bosun_client::{Client, Query};
use bosun_core::kinds::persistent_volume::STORAGE;
use bosun_proto::Kind;
use bosun_proto::core_v1::{
    LimitRange, PersistentVolumeClaim, PersistentVolumeClaimSpec, PodSpec, ResourceQuota,
    VolumeResourceRequirements,
};
use bosun_proto::scalars::Quantity;

/// restic keeps the repository's index in memory, so the default of a LimitRange is often too little.
const RESOURCES: [(&str, &str); 2] = [("cpu", "250m"), ("memory", "512Mi")];
const SMALLEST: &str = "1Mi";

/// Sets each resource of the first container that a quota counts or a LimitRange limits.
pub(super) async fn add_if_required(client: &Client, namespace: &str, pod_spec: &mut PodSpec) -> Result<()> {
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
            let amount = Quantity {
                string: within(&ranges, resource, wanted)?,
            };
            let resources = pod_spec.containers[0].resources.get_or_insert_default();
            resources.requests.insert(resource.to_owned(), amount.clone());
            resources.limits.insert(resource.to_owned(), amount);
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
    within(&ranges, STORAGE, SMALLEST)
}

/// The spec of a claim with only these access modes and this request.
pub(super) fn claim_spec(access_modes: Vec<String>, size: String) -> PersistentVolumeClaimSpec {
    PersistentVolumeClaimSpec {
        access_modes,
        resources: Some(VolumeResourceRequirements {
            requests: [(STORAGE.to_owned(), Quantity { string: size })].into(),
            ..VolumeResourceRequirements::default()
        }),
        ..PersistentVolumeClaimSpec::default()
    }
}

/// A claim without metadata, whose volume takes next to no capacity.
pub(super) fn smallest_claim() -> PersistentVolumeClaim {
    PersistentVolumeClaim {
        spec: Some(claim_spec(vec!["ReadWriteOnce".to_owned()], SMALLEST.to_owned())),
        ..PersistentVolumeClaim::default()
    }
}
