//! Owns `bosun volume restore`: restic fills a new volume while the claim's pods run on, and then the claim gets that volume.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{LogOptions, Query};
use bosun_core::kinds::{persistent_volume, persistent_volume_claim, pod};
use bosun_core::volumes::backups::{self, set_variable};
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::storage_v1::StorageClass;
use bosun_proto::{Key, Kind, Resource};
use clap::Args as ClapArgs;

use super::claim_users::ClaimUsers;
use super::repository::{self, Repository, RepositoryArgs};
use super::snapshot_choice::{self, LATEST};
use super::snapshots::{self, Snapshot};
use super::swap::{Swap, SwapArgs};
use super::{facts, placement, pod_specs, resources};
use crate::command_context::CommandContext;
use crate::output::age;
use crate::output::terminal::print_line;
use crate::verbs::cordon::node_name;

const SCRIPT: &str = concat!(
    include_str!("new_volume.sh"),
    include_str!("holes.sh"),
    include_str!("restore.sh")
);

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
    /// The node for the data [default: the one that the scheduler would give the claim's pod, preferably the present one]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// Replace the data although a healthy pod uses it
    #[arg(long)]
    force: bool,
    /// Say what the command would restore, and change nothing
    #[arg(long, conflicts_with = "abort")]
    dry_run: bool,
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
    swap.check_generation().await?;
    let namespace = context.namespace();
    let healthy = healthy_pod(&swap).await?.filter(|_| !args.force);
    let refusal = healthy.map(|pod| {
        format!(
            "pod {pod} is healthy and uses pvc/{} in namespace {namespace}, so a restore would drop its writes since the snapshot. Add --force \
             if you mean that, or restore into a new claim with `bosun volume restore NEW --from {0}`",
            args.claim
        )
    });
    if let Some(refusal) = refusal.as_ref().filter(|_| !args.dry_run) {
        bail!("{refusal}");
    }
    let source = args.from.as_deref().unwrap_or(&args.claim);
    // The CronJob of another namespace names a Secret that is not here.
    let configured = if source.contains('/') { &args.claim } else { source };
    let repository = Repository::open(&swap.client, namespace, configured, &args.repository).await?;
    let host = repository::host(namespace, source);
    let snapshots = snapshots::list(context, &swap.client, &repository, Some(&host), &swap.stop).await?;
    let lines = facts::lines_of_history(&swap.client, namespace).await?;
    let snapshot = snapshot_choice::choose(&snapshots, &args.snapshot, &lines);
    let snapshot = snapshot.with_context(|| format!("cannot restore the backup of {host}"))?;
    for warning in snapshot_choice::warnings(&snapshots, snapshot, &lines, context.now()) {
        context.terminal.warning(&warning);
    }
    if args.dry_run {
        if let Some(refusal) = &refusal {
            context.terminal.warning(refusal);
        }
        return Ok(print_line(&format!(
            "pvc/{} restored from {} (dry run)",
            args.claim,
            describe(context, snapshot)
        ))?);
    }
    swap.supervise(Box::pin(restore(&swap, &args, &repository, snapshot)))
        .await
}

/// The name of a healthy pod that uses the claim. `None` if a person has already begun a restore, which this command repeats.
async fn healthy_pod(swap: &Swap<'_>) -> Result<Option<String>> {
    if swap.unfinished().await?.is_some_and(|(incoming, _)| {
        !persistent_volume_claim::is_restored(&incoming) && incoming.metadata().deletion_timestamp.is_none()
    }) {
        return Ok(None);
    }
    let namespace = swap.context.namespace();
    let claim = Key::new(Kind::PersistentVolumeClaim, namespace, swap.name);
    let pods = swap
        .client
        .list_as::<Pod>(Query::new(Kind::Pod, namespace))
        .await?;
    // A container that has never failed may be about to pass its readiness probe.
    let is_starting = |found: &Pod| {
        pod::container_statuses(found).any(|status| {
            status.restart_count == 0 && status.state.as_ref().is_some_and(|state| state.running.is_some())
        })
    };
    let is_healthy_user = |found: &&Arc<Pod>| {
        pod::is_active(found)
            && (pod::is_ready(found) || is_starting(found))
            && !pod::is_node_silent(found)
            && pod::claims_named_by(found).contains(&claim)
    };
    Ok(pods
        .iter()
        .find(is_healthy_user)
        .map(|found| found.metadata().name.clone()))
}

fn describe(context: &CommandContext, snapshot: &Snapshot) -> String {
    let age = age::short(context.now().millis_since(snapshot.time).max(0) / 1_000);
    format!(
        "snapshot {:.8} ({}), which is {age} old",
        snapshot.id,
        facts::size(snapshot.bytes)
    )
}

async fn restore(swap: &Swap<'_>, args: &Args, repository: &Repository, snapshot: &Snapshot) -> Result<()> {
    let name = swap.name;
    let id = &snapshot.id;
    swap.context
        .terminal
        .note(&format!("restoring {}", describe(swap.context, snapshot)));
    let users = ClaimUsers::find(swap).await?;
    let before = match swap.find::<PersistentVolumeClaim>(name).await? {
        Some(claim) => claim,
        None => Arc::new(claim_of(swap, args, snapshot).await?),
    };
    ensure!(
        before.metadata().deletion_timestamp.is_none(),
        "pvc/{name} is being deleted; restore it when it is gone"
    );
    let mut filler = repository.pod_spec(
        backups::command(SCRIPT),
        Some(pod_specs::claim_source(&swap.incoming_name())),
    );
    set_variable(&mut filler.containers[0], "BOSUN_SNAPSHOT", id);
    set_variable(
        &mut filler.containers[0],
        "BOSUN_DISK_BYTES",
        &snapshot.disk_bytes.to_string(),
    );
    users.set_groups(&mut filler, args.swap.group);
    let to = args.to.as_deref().map(node_name);
    let mut command = vec![format!("bosun volume restore {name} --snapshot {id:.8}")];
    command.extend(args.from.as_ref().map(|from| format!("--from {from}")));
    command.extend(to.map(|node| format!("--to {node}")));

    let command = command.join(" ");
    let earlier = swap.interrupted(&command).await?;
    if earlier.is_none() {
        users.place(swap, &mut filler, to).await?;
    }
    let incoming = swap
        .begin(earlier, swap.incoming_like(&before, command), filler)
        .await?;
    if let Err(error) = fill_and_swap(swap, &incoming, &before).await {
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

/// A claim like the one that was backed up, so that its manifest or chart still applies.
async fn claim_of(swap: &Swap<'_>, args: &Args, snapshot: &Snapshot) -> Result<PersistentVolumeClaim> {
    let mut claim = PersistentVolumeClaim::default();
    let Some(saved) = &snapshot.origin.claim else {
        let size = snapshot.claim_size.clone();
        let size = size.context(
            "the claim does not exist, and the snapshot does not have its size; create the claim first",
        )?;
        claim.spec = Some(resources::claim_spec(snapshot.access_modes.clone(), size));
        return Ok(claim);
    };
    let namespace = swap.context.namespace();
    // A copy under another name belongs to no chart.
    let mut spec = if snapshot.host == repository::host(namespace, &args.claim) {
        claim.metadata_mut().labels.clone_from(&saved.metadata().labels);
        claim
            .metadata_mut()
            .annotations
            .clone_from(&saved.metadata().annotations);
        persistent_volume_claim::spec(saved).clone()
    } else {
        persistent_volume_claim::spec_for_copy(saved)
    };
    if let Some(class) = &spec.storage_class_name
        && lacks_class(swap, class).await
    {
        swap.context.terminal.warning(&format!(
            "this cluster has neither a StorageClass {class:?} nor a free volume of that class, so the claim gets the default class; a \
             manifest that names {class:?} will be refused"
        ));
        spec.storage_class_name = None;
        spec.selector = None;
    }
    claim.spec = Some(spec);
    Ok(claim)
}

/// Whether a claim of this class would get no volume. A user who may not read classes learns that from the waiting pod.
async fn lacks_class(swap: &Swap<'_>, class: &str) -> bool {
    let classes = swap
        .client
        .list_as::<StorageClass>(Query::new(Kind::StorageClass, ""))
        .await;
    let volumes = swap
        .client
        .list_as::<PersistentVolume>(Query::new(Kind::PersistentVolume, ""))
        .await;
    let is_free = |volume: &Arc<PersistentVolume>| {
        let spec = persistent_volume::spec(volume);
        spec.storage_class_name == class && spec.claim_ref.is_none()
    };
    classes.is_ok_and(|classes| classes.iter().all(|found| found.metadata().name != class))
        && !volumes.unwrap_or_default().iter().any(is_free)
}

async fn fill_and_swap(
    swap: &Swap<'_>,
    incoming: &PersistentVolumeClaim,
    like: &PersistentVolumeClaim,
) -> Result<()> {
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
        let mut claim = PersistentVolumeClaim::default();
        let metadata = claim.metadata_mut();
        swap.name.clone_into(&mut metadata.name);
        swap.context.namespace().clone_into(&mut metadata.namespace);
        metadata.labels.clone_from(&like.metadata().labels);
        metadata.annotations.clone_from(&like.metadata().annotations);
        // The spec names the filled volume, so no waiting pod gets an empty one or a clone before the swap.
        let spec = claim.spec.insert(persistent_volume_claim::spec(incoming).clone());
        spec.data_source
            .clone_from(&persistent_volume_claim::spec(like).data_source);
        spec.data_source_ref
            .clone_from(&persistent_volume_claim::spec(like).data_source_ref);
        swap.create(claim).await?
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
