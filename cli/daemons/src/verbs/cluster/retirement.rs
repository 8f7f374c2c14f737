//! Sets data and settings aside, so that a machine can begin again. Nothing is deleted.
//!
//! The files of a data directory move into a directory inside it, because the data directory may be a mount point.

use super::data_directories::{AGENT_DIRECTORY, is_agent_data};
use anyhow::{Context as _, Result};
use bosun_commands::command_context::CommandContext;
use bosun_control_plane::{RETIRED_PREFIX, is_server_data};
use std::io;
use std::path::{Path, PathBuf};

/// Returns where the data is now; `None` if there was none. The daily backups stay in their place.
pub(super) fn of_server(context: &CommandContext, directory: &Path) -> Result<Option<PathBuf>> {
    of_directory(context, directory, is_server_data, &["identity", "keyring"])
}

/// The same for the agent. The directories of volumes stay in their place, because a cluster deletes none that it does not know.
pub(super) fn of_agent(context: &CommandContext) -> Result<Option<PathBuf>> {
    of_directory(context, Path::new(AGENT_DIRECTORY), is_agent_data, &["cluster"])
}

/// The same for a file of settings.
pub(super) fn of_file(context: &CommandContext, file: &Path) -> Result<Option<PathBuf>> {
    let new = file.with_added_extension(new_name(context));
    match context.host.disk.rename(file, &new) {
        Ok(()) => Ok(Some(new)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot rename {}", file.display())),
    }
}

/// `last` names the files by which a repeated command knows whose data the rest is.
fn of_directory(
    context: &CommandContext,
    directory: &Path,
    is_data: fn(&str) -> bool,
    last: &[&str],
) -> Result<Option<PathBuf>> {
    let disk = &*context.host.disk;
    let mut names = super::data_directories::names(disk, directory)?.unwrap_or_default();
    names.retain(|name| is_data(name));
    names.sort_by_key(|name| last.iter().position(|late| late == name));
    if names.is_empty() {
        return Ok(None);
    }
    let target = directory.join(new_name(context));
    disk.create_directory(&target)
        .with_context(|| format!("cannot create {}", target.display()))?;
    for name in names {
        let path = directory.join(&name);
        let moved = disk.rename(&path, &target.join(&name));
        moved.with_context(|| format!("cannot move {} into {}", path.display(), target.display()))?;
    }
    disk.sync_directory(&target)?;
    disk.sync_directory(directory)?;
    Ok(Some(target))
}

fn new_name(context: &CommandContext) -> String {
    format!("{RETIRED_PREFIX}{}", context.now().as_millis())
}
