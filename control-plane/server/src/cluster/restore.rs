//! Forms a cluster of one server with the state and the keyring of a backup, for `bosun server --restore`.
//!
//! The identity says whether that has begun and ended. So an interrupted restore begins again, and a server that keeps the
//! option starts like any other.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::api::joining_server;
use bosun_core::rehearsal;
use bosun_core::state::encode_snapshot;
use bosun_core::volumes::lines;
use bosun_host::{DataDirectory, Disk, Host, Listener, OpenMode};
use bosun_identity::Keyring;
use bosun_raft::{RaftSettings, create_with_state};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::watch;

use super::daily_backups::BACKUPS_DIRECTORY;
use super::formation::ServerAnswer;
use super::identity::{ServerIdentity, Stage, check_name};
use super::{keys, startup};
use crate::api::authentication::Authenticator;
use crate::backup::Backup;
use crate::config::{Config, Keys, RestoreFrom};

/// Files of the log that a server makes when it starts: the first one, and one in reserve.
const SEGMENTS_AT_START: u64 = 2;

/// How the names of directories begin into which `bosun cluster` has set old data aside.
pub const RETIRED_PREFIX: &str = "old-";

/// Whether an entry of a data directory is in the way of a restore. Daily backups and retired data are not.
pub fn is_server_data(name: &str) -> bool {
    name != BACKUPS_DIRECTORY && name != "lost+found" && !name.starts_with(RETIRED_PREFIX)
}

/// Does only the restore of [`crate::Server::start`], so that another process can be the server.
pub fn restore_directory(config: Config, host: Host) -> BoxFuture<'static, Result<(), String>> {
    let restore = async move {
        let directory = DataDirectory::claim(&*host.disk, &config.data_directory).await;
        let directory = directory.map_err(|error| error.to_string())?;
        restore_if_requested(
            &config,
            &host,
            &directory,
            &config.advertised(config.listen)?,
            None,
        )
        .await
    };
    restore.boxed()
}

/// Fills the data directory from the backup that the configuration names, if it names one. Does nothing in a directory that was
/// filled before. The other servers reach this one at `address`. Nothing is changed before everything was checked.
pub(crate) async fn restore_if_requested(
    config: &Config,
    host: &Host,
    directory: &DataDirectory,
    address: &str,
    listener: Option<&Arc<dyn Listener>>,
) -> Result<(), String> {
    let shown = directory.path().display();
    let identity = startup::read(host, directory.path()).await?;
    let is_unfinished = identity
        .as_ref()
        .is_some_and(|identity| identity.stage == Stage::Restoring);
    let Some(from) = &config.restore else {
        if is_unfinished {
            return Err(format!(
                "data directory {shown}: it was being restored from a backup, which has not ended; start again with --restore and \
                 --key, or move the directory away"
            ));
        }
        return Ok(());
    };
    if !is_unfinished {
        if let Some(identity) = identity.filter(|identity| !identity.backup_time.is_empty()) {
            tracing::info!(
                data_directory = %shown,
                made_at = identity.backup_time,
                "--restore does nothing: the data directory was restored from a backup before"
            );
            return Ok(());
        }
        let is_empty = directory.has_none(&*host.disk, is_server_data);
        if !is_empty.map_err(|error| format!("data directory {shown} cannot be read: {error}"))? {
            return Err(format!(
                "--restore: data directory {shown} is not empty; move it away to begin with the backup, or leave out --restore to go on \
                 with what is there"
            ));
        }
    }
    Box::pin(restore(config, host, from, address, listener)).await
}

async fn restore(
    config: &Config,
    host: &Host,
    from: &RestoreFrom,
    address: &str,
    listener: Option<&Arc<dyn Listener>>,
) -> Result<(), String> {
    check_settings(config, address)?;
    let (reading, settings, files) = (host.clone(), config.clone(), from.clone());
    let read = move || read(&reading, &settings, &files);
    let read = host.workers.run("backup-read", read).await;
    let (mut backup, given) = read.map_err(|error| error.to_string())??;
    if let Some(namespaces) = &from.rehearsal {
        backup.state = rehearsal::begin(&backup.state, namespaces)?;
        // The original's servers, agents and logins must not take this cluster for theirs.
        backup.keyring = Some(Keyring::generate().map_err(|error| error.to_string())?);
    } else {
        check_others(config, host, &backup, address).await?;
        // With another keyring, nobody who has stolen the old one has power over the new cluster.
        backup.keyring = given.or(backup.keyring.take());
    }

    let directory = &config.data_directory;
    let mut identity = ServerIdentity {
        backup_time: backup.time.to_string(),
        ..startup::found_cluster(host, config.name.clone(), Stage::Restoring)
    };
    startup::write(host, directory, &identity).await?;
    let (_, authenticator) = keys::secure(
        backup.keyring.as_ref(),
        0,
        config,
        host,
        &Authenticator::new(config, address),
    )?;
    fill(config, host, &identity, backup, address).await?;
    // Agents may still run pods that were created after the backup, and that their owners are about to replace. Without an answer
    // from the lost cluster, agents have stopped all fenced pods after this time (docs/design/fencing.md).
    let pause = match from.rehearsal {
        Some(_) => Duration::ZERO,
        None => config.nodes.longest().lost_after,
    };
    tracing::info!(
        made_at = identity.backup_time,
        ?pause,
        "restored the backup; waiting until no node runs a pod that the lost cluster has started and that must not run twice"
    );
    let waiting = tokio::time::sleep(pause);
    match listener {
        Some(listener) => {
            startup::serve_during(
                host,
                (listener, &authenticator),
                joining_server::restoring(),
                waiting,
            )
            .await;
        }
        None => waiting.await,
    }
    startup::save_stage(host, directory, &mut identity, Stage::Member).await
}

/// The backup, and the keyring in the file that the user has given for the cluster, if there is one.
fn read(host: &Host, config: &Config, from: &RestoreFrom) -> Result<(Backup, Option<Keyring>), String> {
    let backup = Backup::read(host, &from.backup, &from.key)?;
    let given = match &config.keys {
        Keys::None | Keys::DataDirectory => None,
        Keys::File(file) => {
            let given = Keyring::read(&*host.disk, file).map_err(|error| error.to_string())?;
            // Otherwise the cluster would go on with the keyring in the backup, which may be stolen.
            Some(given.ok_or_else(|| no_keyring(file))?)
        }
    };
    check_space(&*host.disk, config, from).map_err(|error| error.to_string())?;
    Ok((backup, given))
}

fn no_keyring(file: &Path) -> String {
    format!(
        "--keys {}: there is no such file; name the file with the new keys, or leave out --keys to go on with those in the backup",
        file.display()
    )
}

/// Refuses a disk without room for the state and the beginning of the log.
fn check_space(disk: &dyn Disk, config: &Config, from: &RestoreFrom) -> io::Result<()> {
    let length = disk.open(&from.backup, OpenMode::Read)?.length()?;
    let needed = length + SEGMENTS_AT_START * config.storage.log_segment_bytes;
    let free = disk.space(&config.data_directory)?.free;
    if free >= needed {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::StorageFull,
        format!(
            "--restore: the disk of the data directory {} has {} MiB left, and the backup needs {}; free some space, or choose another \
             disk with --data-dir",
            config.data_directory.display(),
            free >> 20,
            (needed >> 20) + 1
        ),
    ))
}

/// Only one server may begin with the backup: two would form two clusters.
fn check_settings(config: &Config, address: &str) -> Result<(), String> {
    if let Some(first) = config.servers.first().filter(|first| *first != address) {
        return Err(format!(
            "--restore: only the first server of --servers begins with the backup, and that is {first}. Start this one without \
             --restore, and with the keyring of the first, so that it joins"
        ));
    }
    if config.servers.len() > 1
        && config
            .restore
            .as_ref()
            .is_some_and(|from| from.rehearsal.is_some())
    {
        return Err("--rehearsal: a rehearsal contacts no other server; leave out --servers".to_owned());
    }
    config.name.as_deref().map_or(Ok(()), check_name)
}

/// Refuses to form a second cluster beside one that runs: agents and clients could not tell them apart.
async fn check_others(config: &Config, host: &Host, backup: &Backup, address: &str) -> Result<(), String> {
    let authenticator = Authenticator::new(config, address);
    let (host, _) = keys::secure(backup.keyring.as_ref(), 0, config, host, &authenticator)?;
    let answers = startup::ask_all(&host, &config.servers, address).await;
    let mut members = answers
        .iter()
        .filter(|(_, answer)| matches!(answer, ServerAnswer::Member { .. }));
    match members.next() {
        None => Ok(()),
        Some((server, _)) => Err(format!(
            "--restore: the server at {server} runs, and belongs to a cluster. Leave out --restore to join that. To go back to the \
             backup, stop all its servers first, and move their data directories away"
        )),
    }
}

/// Writes keyring, snapshot and log.
async fn fill(
    config: &Config,
    host: &Host,
    identity: &ServerIdentity,
    backup: Backup,
    address: &str,
) -> Result<(), String> {
    let Backup {
        applied_index,
        keyring,
        state,
        ..
    } = backup;
    let state = lines::begin(&state, &identity.cluster_id);
    let data_keys = keyring.as_ref().map(|keyring| keyring.data_keys.clone());
    let data_keys = data_keys.unwrap_or_default();
    if let Some(keyring) = keyring {
        let disk = Arc::clone(&host.disk);
        let path = config.data_directory.join(keys::FILE_NAME);
        let write = move || keyring.write(&*disk, &path);
        let written = host.workers.run("keyring-write", write).await;
        written
            .map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())?;
    }
    let server = identity.as_member(address.to_owned(), data_keys.numbers());
    let raft_directory = startup::raft_directory(&config.data_directory);
    let settings = RaftSettings {
        data_keys: watch::channel(data_keys).1,
        storage: config.storage,
        ..RaftSettings::single(identity.server_id, server, raft_directory)
    };
    // Agents know lists of servers by the entry that has made them, and must not take the new one for an old one.
    let last_index = applied_index.saturating_add(1);
    create_with_state(
        &settings,
        host,
        last_index,
        Box::new(move |out| encode_snapshot(&state, out)),
    )
    .await
    .map_err(|error| error.to_string())
}
