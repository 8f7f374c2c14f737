//! Owns `bosun keys`: the keyring that the servers of a cluster share, and the data keys in it.

use crate::command_context::CommandContext;
use crate::output::terminal::print_line;
use anyhow::{Result, bail};
use bosun_client::AddedDataKey;
use bosun_host::OpenMode;
use bosun_identity::Keyring;
use clap::{Args as ClapArgs, Subcommand};
use std::io;
use std::path::{Path, PathBuf};

/// The arguments of `keys`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Make the keys of a new cluster. Copy the file to each server, and start them with --keys FILE. Anybody who has it controls the cluster
    New {
        /// Where to write them; the file must not exist
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Add a key with which the servers encrypt their data from now on
    Rotate,
}

impl Args {
    /// Whether it changes a cluster that is there already.
    pub fn is_change(&self) -> bool {
        match self.action {
            Action::New { .. } => false,
            Action::Rotate => true,
        }
    }
}

/// Makes or changes keys.
pub async fn run(context: &CommandContext, args: &Args) -> Result<()> {
    match &args.action {
        Action::New { file } => make(context, file),
        Action::Rotate => rotate(context).await,
    }
}

async fn rotate(context: &CommandContext) -> Result<()> {
    let added = context.client()?.rotate_data_key().await?;
    print_line(&outcome(&added))?;
    Ok(())
}

fn outcome(added: &AddedDataKey) -> String {
    let number = added.number;
    if added.missing_on.is_empty() {
        return format!(
            "The servers encrypt with data key {number} now. They forget the old one when no file needs it any more. Copies of the keyring \
             that you keep elsewhere lack the new one, so replace them."
        );
    }
    format!(
        "Data key {number} is used as soon as all servers have it. Start these, or remove them with `bosun servers remove`: {}",
        added.missing_on.join(", ")
    )
}

fn make(context: &CommandContext, file: &Path) -> Result<()> {
    let disk = &*context.host.disk;
    match disk.open(file, OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => bail!("cannot write keys to {}: {error}", file.display()),
        Ok(_) => bail!(
            "{} exists already; a cluster may depend on it, so give another name",
            file.display()
        ),
    }
    Keyring::generate()?.write(disk, file)?;
    print_line(&format!(
        "{} has the keys of a new cluster. Copy it to each server, and start them with --keys FILE.",
        file.display()
    ))?;
    Ok(())
}
