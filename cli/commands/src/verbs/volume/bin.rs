//! Owns `bosun volume bin`, `undelete` and `erase`. The servers keep the bin, and check who may take a volume out of it.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{ApiError, Client, PatchKind};
use bosun_core::kinds::persistent_volume::DELETE;
use bosun_core::kinds::persistent_volume_claim;
use bosun_core::volumes::bin::{BinEntry, UNDELETE};
use bosun_core::volumes::generations::ADOPT;
use bosun_proto::core_v1::{Namespace, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Resource};
use clap::Args as ClapArgs;
use serde_json::json;

use super::cron_job::StoredCronJob;
use super::facts::{self, Report};
use super::{adopt, wait};
use crate::command_context::CommandContext;
use crate::output::age;
use crate::output::table::Table;
use crate::output::terminal::{print_line, print_lines};
use crate::verbs::data_loss;

/// The arguments of `volume bin`.
#[derive(Debug, ClapArgs)]
pub(super) struct ListArgs {
    /// Those of all namespaces, also of deleted ones
    #[arg(short = 'A', long)]
    all_namespaces: bool,
}

/// The options that name a deleted claim.
#[derive(Debug, ClapArgs)]
struct EntryArgs {
    /// The PersistentVolumeClaim
    #[arg(value_parser = super::claim_name)]
    claim: String,
    /// A volume from `bosun volume bin`, if several claims of this name were deleted
    #[arg(long, value_name = "VOLUME")]
    volume: Option<String>,
    /// How long to wait
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = crate::duration::parse)]
    timeout: Duration,
}

/// The arguments of `volume undelete`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Also keeps a claim that was deleted while a pod uses it. If a new claim has the name by now, its pods are stopped, and its \
                  data is kept in a claim CLAIM.old-ID. If the namespace was deleted, only an administrator can bring the claim back."
)]
pub(super) struct UndeleteArgs {
    #[command(flatten)]
    entry: EntryArgs,
}

/// The arguments of `volume erase`.
#[derive(Debug, ClapArgs)]
pub(super) struct EraseArgs {
    /// Do not ask on a terminal
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    entry: EntryArgs,
}

/// Prints the bin.
pub(super) async fn list(context: &CommandContext, args: ListArgs) -> Result<()> {
    let client = &context.client()?;
    let report = if args.all_namespaces {
        Report::of_cluster(client).await?
    } else {
        Report::of(client, context.namespace()).await?
    };
    if report.bin.is_empty() {
        let place = if args.all_namespaces {
            String::new()
        } else {
            format!(" of namespace {}", context.namespace())
        };
        context.terminal.note(&format!("The bin has no claim{place}."));
        return Ok(());
    }
    print_lines(lines(context, &report.bin))?;
    context.terminal.note("Bring one back with `bosun volume undelete CLAIM -n NAMESPACE`, or free its space with `bosun volume erase`.");
    Ok(())
}

fn lines(context: &CommandContext, entries: &[BinEntry]) -> Vec<String> {
    let now = context.now().seconds;
    let mut table = Table::new([
        "NAMESPACE",
        "CLAIM",
        "DELETED",
        "ERASED IN",
        "SIZE",
        "NODE",
        "VOLUME",
    ]);
    for entry in entries {
        let metadata = entry.claim.metadata();
        let erased_in = match entry.kept_until {
            _ if entry.is_being_erased => "now".to_owned(),
            Some(end) => age::short((end.seconds - now).max(0)),
            None => "<retained>".to_owned(),
        };
        table.push(vec![
            metadata.namespace.clone(),
            metadata.name.clone(),
            format!(
                "{} ago",
                age::short(entry.deleted_at.map_or(0, |time| now - time.seconds).max(0))
            ),
            erased_in,
            entry
                .used_bytes
                .map_or_else(|| "<not measured>".to_owned(), facts::size),
            entry.node.clone(),
            entry.volume.clone(),
        ]);
    }
    table.lines(true)
}

impl EntryArgs {
    /// The entry that the options name. The latest one may be the empty claim that followed a mistake, so a person chooses among several.
    async fn find(&self, context: &CommandContext, client: &Client) -> Result<Option<BinEntry>> {
        let mut entries = Report::of(client, context.namespace()).await?.bin;
        entries.retain(|entry| {
            entry.claim.metadata().name == self.claim
                && self
                    .volume
                    .as_ref()
                    .map_or(!entry.is_being_erased, |volume| *volume == entry.volume)
        });
        ensure!(
            entries.len() < 2,
            "the bin has {} claims of the name {}; choose one with --volume:\n{}",
            entries.len(),
            self.claim,
            lines(context, &entries).join("\n")
        );
        Ok(entries.pop())
    }

    fn why_missing(&self, context: &CommandContext) -> String {
        let volume = self
            .volume
            .as_ref()
            .map_or_else(String::new, |volume| format!(" with the volume {volume}"));
        format!(
            "the bin of namespace {} has no claim {}{volume}; see `bosun volume bin`. The claims of a deleted namespace get there when its \
             pods have ended, and only administrators see them",
            context.namespace(),
            self.claim
        )
    }
}

async fn find_claim(
    context: &CommandContext,
    client: &Client,
    name: &str,
) -> Result<Option<Arc<PersistentVolumeClaim>>, ApiError> {
    match client.get_as(context.namespace(), name).await {
        Err(error) if error.is_not_found() => Ok(None),
        found => found.map(Some),
    }
}

/// Brings a claim back.
pub(super) async fn undelete(
    context: &CommandContext,
    UndeleteArgs { entry: args }: UndeleteArgs,
) -> Result<()> {
    let client = &context.client()?;
    let name = &args.claim;
    let present = find_claim(context, client, name).await?;
    if let Some(ending) = present
        .as_ref()
        .filter(|claim| claim.metadata().deletion_timestamp.is_some())
    {
        return rescue(context, client, &args, ending).await;
    }
    let lacks_secret =
        present.is_some() && args.volume.is_none() && lacks_secret(context, client, name).await?;
    // The present claim may be in good use, so only a second command replaces its data.
    let entry = if lacks_secret {
        None
    } else {
        args.find(context, client).await?
    };
    match (entry, present) {
        (Some(entry), present) => take_back(context, client, &args, &entry, present.as_deref()).await,
        (None, Some(claim)) if lacks_secret => {
            ask(client, &claim, json!({UNDELETE: "true"})).await?;
            wait_for_answer(context, client, &args).await?;
            ensure!(
                !self::lacks_secret(context, client, name).await?,
                "the servers have no copy of the Secret of pvc/{name}; create it again"
            );
            print_line(&format!("the Secret of the backups of pvc/{name} is back"))?;
            if args
                .find(context, client)
                .await
                .map_or(true, |entry| entry.is_some())
            {
                context.terminal.note("The bin also has an earlier claim of this name. Repeat the command to bring its data back.");
            }
            Ok(())
        }
        (None, _) => bail!(args.why_missing(context)),
    }
}

/// Whether the claim has a backup CronJob whose Secret is gone.
async fn lacks_secret(context: &CommandContext, client: &Client, claim: &str) -> Result<bool> {
    let stored = StoredCronJob::find(client, context.namespace(), claim).await?;
    let Some(secret) = stored.secret() else {
        return Ok(false);
    };
    let found = client
        .get(&Key::new(Kind::Secret, context.namespace(), secret))
        .await;
    Ok(found.is_err_and(|error| error.is_not_found()))
}

async fn ask(client: &Client, claim: &PersistentVolumeClaim, annotations: serde_json::Value) -> Result<()> {
    let patch = json!({"metadata": {"uid": claim.metadata().uid, "annotations": annotations}});
    client
        .patch(&claim.key(), PatchKind::Merge, &patch, false)
        .await?;
    Ok(())
}

async fn rescue(
    context: &CommandContext,
    client: &Client,
    args: &EntryArgs,
    ending: &PersistentVolumeClaim,
) -> Result<()> {
    let name = &args.claim;
    ensure!(
        persistent_volume_claim::is_bound(ending),
        "pvc/{name} is being deleted, and has no volume; repeat the command when the claim is gone"
    );
    ask(client, ending, json!({UNDELETE: "true"})).await?;
    wait_for_answer(context, client, args).await?;
    Ok(print_line(&format!(
        "pvc/{name} is no longer being deleted, and keeps its data"
    ))?)
}

/// Waits until the claim has a volume, and the servers have removed its request.
async fn wait_for_answer(context: &CommandContext, client: &Client, args: &EntryArgs) -> Result<()> {
    wait(context, args.timeout, "--timeout", async || {
        let claim = find_claim(context, client, &args.claim).await?;
        let claim = claim.with_context(|| {
            format!(
                "pvc/{} has gone with its namespace; repeat the command",
                args.claim
            )
        })?;
        Ok(if claim.metadata().annotations.contains_key(UNDELETE) {
            Continue(adopt::obstacle(&claim))
        } else {
            Break(())
        })
    })
    .await
}

async fn take_back(
    context: &CommandContext,
    client: &Client,
    args: &EntryArgs,
    entry: &BinEntry,
    present: Option<&PersistentVolumeClaim>,
) -> Result<()> {
    let name = &args.claim;
    let volume = &entry.volume;
    ensure!(
        !entry.is_being_erased,
        "node {} is erasing {volume}; `bosun volume restore` brings back a backup",
        entry.node
    );
    if entry.is_of_former_namespace {
        give_to_namespace(context, client, volume).await?;
    }
    if let Some(claim) = present {
        let class =
            |claim: &PersistentVolumeClaim| persistent_volume_claim::spec(claim).storage_class_name.clone();
        ensure!(
            class(claim) == class(&entry.claim),
            "a new pvc/{name} has another StorageClass than {volume}; delete that claim first"
        );
        ask(client, claim, json!({ADOPT: volume, UNDELETE: "true"})).await?;
    } else {
        let mut claim = entry.claim.clone();
        let requests = [
            (ADOPT.to_owned(), volume.clone()),
            (UNDELETE.to_owned(), "true".to_owned()),
        ];
        claim.metadata_mut().annotations.extend(requests);
        client.create(&claim.into(), false).await?;
    }
    adopt::wait_for_choice(context, client, name, volume, args.timeout).await?;
    wait_for_answer(context, client, args).await?;
    print_line(&format!(
        "pvc/{name} is back, with its data on node {}",
        entry.node
    ))?;
    if let Some(claim) = present.filter(|claim| persistent_volume_claim::is_bound(claim)) {
        adopt::tell_old_claim(
            context,
            client,
            name,
            &persistent_volume_claim::spec(claim).volume_name,
        )
        .await?;
    }
    context.terminal.note("Only the claim and the Secret of its backups come back. Apply everything else again, such as its pods and its CronJob.");
    Ok(())
}

/// Creates the namespace if it is missing, and lets its claim take the volume. That needs the right to write volumes.
async fn give_to_namespace(context: &CommandContext, client: &Client, volume: &str) -> Result<()> {
    let name = context.namespace();
    let uid = match client.get_as::<Namespace>("", name).await {
        Err(error) if error.is_not_found() => {
            let mut namespace = Namespace::default();
            name.clone_into(&mut namespace.metadata_mut().name);
            let created = client.create(&namespace.into(), false).await?;
            print_line(&format!("namespace/{name} created"))?;
            created.object.metadata().uid.clone()
        }
        found => {
            let uid = found?.metadata().uid.clone();
            context.terminal.warning(&format!(
                "namespace {name} was created after the deletion, and its members get the data"
            ));
            uid
        }
    };
    let mut volume = client
        .get_as::<PersistentVolume>("", volume)
        .await?
        .as_ref()
        .clone();
    if let Some(deleted) = &mut volume.status.get_or_insert_default().deleted_claim {
        deleted.namespace_uid = uid;
    }
    client.update_status(&volume.into(), false).await?;
    Ok(())
}

/// Erases the data of a deleted claim, and waits until its node has moved the directory away.
pub(super) async fn erase(context: &CommandContext, EraseArgs { entry: args, yes }: EraseArgs) -> Result<()> {
    let client = &context.client()?;
    let entry = args
        .find(context, client)
        .await?
        .with_context(|| args.why_missing(context))?;
    if !yes && data_loss::can_ask(context) {
        print_lines(lines(context, std::slice::from_ref(&entry)))?;
        data_loss::ask(context, "Erase it for ever?")?;
    }
    let key = Key::new(Kind::PersistentVolume, "", &entry.volume);
    if entry.kept_until.is_none() {
        let patch = json!({"spec": {"persistentVolumeReclaimPolicy": DELETE}});
        let patched = client.patch(&key, PatchKind::Merge, &patch, false).await;
        patched.with_context(|| {
            format!(
                "pv/{} is retained, so only an administrator can erase it",
                entry.volume
            )
        })?;
    }
    match client.delete(&key, DeleteOptions::default()).await {
        Err(error) if !error.is_not_found() => return Err(error.into()),
        Ok(_) | Err(_) => {}
    }
    wait(context, args.timeout, "--timeout", async || {
        let bin = Report::of(client, context.namespace()).await?.bin;
        let is_left = bin.iter().any(|left| left.volume == entry.volume);
        Ok(if is_left {
            Continue(format!(
                "node {} has not erased the data; it does so when it is ready",
                entry.node
            ))
        } else {
            Break(())
        })
    })
    .await?;
    Ok(print_line(&format!(
        "the data of the deleted pvc/{} is erased",
        args.claim
    ))?)
}
