//! Owns `bosun volume`: backs up, restores and moves the data of claims. restic owns the format of the backups.

mod backup;
mod claim_users;
mod cron_job;
pub mod facts;
mod move_claim;
mod placement;
mod repository;
mod resources;
mod restore;
mod snapshots;
mod swap;

use crate::command_context::CommandContext;
use anyhow::Result;
use bosun_proto::Kind;
use clap::{Args as ClapArgs, Subcommand};

/// The arguments of `volume`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun volume backup data-db-0 --secret backups --schedule '30 2 * * *'\n  bosun volume snapshots data-db-0\n  \
                  bosun volume restore data-db-0\n  bosun volume move data-db-0 --to node-2"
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
}

/// Runs the subcommand.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    match args.action {
        Action::Backup(args) => Box::pin(backup::run(context, args)).await,
        Action::Snapshots(args) => Box::pin(snapshots::run(context, args)).await,
        Action::Restore(args) => Box::pin(restore::run(context, args)).await,
        Action::Move(args) => Box::pin(move_claim::run(context, args)).await,
    }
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
