//! Owns `bosun volume`: backs up, restores, moves and brings back the data of claims. restic owns the format of the backups.

mod adopt;
mod backup;
mod bin;
mod claim_users;
mod cron_job;
mod directories;
pub mod facts;
mod move_claim;
mod placement;
mod pod_specs;
mod repository;
mod resources;
mod restic;
mod restore;
mod snapshot_choice;
mod snapshots;
mod swap;

use crate::command_context::CommandContext;
use anyhow::{Result, ensure};
use bosun_proto::Kind;
use clap::{Args as ClapArgs, Subcommand};
use std::ops::ControlFlow::{self, Continue};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause between two reads of an object that a command waits for.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The reason for a shorter wait is not printed.
const QUIET_WAIT: Duration = Duration::from_secs(3);

/// The arguments of `volume`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun volume backup data-db-0 --secret backups --schedule '30 2 * * *'\n  bosun volume snapshots data-db-0\n  \
                  bosun volume restore data-db-0\n  bosun volume move data-db-0 --to node-2\n  bosun volume undelete data-db-0"
)]
pub struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Back up a claim with restic, now and on a schedule
    Backup(backup::Args),
    /// List the backups of a claim, or of a whole repository
    Snapshots(snapshots::Args),
    /// Replace the data of a claim with a backup
    Restore(restore::Args),
    /// Move the data of a claim to another node
    Move(move_claim::Args),
    /// List the deleted claims whose data is still there
    Bin(bin::ListArgs),
    /// Bring back a deleted claim with its data, and the Secret of its backups
    Undelete(bin::UndeleteArgs),
    /// Erase the data of a deleted claim now
    Erase(bin::EraseArgs),
    /// Choose the data of a claim: that from before a restore, or later data that a restored cluster does not know
    Adopt(adopt::Args),
    /// List or delete the directories on nodes that no claim has and no bin holds
    Directories(directories::Args),
    /// Run restic on a repository, such as to repair it
    Restic(restic::Args),
}

/// Runs the subcommand.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    match args.action {
        Action::Backup(args) => Box::pin(backup::run(context, args)).await,
        Action::Snapshots(args) => Box::pin(snapshots::run(context, args)).await,
        Action::Restore(args) => Box::pin(restore::run(context, args)).await,
        Action::Move(args) => Box::pin(move_claim::run(context, args)).await,
        Action::Bin(args) => Box::pin(bin::list(context, args)).await,
        Action::Undelete(args) => Box::pin(bin::undelete(context, args)).await,
        Action::Erase(args) => Box::pin(bin::erase(context, args)).await,
        Action::Adopt(args) => Box::pin(adopt::run(context, args)).await,
        Action::Directories(args) => Box::pin(directories::run(context, args)).await,
        Action::Restic(args) => Box::pin(restic::run(context, args)).await,
    }
}

/// Repeats `check` for at most `timeout`, and prints the reasons with which it continues. `limit` names the timeout for people.
async fn wait(
    context: &CommandContext,
    timeout: Duration,
    limit: &str,
    check: impl AsyncFn() -> Result<ControlFlow<(), String>>,
) -> Result<()> {
    let start = Instant::now();
    let mut told = String::new();
    while let Continue(reason) = check().await? {
        ensure!(start.elapsed() < timeout, "{limit} is over, and {reason}");
        if reason != told && start.elapsed() > QUIET_WAIT {
            context.terminal.note(&format!("waiting: {reason}"));
            told = reason;
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Says that the claim `old` has the data which the claim `name` had until now.
fn tell_way_back(context: &CommandContext, name: &str, old: &str) {
    let old = format!("{old} -n {}", context.namespace());
    context.terminal.note(&format!(
        "The old volume is kept until you run: bosun delete pvc {old}"
    ));
    context.terminal.note(&format!(
        "To go back to its data, run: bosun volume adopt {name} --from {old}"
    ));
}

/// Reads `NAME` or `pvc/NAME`. For clap's `value_parser`.
fn claim_name(word: &str) -> Result<String, String> {
    match word.split_once('/') {
        None => Ok(word.to_owned()),
        Some((kind, name)) if Kind::parse_word(kind) == Some(Kind::PersistentVolumeClaim) => {
            Ok(name.to_owned())
        }
        Some(_) => Err("name a claim, as NAME or pvc/NAME; `bosun get pvc` lists them".to_owned()),
    }
}
