//! What a deletion would cost that no bin keeps, for `bosun delete` and `apply --prune`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal as _};
use std::sync::Arc;

use anyhow::{Result, ensure};
use bosun_client::{ApiError, Client, Query};
use bosun_core::kinds::persistent_volume::{self, DELETE};
use bosun_core::volumes::backups;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::{Key, Kind, Object, Resource};

use super::volume::facts::Report;
use crate::command_context::CommandContext;

/// The kinds whose deletion can cost data.
pub(super) const KINDS: [Kind; 5] = [
    Kind::Namespace,
    Kind::StatefulSet,
    Kind::PersistentVolumeClaim,
    Kind::PersistentVolume,
    Kind::Secret,
];

/// One sentence for each loss that the deletion of these objects would cause.
pub(super) async fn of(client: &Client, keys: &BTreeSet<Key>) -> Result<Vec<String>> {
    let mut losses = Vec::new();
    let namespace_of = |key: &'_ Key| {
        if key.kind == Kind::Namespace {
            key.name.to_string()
        } else {
            key.namespace.to_string()
        }
    };
    let namespaces_with = |kind: Kind| -> BTreeSet<String> {
        keys.iter()
            .filter(|key| [kind, Kind::Namespace].contains(&key.kind))
            .map(namespace_of)
            .collect()
    };
    let goes = |kind: Kind, namespace: &str, name: &str| {
        keys.contains(&Key::new(kind, namespace, name))
            || keys.contains(&Key::new(Kind::Namespace, "", namespace))
    };
    for namespace in namespaces_with(Kind::PersistentVolumeClaim) {
        let claims = Report::of(client, &namespace).await?.items.into_iter();
        let erased = claims.filter(|facts| {
            facts.is_erased_with_claim && goes(Kind::PersistentVolumeClaim, &namespace, &facts.name)
        });
        losses.extend(erased.map(|facts| {
            format!(
                "the data of claim {namespace}/{} is erased, and no bin keeps it",
                facts.name
            )
        }));
    }
    for namespace in namespaces_with(Kind::Secret) {
        let needed = backup_secrets(client, &namespace).await?.into_iter();
        losses.extend(needed.filter(|(secret, _)| goes(Kind::Secret, &namespace, secret)).map(|(secret, cron_job)| {
            format!("Secret {namespace}/{secret} has the password of the backups of cronjob/{cron_job}, which nobody can read without it")
        }));
    }
    for key in keys.iter().filter(|key| key.kind == Kind::PersistentVolume) {
        let volume = visible(client.get_as::<PersistentVolume>("", &key.name).await)?;
        if volume
            .is_some_and(|volume| persistent_volume::spec(&volume).persistent_volume_reclaim_policy == DELETE)
        {
            losses.push(format!(
                "the data of volume {} is erased as soon as it has no claim, and no bin keeps it",
                key.name
            ));
        }
    }
    Ok(losses)
}

/// The claims that go with the StatefulSets among these objects.
pub(super) async fn dependent_claims(client: &Client, keys: &BTreeSet<Key>) -> Result<Vec<Key>> {
    let sets = keys.iter().filter(|key| key.kind == Kind::StatefulSet);
    let mut dependents = Vec::new();
    for namespace in sets.map(|set| &*set.namespace).collect::<BTreeSet<_>>() {
        let goes = |owner: &OwnerReference| {
            let kind = Kind::from_api(&owner.api_version, &owner.kind);
            kind.is_some_and(|kind| keys.contains(&Key::new(kind, namespace, &owner.name)))
        };
        let claims = visible(
            client
                .list(&Query::new(Kind::PersistentVolumeClaim, namespace))
                .await,
        )?;
        let claims = claims.iter().flat_map(|list| &list.items);
        let owned = claims.filter(|claim| claim.metadata().owner_references.iter().any(goes));
        dependents.extend(owned.map(Object::key));
    }
    Ok(dependents)
}

/// Whether a person is there to answer.
pub(super) fn can_ask(context: &CommandContext) -> bool {
    io::stdin().is_terminal() && context.terminal.err
}

/// Fails unless the person answers yes.
pub(super) fn ask(context: &CommandContext, question: &str) -> Result<()> {
    context.terminal.note(&format!("{question} Type yes or no."));
    let answer = io::stdin().lines().next().transpose()?.unwrap_or_default();
    ensure!(
        ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()),
        "nothing was deleted"
    );
    Ok(())
}

/// The Secrets that backups of volumes need, each with a CronJob that names it.
pub(super) async fn backup_secrets(client: &Client, namespace: &str) -> Result<BTreeMap<String, String>> {
    let cron_jobs = visible(
        client
            .list_as::<CronJob>(Query::new(Kind::CronJob, namespace))
            .await,
    )?
    .unwrap_or_default();
    let named = |cron_job: &Arc<CronJob>| {
        Some((
            backups::secret_of(cron_job)?.to_owned(),
            cron_job.metadata().name.clone(),
        ))
    };
    Ok(cron_jobs.iter().filter_map(named).collect())
}

/// `None` for what is missing, or what the user may not read. The right to delete does not depend on the right to read.
fn visible<T>(answer: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match answer {
        Err(error) if error.is_not_found() || error.reason() == Some("Forbidden") => Ok(None),
        answer => answer.map(Some),
    }
}
