//! Opens the directory of a raft node: log and snapshots, which must fit together.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, Host};

use super::damage::damage;
use super::encryption::Encryption;
use super::log::Log;
use super::snapshots::Snapshots;

use crate::error::StartError;
use crate::machine::{OpenraftMachine, SharedMachine};
use crate::settings::RaftSettings;

/// Whether there is a log in a directory that [`RaftSettings::directory`] may name.
pub async fn holds_log(host: &Host, directory: &Path) -> Result<bool, String> {
    let (opened, log) = (host.clone(), directory.join("log"));
    let look = move || match Log::exists(&opened, &log) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        other => other,
    };
    let found = host.workers.run("log-look", look).await;
    found
        .and_then(|found| found)
        .map_err(|error| format!("cannot look into {}: {error}", directory.display()))
}

/// Opens log and snapshots, and refuses what does not fit together.
pub(crate) async fn open(
    settings: &RaftSettings,
    host: &Host,
    encryption: &Encryption,
    machine: SharedMachine,
) -> Result<(Log, Snapshots, OpenraftMachine), StartError> {
    let (log_directory, snapshot_directory) = (
        settings.directory.join("log"),
        settings.directory.join("snapshots"),
    );
    let snapshots = Snapshots::new(
        Arc::clone(&host.disk),
        snapshot_directory.clone(),
        encryption.clone(),
    );
    let (preparing, found, directory) = (host.clone(), snapshots.clone(), settings.directory.clone());
    let prepare = move || {
        make_directories(
            &*preparing.disk,
            &directory,
            &[&log_directory, &snapshot_directory],
        )?;
        found.remove_drafts()?;
        let newest = found.newest()?;
        if newest.is_some() && !Log::exists(&preparing, &log_directory)? {
            return Err(inconsistent(&directory, "there are snapshots but no log"));
        }
        Ok::<_, io::Error>((newest, log_directory))
    };
    let (newest, log_directory) = host.workers.run("raft-open", prepare).await??;
    let log = Log::open(host.clone(), log_directory, settings.log_limits()).await?;
    let covered = newest.as_ref().and_then(|newest| newest.meta.last_log_id);
    if log.extent().purged > covered {
        log.close().await;
        return Err(inconsistent(
            &settings.directory,
            "the log begins after what the snapshots cover",
        )
        .into());
    }
    let machine = OpenraftMachine::new(
        host.clone(),
        encryption.clone(),
        snapshots.clone(),
        newest,
        machine,
    );
    Ok((log, snapshots, machine))
}

/// Makes the directories below `directory`, and their names durable.
pub(crate) fn make_directories(disk: &dyn Disk, directory: &Path, inner: &[&PathBuf]) -> io::Result<()> {
    let make = || {
        for path in inner {
            disk.create_directory(path)?;
        }
        disk.sync_directory(directory)?;
        directory
            .parent()
            .map_or(Ok(()), |parent| disk.sync_directory(parent))
    };
    make().map_err(|error: io::Error| {
        let shown = directory.display();
        io::Error::new(
            error.kind(),
            format!("data directory {shown} cannot be used: {error}; check that it can be written"),
        )
    })
}

fn inconsistent(directory: &Path, what: &str) -> io::Error {
    damage(format!(
        "data directory {}: {what}, so part of it is missing",
        directory.display()
    ))
}
