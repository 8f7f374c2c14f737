//! Owns `bosun volume directories`: lists the directories on the nodes that no claim has and no bin holds, and deletes one.

use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{Client, PatchKind};
use bosun_core::kinds::persistent_volume::{self, DELETE, RETAIN, phase};
use bosun_core::volumes::{DIRECTORY_OWNER, UnclaimedDirectory, found_volume, unclaimed};
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Resource};
use clap::Args as ClapArgs;
use serde_json::json;

use super::{facts, resources, wait};
use crate::command_context::CommandContext;
use crate::output::table::Table;
use crate::output::terminal::{print_line, print_lines};
use crate::verbs::cordon::node_name;

/// How long the servers and the agent may take for each step of a deletion.
const TIMEOUT: Duration = Duration::from_mins(1);

/// The arguments of `volume directories`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Agents report their directories with their usage, so the list is up to 15 s old, and lacks silent nodes."
)]
pub(super) struct Args {
    /// Delete this directory with all its files
    #[arg(long, value_name = "DIRECTORY")]
    delete: Option<String>,
    /// Only directories of this node
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
}

/// Prints the directories, or deletes one.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = &context.client()?;
    if let Some(name) = &args.delete {
        return delete(context, client, &find(client, name, args.node.as_deref()).await?).await;
    }
    let mut table = Table::new(["DIRECTORY", "NODE", "SIZE", "FORMER CLAIM", "LAST ASSIGNED"]);
    for directory in list(client, args.node.as_deref()).await? {
        table.push(vec![
            directory.generation.directory,
            directory.generation.node,
            directory
                .used_bytes
                .map_or_else(|| "<not measured>".to_owned(), facts::size),
            directory.claim.unwrap_or_else(|| "<unknown>".to_owned()),
            directory
                .labelled_at
                .map_or_else(|| "<unknown>".to_owned(), |time| time.to_string()),
        ]);
    }
    if table.is_empty() {
        context
            .terminal
            .note("No node reports a directory without a volume. `bosun volume bin` lists deleted claims.");
        return Ok(());
    }
    print_lines(table.lines(true))?;
    context.terminal.note("Give one to a claim with `bosun volume adopt CLAIM --directory DIRECTORY`, or delete it with --delete DIRECTORY.");
    Ok(())
}

async fn list(client: &Client, node: Option<&str>) -> Result<Vec<UnclaimedDirectory>> {
    let mut report = client.document("/apis/bosun.dev/v1/directories").await?;
    let mut directories: Vec<UnclaimedDirectory> = serde_json::from_value(report["items"].take())?;
    directories.retain(|directory| node.is_none_or(|node| node_name(node) == directory.generation.node));
    Ok(directories)
}

/// The directory with this name.
pub(super) async fn find(client: &Client, name: &str, node: Option<&str>) -> Result<UnclaimedDirectory> {
    let mut directories = list(client, node).await?;
    directories.retain(|directory| directory.generation.directory == name);
    ensure!(
        directories.len() < 2,
        "several nodes have a directory {name}; choose one with --node"
    );
    let found = directories.pop();
    found.with_context(|| {
        format!("no node reports a directory {name} without a volume; see `bosun volume directories`")
    })
}

/// Creates a volume for the directory, which retains its data. It replaces the volume by which the servers have recorded the directory.
pub(super) async fn create_volume(
    context: &CommandContext,
    client: &Client,
    directory: &UnclaimedDirectory,
    claim: &PersistentVolumeClaim,
    change: impl FnOnce(&mut PersistentVolume),
) -> Result<()> {
    let name = &directory.generation.directory;
    let node = client.get_as::<Node>("", &directory.generation.node).await?;
    let mut volume = found_volume(claim, &directory.generation, &node, context.now());
    change(&mut volume);
    wait(context, TIMEOUT, "the time for a new volume", async || {
        match client.create(&volume.clone().into(), false).await {
            Err(error) if error.is_already_exists() => {}
            created => return Ok(created.map(|_| Break(()))?),
        }
        let stored = match client.get_as::<PersistentVolume>("", name).await {
            Err(error) if error.is_not_found() => return Ok(Continue(format!("pv/{name} was just deleted"))),
            stored => stored?,
        };
        ensure!(
            unclaimed::is_found(&stored) && directory.generation.is_of(&stored),
            "pv/{name} still names the directory, as it was in the cluster's backup; delete the claim of that volume first, which keeps the \
             later data"
        );
        // With another policy, the deletion would erase the directory.
        if stored.metadata().deletion_timestamp.is_none() && persistent_volume::spec(&stored).persistent_volume_reclaim_policy == RETAIN {
            client.delete(&stored.key(), DeleteOptions::default()).await?;
        }
        Ok(Continue(format!("pv/{name} is being replaced")))
    })
    .await
}

/// Agents delete only the directories of released volumes. So the directory gets a volume whose claim is gone.
async fn delete(context: &CommandContext, client: &Client, directory: &UnclaimedDirectory) -> Result<()> {
    let name = &directory.generation.directory;
    let claims = facts::Report::of_cluster(client).await?.items;
    if let Some(facts) = claims.iter().find(|facts| {
        facts
            .newer_generation
            .as_ref()
            .is_some_and(|newer| newer.directory == *name)
    }) {
        let claim = format!("{} -n {}", facts.name, facts.namespace);
        bail!(
            "{name} has the latest data of a claim; to give that data up, first run `bosun volume adopt {claim} --keep`"
        );
    }
    let mut gone = resources::smallest_claim();
    gone.metadata_mut().uid = format!("deleted-{name}");
    let name_owner = |volume: &mut PersistentVolume| {
        volume
            .metadata_mut()
            .annotations
            .insert(DIRECTORY_OWNER.into(), directory.claim_uid.clone());
    };
    create_volume(context, client, directory, &gone, name_owner).await?;
    let key = Key::new(Kind::PersistentVolume, "", name);
    wait(context, TIMEOUT, "the time for the deletion", async || {
        let volume = client.get_as::<PersistentVolume>("", name).await?;
        let is_released = persistent_volume::status(&volume).phase == phase::RELEASED;
        Ok(if is_released {
            Break(())
        } else {
            Continue(format!("pv/{name} is not released"))
        })
    })
    .await?;
    let patch = json!({"spec": {"persistentVolumeReclaimPolicy": DELETE}});
    client.patch(&key, PatchKind::Merge, &patch, false).await?;
    let node = &directory.generation.node;
    // The volume also goes if the agent keeps the directory, so only the node's next report shows the result.
    wait(context, TIMEOUT, "the time for the deletion", async || {
        let has_volume = !client.get(&key).await.is_err_and(|error| error.is_not_found());
        let listed = list(client, Some(node)).await?;
        Ok(
            if has_volume || listed.iter().any(|left| left.generation.directory == *name) {
                Continue(format!(
                    "node {node} has not reported the deletion; `bosun events` says if it keeps the directory"
                ))
            } else {
                Break(())
            },
        )
    })
    .await?;
    Ok(print_line(&format!("directory {name} deleted on node {node}"))?)
}
