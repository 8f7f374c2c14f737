//! Owns `bosun volume snapshots`: lists the complete backups in a repository. A Job reads them, because only pods may reach it.

use super::facts::{self, size};
use super::repository::{self, Repository, RepositoryArgs};
use super::restic::{Runner, SHORT_TIMEOUT, generated_name};
use super::snapshot_choice::describe_line;
use crate::command_context::CommandContext;
use crate::output::age;
use crate::output::table::Table;
use crate::output::terminal::print_lines;
use crate::signals::Stop;
use anyhow::{Context as _, Result, ensure};
use bosun_client::Client;
use bosun_core::volumes::backups::{Origin, command, set_variable};
use bosun_proto::{Resource, Time};
use clap::Args as ClapArgs;
use serde::Deserialize;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// Prints one snapshot on each line. It takes no lock, because a dead machine may have left one.
const SCRIPT: &str = "open_repository\n\
                      interruptible restic snapshots --no-lock --json --tag complete ${BOSUN_HOST:+--host \"$BOSUN_HOST\"} >/tmp/snapshots\n\
                      jq -c '.[] | {id, time, hostname, tags, tree, bytes: .summary.total_bytes_processed}' /tmp/snapshots\n";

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
#[derive(Clone, Debug, Default)]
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
    pub(super) origin: Origin,
    /// Its files have changed since the backup, as by `restic repair snapshots`. Snapshots of 0.5.0 do not show that.
    pub(super) is_partial: bool,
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
    let snapshots = list(context, client, &repository, host.as_deref(), &Stop::listen()).await?;
    ensure!(
        !snapshots.is_empty(),
        "the repository has no complete snapshot of {}",
        host.as_deref().unwrap_or("any claim")
    );
    let lines = facts::lines_of_history(client, context.namespace()).await?;
    let mut table = Table::new(["SNAPSHOT", "CLAIM", "TIME", "AGE", "SIZE", "COPY", "LINE"]);
    for snapshot in &snapshots {
        let copy = match (&snapshot.origin.line, snapshot.origin.is_live) {
            _ if snapshot.is_partial => "partial",
            (None, _) => "<unknown>",
            (Some(_), true) => "live",
            (Some(_), false) => "instant",
        };
        table.push(vec![
            snapshot.id.chars().take(8).collect(),
            snapshot.host.clone(),
            snapshot.time.whole_seconds().to_string(),
            age::short(context.now().seconds - snapshot.time.seconds),
            size(snapshot.bytes),
            copy.to_owned(),
            describe_line(snapshot, &lines),
        ]);
    }
    print_lines(table.lines(true))?;
    for note in removal_notes(
        &snapshots,
        lines.last(),
        &format!("--secret {} -n {}", repository.secret, context.namespace()),
    ) {
        context.terminal.note(&note);
    }
    Ok(())
}

/// Says how to remove the snapshots that no backup of this cluster expires. `options` name the repository. It leaves out the last one of
/// each claim and generation in a line, which may be the only copy of that data.
fn removal_notes(snapshots: &[Snapshot], own: Option<&String>, options: &str) -> Vec<String> {
    let mut others: BTreeMap<Option<&String>, Vec<&str>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for snapshot in snapshots
        .iter()
        .rev()
        .filter(|snapshot| snapshot.origin.line.as_ref() != own)
    {
        let Origin {
            line,
            claim,
            generation,
            ..
        } = &snapshot.origin;
        if seen.insert((
            &snapshot.host,
            line,
            claim.as_ref().map(|claim| &claim.metadata().uid),
            generation,
        )) {
            continue;
        }
        others
            .entry(snapshot.origin.line.as_ref())
            .or_default()
            .push(&snapshot.id[..8]);
    }
    let note = |(line, ids): (Option<&String>, Vec<&str>)| {
        format!(
            "This cluster does not expire the snapshots of line {}. To keep only the last ones: bosun volume restic {options} -- forget --prune {}",
            line.map_or("<unknown>", String::as_str),
            ids.join(" ")
        )
    };
    others.into_iter().map(note).collect()
}

/// The complete snapshots of one host or of all, the oldest first.
pub(super) async fn list(
    context: &CommandContext,
    client: &Client,
    repository: &Repository,
    host: Option<&str>,
    stop: &Stop,
) -> Result<Vec<Snapshot>> {
    let mut spec = repository.pod_spec(command(SCRIPT), None);
    set_variable(&mut spec.containers[0], "BOSUN_HOST", host.unwrap_or_default());
    context.terminal.note("Reading the repository.");
    let runner = Runner {
        context,
        client,
        stop,
        timeout: SHORT_TIMEOUT,
    };
    let output = RefCell::default();
    let code = runner
        .run(generated_name("bosun-snapshots-"), spec, Some(&output))
        .await?;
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
    snapshots.sort_by_key(|snapshot| snapshot.time);
    Ok(snapshots)
}

/// A line of [`SCRIPT`]'s output.
#[derive(Deserialize)]
struct Listed {
    id: String,
    time: String,
    hostname: String,
    tags: Vec<String>,
    tree: String,
    bytes: Option<u64>,
}

impl Snapshot {
    fn parse(line: &str) -> Option<Self> {
        let listed: Listed = serde_json::from_str(line).ok()?;
        let tag = |prefix: &str| listed.tags.iter().find_map(|tag| tag.strip_prefix(prefix));
        Some(Self {
            time: listed.time.parse().ok()?,
            bytes: listed.bytes.unwrap_or_default(),
            disk_bytes: tag("disk=")
                .and_then(|bytes| bytes.parse().ok())
                .unwrap_or_default(),
            claim_size: tag("size=").map(str::to_owned),
            access_modes: tag("modes=")
                .into_iter()
                .flat_map(|modes| modes.split('+'))
                .map(str::to_owned)
                .collect(),
            is_partial: tag("tree=").is_some_and(|tree| tree != listed.tree),
            origin: Origin::of_tags(&listed.tags),
            id: Some(listed.id).filter(|id| id.is_ascii() && id.len() >= 8)?,
            host: listed.hostname,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_note_offers_the_last_snapshot_of_a_generation() {
        let history = [
            ("a", 1),
            ("a", 1),
            ("a", 2),
            ("a", 2),
            ("x", 1),
            ("b", 1),
            ("b", 1),
        ];
        let snapshot = |(position, (line, generation)): (usize, (&str, u64))| Snapshot {
            id: format!("{position:08}"),
            origin: Origin {
                line: Some(line.to_owned()),
                generation: Some(generation),
                ..Origin::default()
            },
            ..Snapshot::default()
        };
        let snapshots: Vec<_> = history.into_iter().enumerate().map(snapshot).collect();
        let notes = removal_notes(&snapshots, Some(&"b".to_owned()), "");
        assert!(
            matches!(&notes[..], [note] if note.ends_with("--prune 00000002 00000000")),
            "{notes:?}"
        );
    }
}
