//! Owns `bosun volume adopt`: chooses the data of a claim. The controller of volume swaps does the work.

use std::ops::ControlFlow::{Break, Continue};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{Client, PatchKind, Query};
use bosun_core::kinds::{persistent_volume, persistent_volume_claim};
use bosun_core::volumes::generations::{self, ADOPT, Generation};
use bosun_core::volumes::{DIRECTORY_OWNER, UnclaimedDirectory, doubts, first_volume_name, maintenance};
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim};
use bosun_proto::{Kind, Resource};
use clap::Args as ClapArgs;
use serde_json::json;

use super::{directories, facts, wait};
use crate::command_context::CommandContext;
use crate::output::terminal::print_line;

/// The arguments of `volume adopt`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Stops the claim's pods if they use other data. The data that the claim does not get is kept."
)]
pub(super) struct Args {
    /// The PersistentVolumeClaim
    #[arg(value_parser = super::claim_name)]
    claim: String,
    /// Go on with the claim's present data, although there is or may be later data
    #[arg(long, conflicts_with = "directory")]
    keep: bool,
    /// Swap back the data that a restore or a move has left in this claim
    #[arg(long, value_name = "CLAIM.old-ID", value_parser = super::claim_name, conflicts_with_all = ["keep", "directory"])]
    from: Option<String>,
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
    let chosen = choose(context, client, &claim, &args).await?;
    // A claim without a volume gets a directory by the offer alone.
    if persistent_volume_claim::is_bound(&claim) || args.directory.is_none() {
        let patch = json!({"metadata": {"uid": claim.metadata().uid, "annotations": {ADOPT: chosen}}});
        client
            .patch(&claim.key(), PatchKind::Merge, &patch, false)
            .await?;
    }
    wait_for_choice(context, client, name, &chosen, args.timeout).await?;
    // The servers check an adopted generation like the claim's own, and withdraw a --keep that comes before the reports of all nodes.
    let settled = client
        .get_as::<PersistentVolumeClaim>(context.namespace(), name)
        .await?;
    if let Some(doubt) = doubts::first(&settled) {
        ensure!(
            !args.keep,
            "pvc/{name} cannot choose before all nodes have reported or are declared off; see `bosun status`"
        );
        if doubt.status == "True" {
            context
                .terminal
                .warning(&format!("the pods still wait: {}", doubt.message));
        }
    }
    if present.is_empty() && args.keep {
        return Ok(print_line(&format!("pvc/{name} starts empty"))?);
    }
    print_line(&format!("pvc/{name} has the data of {chosen}"))?;
    if !present.is_empty() && chosen != *present {
        tell_old_claim(context, client, name, present).await?;
    }
    Ok(())
}

/// The name of the volume that the options mean.
async fn choose(
    context: &CommandContext,
    client: &Client,
    claim: &PersistentVolumeClaim,
    args: &Args,
) -> Result<String> {
    let name = &args.claim;
    let present = &persistent_volume_claim::spec(claim).volume_name;
    if let Some(old) = &args.from {
        let old = client
            .get_as::<PersistentVolumeClaim>(context.namespace(), old)
            .await?;
        ensure!(
            old.metadata()
                .name
                .starts_with(&maintenance::old_claim_prefix(name))
                && persistent_volume_claim::is_bound(&old),
            "pvc/{} has no earlier data of pvc/{name}; `bosun get pvc` lists the claims {name}.old-ID",
            old.metadata().name
        );
        return Ok(persistent_volume_claim::spec(&old).volume_name.clone());
    }
    if let Some(directory) = &args.directory {
        let directory = directories::find(client, directory, args.node.as_deref()).await?;
        offer(context, client, claim, &directory).await?;
        return Ok(directory.generation.directory);
    }
    let newer = facts::of(client, context.namespace(), name)
        .await?
        .and_then(|facts| facts.newer_generation);
    match newer {
        _ if args.keep && present.is_empty() => Ok(first_volume_name(claim)),
        Some(_) if args.keep => Ok(present.clone()),
        None if args.keep && doubts::first(claim).is_some() => Ok(present.clone()),
        Some(newer) if newer.is_of_other_claim => {
            let offered = offer_newer(
                client,
                claim,
                &Generation {
                    is_of_other_claim: false,
                    ..newer.clone()
                },
            )
            .await;
            offered.context("another claim of this name has written the later data, so only an administrator can hand it over")?;
            Ok(newer.directory)
        }
        Some(newer) => Ok(newer.directory),
        None => bail!("no node has reported later data of pvc/{name}; see `bosun volume directories`"),
    }
}

/// Waits until the servers have carried out the choice of this volume. Fails if they have refused it.
pub(super) async fn wait_for_choice(
    context: &CommandContext,
    client: &Client,
    name: &str,
    chosen: &str,
    timeout: Duration,
) -> Result<()> {
    let waited = wait(context, timeout, "--timeout", async || {
        let claim = client
            .get_as::<PersistentVolumeClaim>(context.namespace(), name)
            .await?;
        let present = &persistent_volume_claim::spec(&claim).volume_name;
        if claim.metadata().annotations.contains_key(ADOPT)
            || (present == chosen && !persistent_volume_claim::is_bound(&claim))
        {
            return Ok(Continue(obstacle(&claim)));
        }
        let starts_empty =
            chosen == first_volume_name(&claim) && (present.is_empty() || present.starts_with(chosen));
        let has_chosen = present == chosen || starts_empty;
        ensure!(
            has_chosen,
            "the servers have refused the choice, because a node has reported later data, or a quota has no room for the claim that keeps the \
 present data; see `bosun describe pvc {name}`"
        );
        Ok(Break(()))
    });
    waited
        .await
        .with_context(|| format!("pvc/{name} does not have {chosen} yet"))
}

/// What the servers wait for before they carry out a claim's request.
pub(super) fn obstacle(claim: &PersistentVolumeClaim) -> String {
    maintenance::condition(claim).map_or("the servers have not begun".to_owned(), |condition| {
        condition.message.clone()
    })
}

/// Names the claim that has got `volume`, which the claim `name` had until now.
pub(super) async fn tell_old_claim(
    context: &CommandContext,
    client: &Client,
    name: &str,
    volume: &str,
) -> Result<()> {
    let claims = client
        .list_as::<PersistentVolumeClaim>(Query::new(Kind::PersistentVolumeClaim, context.namespace()))
        .await?;
    if let Some(old) = claims
        .iter()
        .find(|old| persistent_volume_claim::spec(old).volume_name == volume)
    {
        super::tell_way_back(context, name, &old.metadata().name);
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
    if !persistent_volume_claim::is_bound(claim) {
        let named = &persistent_volume_claim::spec(claim).volume_name;
        ensure!(
            named.is_empty() || *named == directory.generation.directory,
            "pvc/{} names the volume {named}, and cannot name another one; delete the claim, create it again, and repeat this command",
            claim.metadata().name
        );
        // This comes first, because the claim would start empty while the volume that stands for the directory is being replaced.
        let patch = json!({"spec": {"volumeName": directory.generation.directory}});
        client
            .patch(&claim.key(), PatchKind::Merge, &patch, false)
            .await?;
        let as_latest = |volume: &mut PersistentVolume| {
            generations::set(volume, generations::next(Some(volume), context.now()));
            // The label stays, so a cluster that is restored to the earlier claim of this name still gets the data.
            if directory.claim
                == Some(format!(
                    "{}/{}",
                    claim.metadata().namespace,
                    claim.metadata().name
                ))
            {
                volume
                    .metadata_mut()
                    .annotations
                    .insert(DIRECTORY_OWNER.into(), directory.claim_uid.clone());
            }
        };
        return directories::create_volume(context, client, directory, claim, as_latest).await;
    }
    offer_newer(client, claim, &directory.generation).await
}

async fn offer_newer(client: &Client, claim: &PersistentVolumeClaim, newer: &Generation) -> Result<()> {
    let present = &persistent_volume_claim::spec(claim).volume_name;
    let mut volume = client
        .get_as::<PersistentVolume>("", present)
        .await?
        .as_ref()
        .clone();
    ensure!(
        persistent_volume::is_provisioned(&volume) && *present != newer.directory,
        "pvc/{} cannot take the directory; create another claim of a local class for it",
        claim.metadata().name
    );
    generations::set_newer(&mut volume, newer);
    client.update(&volume.into(), false).await?;
    Ok(())
}
