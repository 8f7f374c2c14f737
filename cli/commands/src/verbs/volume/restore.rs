//! Owns `bosun volume restore`: restic fills a new volume while the claim's pods run on, and then the claim gets that volume.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::LogOptions;
use bosun_core::kinds::persistent_volume_claim;
use bosun_proto::Resource;
use bosun_proto::core_v1::PersistentVolumeClaim;
use clap::Args as ClapArgs;
use serde_json::json;

use super::claim_users::ClaimUsers;
use super::repository::{self, Repository, RepositoryArgs};
use super::snapshots::{self, Snapshot};
use super::swap::{Swap, SwapArgs};
use super::{facts, placement};
use crate::command_context::CommandContext;
use crate::output::age;
use crate::output::terminal::print_line;
use crate::verbs::cordon::node_name;

const SCRIPT: &str = concat!(include_str!("new_volume.sh"), include_str!("restore.sh"));
const LATEST: &str = "latest";

/// The arguments.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The PersistentVolumeClaim. It is created if it does not exist
    #[arg(value_parser = super::claim_name)]
    claim: String,
    /// An id from `bosun volume snapshots`
    #[arg(long, value_name = "ID", default_value = LATEST)]
    snapshot: String,
    /// Take the snapshot from the backups of another claim
    #[arg(long, value_name = "[NAMESPACE/]CLAIM")]
    from: Option<String>,
    /// The node for the data [default: one that suits the claim's pods, preferably the present one]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    #[command(flatten)]
    repository: RepositoryArgs,
    #[command(flatten)]
    swap: SwapArgs,
}

/// Restores a claim, or undoes an interrupted restore.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let swap = Swap::connect(context, &args.claim, &args.swap).await?;
    if args.swap.abort {
        return swap.supervise(swap.abort()).await;
    }
    let namespace = context.namespace();
    let source = args.from.as_deref().unwrap_or(&args.claim);
    // The CronJob of another namespace names a Secret that is not here.
    let configured = if source.contains('/') { &args.claim } else { source };
    let repository = Repository::open(&swap.client, namespace, configured, &args.repository).await?;
    let host = repository::host(namespace, source);
    let snapshots = snapshots::list(context, &swap.client, &repository, Some(&host), &swap.stop).await?;
    let snapshot =
        choose(&snapshots, &args.snapshot).with_context(|| format!("cannot restore the backup of {host}"))?;
    swap.supervise(Box::pin(restore(&swap, &args, &repository, snapshot)))
        .await
}

/// The snapshot that `--snapshot` means. The list has the oldest first.
fn choose<'a>(snapshots: &'a [Snapshot], wanted: &str) -> Result<&'a Snapshot> {
    if wanted == LATEST {
        return snapshots
            .last()
            .context("the repository has no complete snapshot of it; --from names another claim");
    }
    let mut matching = snapshots
        .iter()
        .filter(|snapshot| !wanted.is_empty() && snapshot.id.starts_with(wanted));
    match (matching.next(), matching.next()) {
        (Some(snapshot), None) => Ok(snapshot),
        (Some(_), Some(_)) => bail!("--snapshot {wanted} matches several snapshots; give more of the id"),
        (None, _) => bail!("it has no complete snapshot {wanted:?}; `bosun volume snapshots` lists them"),
    }
}

async fn restore(swap: &Swap<'_>, args: &Args, repository: &Repository, snapshot: &Snapshot) -> Result<()> {
    let name = swap.name;
    let id = &snapshot.id;
    let age = age::short(swap.context.now().millis_since(snapshot.time).max(0) / 1_000);
    swap.context.terminal.note(&format!(
        "restoring snapshot {id:.8} ({}), which is {age} old",
        facts::size(snapshot.bytes)
    ));
    let users = ClaimUsers::find(swap).await?;
    let before = match swap.find::<PersistentVolumeClaim>(name).await? {
        Some(claim) => claim,
        None => Arc::new(claim_of(snapshot)?),
    };
    ensure!(
        before.metadata().deletion_timestamp.is_none(),
        "pvc/{name} is being deleted; restore it when it is gone"
    );
    let data = json!({"persistentVolumeClaim": {"claimName": swap.incoming_name()}});
    let mut filler = repository.pod_spec(SCRIPT, Some(data));
    repository::set_variable(&mut filler, "BOSUN_SNAPSHOT", id);
    repository::set_variable(&mut filler, "BOSUN_DISK_BYTES", &snapshot.disk_bytes.to_string());
    users.set_groups(&mut filler, args.swap.group);
    let to = args.to.as_deref().map(node_name);
    users.place(&mut filler, to);
    let mut command = vec![format!("bosun volume restore {name} --snapshot {id:.8}")];
    command.extend(args.from.as_ref().map(|from| format!("--from {from}")));
    command.extend(to.map(|node| format!("--to {node}")));

    let incoming = swap.begin(&command.join(" "), &before, filler).await?;
    if let Err(error) = fill_and_swap(swap, &incoming).await {
        swap.undo(&incoming, error).await?;
    }
    let node = facts::node_of(&swap.client, swap.context.namespace(), name).await;
    let place = node
        .as_ref()
        .map_or_else(String::new, |node| format!(" on node {node}"));
    print_line(&format!("pvc/{name} restored from snapshot {id:.8}{place}"))?;
    swap.tell_old_claim(&before, &incoming);
    if let Some(node) = &node {
        users.warn_of_other_claims(swap, node);
    }
    placement::warn_of_shared_node(swap.context, &swap.client, name, Some(repository)).await;
    Ok(())
}

/// A claim like the one that was backed up, so that its manifest still applies.
fn claim_of(snapshot: &Snapshot) -> Result<PersistentVolumeClaim> {
    let size = snapshot.claim_size.as_ref();
    let size = size.context(
        "the claim does not exist, and the snapshot does not have its size; create the claim first",
    )?;
    let spec = json!({"accessModes": snapshot.access_modes, "resources": {"requests": {"storage": size}}});
    Ok(serde_json::from_value(json!({"metadata": {}, "spec": spec}))?)
}

async fn fill_and_swap(swap: &Swap<'_>, incoming: &PersistentVolumeClaim) -> Result<()> {
    let filler = &incoming.metadata().name;
    let progress = async {
        if let Err(error) = print_output(swap, filler).await {
            swap.context
                .terminal
                .warning(&format!("cannot show the progress: {error:#}"));
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        result = swap.wait_for_success(incoming, filler) => result?,
        () = progress => {}
    }
    let claim = if let Some(claim) = swap.find::<PersistentVolumeClaim>(swap.name).await? {
        claim
    } else {
        // The spec names the filled volume, so no waiting pod gets an empty one before the swap.
        swap.create(json!({
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": swap.name, "namespace": swap.context.namespace()},
            "spec": persistent_volume_claim::spec(incoming),
        }))
        .await?
    };
    swap.stop_pods(incoming, &claim).await?;
    swap.wait_for_claim(incoming, None).await
}

async fn print_output(swap: &Swap<'_>, pod: &str) -> Result<()> {
    let options = LogOptions {
        follow: true,
        tail_lines: Some(5),
        ..LogOptions::of(swap.context.namespace(), pod, "")
    };
    let mut output = swap.client.logs(options).await?;
    while let Some(chunk) = output.next().await? {
        for line in String::from_utf8_lossy(&chunk).lines() {
            swap.context.terminal.note(line);
        }
    }
    Ok(())
}
