//! The order of the objects in the output: `sortOptions` of the top layer.

use super::fields::{self, Kustomization};
use super::resource::Resource;
use anyhow::{Result, bail};

/// Kinds that others need come first, in this order.
const FIRST: [&str; 22] = [
    "Namespace",
    "ResourceQuota",
    "StorageClass",
    "CustomResourceDefinition",
    "ServiceAccount",
    "PodSecurityPolicy",
    "Role",
    "ClusterRole",
    "RoleBinding",
    "ClusterRoleBinding",
    "ConfigMap",
    "Secret",
    "Endpoints",
    "Service",
    "LimitRange",
    "PriorityClass",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "Deployment",
    "StatefulSet",
    "CronJob",
    "PodDisruptionBudget",
];
const LAST: [&str; 2] = ["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"];

/// Sorts the resources as the Kustomization says.
pub(super) fn sort(kustomization: &Kustomization, resources: &mut [Resource]) -> Result<()> {
    let options = kustomization.value("sortOptions");
    let lists = &options["legacySortOptions"];
    if !options.is_null() {
        fields::object(options, "sortOptions", &["order", "legacySortOptions"])?;
        match options["order"].as_str() {
            Some("fifo") if lists.is_null() => return Ok(()),
            Some("legacy") => {}
            _ => bail!("sortOptions: order: expected legacy, or fifo without legacySortOptions"),
        }
    }
    let (first, last) = if lists.is_null() {
        (
            FIRST.map(str::to_owned).to_vec(),
            LAST.map(str::to_owned).to_vec(),
        )
    } else {
        fields::object(lists, "legacySortOptions", &["orderFirst", "orderLast"])?;
        let kinds = |field: &str| fields::texts(&lists[field], field);
        (kinds("orderFirst")?, kinds("orderLast")?)
    };
    resources.sort_by_cached_key(|resource| {
        let position = |kinds: &[String]| kinds.iter().rposition(|kind| kind == resource.kind());
        let rank = match position(&last) {
            Some(position) => first.len() + 1 + position,
            None => position(&first).unwrap_or(first.len()),
        };
        // Kustomize compares joined texts, so the separators count. An empty group or namespace comes last.
        let or_last = |text: &str| if text.is_empty() { "~" } else { text }.to_owned();
        let (group, version) = resource.group_version();
        let namespace = or_last(resource.document.metadata_text("namespace"));
        (
            rank,
            format!("{}_{version}_{}", or_last(group), resource.kind()),
            format!("{namespace}|{}", resource.name()),
        )
    });
    Ok(())
}
