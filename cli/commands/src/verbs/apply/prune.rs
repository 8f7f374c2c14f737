//! `bosun apply --prune`: deletes what was applied earlier and is not in the files any more.

use super::{LAST_APPLIED, MANAGER};
use crate::command_context::CommandContext;
use crate::manifest::ManifestObject;
use crate::output::names::reference;
use crate::output::terminal::print_line;
use crate::verbs::data_loss;
use crate::verbs::shared_options::DryRun;
use anyhow::Result;
use bosun_client::Query;
use bosun_core::kinds::controller_of;
use bosun_proto::meta_v1::{DeleteOptions, ObjectMeta, Preconditions};
use bosun_proto::{Key, Kind, Object};
use std::collections::BTreeSet;

/// The kinds of which objects are deleted. Source: kubectl, without the Namespaces and PersistentVolumeClaims, which would take data
/// along, and with the Notifications, which would go on sending messages.
const KINDS: [Kind; 14] = [
    Kind::ConfigMap,
    Kind::CronJob,
    Kind::DaemonSet,
    Kind::Deployment,
    Kind::Endpoints,
    Kind::Ingress,
    Kind::Job,
    Kind::Notification,
    Kind::Pod,
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::Secret,
    Kind::Service,
    Kind::StatefulSet,
];

/// Deletes objects in the namespaces of the manifests; with a selector, only those that it fits.
pub(super) async fn prune(
    context: &CommandContext,
    manifests: &[ManifestObject],
    selector: Option<&str>,
    dry_run: DryRun,
) -> Result<()> {
    let client = context.client()?;
    let kept: BTreeSet<Key> = manifests.iter().map(|manifest| manifest.object.key()).collect();
    let namespaces: BTreeSet<&str> = manifests
        .iter()
        // A custom object has the namespace of the command even if its kind has none.
        .filter(|manifest| manifest.object.kind() != Kind::CustomObject)
        .map(|manifest| manifest.object.metadata().namespace.as_str())
        .filter(|namespace| !namespace.is_empty())
        .collect();
    for namespace in namespaces {
        // Read first, because the CronJobs may be pruned, and their backups outlast them.
        let backup_secrets = data_loss::backup_secrets(&client, namespace).await?;
        for kind in KINDS {
            let query = Query::new(kind, namespace).labels(selector.unwrap_or_default());
            let found = match client.list(&query).await {
                Err(error) if error.is_unknown_kind() => continue,
                // Roles that were enough for older releases do not name this kind.
                Err(error) if kind == Kind::ReplicationController && error.reason() == Some("Forbidden") => {
                    continue;
                }
                found => found?.items,
            };
            for object in found.iter().filter(|object| is_left_over(object, &kept)) {
                let name = reference(kind, &object.metadata().name);
                if let Some(cron_job) = backup_secrets
                    .get(&object.metadata().name)
                    .filter(|_| kind == Kind::Secret)
                {
                    context.terminal.warning(&format!(
                        "{name} is not pruned, because the backups of cronjob/{cron_job} need it"
                    ));
                    continue;
                }
                if !dry_run.on() {
                    client.delete(&object.key(), options(object.metadata())).await?;
                }
                print_line(&format!("{name} pruned{}", dry_run.suffix()))?;
            }
        }
    }
    Ok(())
}

/// Whether an object was applied from a file that does not have it any more.
fn is_left_over(object: &Object, kept: &BTreeSet<Key>) -> bool {
    let metadata = object.metadata();
    was_applied(metadata)
        && metadata.deletion_timestamp.is_none()
        && controller_of(metadata).is_none()
        && !kept.contains(&object.key())
}

/// Whether an object was applied from a manifest.
pub(in crate::verbs) fn was_applied(metadata: &ObjectMeta) -> bool {
    let mut entries = metadata.managed_fields.iter();
    entries.any(|entry| entry.manager == MANAGER && entry.operation == "Apply")
        || metadata.annotations.contains_key(LAST_APPLIED)
}

fn options(metadata: &ObjectMeta) -> DeleteOptions {
    DeleteOptions {
        propagation_policy: Some("Background".to_owned()),
        preconditions: Some(Preconditions {
            uid: Some(metadata.uid.clone()),
            ..Preconditions::default()
        }),
        ..DeleteOptions::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn only_what_was_applied_and_has_left_the_files_is_deleted() {
        let object = |name: &str, more: Value| {
            let mut metadata = json!({"name": name, "namespace": "n"});
            for (field, value) in more.as_object().unwrap() {
                metadata[field] = value.clone();
            }
            let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
            Object::from_json(object).unwrap().0
        };
        let by = |manager: &str| json!({"managedFields": [{"manager": manager, "operation": "Apply"}]});
        let kept = BTreeSet::from([Key::new(Kind::ConfigMap, "n", "kept")]);
        for (object, expected) in [
            (object("gone", by("bosun")), true),
            (object("gone", json!({"annotations": {LAST_APPLIED: "{}"}})), true),
            (object("kept", by("bosun")), false),
            (object("others", by("helm")), false),
            (object("others", json!({})), false),
        ] {
            assert_eq!(is_left_over(&object, &kept), expected, "{object:?}");
        }
    }
}
