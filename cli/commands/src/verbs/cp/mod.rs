//! Owns `bosun cp`: which side is in the cluster, and which container has its files.
//!
//! Files travel as an archive through `exec`, so the right to copy is the right to run `tar` in a pod. [`container`] is the remote
//! end, [`archive`] the local one, and [`claim`] provides a container for a claim.

mod archive;
pub(super) mod claim;
pub(super) mod container;
mod merge;
mod pack;

use super::exec::{running_pod, start_of};
use crate::command_context::CommandContext;
use crate::failure::{Advice, UsageError};
use crate::signals::Stop;
use anyhow::{Context as _, Result, anyhow};
use bosun_core::kinds;
use bosun_proto::Kind;
use bosun_proto::api::DialogueStart;
use clap::Args as ClapArgs;
use container::Container;
use std::path::Path;

/// The image of a temporary pod that mounts claims.
pub(super) const IMAGE: &str = "busybox:1.37";

/// The arguments of `cp`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "One side is POD:PATH, KIND/NAME:PATH for what owns pods, or pvc/NAME:PATH. A container needs `tar` and `sh`.\n\nExamples:\n  \
                  bosun cp pvc/backups:dump.sql .\n  bosun cp deploy/web:/var/log logs\n  bosun cp settings.ini db-0:/tmp"
)]
pub struct Args {
    /// A file or folder; FOLDER/. means its content
    source: String,
    /// The name of the copy, or a folder to put it in
    destination: String,
    /// The container of a pod
    #[arg(short, long, value_name = "NAME")]
    container: Option<String>,
    /// The image of the temporary pod that mounts a claim
    #[arg(long, default_value = IMAGE)]
    image: String,
    /// The user of that pod [default: the image's user, or 65534 where root is forbidden]
    #[arg(long, value_name = "UID")]
    user: Option<u32>,
    /// Overwrite files that a claim has already
    #[arg(long)]
    force: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Download,
    Upload,
}

/// What to copy.
#[derive(Clone, Copy, Debug)]
struct Transfer<'a> {
    direction: Direction,
    local: &'a str,
    remote: &'a str,
    /// An upload may replace files.
    overwrites: bool,
}

/// Copies a file or folder.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let (direction, local, (object, remote)) = match (in_cluster(&args.source), in_cluster(&args.destination))
    {
        (Some(remote), None) => (Direction::Download, &args.destination, remote),
        (None, Some(remote)) => (Direction::Upload, &args.source, remote),
        (Some(_), Some(_)) | (None, None) => {
            let message = "exactly one side must be POD:PATH or pvc/NAME:PATH; write ./ before a local name with a colon";
            return Err(UsageError::new(message).into());
        }
    };
    if local == "-" || local.is_empty() {
        return Err(UsageError::new(
            "name a local file or folder; for a pipe, use `bosun exec -i POD -- cat`",
        )
        .into());
    }
    if direction == Direction::Upload {
        archive::check_source(Path::new(local)).with_context(|| format!("cannot read {local}"))?;
    }
    let remote = if remote.is_empty() { "." } else { remote };
    let transfer = Transfer {
        direction,
        local,
        remote,
        overwrites: true,
    };
    match object
        .split_once('/')
        .map(|(first, name)| (Kind::parse_word(first), first, name))
    {
        Some((Some(Kind::PersistentVolumeClaim), _, name)) => {
            claim::copy(
                context,
                &args,
                name,
                Transfer {
                    overwrites: args.force,
                    ..transfer
                },
            )
            .await
        }
        // kubectl writes NAMESPACE/POD.
        Some((None, namespace, name)) => {
            let mut context = context.clone();
            context.global.namespace = Some(namespace.to_owned());
            with_pod(&context, &args, name, transfer).await
        }
        Some(_) | None => with_pod(context, &args, object, transfer).await,
    }
}

/// The object and the path of a side that is in the cluster.
fn in_cluster(side: &str) -> Option<(&str, &str)> {
    side.split_once(':')
        .filter(|_| !side.starts_with(['/', '.', ':']))
}

async fn with_pod(context: &CommandContext, args: &Args, object: &str, transfer: Transfer<'_>) -> Result<()> {
    let advice = || {
        Advice("Files outlive their pod only in a claim; `bosun cp pvc/NAME:PATH .` fetches them.".to_owned())
    };
    let client = context.client()?;
    let pod = running_pod(context, &client, object).await.with_context(advice)?;
    if kinds::pod::is_finished(&pod) {
        return Err(anyhow!("cannot copy, because {object} has ended").context(advice()));
    }
    let start = DialogueStart {
        container: args.container.clone().unwrap_or_default(),
        ..start_of(&pod)
    };
    Container {
        context,
        client: &client,
        stop: &Stop::listen(),
        start,
    }
    .copy(transfer)
    .await
}
