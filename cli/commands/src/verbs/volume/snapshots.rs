//! Owns `bosun volume snapshots`: lists the complete backups in a repository. A Job reads them, because only pods may reach it.

use super::facts::size;
use super::repository::{self, Repository, RepositoryArgs};
use super::resources;
use crate::command_context::CommandContext;
use crate::output::age;
use crate::output::table::Table;
use crate::output::terminal::print_lines;
use crate::signals::Stop;
use crate::verbs::run_command::Follower;
use anyhow::{Context as _, Result, ensure};
use bosun_client::Client;
use bosun_core::kinds::persistent_volume_claim;
use bosun_proto::core_v1::PersistentVolumeClaim;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Object, Time};
use clap::Args as ClapArgs;
use serde_json::{Value, json};
use std::cell::RefCell;

/// Prints one snapshot on each line. It takes no lock, because a dead machine may have left one.
const SCRIPT: &str = "open_repository\n\
                      interruptible restic snapshots --no-lock --json --tag complete >/tmp/snapshots\n\
                      jq -c '.[] | {id, time, hostname, tags, bytes: .summary.total_bytes_processed}' /tmp/snapshots\n";
/// How long the Job may take, and how long it stays if this program is killed.
const TIMEOUT_SECONDS: u32 = 300;

/// The arguments of `volume snapshots`.
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
    /// The claim, which need not exist [default: all in the repository]
    #[arg(value_name = "CLAIM", value_parser = super::claim_name, required_unless_present = "secret")]
    claim: Option<String>,
    #[command(flatten)]
    repository: RepositoryArgs,
}

/// A complete backup of a claim.
#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    pub(super) id: String,
    pub(super) time: Time,
    /// The claim, as [`repository::host`] names it.
    pub(super) host: String,
    /// The size of all files.
    pub(super) bytes: u64,
    /// The disk space that the files took, which is less if they have holes.
    pub(super) disk_bytes: u64,
    /// What the claim has requested, such as `1Gi`.
    pub(super) claim_size: Option<String>,
    pub(super) access_modes: Vec<String>,
}

/// Prints the snapshots.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = &context.client()?;
    let claim = args.claim.as_deref();
    let repository = Repository::open(
        client,
        context.namespace(),
        claim.unwrap_or_default(),
        &args.repository,
    )
    .await?;
    let host = claim.map(|claim| repository::host(context.namespace(), claim));
    let mut table = Table::new(["SNAPSHOT", "CLAIM", "TIME", "AGE", "SIZE"]);
    for snapshot in list(context, client, &repository, host.as_deref(), &Stop::listen()).await? {
        table.push(vec![
            snapshot.id.chars().take(8).collect(),
            snapshot.host,
            snapshot.time.whole_seconds().to_string(),
            age::short(context.now().seconds - snapshot.time.seconds),
            size(snapshot.bytes),
        ]);
    }
    ensure!(
        !table.is_empty(),
        "the repository has no complete snapshot of {}",
        host.as_deref().unwrap_or("any claim")
    );
    Ok(print_lines(table.lines(true))?)
}

/// The complete snapshots of one host or of all, the oldest first.
pub(super) async fn list(
    context: &CommandContext,
    client: &Client,
    repository: &Repository,
    host: Option<&str>,
    stop: &Stop,
) -> Result<Vec<Snapshot>> {
    let mut pod_spec = repository.pod_spec(SCRIPT, None);
    resources::add_if_required(client, context.namespace(), &mut pod_spec).await?;
    let (job, _) = Object::from_json(json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"generateName": "bosun-snapshots-", "namespace": context.namespace()},
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": TIMEOUT_SECONDS,
            "ttlSecondsAfterFinished": TIMEOUT_SECONDS,
            "template": {"spec": pod_spec},
        },
    }))?;
    context.terminal.note("Reading the repository.");
    let key = client.create(&job, false).await?.object.key();
    let output = RefCell::default();
    let follower = Follower::new(context, client, stop).capturing(&output);
    let code = follower.finish_or_cancel(&key.name).await?;
    let with_pods = DeleteOptions {
        propagation_policy: Some("Background".to_owned()),
        ..DeleteOptions::default()
    };
    // The Job also expires by itself.
    drop(client.delete(&key, with_pods).await);
    let mut snapshots = Vec::new();
    for line in String::from_utf8_lossy(&output.take()).lines() {
        if code == 0 && line.starts_with('{') {
            snapshots
                .push(Snapshot::parse(line).with_context(|| format!("cannot read this snapshot: {line}"))?);
        } else {
            context.terminal.note(line);
        }
    }
    ensure!(code == 0, "cannot list the snapshots");
    snapshots.retain(|snapshot| host.is_none_or(|host| host == snapshot.host));
    snapshots.sort_by_key(|snapshot| snapshot.time);
    Ok(snapshots)
}

/// The tags from which a restore can create the claim again.
pub(super) fn tags_of(claim: &PersistentVolumeClaim) -> String {
    let size = persistent_volume_claim::requested(claim)
        .cloned()
        .unwrap_or_default();
    format!(
        "size={size},modes={}",
        persistent_volume_claim::spec(claim).access_modes.join("+")
    )
}

impl Snapshot {
    fn parse(line: &str) -> Option<Self> {
        let fields: Value = serde_json::from_str(line).ok()?;
        let tags = fields["tags"].as_array()?;
        let tag = |prefix: &str| tags.iter().find_map(|tag| tag.as_str()?.strip_prefix(prefix));
        Some(Self {
            id: fields["id"].as_str()?.to_owned(),
            time: fields["time"].as_str()?.parse().ok()?,
            host: fields["hostname"].as_str()?.to_owned(),
            bytes: fields["bytes"].as_u64().unwrap_or_default(),
            disk_bytes: tag("disk=")
                .and_then(|bytes| bytes.parse().ok())
                .unwrap_or_default(),
            claim_size: tag("size=").map(str::to_owned),
            access_modes: tag("modes=")
                .into_iter()
                .flat_map(|modes| modes.split('+'))
                .map(str::to_owned)
                .collect(),
        })
    }
}
