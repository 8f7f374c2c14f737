//! Owns `bosun volume adopt`: gives a claim a directory that a restored cluster does not know. The controller of volume swaps does the work.

use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bosun_client::{Client, PatchKind};
use bosun_core::kinds::{persistent_volume, persistent_volume_claim};
use bosun_core::volumes::generations::{self, ADOPT};
use bosun_core::volumes::{UnclaimedDirectory, maintenance};
use bosun_proto::Resource;
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};
use clap::Args as ClapArgs;
use serde_json::json;

use super::{directories, facts, wait};
use crate::command_context::CommandContext;
use crate::output::terminal::print_line;

/// The arguments of `volume adopt`.
#[derive(Debug, ClapArgs)]
#[command(after_help = "Stops the claim's pods. The data that the claim does not get is kept.")]
pub(super) struct Args {
    /// The PersistentVolumeClaim
    #[arg(value_parser = super::claim_name)]
    claim: String,
    /// Go on with the claim's present data, although a node has later data
    #[arg(long, conflicts_with = "directory")]
    keep: bool,
    /// Take this one from `bosun volume directories` [default: the claim's own newer generation]
    #[arg(long, value_name = "DIRECTORY")]
    directory: Option<String>,
    /// The node of that directory, if several have one of its name
    #[arg(long, value_name = "NODE", requires = "directory")]
    node: Option<String>,
    /// How long to wait for the pods to stop
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = crate::duration::parse)]
    timeout: Duration,
}

/// Records the choice, and waits until the servers have carried it out.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = &context.client()?;
    let name = &args.claim;
    let claim = client
        .get_as::<PersistentVolumeClaim>(context.namespace(), name)
        .await?;
    let present = &persistent_volume_claim::spec(&claim).volume_name;
    let chosen = if let Some(directory) = &args.directory {
        let directory = directories::find(client, directory, args.node.as_deref()).await?;
        offer(context, client, &claim, &directory).await?;
        directory.generation.directory
    } else {
        let newer = facts::of(client, context.namespace(), name)
            .await?
            .and_then(|facts| facts.newer_generation);
        let newer = newer.with_context(|| {
            format!("no node has reported later data of pvc/{name}; see `bosun volume directories`")
        })?;
        if args.keep {
            present.clone()
        } else {
            newer.directory
        }
    };
    let patch = if present.is_empty() {
        json!({"spec": {"volumeName": chosen}})
    } else {
        json!({"metadata": {"uid": claim.metadata().uid, "annotations": {ADOPT: chosen}}})
    };
    client
        .patch(&claim.key(), PatchKind::Merge, &patch, false)
        .await?;
    let waited = wait(context, args.timeout, "--timeout", async || {
        let claim = client
            .get_as::<PersistentVolumeClaim>(context.namespace(), name)
            .await?;
        if claim.metadata().annotations.contains_key(ADOPT) || !persistent_volume_claim::is_bound(&claim) {
            let condition = maintenance::condition(&claim);
            return Ok(Continue(
                condition.map_or("the servers have not begun".to_owned(), |condition| {
                    condition.message.clone()
                }),
            ));
        }
        let has_chosen = persistent_volume_claim::spec(&claim).volume_name == chosen;
        ensure!(
            has_chosen,
            "a node has reported still later data meanwhile; see `bosun describe pvc {name}`"
        );
        Ok(Break(()))
    });
    waited
        .await
        .with_context(|| format!("pvc/{name} does not have {chosen} yet"))?;
    print_line(&format!("pvc/{name} has the data of {chosen}"))?;
    if !present.is_empty() && chosen != *present {
        context.terminal.note(&format!(
            "The earlier data is kept in a claim {name}.old-ID, until you delete that claim."
        ));
    }
    Ok(())
}

/// Lets the claim choose the directory. That needs the right to write volumes, because the data may be that of another namespace.
async fn offer(
    context: &CommandContext,
    client: &Client,
    claim: &PersistentVolumeClaim,
    directory: &UnclaimedDirectory,
) -> Result<()> {
    let present = &persistent_volume_claim::spec(claim).volume_name;
    if present.is_empty() {
        let as_latest = |volume: &mut PersistentVolume| {
            generations::set(volume, generations::next(Some(volume), context.now()));
        };
        return directories::create_volume(context, client, directory, claim, as_latest)
            .await
            .map(drop);
    }
    let mut volume = client
        .get_as::<PersistentVolume>("", present)
        .await?
        .as_ref()
        .clone();
    ensure!(
        persistent_volume::is_provisioned(&volume) && *present != directory.generation.directory,
        "pvc/{} cannot take the directory; create another claim of a local class for it",
        claim.metadata().name
    );
    generations::set_newer(&mut volume, &directory.generation);
    client.update(&volume.into(), false).await?;
    Ok(())
}
